#include "txn/apply/pack_placer.h"

#include <algorithm>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/disk/leftovers.h"

namespace repotxn::txn {
namespace {

// The most that an entry holds on a single node.
constexpr int64_t kFollowedPackBytesMax = 192 << 10;

bool IsInEntry(const wal::AddPack& pack) {
  return !pack.is_cruft() && std::ranges::all_of(kWaitingFiles, [&pack](objects::PathKind kind) {
    return layout::PayloadFileOf(pack, kind).is_inline();
  });
}

}  // namespace

PackPlacer::PackPlacer(StoreRoot* root, CommittedState* state, PayloadManager* payloads,
                       Materializer* materializer, bool is_replica)
    : root_(root),
      condemned_(&state->condemned()),
      payloads_(payloads),
      materializer_(materializer),
      is_replica_(is_replica) {
  root->waiting()->set_surroundings({
      .has_plenty = [root] { return root->space()->has_plenty(); },
      .release_reserve =
          [root](const absl::Status& failure) { root->space()->NoteFailure(failure); },
      .make_directory =
          [materializer](const RepositoryId& id) { return materializer->EnsurePackDirectory(id); },
      .chain_of = [state](const RepositoryId& id) -> absl::StatusOr<std::vector<RepositoryId>> {
        absl::Status failure;
        std::vector<RepositoryId> chain = state->ChainOf(id, wal::Lsn::Max(), &failure);
        REPOTXN_RETURN_IF_ERROR(failure);
        return chain;
      },
      .on_written =
          [open = state->repositories()->open_packs()](const WaitingPack& pack) {
            open->Drop(layout::PackFile(pack.id, pack.name, ""));
          },
      .remove_temporary =
          [root](const storage::StorePath& path) {
            RemoveTemporary(*root->file_system(), path, root->leftovers());
          },
  });
}

absl::Status PackPlacer::Place(const wal::AddPack& pack, const Entry& entry, bool is_new) {
  const bool may_wait = is_new && RemovesOnlyFromMemory(entry.effects);
  if (is_replica_)
    return may_wait && KeepFromPayload(pack, entry) ? absl::OkStatus()
                                                    : Write(pack, entry, nullptr);
  const std::shared_ptr<TransactionPayload> payload = payloads_->Of(entry.id);
  WaitingPacks::Claim claim;
  for (const objects::PathKind kind : kWaitingFiles)
    claim = payload->TakeClaim(layout::PayloadFileOf(pack, kind));
  if (may_wait && claim != nullptr && IsInEntry(pack) &&
      root_->waiting()->Add(AsWaiting(pack, entry))) {
    REPOTXN_PROBE("waiting.added");
    return absl::OkStatus();
  }
  if (claim == nullptr) return Write(pack, entry, payload.get());
  // No file was written before the commit, but there is room for one that waits.
  return Redo(pack, entry);
}

absl::Status PackPlacer::Finish(const EntryEffects& effects) {
  WaitingPacks* const waiting = root_->waiting();
  const auto waits = [waiting](const wal::AddPack& pack) {
    return waiting->Find(pack.id, pack.name) != nullptr;
  };
  // The packs of one entry may refer to each other, so all of them wait or none does. And since
  // Place() has looked, somebody may have asked for the packs that they replace.
  if (std::ranges::all_of(effects.packs, waits) && RemovesOnlyFromMemory(&effects))
    return absl::OkStatus();
  for (const wal::AddPack& pack : effects.packs) {
    if (waits(pack)) REPOTXN_RETURN_IF_ERROR(waiting->WriteOutWithPools(pack.id));
  }
  return absl::OkStatus();
}

absl::Status PackPlacer::Redo(const wal::AddPack& pack, const Entry& entry) {
  const auto payload = is_replica_ ? nullptr : payloads_->Of(entry.id);
  absl::Status written = Write(pack, entry, payload.get());
  if (!storage::IsOutOfSpace(written) || !IsInEntry(pack)) return written;
  // The repository could be read before the crash, and must not be set aside now.
  const std::shared_ptr<WaitingPack> waiting = AsWaiting(pack, entry);
  waiting->may_have_files = true;
  root_->waiting()->Add(waiting);
  return absl::OkStatus();
}

bool PackPlacer::KeepFromPayload(const wal::AddPack& pack, const Entry& entry) {
  const int64_t sizes[] = {pack.pack.size, pack.reverse_index.size, pack.index.size};
  if (pack.is_cruft() || std::ranges::count(sizes, 0) > 0 ||
      sizes[0] + sizes[1] + sizes[2] > kFollowedPackBytesMax)
    return false;
  // The payload stays until a checkpoint has written the pack.
  const WaitingPacks::Claim claim = root_->waiting()->TryClaim(sizes, /*needs_disk_space=*/false);
  if (claim == nullptr) return false;
  const std::shared_ptr<WaitingPack> waiting = AsWaiting(pack, entry);
  for (size_t file = 0; file < kWaitingFiles.size(); ++file) {
    const wal::PayloadFile& logged = layout::PayloadFileOf(pack, kWaitingFiles[file]);
    const storage::StorePath& source =
        waiting->sources.emplace_back(wal::PayloadPath(layout::Payload(), entry.id, logged.index));
    auto content = storage::ReadFile(*root_->file_system(), source, logged.size);
    if (!content.ok() || std::ssize(*content) != logged.size) return false;
    waiting->contents[file] = *std::move(content);
  }
  if (!root_->waiting()->Add(waiting)) return false;
  REPOTXN_PROBE("waiting.added");
  return true;
}

std::shared_ptr<WaitingPack> PackPlacer::AsWaiting(const wal::AddPack& pack,
                                                   const Entry& entry) const {
  auto waiting = std::make_shared<WaitingPack>();
  waiting->id = pack.id;
  waiting->name = pack.name;
  std::tie(waiting->first, waiting->last) = AgeOf(pack, entry);
  waiting->modified = entry.created_at;
  waiting->added_at = root_->clock()->Monotonic();
  for (size_t file = 0; file < kWaitingFiles.size(); ++file)
    waiting->contents[file] = layout::PayloadFileOf(pack, kWaitingFiles[file]).inline_bytes;
  return waiting;
}

std::pair<wal::Lsn, wal::Lsn> PackPlacer::AgeOf(const wal::AddPack& pack,
                                                const Entry& entry) const {
  wal::Lsn first = entry.lsn, last;
  if (entry.effects == nullptr || entry.effects->removed_packs.empty()) return {first, entry.lsn};
  for (const wal::RemovePack& removed : entry.effects->removed_packs) {
    // What a pack on the disk refers to is on the disk already.
    const auto source = root_->waiting()->Find(removed.id, removed.name);
    if (source == nullptr || removed.id != pack.id) continue;
    first = std::min(first, source->first);
    last = std::max(last, source->last);
  }
  const bool is_plain_merge = entry.effects->only_merges_packs && entry.effects->packs.size() == 1;
  return {first, is_plain_merge ? last : entry.lsn};
}

bool PackPlacer::RemovesOnlyFromMemory(const EntryEffects* effects) const {
  if (effects == nullptr || REPOTXN_PLANT("waiting.replacement_stays")) return true;
  return std::ranges::all_of(effects->removed_packs, [this](const wal::RemovePack& pack) {
    return root_->waiting()->IsOnlyInMemory(pack.id, pack.name);
  });
}

absl::Status PackPlacer::Write(const wal::AddPack& pack, const Entry& entry,
                               TransactionPayload* payload) {
  if (!root_->waiting()->empty()) {
    absl::flat_hash_set<absl::string_view> removed;
    if (entry.effects != nullptr) {
      for (const wal::RemovePack& each : entry.effects->removed_packs) {
        if (each.id == pack.id) removed.insert(each.name);
      }
    }
    const auto is_replaced = [&](const WaitingPack& other) {
      return removed.contains(other.name) || condemned_->Contains(other.id, other.name);
    };
    REPOTXN_RETURN_IF_ERROR(
        root_->waiting()->WriteOutBefore(pack.id, AgeOf(pack, entry).second, is_replaced));
  }
  return materializer_->PlacePack(pack, entry.id, entry.created_at, payload);
}

}  // namespace repotxn::txn
