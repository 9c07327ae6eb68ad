#include "txn/shallow_push.h"

#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/staging/shallow_file.h"
#include "txn/staging/staged_objects.h"

namespace repotxn::txn {
namespace {

std::string WithShallowCommits(absl::string_view content, const std::vector<ObjectId>& commits) {
  std::set<std::string> lines = absl::StrSplit(content, '\n', absl::SkipEmpty());
  for (const ObjectId& commit : commits) lines.insert(commit.ToHex());
  std::string text;
  for (const std::string& line : lines) absl::StrAppend(&text, line, "\n");
  return text;
}

}  // namespace

absl::Status ExtendShallowFile(storage::FileSystem& fs, const storage::StorePath& directory,
                               const std::vector<ObjectId>& commits) {
  if (commits.empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto content, storage::ReadOrEmpty(fs, directory / "shallow"));
  return storage::WriteFile(fs, directory / "shallow", WithShallowCommits(content, commits));
}

absl::Status AssumeShallow(ObjectStaging& staging, const std::vector<ObjectId>& commits) {
  auto& staged = dynamic_cast<StagedObjects&>(staging);
  REPOTXN_RETURN_IF_ERROR(staged.MakeDirectory());
  return ExtendShallowFile(*staged.context().fs, staged.directory(), commits);
}

absl::StatusOr<std::vector<ObjectId>> FindShallowRoots(ObjectStaging& staging,
                                                       const std::vector<ObjectId>& commits) {
  REPOTXN_ASSIGN_OR_RETURN(const auto lookup, dynamic_cast<StagedObjects&>(staging).AllObjects());
  std::vector<ObjectId> roots;
  for (const ObjectId& commit : commits) {
    const absl::StatusOr<std::vector<ObjectId>> parents = lookup->CommitParents(commit);
    // It was not sent, or is no commit.
    if (absl::IsNotFound(parents.status()) || absl::IsFailedPrecondition(parents.status()))
      continue;
    REPOTXN_RETURN_IF_ERROR(parents.status());
    for (const ObjectId& parent : *parents) {
      REPOTXN_ASSIGN_OR_RETURN(const bool exists, lookup->Exists(parent));
      if (exists) continue;
      roots.push_back(commit);
      break;
    }
  }
  return roots;
}

absl::Status AddShallowRoots(Transaction& txn, const RepositoryId& id,
                             const std::vector<ObjectId>& roots) {
  if (roots.empty()) return absl::OkStatus();
  const absl::StatusOr<FileValue> before = txn.ReadFile(id, "shallow");
  if (!before.ok() && !absl::IsNotFound(before.status())) return before.status();
  FileValue after = before.value_or(FileValue());
  after.content = WithShallowCommits(after.content, roots);
  if (before.ok() && *before == after) return absl::OkStatus();
  return txn.PutFile(id, "shallow", std::move(after));
}

}  // namespace repotxn::txn
