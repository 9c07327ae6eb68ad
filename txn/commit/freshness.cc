#include "txn/commit/freshness.h"

#include <algorithm>
#include <utility>

#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::txn {

void Freshness::SetSource(Source source) {
  const storage::MutexLock lock(&mutex_);
  source_ = std::move(source);
}

void Freshness::SetReadSource(ReadSource source) {
  const storage::MutexLock lock(&mutex_);
  read_source_ = std::move(source);
}

std::optional<Freshness::Term> Freshness::CurrentTerm() const {
  const uint64_t epoch = epoch_.load();
  if (!queue_->refusal().ok()) return std::nullopt;
  const wal::Lsn reserved = queue_->reserved_lsn();
  // Otherwise the three values may belong to two terms.
  if (epoch != epoch_.load()) return std::nullopt;
  return Term{epoch, reserved};
}

absl::StatusOr<wal::Lsn> Freshness::CatchUp(const storage::WaitLimit& limit, bool is_patient) {
  REPOTXN_RETURN_IF_ERROR(root_->CheckNotClosed());
  REPOTXN_RETURN_IF_ERROR(limit.Check());
  if (REPOTXN_PLANT("replica.unconfirmed_answer")) return wal::Lsn::Zero();
  Source source;
  {
    const storage::MutexLock lock(&mutex_);
    source = source_;
  }
  if (source == nullptr) return absl::UnavailableError("the store is still being opened");
  return source(limit, is_patient);
}

absl::Status Freshness::CatchUpForRead(const storage::WaitLimit& limit) {
  REPOTXN_RETURN_IF_ERROR(root_->CheckNotClosed());
  ReadSource source;
  {
    const storage::MutexLock lock(&mutex_);
    source = read_source_;
  }
  return source == nullptr ? absl::OkStatus() : source(limit);
}

RequestFreshness::RequestFreshness(Freshness* freshness, storage::WaitLimit limit)
    : freshness_(freshness), limit_(std::move(limit)), term_(freshness->CurrentTerm()) {
  if (term_) return;
  // A failure is reported only when an answer depends on it, so that reads go on without etcd.
  if (const auto head = freshness_->CatchUp(limit_, /*is_patient=*/false); head.ok())
    oldest_ = *head;
}

void RequestFreshness::OutlastLimit() {
  constexpr absl::Duration kGrace = absl::Milliseconds(250);
  REPOTXN_DCHECK(limit_.clock != nullptr);
  if (!limit_.Check().ok()) limit_ = {limit_.clock, limit_.clock->Now() + kGrace};
}

absl::StatusOr<wal::Lsn> RequestFreshness::OldestCurrent() {
  if (oldest_) return *oldest_;
  REPOTXN_ASSIGN_OR_RETURN(const wal::Lsn head, freshness_->CatchUp(limit_));
  // A node ends its term before it applies an entry of another owner. So if the term lasts, all
  // entries up to the head are its own, and those that it reserved later are not older than the
  // request.
  const std::optional<Freshness::Term> now = freshness_->CurrentTerm();
  has_kept_log_ = term_ && now && now->epoch == term_->epoch;
  return oldest_.emplace(has_kept_log_ ? std::min(head, term_->reserved) : head);
}

}  // namespace repotxn::txn
