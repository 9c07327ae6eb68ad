// Takes a request through the gate of the store's cache (services/bucket_cache.h). Thread-safe.
#ifndef REPOTXN_PROTOCOL_WIRE_PACK_WAIT_H_
#define REPOTXN_PROTOCOL_WIRE_PACK_WAIT_H_

#include <memory>

#include "absl/status/statusor.h"
#include "protocol/request.h"
#include "protocol/stream.h"
#include "txn/store.h"

namespace repotxn::protocol {

// Returns when the packs of the request's repository are on the disk, where they stay while the
// result exists. A repository that does not exist is left for the caller to report.
//
// A download that takes a while is shown on side band 2 of `bands`, unless that is null. Nothing is
// written before the bucket has answered, so an outage can still get its HTTP status. An error
// after that also goes to side band 3.
absl::StatusOr<std::shared_ptr<const void>> AwaitPacks(txn::Store& store, const Request& request,
                                                       Stream* bands, bool is_quiet);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_WIRE_PACK_WAIT_H_
