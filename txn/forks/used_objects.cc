#include "txn/forks/used_objects.h"

#include <map>
#include <utility>

#include "absl/strings/str_split.h"
#include "objects/format/raw_commit.h"
#include "objects/read/object_links.h"
#include "objects/read/object_set.h"
#include "storage/status_macros.h"
#include "txn/forks/borrower_needs.h"
#include "txn/forks/borrowers_objects.h"
#include "txn/format/layout.h"
#include "txn/history/history_roots.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

// The walk stops at what the kept repositories have, but they lack the parents of their shallow
// commits. Nobody needs those of `cuts`.
absl::Status AddParentsOfCuts(ActiveTransaction& txn, const std::vector<RepositoryId>& kept,
                              const Boundary& cuts, objects::ObjectLookup& lookup,
                              std::vector<ObjectId>* roots) {
  for (const RepositoryId& id : kept) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string lines, ReadContentOrEmpty(txn, id, "shallow"));
    for (const absl::string_view line : absl::StrSplit(lines, '\n', absl::SkipEmpty())) {
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId cut, ObjectId::FromHex(line));
      if (cuts.contains(cut)) continue;
      const auto parents = lookup.CommitParents(cut);
      if (absl::IsNotFound(parents.status())) continue;
      REPOTXN_RETURN_IF_ERROR(parents.status());
      roots->insert(roots->end(), parents->begin(), parents->end());
    }
  }
  return absl::OkStatus();
}

class UseWalk {
 public:
  UseWalk(const objects::ObjectSet& offered, const objects::ObjectSet& kept, const Boundary& cuts,
          objects::ObjectLookup& lookup, ObjectFormat format, const storage::WaitLimit& limit)
      : offered_(offered),
        kept_(kept),
        cuts_(cuts),
        lookup_(lookup),
        format_(format),
        limit_(limit) {}

  absl::Status Run(const std::vector<ObjectId>& roots) {
    for (const ObjectId& root : roots) REPOTXN_RETURN_IF_ERROR(Reach(root, /*is_root=*/true));
    while (!unread_.empty()) {
      REPOTXN_RETURN_IF_ERROR(limit_.Check());
      const ObjectId oid = unread_.back();
      unread_.pop_back();
      REPOTXN_RETURN_IF_ERROR(Read(oid));
    }
    return absl::OkStatus();
  }
  UsedObjects Take() { return std::move(found_); }

 private:
  absl::Status Reach(const ObjectId& oid, bool is_root) {
    if (found_.needed.contains(oid) || found_.adjacent.contains(oid)) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const bool is_kept, kept_.Holds(oid));
    // A root may be a borrower's, which the repository itself does not reach.
    if (is_kept && is_root) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const bool is_offered, offered_.Holds(oid));
    if (!is_kept && !is_offered) return absl::OkStatus();
    (is_kept ? found_.adjacent : found_.needed).insert(oid);
    unread_.push_back(oid);
    return absl::OkStatus();
  }

  absl::Status Read(const ObjectId& oid) {
    REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectType type, lookup_.Type(oid));
    if (type == objects::ObjectType::kBlob) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const auto object, lookup_.ReadAtMost(oid, objects::kLinkingBytesMax));
    // The kept history may be long, so the walk enters only the tree of its first commit.
    if (type == objects::ObjectType::kCommit && found_.adjacent.contains(oid)) {
      objects::RawCommit commit;
      REPOTXN_RETURN_IF_ERROR(
          objects::ParseRawCommit(object.content, format_, &commit, [](const ObjectId&) {}));
      return Reach(commit.tree, /*is_root=*/false);
    }
    REPOTXN_ASSIGN_OR_RETURN(const auto links,
                             objects::ParseObjectLinks(type, object.content, format_));
    // The tree is the first link of a commit.
    if (type == objects::ObjectType::kCommit && cuts_.contains(oid))
      return Reach(links.front(), /*is_root=*/false);
    for (const ObjectId& link : links) REPOTXN_RETURN_IF_ERROR(Reach(link, /*is_root=*/false));
    return absl::OkStatus();
  }

  const objects::ObjectSet& offered_;
  const objects::ObjectSet& kept_;
  const Boundary& cuts_;
  objects::ObjectLookup& lookup_;
  const ObjectFormat format_;
  const storage::WaitLimit& limit_;
  UsedObjects found_;
  std::vector<ObjectId> unread_;
};

}  // namespace

absl::StatusOr<UsedObjects> FindUsedObjects(ActiveTransaction& txn, const HistoryTable* history,
                                            const std::set<RepositoryId>& users,
                                            const std::set<RepositoryId>& borrowers,
                                            const CopyBoundary& boundary,
                                            const LinkedObjects& request, ObjectFormat format) {
  storage::FileSystem& fs = txn.fs();
  REPOTXN_RETURN_IF_ERROR(HoldPacksOf(txn, request.from));
  REPOTXN_RETURN_IF_ERROR(HoldPacksOf(txn, request.except));
  std::vector<storage::StorePath> sources;
  sources.reserve(request.from.size());
  for (const RepositoryId& id : request.from)
    sources.push_back(layout::RepositoryDirectory(id) / "objects");
  absl::flat_hash_set<ObjectId> remembered;
  for (const RepositoryId& user : users) {
    if (history == nullptr) break;
    REPOTXN_ASSIGN_OR_RETURN(auto roots,
                             HistoryRoots(*history, {user}, history->ObjectsKeptSince()));
    // Forks mostly remember the same objects.
    std::erase_if(roots, [&](const ObjectId& oid) { return remembered.contains(oid); });
    REPOTXN_RETURN_IF_ERROR(DropObjectsOfBorrowers(txn, borrowers, user, &roots));
    remembered.insert(roots.begin(), roots.end());
  }
  std::vector<ObjectId> open(remembered.begin(), remembered.end());
  open.insert(open.end(), boundary.roots.begin(), boundary.roots.end());
  std::map<RepositoryId, WatchedUser> unused;
  REPOTXN_ASSIGN_OR_RETURN(auto offered,
                           objects::ObjectSet::Open(fs, sources, format, PacksAtSnapshot(txn)));
  const BorrowerScan scan{.keepers = borrowers, .stops_at_shallow_commits = true};
  REPOTXN_RETURN_IF_ERROR(CollectNeedsOfBorrowers(txn, users, *offered, scan, &unused, &open));

  // The snapshot may have advanced, and the walk must find each object where the listing has it.
  const auto list_packs = PacksAtSnapshot(txn);
  REPOTXN_ASSIGN_OR_RETURN(auto directories, LastingDirectories(txn, request.except));
  REPOTXN_ASSIGN_OR_RETURN(const auto kept,
                           objects::ObjectSet::Open(fs, directories, format, list_packs));
  REPOTXN_ASSIGN_OR_RETURN(offered, objects::ObjectSet::Open(fs, sources, format, list_packs));
  directories.insert(directories.end(), sources.begin(), sources.end());
  const auto lookup = LookupOver(txn.committed(), directories, format, list_packs);
  REPOTXN_RETURN_IF_ERROR(AddParentsOfCuts(txn, request.except, boundary.cuts, *lookup, &open));

  UseWalk walk(*offered, *kept, boundary.cuts, *lookup, format, txn.limit());
  REPOTXN_RETURN_IF_ERROR(txn.RunLongStep([&] { return walk.Run(open); }));
  return walk.Take();
}

}  // namespace repotxn::txn
