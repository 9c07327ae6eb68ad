// Serves each request of a workload with one transaction of repotxn.
#ifndef REPOTXN_BENCH_LIBGIT2_STORE_HOST_H_
#define REPOTXN_BENCH_LIBGIT2_STORE_HOST_H_

#include <memory>
#include <vector>

#include "bench/libgit2/host.h"
#include "bench/libgit2/workload.h"
#include "txn/store.h"

namespace repotxn::bench {

// `store` must outlive the host. `ids` has one entry for each repository of the workload.
std::unique_ptr<Host> NewStoreHost(const Workload& workload, txn::Store* store,
                                   std::vector<RepositoryId> ids);

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_LIBGIT2_STORE_HOST_H_
