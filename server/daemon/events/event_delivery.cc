#include "server/daemon/events/event_delivery.h"

#include <algorithm>
#include <csignal>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

constexpr absl::Duration kClaimPeriod = absl::Milliseconds(250);
// Another node can replace the consumer, and an interrupt that was meant for the old one is then lost.
constexpr absl::Duration kGroupWaitMax = absl::Seconds(1);

bool IsLost(const txn::Store& store, const std::string& name) {
  return std::ranges::any_of(store.ListConsumers(),
                             [&](const txn::ConsumerInfo& consumer) { return consumer.name == name && consumer.is_lost; });
}

bool HasLagged(const txn::Store& store, const std::string& name) {
  return std::ranges::any_of(store.ListConsumers(), [&](const txn::ConsumerInfo& consumer) {
    return consumer.name == name && consumer.is_dropped && !consumer.is_lost;
  });
}

bool IsAcknowledged(const txn::Store& store, const std::string& name, wal::Lsn lsn) {
  return std::ranges::any_of(store.ListConsumers(), [&](const txn::ConsumerInfo& consumer) {
    return consumer.name == name && consumer.acknowledged >= lsn;
  });
}

}  // namespace

absl::Duration BackoffAfter(int failures, const EventDeliveryOptions& options) {
  absl::Duration backoff = options.backoff_first;
  for (int n = 1; n < failures && backoff < options.backoff_max; ++n) backoff *= 2;
  return std::min(backoff, options.backoff_max);
}

absl::StatusOr<std::unique_ptr<EventDelivery>> EventDelivery::Start(txn::Store* store, const std::string& name,
                                                                    std::unique_ptr<EventSink> sink,
                                                                    const EventDeliveryOptions& options) {
  std::unique_ptr<EventDelivery> delivery(new EventDelivery(store, name, std::move(sink), options));
  REPOTXN_RETURN_IF_ERROR(delivery->Register());
  REPOTXN_RETURN_IF_ERROR(delivery->worker_.Start([raw = delivery.get()] { raw->Run(); }));
  if (!options.group.empty()) {
    REPOTXN_RETURN_IF_ERROR(delivery->renewer_.Start([raw = delivery.get()] { raw->RenewDuringDeliveries(); }));
  }
  return delivery;
}

absl::Status EventDelivery::Register() {
  const auto join = [this] { return store_->JoinConsumer(name_, options_.group.empty() ? name_ : options_.group); };
  REPOTXN_RETURN_IF_ERROR(join());
  if (!IsLost(*store_, name_)) return absl::OkStatus();
  // Waiting for an administrator would lose the new events too. Another node of the group may drop it first.
  REPOTXN_RETURN_IF_ERROR(storage::UnlessNotFound(store_->DropConsumer(name_)));
  REPOTXN_RETURN_IF_ERROR(join());
  storage::LogWarning(absl::StrCat("the store was restored or rebuilt, so ", name_,
                                   " may have missed events; delivery goes on with new ones"));
  return absl::OkStatus();
}

void EventDelivery::RenewDuringDeliveries() {
  while (renewer_.Sleep(options_.lease / 3)) {
    if (!is_delivering_) continue;
    if (const absl::Status renewed = Claim(); !renewed.ok())
      storage::LogInfo(absl::StrCat("another node may repeat the event that is being delivered: ", renewed.message()));
  }
}

void EventDelivery::Stop() {
  if (!worker_.RequestStop()) return;
  sink_->Cancel();
  // Removed meanwhile: then its wait has ended too.
  if (absl::Status status = store_->InterruptConsumer(name_); !status.ok() && !absl::IsNotFound(status)) {
    storage::LogWarning(absl::StrCat("event delivery: ", status.message()));
  }
  worker_.Stop();
  renewer_.Stop();
  store_->ReleaseConsumer(name_);
}

void EventDelivery::RestartIfRemoved() {
  if (IsAcknowledged(*store_, name_, wal::Lsn::Zero())) return;
  if (const absl::Status joined = Register(); !joined.ok()) {
    // The thread keeps trying.
    storage::LogWarning(absl::StrCat("cannot register the consumer ", name_, " again: ", joined.message()));
  }
  is_restarted_ = true;
  worker_.Wake();
}

