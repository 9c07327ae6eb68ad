// Carries committed entries from a consumer of the store to one sink, in order, at least once.
//
// One thread: next entries, deliver each, acknowledge each. A delivery that fails is tried again after 1, 2, 4 ... 60 s, for
// ever: order would be lost otherwise. Meanwhile the consumer holds the log back up to its limit; beyond it the store drops
// it, which is logged, and nothing more is delivered until the operator has removed it (`repotxn consumers drop`). A consumer
// that was removed is created again, and delivery goes on with the entries after that.
// Entries that change no ref are acknowledged and not told.
//
// In a cluster, the nodes of a group take turns (Store::ClaimConsumer()). One that fails repeatedly lets the others try during
// its backoff. Delivery resumes by itself when a dropped consumer is created again on any node.
//
// If we die between delivery and acknowledgement, the entry is delivered again.
//
// Thread-safe. Lifetime: the store outlives it; it is stopped before the store is closed.
#ifndef REPOTXN_DAEMON_EVENT_DELIVERY_H_
#define REPOTXN_DAEMON_EVENT_DELIVERY_H_

#include <atomic>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/daemon/events/event_sink.h"
#include "storage/base/worker.h"
#include "txn/store.h"

namespace repotxn::daemon {

struct EventDeliveryOptions {
  absl::Duration backoff_first = absl::Seconds(1);
  absl::Duration backoff_max = absl::Seconds(60);
  // For a cluster node: the group whose position it shares (Store::JoinConsumer()), and the lease of its claim.
  std::string group = {};
  absl::Duration lease = absl::Seconds(3);
};

// Time to wait after so many failures in a row (1 or more).
absl::Duration BackoffAfter(int failures, const EventDeliveryOptions& options);

class EventDelivery {
 public:
  // Makes the consumer `name` when there is none, from now on, and starts.
  static absl::StatusOr<std::unique_ptr<EventDelivery>> Start(txn::Store* store, const std::string& name,
                                                              std::unique_ptr<EventSink> sink,
                                                              const EventDeliveryOptions& options);
  ~EventDelivery() { Stop(); }

  // Breaks off what is under way; it is delivered again at the next start. Idempotent.
  void Stop();
  // If the consumer has been removed, creates it again before it returns, and gives up the entries of the old one.
  void RestartIfRemoved();

 private:
  EventDelivery(txn::Store* store, const std::string& name, std::unique_ptr<EventSink> sink,
                const EventDeliveryOptions& options)
      : store_(store), name_(name), options_(options), sink_(std::move(sink)) {}

  void Run();
  // A receiver may take longer than the lease, and the sink has a timeout of its own.
  void RenewDuringDeliveries();
  absl::Status DeliverBatch();
  // kCancelled if it was stopped, or the batch has to be read again.
  absl::Status DeliverUntilDone(const txn::ConsumedEntry& entry);
  absl::Status Claim() { return store_->ClaimConsumer(name_, options_.lease); }
  // Joins the consumer's group. A lost consumer begins anew.
  absl::Status Register();
  // Waits after `status` has ended a batch.
  void AwaitRetry(const absl::Status& status);
  // Ends early after a restart. False: stopped.
  bool Pause(absl::Duration time);
  // Whether RestartIfRemoved() has replaced the consumer since the last call.
  bool TakeRestart() { return is_restarted_.exchange(false); }

  txn::Store* const store_;
  const std::string name_;
  const EventDeliveryOptions options_;
  const std::unique_ptr<EventSink> sink_;

  // Of the thread.
  wal::Lsn failing_lsn_;
  int failures_ = 0;
  absl::Status reported_;
  bool has_joined_ = true;  // Whether the latest attempt to register again succeeded.

  std::atomic<bool> is_restarted_{false};
  std::atomic<bool> is_delivering_{false};
  storage::Worker worker_, renewer_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_EVENT_DELIVERY_H_
