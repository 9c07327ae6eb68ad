#include "txn/state/committed_state.h"

#include <algorithm>
#include <bit>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "locks/derivation.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/format/not_found.h"
#include "txn/packs/pack_keeper.h"
#include "txn/state/recent_outcomes.h"

namespace repotxn::txn {
namespace {

constexpr int kRowsPerScan = 1000;
// Room for the store's own commits, which bypass admission: one for each thread that packs refs or
// purges.
constexpr uint64_t kOwnCommitsMax = 4000;

}  // namespace

CommittedState::CommittedState(StoreRoot* root, std::unique_ptr<storage::MetadataStore> metadata,
                               std::function<void()> wake_background,
                               std::function<void(const RepositoryId&)> on_purged)
    : root_(root),
      wake_background_(std::move(wake_background)),
      on_purged_(std::move(on_purged)),
      metadata_(std::move(metadata)),
      rows_(std::make_unique<RowSpace>(metadata_.get())) {}

void CommittedState::Start(const wal::LogTail& tail) {
  REPOTXN_DCHECK(publisher_ == nullptr);
  objects::OpenPacks::Limits limits = objects::OpenPacks::LimitsOfProcess();
  limits.cached_object_bytes = root_->options().object_cache_bytes;
  packs_ = std::make_unique<StorePacks>(
      root_->file_system(), root_->keeper(),
      [this](const RepositoryId& id) { return AlternatesOf(id, wal::Lsn::Max()); }, limits);
  repositories_ =
      std::make_unique<RepositoryTable>(root_->file_system(), packs_.get(), &inventories_);
  publisher_ = std::make_unique<Publisher>(
      wal::LogPosition{tail.last, tail.chain},
      [this](PendingCommit& commit) {
        // A commit keeps its repositories open, so nothing is read.
        const absl::Status published = PublishEntry(commit.effects, commit.ticket.lsn());
        REPOTXN_DCHECK(published.ok());
      },
      std::bit_ceil(static_cast<uint64_t>(root_->options().commits_in_flight_max) +
                    kOwnCommitsMax));
  registry_ = std::make_shared<SnapshotRegistry>(publisher_->committed_lsn_cell());
}

absl::Status CommittedState::VisitRows(absl::string_view prefix, std::optional<wal::Lsn> at,
                                       absl::FunctionRef<absl::Status(const Row&)> visit) {
  for (std::string after;;) {
    REPOTXN_ASSIGN_OR_RETURN(
        const std::vector<Row> rows,
        rows_->Scan(prefix, after, at ? *at : ScopedSnapshot(registry()).lsn(), kRowsPerScan));
    for (const Row& row : rows) REPOTXN_RETURN_IF_ERROR(visit(row));
    if (std::ssize(rows) < kRowsPerScan) return absl::OkStatus();
    after = rows.back().key;
  }
}

absl::StatusOr<std::optional<PathRow>> CommittedState::LookUpPath(absl::string_view path,
                                                                  wal::Lsn at) {
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<Row> row, rows_->Get(PathKey(path), at));
  if (!row) return std::optional<PathRow>();
  REPOTXN_ASSIGN_OR_RETURN(const PathRow decoded, DecodePathRow(row->value));
  return std::optional<PathRow>(decoded);
}

absl::StatusOr<std::optional<RepositoryRow>> CommittedState::RowOf(const RepositoryId& id,
                                                                   wal::Lsn at) {
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<Row> row, rows_->Get(RepositoryKey(id), at));
  if (!row) return std::optional<RepositoryRow>();
  REPOTXN_ASSIGN_OR_RETURN(RepositoryRow decoded, DecodeRepositoryRow(row->value));
  return std::optional<RepositoryRow>(std::move(decoded));
}

absl::StatusOr<std::shared_ptr<RepositoryState>> CommittedState::StateOf(const RepositoryId& id,
                                                                         wal::Lsn at) {
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<RepositoryRow> row, RowOf(id, at));
  if (!row || row->is_removed()) return RepositoryNotFound(id);
  std::shared_ptr<RepositoryState> state = repositories_->Get(id, *row);
  REPOTXN_ASSIGN_OR_RETURN(const bool is_purged, WasPurgedAfter(id, at));
  if (is_purged) {
    state->NotePurged();
    repositories_->Remove(id);
  }
  return state;
}

