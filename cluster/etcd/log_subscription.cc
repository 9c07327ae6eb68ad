#include "cluster/etcd/log_subscription.h"

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {

void LogSubscription::LookAhead() {
  // A watch makes progress only while somebody waits for it.
  constexpr absl::Duration kMoment = absl::Milliseconds(5);
  const wal::SequencedReplicator& log = *replica_->log();
  const std::string newest = log.keys().log(log.head().position.lsn);
  while (true) {
    std::erase_if(ahead_, [&newest](const wal::SequencerRow& row) { return row.key <= newest; });
    if (!ahead_.empty() || watch_ == nullptr) return;
    auto rows = watch_->Next(kMoment);
    if (!rows.ok()) watch_.reset();
    if (!rows.ok() || rows->empty()) return;
    ahead_ = *std::move(rows);
    delivered_ = std::max(delivered_, ahead_.back().key);
  }
}

int LogSubscription::FollowWithoutEtcd(const ReadMissed& missed) {
  const wal::SequencedReplicator& log = *replica_->log();
  const wal::Lsn before = log.head().position.lsn;
  LookAhead();
  uint64_t next_ahead = wal::Lsn::Max().value();
  if (!ahead_.empty()) {
    const absl::string_view key = ahead_.front().key;
    if (!absl::SimpleHexAtoi(key.substr(key.rfind('/') + 1), &next_ahead)) ahead_.clear();
  }
  // The payload of a trimmed entry may be gone, and then only a copy helps.
  absl::Status followed;
  if (wal::Lsn(next_ahead) == before.Next()) {
    followed = replica_->FollowRows(ahead_).status();
  } else if (missed) {
    const auto rows = missed(before.Next(), wal::Lsn(next_ahead).Previous());
    followed = rows.ok() ? replica_->FollowRows(*rows).status() : rows.status();
  }
  if (!followed.ok())
    storage::LogInfo(absl::StrCat("cannot publish entries that etcd lacks: ", followed.message()));
  return static_cast<int>(log.head().position.lsn.value() - before.value());
}

absl::StatusOr<int> LogSubscription::Follow(const ReadMissed& missed) {
  absl::StatusOr<int> applied = replica_->Follow();
  if (!absl::IsOutOfRange(applied.status())) return applied;
  const int bridged = FollowWithoutEtcd(missed);
  return bridged > 0 ? bridged : applied;
}

absl::Status LogSubscription::FollowFor(absl::Duration duration) {
  const wal::SequencedReplicator& log = *replica_->log();
  // Follow() has read past them since. They must not outlast a restore of etcd either.
  ahead_.clear();
  if (log.is_owner()) {
    watch_.reset();
    return absl::OkStatus();
  }
  if (watch_ == nullptr) {
    auto watch = subscribe_({log.keys().log(wal::Lsn::Zero()), log.keys().log(wal::Lsn::Max()), 0});
    if (watch.ok()) {
      watch_ = *std::move(watch);
      delivered_.clear();
    } else {
      replica_->AwaitNews(duration);
    }
    // Entries from before the watch began have to be read.
    return absl::OkStatus();
  }
  const std::string newest_read = log.keys().log(log.head().position.lsn);
  if (delivered_.empty()) delivered_ = newest_read;
  const absl::Duration until = clock_->Monotonic() + duration;
  for (absl::Duration left = duration; left > absl::ZeroDuration();
       left = until - clock_->Monotonic()) {
    auto rows = watch_->Next(left);
    if (!rows.ok()) {
      watch_.reset();
      return absl::OkStatus();
    }
    if (rows->empty()) break;
    delivered_ = std::max(delivered_, rows->back().key);
    REPOTXN_ASSIGN_OR_RETURN(const bool has_all, replica_->FollowRows(*rows));
    if (!has_all) {
      ahead_ = *std::move(rows);
      return absl::OkStatus();
    }
  }
  // A whole round behind the reads: its member hangs or is cut off.
  if (delivered_ < newest_read) watch_.reset();
  return absl::OkStatus();
}

}  // namespace repotxn::cluster
