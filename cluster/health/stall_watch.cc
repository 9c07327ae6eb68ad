#include "cluster/health/stall_watch.h"

#include <utility>
#include <vector>

#include "cluster/health/local_condition.h"
#include "cluster/health/node_recovery.h"
#include "services/replica/replica_engine.h"
#include "storage/base/errno_status.h"
#include "storage/status_macros.h"
#include "txn/activity.h"

namespace repotxn::cluster {
namespace {

constexpr int kRowsAheadPerBatch = 128;
constexpr int kBatchesAheadPerLook = 256;
// A node serves nothing during a copy, so there has to be room for its rows and refs too.
constexpr int64_t kCopySpareBytes = 16 << 20;

}  // namespace

bool StallWatch::NeedsCopy(const absl::Status& followed, absl::Duration now) {
  const bool is_final = absl::IsDataLoss(followed);
  const bool may_pass =
      absl::IsUnavailable(followed) && !txn::ReplicaEngine::Of(store_)->is_stalled();
  const bool lacks_space = storage::IsOutOfSpace(followed);
  if (!lacks_space && ((!is_final && !may_pass) || LocalErrnoOf(followed) != 0)) {
    stalled_at_ = wal::Lsn::Max();
    return false;
  }
  if (const wal::Lsn committed = store_->committed_lsn(); committed != stalled_at_) {
    read_ahead_to_ = stalled_at_ = committed;
    ahead_ = {};
    look_at_ = is_final ? now : now + period_;
    had_source_ = false;
  }
  if (now < look_at_) return false;
  look_at_ = now + period_;
  const bool has_source = (!lacks_space || WouldOnlyACopyFit().value_or(false)) &&
                          HasSource().value_or(false) && store_->Readiness().ok();
  // An outage may have ended just before the look, so it takes two looks with a failure between.
  const bool had_source = std::exchange(had_source_, has_source);
  return has_source && (is_final || had_source);
}

absl::StatusOr<bool> StallWatch::WouldOnlyACopyFit() {
  wal::SequencedReplicator* const log = txn::ReplicaEngine::Of(store_)->log();
  for (int i = 0; i < kBatchesAheadPerLook; ++i) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<wal::LogRow> rows,
                             log->ReadEntries(read_ahead_to_.Next(), kRowsAheadPerBatch));
    if (rows.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(const int64_t free_bytes, store_->activity()->FreeBytes());
      const int64_t room = free_bytes - kCopySpareBytes;
      return ahead_.LastingBytes() <= room && room < ahead_.AllBytes();
    }
    for (const wal::LogRow& row : rows) {
      REPOTXN_ASSIGN_OR_RETURN(const wal::EntryHeader header, wal::HeaderOfRow(row));
      // A very large manifest is not in its row, and is left out of the estimate.
      if (!header.body_is_payload) {
        const absl::string_view parts = absl::ClippedSubstr(row.entry, wal::kEntryHeaderBytes);
        const auto body_bytes = static_cast<size_t>(header.body_bytes);
        REPOTXN_ASSIGN_OR_RETURN(const wal::DecodedEntry entry,
                                 wal::DecodeEntry(header, parts.substr(0, body_bytes),
                                                  absl::ClippedSubstr(parts, body_bytes)));
        ahead_.Note(entry.manifest);
      }
      read_ahead_to_ = header.lsn;
    }
  }
  return false;  // The next look reads on.
}

absl::StatusOr<bool> StallWatch::HasSource() {
  wal::SequencedReplicator* const log = txn::ReplicaEngine::Of(store_)->log();
  const wal::ReplicaView own = log->View();
  REPOTXN_ASSIGN_OR_RETURN(const wal::DecidingRows rows, log->ReadRows());
  if (!rows.record || wal::IsAheadOf(rows, own)) return false;
  const wal::ComparedLog sequencer = log->RowsAsLog(rows);
  const auto is_in_sequencer = [&sequencer](const wal::LogPosition& position) {
    if (position.lsn <= sequencer.behind.lsn) return position == sequencer.behind;
    const absl::StatusOr<wal::ChainChecksum> chain = sequencer.chain_at(position.lsn);
    return chain.ok() && *chain == position.chain;
  };
  if (!is_in_sequencer(own.committed)) return false;
  return std::ranges::any_of(rows.record->replicas, [&](const wal::NodeName& node) {
    const auto view = node == log->self() ? std::nullopt : AskForView(link_, node);
    // An equal log may end with entries that its node cannot apply either.
    const bool is_ahead =
        view && (view->committed.lsn > own.committed.lsn ||
                 (view->committed == own.committed && view->applied.lsn > stalled_at_));
    return is_ahead && is_in_sequencer(view->committed);
  });
}

}  // namespace repotxn::cluster