std::shared_ptr<RepositoryState> CommittedState::OpenState(const RepositoryId& id,
                                                           const RepositoryRow& row) {
  std::shared_ptr<RepositoryState> state = repositories_->Get(id, row);
  // A snapshot still has the row of a repository that was purged since. Its state must not return
  // to the table, or take the missing directory for damage.
  if (WasPurgedAfter(id, wal::Lsn::Zero()).value_or(false)) {
    state->NotePurged();
    repositories_->Remove(id);
  }
  return state;
}

absl::StatusOr<bool> CommittedState::WasPurgedAfter(const RepositoryId& id, wal::Lsn at) {
  if (at.value() >= purged_lsn_.load()) return false;
  REPOTXN_ASSIGN_OR_RETURN(const auto newest, rows_->Get(RepositoryKey(id), wal::Lsn::Max()));
  return !newest.has_value();
}

absl::StatusOr<RepositoryInfo> CommittedState::Describe(const RepositoryId& id, wal::Lsn at) {
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<Row> row, rows_->Get(RepositoryKey(id), at));
  if (!row) return RepositoryNotFound(id);
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryRow decoded, DecodeRepositoryRow(row->value));
  if (decoded.is_removed()) return RepositoryNotFound(id);
  return RepositoryInfo{id, decoded.path, decoded.format, row->version, decoded.partition};
}

absl::StatusOr<std::vector<RepositoryId>> CommittedState::AlternatesOf(const RepositoryId& id,
                                                                       wal::Lsn at) {
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<Row> row, rows_->Get(AlternatesKey(id), at));
  if (!row) return std::vector<RepositoryId>();
  return DecodeIds(row->value);
}

bool CommittedState::IsCatalogueSame(uint64_t seen, wal::Lsn at) const {
  return seen != 0 && rows_->repositories_changed() <= std::min(wal::Lsn(seen), at);
}

std::shared_ptr<RepositoryState> CommittedState::FindLiveState(const RepositoryId& id,
                                                               wal::Lsn at) {
  std::shared_ptr<RepositoryState> state = repositories_->Find(id);
  if (state != nullptr && !IsCatalogueSame(state->seen_at().live.load(), at)) state.reset();
  return state;
}

absl::StatusOr<std::vector<RepositoryId>> CommittedState::AlternatesOf(RepositoryState* state,
                                                                       wal::Lsn at) {
  if (IsCatalogueSame(state->seen_at().without_alternates.load(), at))
    return std::vector<RepositoryId>();
  auto alternates = AlternatesOf(state->id(), at);
  if (alternates.ok() && alternates->empty() && at <= committed_lsn())
    state->seen_at().without_alternates.store(at.value());
  return alternates;
}

absl::StatusOr<std::vector<RepositoryId>> CommittedState::ChainOf(const RepositoryId& id,
                                                                  wal::Lsn at) {
  return locks::WalkChain(id, [&](const RepositoryId& each) { return AlternatesOf(each, at); });
}

absl::StatusOr<std::vector<LinkRow>> CommittedState::LinksTo(const RepositoryId& pool,
                                                             wal::Lsn at) {
  std::vector<LinkRow> links;
  REPOTXN_RETURN_IF_ERROR(VisitRows(LinksToPoolPrefix(pool), at, [&](const Row& row) {
    REPOTXN_ASSIGN_OR_RETURN(links.emplace_back(), DecodeLinkRow(row.key, row.value));
    return absl::OkStatus();
  }));
  return links;
}

absl::StatusOr<std::set<RepositoryId>> CommittedState::BorrowersOf(const RepositoryId& id,
                                                                   wal::Lsn at) {
  std::set<RepositoryId> borrowers;
  std::vector<RepositoryId> to_ask = {id};
  while (!to_ask.empty()) {
    const RepositoryId pool = to_ask.back();
    to_ask.pop_back();
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<LinkRow> links, LinksTo(pool, at));
    for (const LinkRow& link : links) {
      if (borrowers.insert(link.member).second) to_ask.push_back(link.member);
    }
  }
  return borrowers;
}

