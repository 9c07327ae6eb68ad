// What a push or fetch did.
#ifndef REPOTXN_PROTOCOL_RESULT_H_
#define REPOTXN_PROTOCOL_RESULT_H_

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "../storage/object_id.h"
#include "../txn/outcome.h"
#include "../wal/lsn.h"
#include "absl/status/status.h"

namespace repotxn::protocol {

// One ref update that a client asked for.
struct PushedRef {
  std::string name;  // As sent. The name of a refused ref may hold any bytes.
  ObjectId old_value;
  ObjectId new_value;
  std::string refusal;  // The reason that the client is given; empty if accepted.

  bool is_create() const { return old_value.IsZero(); }
  bool is_delete() const { return new_value.IsZero(); }
  bool ok() const { return refusal.empty(); }
};

struct Result {
  // The first error of the request, a callback, the store or the stream. A refused ref is not an
  // error, and a push can commit although its report cannot be sent: check committed().
  absl::Status status = {};
  // Whether the response has begun. If not, a stateless caller still has to answer the client.
  bool responded = false;

  // Push: the updates, in the client's order.
  std::vector<PushedRef> refs = {};
  // Push: the outcome, LSN and id of its transaction; absent if there was nothing to commit. If the
  // outcome is kUnknown, every ref is reported as refused, and Store::OutcomeOf() has the answer.
  std::optional<txn::CommitResult> commit = {};

  // Fetch: the LSN of the snapshot that was served.
  wal::Lsn snapshot_lsn = {};

  // Whether the accepted refs are durable and visible.
  bool committed() const { return commit.has_value() && commit->committed(); }
  // Whether at least one update of a push was refused.
  bool has_refusal() const {
    return std::any_of(refs.begin(), refs.end(), [](const PushedRef& ref) { return !ref.ok(); });
  }
  // Whether a push gave up after conflicts with other transactions.
  bool retries_exhausted() const {
    return commit.has_value() && commit->outcome == txn::CommitOutcome::kNotCommitted &&
           absl::IsAborted(commit->status);
  }
};

// Counts of a server's requests for packs since it was created.
struct FetchMetrics {
  // Fetches, and rounds of their negotiation, that needed no subprocess.
  int64_t answered_in_process = 0;
  // Requests that got a cached response or joined one in progress, and the bytes that they read.
  int64_t cache_hits = 0;
  int64_t cache_hit_bytes = 0;
  // Cacheable requests whose response had to be produced.
  int64_t cache_misses = 0;
  // The current size of the cache.
  int64_t cache_bytes = 0;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_RESULT_H_
