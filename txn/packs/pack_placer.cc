#include "txn/packs/pack_placer.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "wal/log/payload_store.h"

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

absl::Status PackPlacer::Place(const wal::AddPack& pack, const Entry& entry, bool is_new,
                               const PackKeeper::Claim& claim) {
  const bool may_wait = is_new && RemovesOnlyFromMemory(entry.effects);
  if (is_replica_)
    return may_wait && KeepFromPayload(pack, entry) ? absl::OkStatus() : Write(pack, entry);
  if (may_wait && claim != nullptr && IsInEntry(pack) && keeper_->Add(AsWaiting(pack, entry))) {
    REPOTXN_PROBE("waiting.added");
    return absl::OkStatus();
  }
  if (claim == nullptr) return Write(pack, entry);
  // No file was written before the commit, but there is room for one that waits.
  return Redo(pack, entry);
}

absl::Status PackPlacer::Finish(const EntryEffects& effects) {
  const auto waits = [this](const wal::AddPack& pack) {
    return keeper_->Find(pack.id, pack.name) != nullptr;
  };
  // The packs of one entry may refer to each other, so all of them wait or none does. And since
  // Place() has looked, somebody may have asked for the packs that they replace.
  if (std::ranges::all_of(effects.packs, waits) && RemovesOnlyFromMemory(&effects))
    return absl::OkStatus();
  for (const wal::AddPack& pack : effects.packs) {
    if (waits(pack)) REPOTXN_RETURN_IF_ERROR(keeper_->WriteOutWithPools(pack.id));
  }
  return absl::OkStatus();
}

absl::Status PackPlacer::Redo(const wal::AddPack& pack, const Entry& entry) {
  absl::Status written = Write(pack, entry);
  if (!storage::IsOutOfSpace(written) || !IsInEntry(pack)) return written;
  // The repository could be read before the crash, and must not be set aside now.
  const std::shared_ptr<WaitingPack> waiting = AsWaiting(pack, entry);
  waiting->may_have_files = true;
  keeper_->Add(waiting);
  return absl::OkStatus();
}

bool PackPlacer::KeepFromPayload(const wal::AddPack& pack, const Entry& entry) {
  const int64_t sizes[] = {pack.pack.size, pack.reverse_index.size, pack.index.size};
  if (pack.is_cruft() || std::ranges::count(sizes, 0) > 0 ||
      sizes[0] + sizes[1] + sizes[2] > kFollowedPackBytesMax)
    return false;
  // The payload stays until a checkpoint has written the pack.
  const PackKeeper::Claim claim = keeper_->TryClaim(sizes, /*needs_disk_space=*/false);
  if (claim == nullptr) return false;
  const std::shared_ptr<WaitingPack> waiting = AsWaiting(pack, entry);
  for (size_t file = 0; file < kWaitingFiles.size(); ++file) {
    const wal::PayloadFile& logged = layout::PayloadFileOf(pack, kWaitingFiles[file]);
    const storage::StorePath& source =
        waiting->sources.emplace_back(wal::PayloadPath(layout::Payload(), entry.id, logged.index));
    auto content = storage::ReadFile(*fs_, source, logged.size);
    if (!content.ok() || std::ssize(*content) != logged.size) return false;
    waiting->contents[file] = *std::move(content);
  }
  if (!keeper_->Add(waiting)) return false;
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
  waiting->added_at = clock_->Monotonic();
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
    const auto source = keeper_->Find(removed.id, removed.name);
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
    return keeper_->IsOnlyInMemory(pack.id, pack.name);
  });
}

absl::Status PackPlacer::Write(const wal::AddPack& pack, const Entry& entry) {
  if (!keeper_->empty()) {
    absl::flat_hash_set<absl::string_view> removed;
    if (entry.effects != nullptr) {
      for (const wal::RemovePack& each : entry.effects->removed_packs) {
        if (each.id == pack.id) removed.insert(each.name);
      }
    }
    const auto is_replaced = [&](const WaitingPack& other) {
      return removed.contains(other.name) || packs_->IsRemoved(other.id, other.name);
    };
    REPOTXN_RETURN_IF_ERROR(
        keeper_->WriteOutBefore(pack.id, AgeOf(pack, entry).second, is_replaced));
  }
  return entry.write_files();
}

}  // namespace repotxn::txn
