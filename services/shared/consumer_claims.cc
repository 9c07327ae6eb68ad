#include "services/shared/consumer_claims.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::txn {
namespace {

// The request is the row's key. The reply is the node's committed LSN in decimal, or empty if the
// node does not read the consumer.
constexpr absl::string_view kIsReadingMethod = "shared.is_reading";
constexpr absl::Duration kIsReadingTimeoutMin = absl::Milliseconds(200);
constexpr absl::Duration kIsReadingTimeoutMax = absl::Milliseconds(1250);

absl::Status ClaimedElsewhere() {
  return absl::FailedPreconditionError("another node is reading the consumer");
}

}  // namespace

ConsumerClaims::ConsumerClaims(SharedState* shared, CommittedState* state, storage::Clock* clock,
                               const Replication& replication)
    : shared_(shared),
      state_(state),
      clock_(clock),
      link_(replication.link),
      self_(replication.self) {
  served_.AddPlain(kIsReadingMethod, [this](const std::string& key) { return Answer(key); });
}

std::string ConsumerClaims::Answer(const std::string& key) {
  Candidacy candidacy;
  {
    const storage::MutexLock lock(&mutex_);
    const auto found = candidacies_.find(key);
    if (found == candidacies_.end()) return "";
    found->second.is_contended = true;
    candidacy = found->second;
  }
  // Without work to do, readers that call rarely would take turns for ever.
  const bool is_hung = candidacy.pace.IsHung(candidacy.lease, clock_->Monotonic()) &&
                       state_->committed_lsn() > shared_->table()->Get(key).row.position.lsn;
  const bool is_reading =
      candidacy.is_wanted && !is_hung && shared_->IsFresherThan(candidacy.lease);
  return is_reading ? absl::StrCat(state_->committed_lsn().value()) : "";
}

bool ConsumerClaims::IsVacant(const std::string& key, const SharedRow& row, absl::Duration lease) {
  // An earlier disk of this node.
  if (row.reader.plain() == self_.plain()) return true;
  const wal::Lsn committed = state_->committed_lsn();
  absl::Duration left = lease;
  {
    const absl::Duration now = clock_->Monotonic();
    const storage::MutexLock lock(&mutex_);
    Candidacy& candidacy = candidacies_[key];
    if (std::exchange(candidacy.watched, row.reader) != row.reader) candidacy.heard_at = now;
    left -= now - candidacy.heard_at;
  }
  // Waiting for a silent reader must not delay the take-over beyond the lease.
  const absl::Duration timeout = std::clamp(left, kIsReadingTimeoutMin, kIsReadingTimeoutMax);
  const auto answer = link_->Call(row.reader, kIsReadingMethod, key, {}, {}, timeout);
  uint64_t lsn = 0;
  if (answer.ok() && !absl::SimpleAtoi(*answer, &lsn)) return true;
  if (wal::IsStartingOrStopping(answer.status())) return true;
  if (!answer.ok() && link_->IsGone(row.reader, kIsReadingTimeoutMin)) return true;
  const absl::Duration now = clock_->Monotonic();
  const storage::MutexLock lock(&mutex_);
  Candidacy& candidacy = candidacies_[key];
  if (answer.ok()) {
    const wal::Lsn before = std::exchange(candidacy.watched_lsn, wal::Lsn(lsn));
    if (wal::Lsn(lsn) >= committed || wal::Lsn(lsn) != before) candidacy.heard_at = now;
  }
  // Without work to do, two nodes that cannot reach each other would take turns for ever.
  return now - candidacy.heard_at >= lease && state_->committed_lsn() > row.position.lsn;
}

absl::Status ConsumerClaims::TakeOver(const std::string& key, const SharedRow& judged) {
  const auto claim = [&](SharedRow row) {
    if (row.generation != judged.generation || row.turn != judged.turn) return row;
    row.reader = self_;
    ++row.turn;
    return row;
  };
  const absl::Status synced = shared_->Sync(key, claim);
  if (absl::IsResourceExhausted(synced)) {
    shared_->Force(key, claim(shared_->table()->Get(key).row));
  } else if (!synced.ok()) {
    return absl::UnavailableError(absl::StrCat("cannot claim the consumer: ", synced.message()));
  }
  if (shared_->table()->Get(key).row.reader != self_) return ClaimedElsewhere();
  const storage::MutexLock lock(&mutex_);
  candidacies_[key].watched = self_;
  return absl::OkStatus();
}

absl::Status ConsumerClaims::Claim(absl::string_view name, absl::Duration lease) {
  auto found = shared_->table()->FindByConsumer(name);
  if (found && found->item.origin != SharedTable::Origin::kPublished) {
    // Other nodes may have created it too.
    shared_->TrySync();
    found = shared_->table()->FindByConsumer(name);
  }
  if (!found || found->item.row.is_dropped) return absl::OkStatus();
  const SharedRow& row = found->item.row;
  bool is_contended = false;
  {
    const absl::Duration now = clock_->Monotonic();
    const storage::MutexLock lock(&mutex_);
    Candidacy& candidacy = candidacies_[found->key];
    candidacy.is_wanted = !found->item.lacks_log;
    candidacy.lease = lease;
    candidacy.pace.Note(ReaderPace::Event::kClaims, now);
    candidacy.is_contended |= row.reader != self_;
    is_contended = candidacy.is_contended;
  }
  const bool is_fresh = shared_->IsFresherThan(lease);
  if (row.reader == self_) {
    if (is_fresh || !is_contended) return absl::OkStatus();
    return absl::UnavailableError(
        "cannot confirm the claim: the sequencer does not answer (the sequencer is etcd)");
  }
  if (!IsVacant(found->key, row, lease)) return ClaimedElsewhere();
  if (found->item.lacks_log) REPOTXN_RETURN_IF_ERROR(shared_->PrepareRead(name));
  REPOTXN_RETURN_IF_ERROR(TakeOver(found->key, row));
  storage::LogInfo(
      absl::StrCat("this node takes over consumer ", name, " from node ", row.reader.text()));
  return absl::OkStatus();
}

void ConsumerClaims::Note(absl::string_view name, ReaderPace::Event event) {
  const auto found = shared_->table()->FindByConsumer(name);
  if (!found) return;
  const absl::Duration now = clock_->Monotonic();
  const storage::MutexLock lock(&mutex_);
  const auto candidacy = candidacies_.find(found->key);
  if (candidacy != candidacies_.end()) candidacy->second.pace.Note(event, now);
}

void ConsumerClaims::Release(absl::string_view name) {
  const auto found = shared_->table()->FindByConsumer(name);
  if (!found) return;
  {
    const storage::MutexLock lock(&mutex_);
    if (!candidacies_[found->key].is_wanted) return;
  }
  // First, so that the next reader starts from the last acknowledgement.
  if (found->item.row.reader == self_) shared_->TrySync();
  const storage::MutexLock lock(&mutex_);
  candidacies_[found->key].is_wanted = false;
}

}  // namespace repotxn::txn
