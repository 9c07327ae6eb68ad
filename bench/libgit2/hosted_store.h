// A store with the repositories that a workload needs, and the host that serves it from them.
// Thread-compatible.
#ifndef REPOTXN_BENCH_LIBGIT2_HOSTED_STORE_H_
#define REPOTXN_BENCH_LIBGIT2_HOSTED_STORE_H_

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "bench/libgit2/host.h"
#include "bench/libgit2/workload.h"
#include "bench/support/bench_store.h"
#include "bench/support/many_refs.h"

namespace repotxn::bench {

class HostedStore {
 public:
  explicit HostedStore(Workload workload) : workload_(std::move(workload)) {}

  // Creates the store, and leaves it after a checkpoint with its housekeeping paused.
  absl::Status Open(const History& history, const std::string& root,
                    txn::StoreOptions options = {});

  const std::vector<RepositoryId>& ids() const { return ids_; }
  Host& host() { return *host_; }
  txn::Store& store() { return made_ ? made_->store() : *adopted_.store; }
  // Returns where stock Git finds the first repository.
  std::string FirstDirectory() const { return made_ ? made_->Directory(0) : adopted_.directory; }

 private:
  const Workload workload_;
  std::unique_ptr<BenchStore> made_;
  Adopted adopted_;
  std::vector<RepositoryId> ids_;
  std::unique_ptr<Host> host_;
};

// Whether a task of housekeeping is running now.
bool IsHousekeeping(txn::Store& store);

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_LIBGIT2_HOSTED_STORE_H_