bool CommittedState::HasRemovedObjectsOnDisk(const RepositoryId& id) {
  if (packs_->removed_count() == 0) return false;
  const auto chain = ChainOf(id, committed_lsn());
  // What cannot be read is looked at again at the commit.
  if (!chain.ok()) return true;
  // A repository may have removed a pack because a pool had its objects, and lost them only later.
  wal::Lsn last_loss;
  for (const RepositoryId& each : *chain) {
    std::shared_ptr<RepositoryState> state = repositories_->Find(each);
    if (state == nullptr) {
      const auto row = RowOf(each, wal::Lsn::Max());
      if (!row.ok() || !*row) return true;
      state = OpenState(each, **row);
    }
    last_loss = std::max(last_loss, state->objects_removed());
  }
  return std::ranges::any_of(
      *chain, [&](const RepositoryId& each) { return packs_->HasRemovedUpTo(each, last_loss); });
}

absl::Status CommittedState::CheckNoObjectsRemoved(const RepositoryId& id, wal::Lsn since) {
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, ChainOf(id, committed_lsn()));
  const auto has_lost = [&](const RepositoryId& each) {
    const auto state = repositories_->Find(each);
    return state != nullptr && state->objects_removed() > since;
  };
  if (std::ranges::any_of(chain, has_lost) || HasRemovedObjectsOnDisk(id)) {
    return absl::FailedPreconditionError(
        "objects were removed concurrently from one of the repository's alternates; try again");
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<RepositoryInfo>> CommittedState::ListRepositories(
    absl::string_view prefix, absl::string_view after, int limit) {
  const ScopedSnapshot snapshot(registry());
  std::vector<RepositoryInfo> listed;
  std::string next = after.empty() ? std::string() : PathKey(after);
  while (static_cast<int>(listed.size()) < limit) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<Row> rows,
                             rows_->Scan(PathKey(prefix), next, snapshot.lsn(), limit));
    if (rows.empty()) break;
    next = rows.back().key;
    for (const Row& row : rows) {
      REPOTXN_ASSIGN_OR_RETURN(const PathRow path, DecodePathRow(row.value));
      if (!path.repository || static_cast<int>(listed.size()) >= limit) continue;
      REPOTXN_ASSIGN_OR_RETURN(RepositoryInfo info, Describe(*path.repository, snapshot.lsn()));
      if (locks::IsNetworkPool(info.id, info.path) &&
          !absl::StartsWith(prefix, locks::kNetworkPathPrefix)) {
        next = absl::StrCat(PathKey(locks::kNetworkPathPrefix), "\xff");
        break;
      }
      listed.push_back(std::move(info));
    }
  }
  return listed;
}

absl::StatusOr<std::vector<std::shared_ptr<RepositoryState>>> CommittedState::OpenStatesOf(
    const EntryEffects& effects, wal::Lsn at) {
  std::set<RepositoryId> ids = DirectoriesOf(effects);
  ids.insert(effects.objects_removed.begin(), effects.objects_removed.end());
  for (const RepositoryEffects& changed : effects.repositories) ids.insert(changed.id);
  for (const InventoryChange& change : effects.inventories) ids.insert(change.id);
  std::vector<std::shared_ptr<RepositoryState>> states;
  for (const RepositoryId& id : ids) {
    if (states.emplace_back(repositories_->Find(id)) != nullptr) continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto row, RowOf(id, at));
    if (row) states.back() = repositories_->Get(id, *row);
  }
  for (const std::shared_ptr<RepositoryState>& state : states) {
    if (state != nullptr) REPOTXN_RETURN_IF_ERROR(state->LoadInventory());
  }
  return states;
}

absl::Status CommittedState::LoadRemovedPacks() {
  return metadata_->VisitPrefix(kRemovedPackPrefix, [this](auto key, auto value) {
    REPOTXN_ASSIGN_OR_RETURN(const auto row, DecodeRemovedPackKey(key));
    REPOTXN_ASSIGN_OR_RETURN(const auto split, SplitVersion(value));
    packs_->LoadRemoval(row.id, row.pack, split.first);
    return absl::OkStatus();
  });
}

