// A load of asynchronous operations: a fixed number in flight, without a thread for each.
#ifndef REPOTXN_BENCH_ASYNC_LOAD_H_
#define REPOTXN_BENCH_ASYNC_LOAD_H_

#include <cstdint>
#include <functional>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "bench/support/load.h"
#include "storage/id128.h"
#include "txn/store.h"

namespace repotxn::bench {

using Done = std::function<void(const absl::Status&)>;
// Starts operation `number`, from 0, of a lane, and sees to it that `done` is called once.
using AsyncWork = std::function<void(int lane, int64_t number, Done done)>;

// Keeps one operation in flight in each of `lanes` lanes for `duration`. The completion of one
// starts the next, as in an event loop. An error ends its lane.
LoadResult RunAsyncLoad(int lanes, absl::Duration duration, const AsyncWork& work);

// Updates one ref through Transaction::CommitAsync().
void UpdateRefAsync(txn::Store& store, const RepositoryId& id, const refs::RefUpdate& update,
                    Done done);

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_ASYNC_LOAD_H_
