// Keeps housekeeping from filling the disk. Private to txn/. Thread-safe.
#ifndef REPOTXN_TXN_CALLS_JOB_ROOM_H_
#define REPOTXN_TXN_CALLS_JOB_ROOM_H_

#include <cstdint>

#include "absl/status/status.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

// Sets aside room for new packs of `pack_bytes`, and for the lists and indexes of so many
// `objects`, until the job of `txn` ends. Does nothing for a transaction that is no job.
//
// Errors: kFailedPrecondition, with the amount, if that would leave too little for clients.
absl::Status SetRoomAsideForJob(const ActiveTransaction& txn, int64_t pack_bytes, int64_t objects);
// The free bytes that such an error asks for, or zero for any other status.
int64_t RoomNeededBy(const absl::Status& status);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CALLS_JOB_ROOM_H_