absl::Status CommittedState::PublishEntry(EntryEffects& effects, wal::Lsn lsn) {
  if (entry_observer_) entry_observer_(effects, lsn);
  // Before the rows go, so that WasPurgedAfter() looks at them.
  if (!effects.purged.empty()) purged_lsn_.store(lsn.value());
  int64_t bytes = effects.keys.empty() ? 0 : rows_->Publish(std::move(effects.keys), lsn);
  if (effects.outcome) bytes += rows_->outcomes()->Add(*std::move(effects.outcome), lsn);
  if (effects.has_undeletion) inventories_.NoteMissing();
  for (const wal::CreateRepository& created : effects.created) {
    repositories_->Get(created.id, RepositoryRow{created.path, created.partition, created.format});
  }
  for (const RepositoryId& id : effects.objects_removed) {
    std::shared_ptr<RepositoryState> state = repositories_->Find(id);
    if (state == nullptr) {
      // Only in recovery; no row: purged by a later entry.
      REPOTXN_ASSIGN_OR_RETURN(const auto row, RowOf(id, lsn));
      if (!row) continue;
      state = repositories_->Get(id, *row);
    }
    state->NoteObjectsRemoved(lsn);
  }
  // This follows NoteObjectsRemoved(), so that a lookup that misses an object can tell why. It
  // precedes the refs, so that even a reader of the newest version finds their objects.
  for (const wal::AddPack* const restored : packs_->Publish(effects, lsn))
    bytes += rows_->Publish({{RemovedPackKey(restored->id, restored->name), std::nullopt}}, lsn);
  if (effects.has_unlink) NoteUnlink();
  // An unlink copies only the objects that are needed. Git still finds the others in a removed pack
  // that awaits deletion, and would accept a push that builds on them, as it would after a prune.
  if (effects.has_unlink && packs_->removed_count() > 0) {
    for (const ChangedAlternates& member : effects.alternates) {
      if (const auto state = repositories_->Find(member.id)) state->NoteObjectsRemoved(lsn);
    }
  }
  // Both lists are sorted by id. An inventory changes in the same step as the refs that it covers.
  auto inventory = effects.inventories.cbegin();
  const auto publish_inventories_before = [&](const RepositoryId* id) {
    for (; inventory != effects.inventories.cend() && (id == nullptr || inventory->id < *id);
         ++inventory) {
      if (const auto open = repositories_->Find(inventory->id))
        open->PublishInventory(*inventory, lsn);
    }
  };
  for (const RepositoryEffects& changed : effects.repositories) {
    publish_inventories_before(&changed.id);
    const bool has_change = inventory != effects.inventories.cend() && inventory->id == changed.id;
    const InventoryChange* const change = has_change ? &*inventory++ : nullptr;
    std::shared_ptr<RepositoryState> state = repositories_->Find(changed.id);
    if (state == nullptr) {
      // Only in recovery: whoever commits has opened the repository. The tables may be ahead of the
      // entry: a repository without a row is purged by a later one.
      REPOTXN_ASSIGN_OR_RETURN(const auto row, RowOf(changed.id, lsn));
      if (!row) continue;
      state = repositories_->Get(changed.id, *row);
      // OpenStatesOf() skipped it, because the row was absent before this entry wrote it again.
      REPOTXN_RETURN_IF_ERROR(state->LoadInventory());
    }
    bytes += state->Publish(changed, lsn, change);
    repositories_->MarkDirty(changed.id);
  }
  publish_inventories_before(nullptr);
  for (const RepositoryId& id : effects.purged) {
    repositories_->Remove(id);
    inventories_.NotePurged(id);
    on_purged_(id);
  }
  const int64_t before = overlay_bytes_.fetch_add(bytes, std::memory_order_relaxed);
  if (before <= root_->options().overlay_bytes_high &&
      before + bytes > root_->options().overlay_bytes_high)
    wake_background_();
  return absl::OkStatus();
}

absl::StatusOr<RepositoryId> CommittedState::IdOf(const RepositoryPath& path) {
  REPOTXN_RETURN_IF_ERROR(root_->CheckNotClosed());
  const ScopedSnapshot snapshot(registry());
  REPOTXN_ASSIGN_OR_RETURN(const auto row, LookUpPath(path.text(), snapshot.lsn()));
  if (!row || !row->repository) return RepositoryNotFound(path);
  return *row->repository;
}

