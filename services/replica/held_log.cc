#include "services/replica/held_log.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "services/scan/copy_stream.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/retention/log_holds.h"
#include "wal/format/byte_order.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kHoldLogMethod = "copy.hold";
constexpr absl::string_view kHeldEntriesMethod = "copy.log";
constexpr absl::string_view kReleaseLogMethod = "copy.release";
constexpr absl::Duration kHeldLogTimeout = absl::Seconds(30);
constexpr size_t kHeldEntriesBytes = 1 << 20;

std::string CopyHoldOf(const wal::NodeName& node) {
  return absl::StrCat(kCopyHoldPrefix, node.plain().text());
}

}  // namespace

LogHolder::LogHolder(StoreRoot* root, ConsumerTable* positions, Checkpointer* checkpointer,
                     wal::SequencedReplicator* log, wal::PeerLink* link)
    : root_(root), positions_(positions), checkpointer_(checkpointer), log_(log), served_(link) {
  const auto answer = [this](const wal::PeerRequest& request, const wal::ByteSource&,
                             const wal::ByteSink& reply) -> absl::StatusOr<std::string> {
    REPOTXN_RETURN_IF_ERROR(request.method == kHoldLogMethod ? Hold(request)
                            : request.method == kHeldEntriesMethod
                                ? SendEntries(request, reply)
                                : Release(CopyHoldOf(request.from)));
    return std::string();
  };
  served_.Add({kHoldLogMethod, kHeldEntriesMethod, kReleaseLogMethod}, answer);
}

absl::Status LogHolder::Hold(const wal::PeerRequest& request) {
  const std::string hold = CopyHoldOf(request.from);
  if (!request.header.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(const wal::LogPosition applied,
                             wal::DecodeReplicaPosition(request.header));
    REPOTXN_RETURN_IF_ERROR(Hear(hold));
    // The caller may have got entries from the sequencer that this node's log lacks.
    const wal::LogPosition own = checkpointer_->AppliedPosition();
    return positions_->Advance(hold, applied.lsn < own.lsn ? applied : own);
  }
  REPOTXN_RETURN_IF_ERROR(Release(hold));
  {
    const storage::MutexLock lock(&mutex_);
    heard_at_[hold] = root_->clock()->Monotonic();
  }
  return checkpointer_->HoldLog(hold);
}

absl::Status LogHolder::Hear(const std::string& hold) {
  const storage::MutexLock lock(&mutex_);
  const auto found = heard_at_.find(hold);
  if (found == heard_at_.end()) {
    return absl::FailedPreconditionError("the log is not kept for this node any more");
  }
  found->second = root_->clock()->Monotonic();
  return absl::OkStatus();
}

absl::Status LogHolder::Release(const std::string& hold) {
  if (absl::Status removed = positions_->Remove(hold); !removed.ok() && !absl::IsNotFound(removed))
    return removed;
  const storage::MutexLock lock(&mutex_);
  heard_at_.erase(hold);
  return absl::OkStatus();
}

absl::Status LogHolder::EndStaleHolds() {
  const absl::Duration now = root_->clock()->Monotonic();
  // On a full disk, commits matter more than a copy.
  const bool is_full = root_->space()->is_full();
  std::vector<std::string> stale;
  {
    const storage::MutexLock lock(&mutex_);
    for (const auto& [hold, heard_at] : heard_at_) {
      if (is_full || now - heard_at >= kCopySilenceMax) stale.push_back(hold);
    }
  }
  for (const std::string& hold : stale) {
    REPOTXN_RETURN_IF_ERROR(Release(hold));
    storage::LogWarning(absl::StrCat("the log is no longer kept for the copy of node ",
                                     hold.substr(kCopyHoldPrefix.size()),
                                     is_full ? ": the disk is full" : ", which is silent"));
  }
  return absl::OkStatus();
}

absl::Status LogHolder::SendEntries(const wal::PeerRequest& request, const wal::ByteSink& reply) {
  if (request.header.size() != 16 || wal::Load64(request.header, 0) == 0) {
    return absl::InvalidArgumentError("invalid request for entries: expected a range of LSNs");
  }
  REPOTXN_RETURN_IF_ERROR(Hear(CopyHoldOf(request.from)));
  wal::Lsn lsn(wal::Load64(request.header, 0));
  const wal::Lsn last =
      std::min(wal::Lsn(wal::Load64(request.header, 8)), log_->head().position.lsn);
  if (lsn > last) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto cursor, log_->FollowBytes(lsn));
  std::string rows;
  for (; lsn <= last && rows.size() < kHeldEntriesBytes; lsn = lsn.Next()) {
    wal::LogRow row;
    row.holders = {log_->self()};
    REPOTXN_ASSIGN_OR_RETURN(row.entry, cursor->Next());
    AppendCopiedRow(log_->keys().log(lsn), wal::EncodeLogRow(row), &rows);
  }
  return reply(rows);
}

absl::Status RemoveCopyHolds(ConsumerTable* positions) {
  for (const wal::ConsumerPosition& hold : positions->positions().consumers) {
    if (absl::StartsWith(hold.name, kCopyHoldPrefix))
      REPOTXN_RETURN_IF_ERROR(positions->Remove(hold.name));
  }
  return absl::OkStatus();
}

absl::Status HeldLog::Begin() const {
  return link_->Call(source_, kHoldLogMethod, "", {}, {}, kHeldLogTimeout).status();
}

absl::Status HeldLog::Renew(const wal::LogPosition& applied) const {
  const std::string position = wal::EncodeReplicaPosition(applied);
  return link_->Call(source_, kHoldLogMethod, position, {}, {}, kHeldLogTimeout).status();
}

absl::Status HeldLog::Release() const {
  return link_->Call(source_, kReleaseLogMethod, "", {}, {}, absl::Seconds(2)).status();
}

absl::StatusOr<std::vector<wal::SequencerRow>> HeldLog::Read(wal::Lsn first, wal::Lsn last) const {
  std::string range;
  wal::Append64(first.value(), &range);
  wal::Append64(last.value(), &range);
  std::vector<wal::SequencerRow> rows;
  const auto add = [&rows](absl::string_view key, absl::string_view value) {
    rows.push_back({std::string(key), std::string(value)});
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(CallForStream(link_, source_, kHeldEntriesMethod, range, "",
                                        CopyStreamReader::OfRows(add), kHeldLogTimeout));
  return rows;
}

}  // namespace repotxn::txn
