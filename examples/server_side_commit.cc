// Appends a line to a file on a branch, without a working tree or a Git process.
// Creates the store, the repository, the branch and the file if they are missing.
#include <ctime>
#include <iostream>
#include <string>

#include "storage/status_macros.h"
#include "txn/store.h"

namespace {

namespace objects = repotxn::objects;
namespace refs = repotxn::refs;
namespace txn = repotxn::txn;
using repotxn::ObjectId;

absl::Status AppendLine(txn::Store& store, const txn::RepositoryPath& repository,
                        const refs::RefName& branch, const std::string& path,
                        const std::string& line) {
  const objects::Identity me{"Example", "example@example.org", std::time(nullptr)};
  ObjectId new_tip;
  const txn::CommitResult result = store.Run({}, [&](txn::Transaction& t) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto id, t.EnsureRepository(repository, {}));
    REPOTXN_ASSIGN_OR_RETURN(auto* git, t.Objects(id));
    const absl::StatusOr<ObjectId> tip = git->Resolve(branch.text());
    const absl::StatusOr<std::string> old = tip.ok() ? git->ReadPath(*tip, path) : tip.status();
    if (!old.ok() && !absl::IsNotFound(old.status())) return old.status();

    objects::Commit commit{.author = me, .committer = me, .message = "Update " + path + "\n"};
    if (tip.ok()) commit.parents = {*tip};
    const auto edit = objects::TreeEdit::Put(path, old.value_or("") + line + "\n");
    REPOTXN_ASSIGN_OR_RETURN(commit.tree, git->EditTree(tip.value_or(ObjectId()), {edit}));
    REPOTXN_ASSIGN_OR_RETURN(new_tip, git->WriteCommit(commit));
    return t.UpdateRef(id, {.name = branch, .value = refs::RefValue::Object(new_tip)});
  });
  if (result.committed()) std::cout << new_tip.ToHex() << "\n";
  return result.status;
}

absl::Status Run(char** argv) {
  REPOTXN_ASSIGN_OR_RETURN(const auto repository, txn::RepositoryPath::Parse(argv[2]));
  REPOTXN_ASSIGN_OR_RETURN(const auto branch,
                           refs::RefName::Parse(std::string("refs/heads/") + argv[3]));
  REPOTXN_ASSIGN_OR_RETURN(const auto store,
                           txn::Store::Open(argv[1], {.create_if_missing = true}));
  REPOTXN_RETURN_IF_ERROR(AppendLine(*store, repository, branch, argv[4], argv[5]));
  return store->Close();
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 6) {
    std::cerr << "usage: example_server_side_commit /PATH/TO/STORE REPOSITORY BRANCH FILE LINE\n";
    return 2;
  }
  const absl::Status status = Run(argv);
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
