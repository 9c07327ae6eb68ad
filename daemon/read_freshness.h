// How new a read must be. Any request that reads may say it in a header, over REST and from Git
// (`git -c http.extraHeader="Repotxn-Strict: true" fetch`):
//
//   Repotxn-At-Least: POSITION   shows at least the entry whose position (admin/position.h) the answer to a write told
//   Repotxn-Strict: true         shows everything that any node has acknowledged before the request came
//
// Without them Await() returns at once. A strict read costs a write transaction of the sequencer, which concurrent ones share.
// This is the interface of release 0.1.0; the server uses daemon/read_router.h.
//
// Thread-safe.
#ifndef REPOTXN_DAEMON_READ_FRESHNESS_H_
#define REPOTXN_DAEMON_READ_FRESHNESS_H_

#include "absl/status/status.h"
#include "cluster/node.h"
#include "daemon/http_message.h"
#include "txn/store.h"

namespace repotxn::daemon {

class ReadFreshness {
 public:
  // `node` is null for a store that is on this node alone. Both must outlive it.
  ReadFreshness(txn::Store* store, cluster::Node* node) : store_(store), node_(node) {}

  // Returns when the request may be answered from this node's store.
  //
  // Errors: kInvalidArgument a header is malformed; kFailedPrecondition the position is of a time before a restore;
  // kDeadlineExceeded, kUnavailable this node did not get so far in ten seconds, or nobody owns the log: try again.
  absl::Status Await(const HttpRequest& request);

 private:
  txn::Store* const store_;
  cluster::Node* const node_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_READ_FRESHNESS_H_
