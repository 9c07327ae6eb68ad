#include "txn/commit/lost_objects.h"

#include <algorithm>
#include <string>

#include "objects/error_detail.h"
#include "objects/format/git_path.h"
#include "objects/format/pack_index.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn {

std::optional<ObjectId> ObjectNamedBy(const absl::Status& error) {
  for (const char* const detail : {"oid", "tip"}) {
    const std::string hex = objects::ErrorDetail(error, detail);
    if (hex.empty()) continue;
    if (const auto oid = ObjectId::FromHex(hex); oid.ok()) return *oid;
  }
  return std::nullopt;
}

std::optional<LostRace> LostObjects::Find(const User& repository, const ObjectId& oid,
                                          wal::Lsn since) {
  std::optional<LostRace> race = FindUnlink(repository, oid);
  if (!race) race = FindRemoval(repository, oid, since, /*is_in_pool=*/false);
  if (!race || repository.has_staged_unlink) return race;
  return Sees(repository.id, oid).value_or(true) ? std::nullopt : race;
}

std::optional<LostRace> LostObjects::FindPrune(const User& repository, const ObjectId& oid,
                                               wal::Lsn since) {
  // A repack that leaves an object to a pool takes it only from a transaction that unlinks that
  // pool.
  return FindRemoval(repository, oid, since, Sees(repository.id, oid).value_or(false));
}

std::optional<LostRace> LostObjects::FindRemoval(const User& repository, const ObjectId& oid,
                                                 wal::Lsn since, bool is_in_pool) {
  LostRace race{locks::ConflictRule::kObjectRemoved, locks::LockKey::Objects(repository.id)};
  for (const RepositoryId& lender : repository.lenders) {
    const auto live = state_.FindState(lender);
    if (live == nullptr) continue;
    const wal::Lsn last_prune = live->objects_removed();
    const wal::Lsn last_loss =
        is_in_pool ? std::max(last_prune, live->packs().objects_given_up()) : last_prune;
    if (last_loss <= since) continue;
    // If a former lender still has the object, a repack of that lender is a bystander.
    if (!repository.chain.contains(lender) && Sees(lender, oid).value_or(false)) continue;
    // A merge also removes packs, so the prune is the entry that removed the last one with the
    // object.
    wal::Lsn removal;
    for (const PackRecord& pack : state_.packs().RemovedUpTo(last_loss, &lender)) {
      if (pack.removed <= std::max(since, removal)) continue;
      const auto index = objects::PackIndex::Open(
          *state_.file_system(),
          layout::PackFile(lender, pack.name(), objects::PathKind::kPackIndex), oid.format());
      if (index.ok() && (*index)->Find(oid).value_or(std::nullopt)) removal = pack.removed;
    }
    // Only a snapshot keeps those packs, and a push has none while its hooks run.
    if (last_prune > std::max(since, removal) && WasPrunedAt(last_prune, oid)) removal = last_prune;
    // No snapshot keeps a pack whose objects are all in the pool.
    if (is_in_pool && removal <= since) removal = last_loss;
    if (removal <= race.winner) continue;
    race.winner = removal;
    race.written = locks::LockKey::Objects(lender);
  }
  return race.winner > since ? std::optional(race) : std::nullopt;
}

std::optional<LostRace> LostObjects::FindUnlink(const User& repository, const ObjectId& oid) {
  constexpr const char* kAlternates = "objects/info/alternates";
  if (state_.unlinks() == 0) return std::nullopt;
  const auto committed = state_.ChainOf(repository.id, snapshot_);
  if (!committed.ok()) return std::nullopt;
  // The transaction may have found the object before or after its own change of a link.
  std::set<RepositoryId> chain = repository.chain;
  chain.insert(committed->begin(), committed->end());
  for (const RepositoryId& lender : repository.lenders) {
    if (lender == repository.id || !Sees(lender, oid).value_or(false)) continue;
    locks::DeclaredReads links;
    for (const RepositoryId& member : chain) links.files.push_back({member, kAlternates});
    absl::Status changed = pipeline_.CheckReadsSince(links, snapshot_);
    if (std::optional<LostRace> race = TakeLostRace(&changed)) return race;
    // The link went between the indexing of a pack and the snapshot.
    if (repository.pack_lenders.contains(lender) && !chain.contains(lender))
      return LostRace{locks::ConflictRule::kEntryWritten,
                      locks::LockKey::Entry(repository.id, kAlternates)};
  }
  return std::nullopt;
}

absl::StatusOr<bool> LostObjects::Sees(const RepositoryId& id, const ObjectId& oid) {
  REPOTXN_ASSIGN_OR_RETURN(const auto live, state_.StateOf(id, snapshot_));
  REPOTXN_ASSIGN_OR_RETURN(const auto lookup, live->Objects());
  return lookup->Exists(oid);
}

bool LostObjects::WasPrunedAt(wal::Lsn lsn, const ObjectId& oid) {
  const std::optional<wal::DecodedEntry> entry = pipeline_.FindEntry(lsn);
  return entry &&
         std::ranges::any_of(
             entry->manifest.note.objects_removed, [&](const wal::ObjectsRemoved& removed) {
               return std::ranges::count(removed.oids, std::string(oid.bytes())) > 0;
             });
}

}  // namespace repotxn::txn
