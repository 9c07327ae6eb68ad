// Releases a version of the repository "library" and makes the repository "app" use it, in one
// transaction. Then forks the library as "maintenance/VERSION".
#include <ctime>
#include <iostream>
#include <string>
#include <vector>

#include "storage/status_macros.h"
#include "txn/store.h"

namespace {

namespace objects = repotxn::objects;
namespace refs = repotxn::refs;
namespace txn = repotxn::txn;
using objects::TreeEdit;
using repotxn::ObjectId;
using repotxn::RepositoryId;

constexpr const char* kGitmodules =
    "[submodule \"library\"]\n\tpath = library\n\turl = ../library.git\n";

absl::StatusOr<RepositoryId> Ensure(txn::Transaction& t, const std::string& name) {
  REPOTXN_ASSIGN_OR_RETURN(const auto path, txn::RepositoryPath::Parse(name));
  return t.EnsureRepository(path, {});
}

absl::StatusOr<ObjectId> CommitToHead(txn::Transaction& t, const RepositoryId& id,
                                      const std::string& subject,
                                      const std::vector<TreeEdit>& edits) {
  REPOTXN_ASSIGN_OR_RETURN(auto* git, t.Objects(id));
  const absl::StatusOr<ObjectId> tip = git->Resolve("HEAD");
  if (!tip.ok() && !absl::IsNotFound(tip.status())) return tip.status();
  const objects::Identity me{"Example", "example@example.org", std::time(nullptr)};
  objects::Commit commit{.author = me, .committer = me, .message = subject + "\n"};
  if (tip.ok()) commit.parents = {*tip};
  REPOTXN_ASSIGN_OR_RETURN(commit.tree, git->EditTree(tip.value_or(ObjectId()), edits));
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId oid, git->WriteCommit(commit));
  REPOTXN_RETURN_IF_ERROR(
      t.UpdateRef(id, {.name = refs::RefName::Head(), .value = refs::RefValue::Object(oid)}));
  return oid;
}

absl::Status Release(txn::Store& store, const std::string& version) {
  REPOTXN_ASSIGN_OR_RETURN(const auto tag, refs::RefName::Parse("refs/tags/" + version));
  const txn::CommitResult result = store.Run({}, [&](txn::Transaction& t) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId library, Ensure(t, "library"));
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId app, Ensure(t, "app"));
    const auto bump = TreeEdit::Put("VERSION", version + "\n");
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId release, CommitToHead(t, library, "Release", {bump}));
    const auto modules = TreeEdit::Put(".gitmodules", kGitmodules);
    const auto pin = TreeEdit::Set("library", release, objects::EntryMode::kSubmodule);
    REPOTXN_RETURN_IF_ERROR(CommitToHead(t, app, "Update the library", {modules, pin}).status());
    // If the tag exists already, neither repository changes.
    return t.UpdateRef(library, {.name = tag,
                                 .expected = refs::RefValue::Absent(),
                                 .value = refs::RefValue::Object(release)});
  });
  return result.status;
}

// A fork starts with the committed refs of its source, so this is a second transaction.
absl::Status Fork(txn::Store& store, const txn::RepositoryPath& path) {
  const txn::CommitResult result = store.Run({}, [&](txn::Transaction& t) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId library, Ensure(t, "library"));
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId fork, t.ForkRepository(library, path, {}));
    const auto notice = TreeEdit::Put("README", "Bug fixes only.\n");
    return CommitToHead(t, fork, "Start maintenance", {notice}).status();
  });
  return result.status;
}

absl::Status Run(const std::string& root, const std::string& version) {
  REPOTXN_ASSIGN_OR_RETURN(const auto fork, txn::RepositoryPath::Parse("maintenance/" + version));
  REPOTXN_ASSIGN_OR_RETURN(const auto store, txn::Store::Open(root, {.create_if_missing = true}));
  REPOTXN_RETURN_IF_ERROR(Release(*store, version));
  REPOTXN_RETURN_IF_ERROR(Fork(*store, fork));
  return store->Close();
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 3) {
    std::cerr << "usage: example_atomic_change /PATH/TO/STORE VERSION\n";
    return 2;
  }
  const absl::Status status = Run(argv[1], argv[2]);
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
