#include "txn/staging/used_objects.h"

#include <map>
#include <memory>
#include <utility>

#include "absl/strings/str_split.h"
#include "objects/read/object_links.h"
#include "objects/read/object_set.h"
#include "objects/read/pack_links.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/history/history_roots.h"
#include "txn/staging/borrower_needs.h"
#include "txn/staging/borrowers_objects.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

// The walk stops at what the kept repositories have, but they lack the parents of their shallow
// commits.
absl::Status AddParentsOfCuts(CommittedState& committed, StagedChanges* changes,
                              const std::vector<RepositoryId>& kept, objects::ObjectLookup& lookup,
                              std::vector<ObjectId>* roots) {
  for (const RepositoryId& id : kept) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string lines,
                             ReadContentOrEmpty(committed, changes, id, "shallow"));
    for (const absl::string_view line : absl::StrSplit(lines, '\n', absl::SkipEmpty())) {
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId cut, ObjectId::FromHex(line));
      const auto parents = lookup.CommitParents(cut);
      if (absl::IsNotFound(parents.status())) continue;
      REPOTXN_RETURN_IF_ERROR(parents.status());
      roots->insert(roots->end(), parents->begin(), parents->end());
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<absl::flat_hash_set<ObjectId>> FindUsedObjects(
    CommittedState& committed, TransactionValidator& validator, ObjectStager& stager,
    const HistoryTable& history, StagedChanges* changes, const std::set<RepositoryId>& users,
    const std::set<RepositoryId>& borrowers, const LinkedObjects& request, ObjectFormat format) {
  storage::FileSystem& fs = *committed.file_system();
  REPOTXN_RETURN_IF_ERROR(HoldPacksOf(committed, *changes, request.from));
  REPOTXN_RETURN_IF_ERROR(HoldPacksOf(committed, *changes, request.except));
  std::vector<storage::StorePath> sources;
  sources.reserve(request.from.size());
  for (const RepositoryId& id : request.from)
    sources.push_back(layout::RepositoryDirectory(id) / "objects");
  std::vector<ObjectId> open;
  for (const RepositoryId& user : users) {
    REPOTXN_ASSIGN_OR_RETURN(
        auto roots,
        HistoryRoots(history, {user}, history.ObjectsKeptSince(absl::InfiniteDuration()), {}));
    REPOTXN_RETURN_IF_ERROR(
        DropObjectsOfBorrowers(committed, validator, changes, borrowers, user, &roots));
    open.insert(open.end(), roots.begin(), roots.end());
  }
  std::map<RepositoryId, WatchedUser> unused;
  REPOTXN_RETURN_IF_ERROR(CollectNeedsOfBorrowers(committed, validator, stager, changes, users,
                                                  format, sources, &unused, &open, borrowers));

  const auto is_removed = RemovedAtSnapshot(committed, *changes);
  REPOTXN_ASSIGN_OR_RETURN(auto directories, LastingDirectories(*changes, request.except));
  REPOTXN_ASSIGN_OR_RETURN(const auto kept,
                           objects::ObjectSet::Open(fs, directories, format, is_removed));
  REPOTXN_ASSIGN_OR_RETURN(const auto offered,
                           objects::ObjectSet::Open(fs, sources, format, is_removed));
  directories.insert(directories.end(), sources.begin(), sources.end());
  const auto lookup = LookupOver(committed, directories, format, is_removed);
  REPOTXN_RETURN_IF_ERROR(AddParentsOfCuts(committed, changes, request.except, *lookup, &open));

  absl::flat_hash_set<ObjectId> used;
  std::vector<ObjectId> unread;
  const auto reach = [&](const std::vector<ObjectId>& ids) -> absl::Status {
    for (const ObjectId& oid : ids) {
      if (used.contains(oid)) continue;
      REPOTXN_ASSIGN_OR_RETURN(const bool is_offered, offered->Holds(oid));
      if (!is_offered) continue;
      REPOTXN_ASSIGN_OR_RETURN(const bool is_kept, kept->Holds(oid));
      if (!is_kept) unread.push_back(*used.insert(oid).first);
    }
    return changes->limit.Check();
  };
  const auto walk = [&]() -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(reach(open));
    while (!unread.empty()) {
      const ObjectId oid = unread.back();
      unread.pop_back();
      REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectType type, lookup->Type(oid));
      if (type == objects::ObjectType::kBlob) continue;
      REPOTXN_ASSIGN_OR_RETURN(const auto object,
                               lookup->ReadAtMost(oid, objects::kLinkingBytesMax));
      REPOTXN_ASSIGN_OR_RETURN(const auto links,
                               objects::ParseObjectLinks(type, object.content, format));
      REPOTXN_RETURN_IF_ERROR(reach(links));
    }
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(validator.RunLongStep(changes, walk));
  return used;
}

}  // namespace repotxn::txn
