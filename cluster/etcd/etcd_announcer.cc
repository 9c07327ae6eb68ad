#include "cluster/etcd/etcd_announcer.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "cluster/etcd/etcd_messages.h"
#include "storage/clock.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {
namespace {

constexpr absl::Duration kCallTimeout = absl::Seconds(2);
// Below a second, so that the client does not stretch it.
constexpr absl::Duration kClosingTimeout = absl::Milliseconds(900);
constexpr absl::Duration kRetryDelay = absl::Milliseconds(200);

// etcd counts in whole seconds.
int64_t SecondsOf(absl::Duration time_to_live) {
  return std::max<int64_t>(1, absl::ToInt64Seconds(absl::Ceil(time_to_live, absl::Seconds(1))));
}

}  // namespace

absl::Status EtcdAnnouncer::Announce(const std::string& key, const std::string& value, absl::Duration time_to_live) {
  Request request{key, value, SecondsOf(time_to_live), absl::OkStatus(), false};
  return Ask(&request);
}

absl::Status EtcdAnnouncer::Withdraw(const std::string& key) {
  Request request{key, std::nullopt, 0, absl::OkStatus(), false};
  return Ask(&request);
}

absl::Status EtcdAnnouncer::Ask(Request* request) {
  const storage::MutexLock lock(&mutex_);
  const absl::Status started = worker_.Start([this] { Run(); });
  // Its own code would mean that etcd is full.
  if (!started.ok()) return absl::UnavailableError(started.message());
  requests_.push_back(request);
  worker_.Wake();
  while (!request->is_done) done_.Wait(&mutex_);
  return request->result;
}

void EtcdAnnouncer::Run() {
  absl::Duration look_at = absl::InfiniteDuration();
  bool has_just_renewed = false;
  for (Request* request = nullptr; Next(look_at, has_just_renewed, &request);) {
    has_just_renewed = request == nullptr;
    if (request == nullptr) {
      look_at = LookAfterAll();
      continue;
    }
    // Soon, for what could not be done or has a shorter life than all before it.
    look_at = std::min(look_at, storage::Clock::System()->Monotonic() + kRetryDelay);
    absl::Status result = Serve(*request);
    const storage::MutexLock lock(&mutex_);
    request->result = std::move(result);
    request->is_done = true;
    done_.SignalAll();
  }
  WithdrawAll();
}

bool EtcdAnnouncer::Next(absl::Duration look_at, bool has_just_renewed, Request** request) {
  *request = nullptr;
  for (absl::Duration rest; worker_.Wait(rest);) {
    const storage::MutexLock lock(&mutex_);
    rest = look_at - storage::Clock::System()->Monotonic();
    // With a slow etcd a renewal is always due, so requests take turns with it.
    if (rest <= absl::ZeroDuration() && (requests_.empty() || !has_just_renewed)) return true;
    if (!requests_.empty()) {
      *request = requests_.front();
      requests_.pop_front();
      return true;
    }
  }
  return false;
}

absl::Status EtcdAnnouncer::Serve(const Request& request) {
  if (!request.value.has_value() && rows_.count(request.key) == 0) return absl::OkStatus();
  Row& row = rows_[request.key];
  row.is_withdrawn = !request.value.has_value();
  row.is_shown = false;
  if (!row.is_withdrawn) {
    row.value = *request.value;
    // The row moves to a lease of the new length, and the old one ends without any.
    if (row.seconds != request.seconds && !row.is_lease_doubtful) row.lease = 0;
    row.seconds = request.seconds;
  }
  if (!is_reachable_) return absl::UnavailableError("etcd is not responding");
  const absl::Status status = PutRight(request.key, &row);
  if (status.ok() && row.is_withdrawn) rows_.erase(request.key);
  return status;
}

absl::Status EtcdAnnouncer::PutRight(const std::string& key, Row* row) {
  if (row->is_withdrawn || row->is_lease_doubtful) REPOTXN_RETURN_IF_ERROR(Revoke(row));
  if (row->is_withdrawn || row->is_shown) return absl::OkStatus();
  if (row->lease == 0) {
    const absl::StatusOr<int64_t> lease = client_->GrantLease(row->seconds, kCallTimeout);
    if (!lease.ok()) return absl::UnavailableError(lease.status().message());
    row->lease = *lease;
  }
  etcdserverpb::TxnRequest request;
  auto* put = request.add_success()->mutable_request_put();
  put->set_key(key);
  put->set_value(row->value);
  put->set_lease(row->lease);
  const absl::Status status = client_->TxnOnce(request, kCallTimeout).status();
  row->is_shown = status.ok();
  if (status.ok()) return status;
  row->is_lease_doubtful = true;
  return absl::UnavailableError(status.message());
}

absl::Status EtcdAnnouncer::Revoke(Row* row) {
  if (row->lease != 0) REPOTXN_RETURN_IF_ERROR(client_->RevokeLease(row->lease, kCallTimeout));
  row->lease = 0;
  row->is_lease_doubtful = false;
  return absl::OkStatus();
}

absl::Duration EtcdAnnouncer::LookAfterAll() {
  // A lease runs from the moment etcd gets the request, however late its answer is.
  const absl::Duration began = storage::Clock::System()->Monotonic();
  absl::Status status = DropLostLeases();
  int64_t seconds_max = 0;
  for (const auto& [key, row] : rows_) seconds_max = std::max(seconds_max, row.seconds);
  int64_t seconds_min = INT64_MAX;
  for (auto next = rows_.begin(); status.ok() && next != rows_.end();) {
    const auto row = next++;
    status = PutRight(row->first, &row->second);
    if (status.ok() && row->second.is_withdrawn) {
      rows_.erase(row);
    } else {
      seconds_min = std::min(seconds_min, row->second.seconds);
    }
  }
  is_reachable_ = status.ok();
  contact_.NoteRenewal(began, storage::Clock::System()->Monotonic(), is_reachable_, absl::Seconds(seconds_max));
  if (rows_.empty()) contact_.Reset();
  if (!status.ok()) return storage::Clock::System()->Monotonic() + kRetryDelay;
  return rows_.empty() ? absl::InfiniteDuration() : began + absl::Seconds(seconds_min) / 3;
}

absl::Status EtcdAnnouncer::DropLostLeases() {
  std::vector<int64_t> leases;
  for (const auto& [key, row] : rows_) {
    if (row.is_shown) leases.push_back(row.lease);
  }
  if (leases.empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(std::vector<int64_t> gone, client_->RenewLeases(leases, kCallTimeout));
  std::sort(gone.begin(), gone.end());
  for (auto& [key, row] : rows_) {
    if (!std::binary_search(gone.begin(), gone.end(), row.lease)) continue;
    row.lease = 0;
    row.is_shown = false;
  }
  return absl::OkStatus();
}

void EtcdAnnouncer::WithdrawAll() {
  const absl::Duration deadline = storage::Clock::System()->Monotonic() + kClosingTimeout;
  for (auto& [key, row] : rows_) {
    const absl::Duration rest = deadline - storage::Clock::System()->Monotonic();
    if (row.lease != 0 && !client_->RevokeLease(row.lease, rest).ok()) return;
  }
}

}  // namespace repotxn::cluster