absl::StatusOr<std::vector<RepositoryInfo>> CommittedState::ListDeleted(wal::Lsn snapshot) {
  std::vector<RepositoryInfo> deleted;
  REPOTXN_RETURN_IF_ERROR(VisitRows("d/", snapshot, [&](const Row& key) {
    REPOTXN_ASSIGN_OR_RETURN(const RemovedRow removed, DecodeRemovedKey(key.key));
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<RepositoryRow> row, RowOf(removed.id, snapshot));
    if (row && row->is_removed())
      deleted.push_back({removed.id, row->path, row->format, key.version, row->partition});
    return absl::OkStatus();
  }));
  return deleted;
}

absl::StatusOr<FileHold> CommittedState::Hold(absl::Span<const RepositoryId> ids,
                                              const HoldRequest& request) {
  FileHold hold;
  // A pool may have been linked and evicted just before the hold began, so this repeats.
  for (bool is_first = true;; is_first = false) {
    std::optional<ScopedSnapshot> newest(registry());
    const wal::Lsn since = is_first ? request.since.value_or(newest->lsn()) : hold.lsn();
    const wal::Lsn at = is_first ? std::min(since, newest->lsn()) : newest->lsn();
    std::vector<RepositoryId> all = hold.repositories();
    for (const RepositoryId& id : ids) {
      REPOTXN_ASSIGN_OR_RETURN(const auto chain, ChainOf(id, at));
      all.insert(all.end(), chain.begin(), chain.end());
    }
    std::ranges::sort(all);
    all.erase(std::unique(all.begin(), all.end()), all.end());
    if (!is_first && all == hold.repositories()) return hold;
    FileHold wider(registry(), std::move(all), {request.owner, request.strength, since});
    if (request.strength != HoldStrength::kOnDisk) return wider;
    // Writing or downloading takes long, and must not hold the whole store.
    newest.reset();
    if (!request.is_in_process)
      REPOTXN_RETURN_IF_ERROR(root_->keeper()->WriteOut(wider.repositories()));
    if (gate() == nullptr) return wider;
    REPOTXN_ASSIGN_OR_RETURN(PackHold pin, gate()->Hold(wider.repositories(), request.download));
    wider.SetPin(std::move(pin));
    hold = std::move(wider);
  }
}

absl::StatusOr<FileHold> CommittedState::HoldOnly(std::vector<RepositoryId> ids,
                                                  const HoldRequest& request) {
  FileHold hold(registry(), std::move(ids),
                {request.owner, request.strength, request.since.value_or(kCurrentFiles)});
  if (request.strength != HoldStrength::kOnDisk) return hold;
  if (!request.is_in_process)
    REPOTXN_RETURN_IF_ERROR(root_->keeper()->WriteOut(hold.repositories()));
  if (gate() == nullptr) return hold;
  REPOTXN_ASSIGN_OR_RETURN(PackHold pin, gate()->Hold(hold.repositories(), request.download));
  hold.SetPin(std::move(pin));
  return hold;
}

FileRemoval CommittedState::DeletionOfPack(const RepositoryId& id, wal::Lsn removed) const {
  const std::shared_ptr<RepositoryState> state = FindState(id);
  return {.repository = id,
          .lsn = removed,
          .objects_removed = state != nullptr ? state->objects_removed() : wal::Lsn::Max()};
}

FileRemoval CommittedState::DeletionOf(const PackRecord& pack) const {
  FileRemoval removal = DeletionOfPack(pack.id, pack.removed);
  removal.redundant_since = pack.redundant_since;
  return removal;
}

int64_t CommittedState::DropReplacedVersions() {
  int64_t dropped = rows_->DropReplacedVersions();
  for (const auto& state : repositories_->Dirty()) dropped += state->DropReplacedVersions();
  return overlay_bytes_.fetch_sub(dropped, std::memory_order_relaxed) - dropped;
}

int64_t CommittedState::TrimVersions(wal::Lsn oldest) {
  rows_->Trim(oldest);
  const int64_t bytes = rows_->bytes() + repositories_->Trim(oldest).bytes;
  overlay_bytes_.store(bytes, std::memory_order_relaxed);
  return bytes;
}

}  // namespace repotxn::txn
