// Imports the repository SOURCE as team/app, mirrors it as mirrors/app, and prints the blame of its
// file README. Then it pushes the mirror to WORK/copy.git, which must be a bare repository, backs
// the store up, and restores it to WORK/restored.
//
// usage: example_recipes WORK SOURCE
#include <filesystem>
#include <iostream>
#include <string>

#include "storage/posix_file_system.h"
#include "storage/status_macros.h"
#include "txn/backup.h"
#include "txn/git_operations.h"
#include "txn/import.h"
#include "txn/store.h"

namespace {

namespace storage = repotxn::storage;
namespace txn = repotxn::txn;

absl::Status PullMirror(txn::Store& store, const txn::RepositoryPath& path, const std::string& url,
                        const std::string& protocol) {
  const txn::CommitResult result = store.Run({}, [&](txn::Transaction& t) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto id, t.EnsureRepository(path, {}));
    const char *heads = "+refs/heads/*:refs/heads/*", *tags = "+refs/tags/*:refs/tags/*";
    return txn::RunGit(t, id, {"fetch", "--prune", "--", url, heads, tags},
                       {.stages_changes = true, .environment = {{"GIT_ALLOW_PROTOCOL", protocol}}})
        .status();
  });
  return result.status;
}

absl::Status PushMirror(txn::Store& store, const txn::RepositoryPath& path, const std::string& url,
                        const std::string& protocol) {
  txn::BeginOptions reading;
  reading.access = txn::Access::kReadOnly;
  REPOTXN_ASSIGN_OR_RETURN(const auto t, store.Begin(reading));
  REPOTXN_ASSIGN_OR_RETURN(const auto id, t->OpenRepository(path));
  const char *heads = "+refs/heads/*:refs/heads/*", *tags = "+refs/tags/*:refs/tags/*";
  return txn::RunGit(*t, id, {"push", "--prune", "--", url, heads, tags},
                     {.environment = {{"GIT_ALLOW_PROTOCOL", protocol}}})
      .status();
}

absl::StatusOr<std::string> Blame(txn::Store& store, const txn::RepositoryPath& path,
                                  const std::string& revision, const std::string& file) {
  txn::BeginOptions reading;
  reading.access = txn::Access::kReadOnly;
  REPOTXN_ASSIGN_OR_RETURN(const auto t, store.Begin(reading));
  REPOTXN_ASSIGN_OR_RETURN(const auto id, t->OpenRepository(path));
  REPOTXN_ASSIGN_OR_RETURN(auto* git, t->Objects(id));
  REPOTXN_ASSIGN_OR_RETURN(const auto commit, git->Resolve(revision + "^{commit}"));
  REPOTXN_ASSIGN_OR_RETURN(
      const auto run, txn::RunGit(*t, id, {"blame", "--porcelain", commit.ToHex(), "--", file}));
  return run.output;
}

absl::Status Import(txn::Store& store, const std::filesystem::path& source,
                    const txn::RepositoryPath& path) {
  REPOTXN_ASSIGN_OR_RETURN(const auto host, storage::OpenPosixFileSystem("/"));
  const std::string below_root = std::filesystem::absolute(source).relative_path();
  REPOTXN_ASSIGN_OR_RETURN(const txn::ImportReport report,
                           txn::ImportDirectory(*host, below_root, path, *store.imports(), {}));
  return report.ToStatus();
}

absl::Status BackUp(txn::Store& store, const std::string& directory) {
  REPOTXN_RETURN_IF_ERROR(store.backups()->Create(directory, {}).status());
  return txn::PruneBackups(directory, {.keep_last = 7}).status();
}

absl::Status Run(const std::filesystem::path& work, const std::filesystem::path& source) {
  txn::StoreOptions options;
  options.create_if_missing = true;
  REPOTXN_ASSIGN_OR_RETURN(const auto store, txn::Store::Open(work / "store", options));
  REPOTXN_ASSIGN_OR_RETURN(const auto app, txn::RepositoryPath::Parse("team/app"));
  REPOTXN_ASSIGN_OR_RETURN(const auto mirror, txn::RepositoryPath::Parse("mirrors/app"));

  // A second run finds the repository there, and only updates the mirror.
  absl::Status imported = Import(*store, source, app);
  if (!imported.ok() && !absl::IsAlreadyExists(imported)) return imported;
  REPOTXN_RETURN_IF_ERROR(PullMirror(*store, mirror, source, "file"));
  REPOTXN_ASSIGN_OR_RETURN(const std::string blame, Blame(*store, mirror, "main", "README"));
  std::cout << blame;
  REPOTXN_RETURN_IF_ERROR(PushMirror(*store, mirror, work / "copy.git", "file"));

  REPOTXN_RETURN_IF_ERROR(BackUp(*store, work / "backups"));
  REPOTXN_RETURN_IF_ERROR(txn::RestoreBackup(work / "backups", work / "restored", {}).status());
  return store->Close();
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 3 || *argv[1] == '\0' || *argv[2] == '\0') {
    std::cerr << "usage: example_recipes WORK SOURCE\n";
    return 2;
  }
  const absl::Status status =
      Run(std::filesystem::absolute(argv[1]), std::filesystem::absolute(argv[2]));
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