void EventDelivery::Run() {
  // A receiver may be gone when the HTTP library writes to it: that is an error of the call, no end of the process.
  sigset_t pipe;
  sigemptyset(&pipe);
  sigaddset(&pipe, SIGPIPE);
  pthread_sigmask(SIG_BLOCK, &pipe, nullptr);
  absl::Status status;
  while (status.ok() && !worker_.stop_requested()) {
    status = DeliverBatch();
    if (absl::IsCancelled(status)) status = absl::OkStatus();
    if (status.ok()) reported_ = status;
    // The consumer was removed, dropped for its lag, or replaced.
    const bool can_resume = absl::IsNotFound(status) || absl::IsOutOfRange(status) || absl::IsFailedPrecondition(status);
    if (!status.ok() && (can_resume || !options_.group.empty())) AwaitRetry(std::exchange(status, absl::OkStatus()));
  }
  if (!status.ok()) {
    storage::LogError(absl::StrCat("event delivery to ", name_, " stopped: ", status.message()));
  }
}

void EventDelivery::AwaitRetry(const absl::Status& status) {
  // A node that started before the restored one learns of the loss only now. Another node may have dealt with it since.
  const bool is_lost = absl::IsOutOfRange(status) && !HasLagged(*store_, name_);
  if (!absl::IsFailedPrecondition(status) && !is_lost) {
    if (std::exchange(reported_, status).code() != status.code()) {
      const std::string text = absl::StrCat("event delivery to ", name_, " is suspended: ", status.message());
      absl::IsUnavailable(status) || absl::IsNotFound(status) ? storage::LogWarning(text) : storage::LogError(text);
    }
    store_->ReleaseConsumer(name_);
  }
  if (!Pause(kClaimPeriod) || !(is_lost || absl::IsNotFound(status))) return;
  // After a failure the next batch fails too, and comes here again.
  const absl::Status joined = Register();
  if (std::exchange(has_joined_, joined.ok()) && !joined.ok()) {
    storage::LogWarning(absl::StrCat("cannot register the consumer ", name_, " again: ", joined.message()));
  }
}

absl::Status EventDelivery::DeliverBatch() {
  TakeRestart();
  REPOTXN_RETURN_IF_ERROR(Claim());
  const absl::Duration wait = options_.group.empty() ? absl::InfiniteDuration() : kGroupWaitMax;
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<txn::ConsumedEntry> entries, store_->NextEntries(name_, {.wait = wait}));
  if (!entries.empty() && REPOTXN_PLANT("daemon.acknowledge_before_delivery")) {
    REPOTXN_RETURN_IF_ERROR(store_->AcknowledgeEntries(name_, entries.back().lsn));
  }
  for (const txn::ConsumedEntry& entry : entries) {
    if (!entry.ref_changes.empty()) REPOTXN_RETURN_IF_ERROR(DeliverUntilDone(entry));
    REPOTXN_RETURN_IF_ERROR(store_->AcknowledgeEntries(name_, entry.lsn));
  }
  return absl::OkStatus();
}

absl::Status EventDelivery::DeliverUntilDone(const txn::ConsumedEntry& entry) {
  if (std::exchange(failing_lsn_, entry.lsn) != entry.lsn) failures_ = 0;
  while (!worker_.stop_requested() && !TakeRestart()) {
    REPOTXN_RETURN_IF_ERROR(Claim());
    // Another node may have had the claim since the batch was read.
    if (!options_.group.empty() && IsAcknowledged(*store_, name_, entry.lsn)) return absl::OkStatus();
    is_delivering_ = true;
    const absl::Status status = sink_->Deliver(entry);
    is_delivering_ = false;
    if (status.ok()) return absl::OkStatus();
    if (worker_.stop_requested()) break;
    storage::LogWarning(absl::StrCat("cannot deliver the event at LSN ", entry.lsn.value(), " to ",
                                     name_, " yet: ", status.message()));
    // Another node may be able to reach the receiver.
    const bool yields = ++failures_ > 1 && !options_.group.empty();
    if (yields) store_->ReleaseConsumer(name_);
    if (!Pause(BackoffAfter(failures_, options_)) || yields) break;
  }
  return absl::CancelledError("delivery was interrupted");
}

bool EventDelivery::Pause(absl::Duration time) {
  // A restart that has been dealt with must not shorten this pause.
  worker_.DiscardWake();
  return worker_.Wait(is_restarted_ ? absl::ZeroDuration() : time);
}

}  // namespace repotxn::daemon
