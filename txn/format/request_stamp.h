// Detects a request id that is used again for a different request.
//
// The store remembers the transaction id of each committed request id, on every node. A stamp
// stores a fingerprint of the request in that transaction id, so it is exactly as durable:
//
//   bytes 0-5    time, as in every transaction id
//   bytes 6-8    random
//   bytes 9-11   SHA-256 of bytes 0-8 and the request id: marks the id as stamped
//   bytes 12-15  SHA-256 of bytes 0-11 and the request
//
// A different request passes with probability 2^-32, and an unstamped id is taken for a stamped one
// with probability 2^-24. This guards against mistakes, not against a client that deceives itself.
//
// Pure and thread-safe.
#ifndef REPOTXN_TXN_REQUEST_STAMP_H_
#define REPOTXN_TXN_REQUEST_STAMP_H_

#include "absl/strings/string_view.h"
#include "storage/id128.h"

namespace repotxn::txn {

// The id for BeginOptions::transaction_id. `drawn` is from Store::NewTransactionId(); `request` is
// any encoding that is equal for equal requests.
TransactionId StampRequest(const TransactionId& drawn, absl::string_view request_id,
                           absl::string_view request);

// Whether `committed`, the id in a CommitResult, was stamped for a different request. False if it
// has no stamp.
bool IsStampOfOtherRequest(const TransactionId& committed, absl::string_view request_id,
                           absl::string_view request);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REQUEST_STAMP_H_
