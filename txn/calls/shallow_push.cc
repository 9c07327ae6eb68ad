#include "txn/shallow_push.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "objects/format/git_path.h"
#include "objects/read/pack_links.h"
#include "objects/repack/pack_filter.h"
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

// Returns `roots` and the commits and tags of the staged pack that reach them.
absl::StatusOr<std::vector<ObjectId>> WithDescendants(const StagedObjects& staged,
                                                      std::vector<ObjectId> roots) {
  absl::flat_hash_map<ObjectId, std::vector<ObjectId>> children;
  REPOTXN_RETURN_IF_ERROR(objects::VisitPackLinks(
      *staged.context().fs, staged.directory() / objects::kPackDirectory, staged.pack_name(),
      staged.format(), {},
      [&children](const ObjectId& oid, objects::ObjectType type, absl::Span<const ObjectId> links) {
        if (type == objects::ObjectType::kTree) return absl::OkStatus();
        for (const ObjectId& link : links) children[link].push_back(oid);
        return absl::OkStatus();
      }));
  std::set<ObjectId> found;
  while (!roots.empty()) {
    const ObjectId oid = roots.back();
    roots.pop_back();
    if (found.insert(oid).second) std::ranges::copy(children[oid], std::back_inserter(roots));
  }
  return std::vector<ObjectId>(found.begin(), found.end());
}

absl::StatusOr<std::vector<ObjectId>> RootsAmong(StagedObjects& staged,
                                                 const std::vector<ObjectId>& commits) {
  REPOTXN_ASSIGN_OR_RETURN(const auto lookup, staged.AllObjects());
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

absl::StatusOr<std::vector<ObjectId>> IndexAndCut(StagedObjects& staged, const ByteSource& pack,
                                                  const IndexPackOptions& options,
                                                  const std::vector<ObjectId>& commits) {
  // Most shallow clients have cloned this repository, and then their push needs no further work.
  std::vector<ObjectId> unknown;
  for (const ObjectId& commit : commits) {
    REPOTXN_ASSIGN_OR_RETURN(const auto lookup, staged.AllObjects());
    REPOTXN_ASSIGN_OR_RETURN(const bool exists, lookup->Exists(commit));
    if (!exists) unknown.push_back(commit);
  }
  if (!unknown.empty()) REPOTXN_RETURN_IF_ERROR(AssumeShallow(staged, unknown));
  REPOTXN_RETURN_IF_ERROR(staged.IndexPack(pack, options));
  if (unknown.empty() || !staged.has_pack()) return std::vector<ObjectId>();
  REPOTXN_ASSIGN_OR_RETURN(std::vector<ObjectId> cut, RootsAmong(staged, unknown));
  if (cut.empty()) return cut;
  REPOTXN_ASSIGN_OR_RETURN(cut, WithDescendants(staged, std::move(cut)));
  const objects::ObjectPackingOptions packing = {.format = staged.format(),
                                                 .timeout = options.timeout,
                                                 .lock_fd = staged.context().lock_descriptor};
  REPOTXN_ASSIGN_OR_RETURN(
      std::string name, objects::FilterPack(*staged.context().fs, staged.directory(),
                                            staged.pack_name(), {cut.begin(), cut.end()}, packing));
  staged.UsePack(std::move(name));
  return cut;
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
  auto& staged = dynamic_cast<StagedObjects&>(staging);
  absl::StatusOr<std::vector<ObjectId>> roots = RootsAmong(staged, commits);
  REPOTXN_RETURN_IF_ERROR(staged.UnlessPurged(roots.status()));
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

absl::StatusOr<std::vector<ObjectId>> IndexWholeHistories(ObjectStaging& staging,
                                                          const ByteSource& pack,
                                                          const IndexPackOptions& options,
                                                          const std::vector<ObjectId>& commits) {
  auto& staged = dynamic_cast<StagedObjects&>(staging);
  absl::StatusOr<std::vector<ObjectId>> cut = IndexAndCut(staged, pack, options, commits);
  REPOTXN_RETURN_IF_ERROR(staged.UnlessPurged(cut.status()));
  return cut;
}

}  // namespace repotxn::txn
