#include "wal/replicated/log_history.h"

#include <algorithm>

#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "wal/format/byte_order.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::wal {
namespace {

constexpr size_t kHistoryEndBytes = 8;
constexpr size_t kEpochStartBytes = 8 + kReplicaPositionBytes;

}  // namespace

LogHistory LogHistory::UnknownUpTo(const LogPosition& end) {
  LogHistory history;
  history.end_ = end.lsn;
  if (end.lsn > Lsn::Zero()) history.starts_.push_back({0, end});
  return history;
}

absl::StatusOr<LogHistory> LogHistory::Decode(absl::string_view bytes) {
  const auto malformed = [] { return absl::DataLossError("history of a log is malformed"); };
  if (bytes.size() % kEpochStartBytes != kHistoryEndBytes) return malformed();
  LogHistory history;
  history.end_ = Lsn(Load64(bytes, 0));
  Lsn previous;
  for (size_t at = kHistoryEndBytes; at < bytes.size(); at += kEpochStartBytes) {
    REPOTXN_ASSIGN_OR_RETURN(const LogPosition first,
                             DecodeReplicaPosition(bytes.substr(at + 8, kReplicaPositionBytes)));
    if (first.lsn <= previous || first.lsn > history.end_) return malformed();
    previous = first.lsn;
    history.starts_.push_back({Load64(bytes, at), first});
  }
  return history;
}

std::string LogHistory::Encode() const {
  std::string bytes;
  Append64(end_.value(), &bytes);
  for (const EpochStart& start : starts_) {
    Append64(start.epoch, &bytes);
    bytes += EncodeReplicaPosition(start.first);
  }
  return bytes;
}

void LogHistory::Append(const LogPosition& entry, uint64_t epoch) {
  REPOTXN_DCHECK(entry.lsn == end_.Next());
  end_ = entry.lsn;
  if (!starts_.empty() && starts_.back().epoch == epoch) return;
  if (starts_.size() >= kStartsMax) starts_.erase(starts_.begin());
  starts_.push_back({epoch, entry});
}

void LogHistory::ForgetAfter(Lsn last) {
  end_ = std::min(end_, last);
  while (!starts_.empty() && starts_.back().first.lsn > last) starts_.pop_back();
}

const EpochStart* LogHistory::StartOf(Lsn lsn) const {
  const auto later = std::partition_point(starts_.begin(), starts_.end(),
                                          [lsn](const auto& one) { return one.first.lsn <= lsn; });
  return lsn > end_ || later == starts_.begin() ? nullptr : &*(later - 1);
}

bool LogHistory::IsExact(const EpochStart* start) const {
  REPOTXN_DCHECK(start >= starts_.data() && start < starts_.data() + starts_.size());
  if (start->epoch == 0) return false;
  return start == starts_.data() ? start->first.lsn == Lsn(1) : (start - 1)->epoch != 0;
}

}  // namespace repotxn::wal
