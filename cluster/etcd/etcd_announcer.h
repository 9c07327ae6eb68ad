// Rows that are there for as long as somebody keeps them: each under a lease of its own, all renewed by one thread.
//
// The thread is the only one that speaks to etcd, so that what is shown changes in the order of the calls. A row that
// could not be put, or whose lease is gone, is tried again several times a second.
//
// A put that was not answered may still arrive, after a newer one or after the row was withdrawn. It is under its
// lease; that one is revoked before anything else happens to the key, and etcd refuses puts under leases that it does
// not know.
//
// Thread-safe. Lifetime: the client must outlive it.
#ifndef REPOTXN_CLUSTER_ETCD_ANNOUNCER_H_
#define REPOTXN_CLUSTER_ETCD_ANNOUNCER_H_

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "cluster/etcd/etcd_client.h"
#include "cluster/etcd/etcd_contact.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"

namespace repotxn::cluster {

class EtcdAnnouncer {
 public:
  explicit EtcdAnnouncer(EtcdClient* client) : client_(client) {}
  // Takes away what it shows; where that cannot be done within a second, the rows lapse.
  ~EtcdAnnouncer() { worker_.Stop(); }

  // As in wal/sequencer.h. Returns when it was tried once, or at once while etcd is known not to answer.
  absl::Status Announce(const std::string& key, const std::string& value, absl::Duration time_to_live)
      ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status Withdraw(const std::string& key) ABSL_LOCKS_EXCLUDED(mutex_);
  const EtcdContact& contact() const { return contact_; }

 private:
  // A call that waits for the thread; on the caller's stack.
  struct Request {
    const std::string& key;
    std::optional<std::string> value;  // none: withdraw
    int64_t seconds = 0;
    absl::Status result;
    bool is_done = false;
  };
  struct Row {
    std::string value;
    int64_t seconds = 0;
    int64_t lease = 0;             // 0: none
    bool is_lease_doubtful = false;  // an unanswered put is under it
    bool is_shown = false;
    bool is_withdrawn = false;
  };

  absl::Status Ask(Request* request) ABSL_LOCKS_EXCLUDED(mutex_);
  // What the thread does.
  void Run() ABSL_LOCKS_EXCLUDED(mutex_);
  // Waits for a request, or until it is time to renew: nullptr. False when closing.
  bool Next(absl::Duration look_at, bool has_just_renewed, Request** request) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status Serve(const Request& request);
  // Renews all leases and puts right what is not as it should be; returns when to do so again.
  absl::Duration LookAfterAll();
  absl::Status DropLostLeases();
  absl::Status PutRight(const std::string& key, Row* row);
  absl::Status Revoke(Row* row);
  void WithdrawAll();

  EtcdClient* const client_;
  EtcdContact contact_;

  // The thread's own.
  std::map<std::string, Row> rows_;
  bool is_reachable_ = true;

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar done_;
  std::deque<Request*> requests_ ABSL_GUARDED_BY(mutex_);
  storage::Worker worker_;  // started by the first call
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_ETCD_ANNOUNCER_H_
