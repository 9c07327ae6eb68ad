// Moves loose refs into packed-refs through log entries.
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_MAINTENANCE_REF_PACKER_H_
#define REPOTXN_TXN_MAINTENANCE_REF_PACKER_H_

#include <atomic>

#include "absl/container/flat_hash_set.h"
#include "absl/status/statusor.h"
#include "txn/commit/commit_pipeline.h"
#include "txn/state/committed_state.h"
#include "txn/state/store_root.h"

namespace repotxn::txn {

class RefPacker {
 public:
  RefPacker(StoreRoot* root, CommittedState* state, CommitPipeline* pipeline)
      : root_(root), state_(state), pipeline_(pipeline) {}

  // Packs the loose refs if there are more than `loose_max`, and returns their number. kAborted if
  // the repository was moved or deleted meanwhile.
  absl::StatusOr<int64_t> PackLooseRefs(RepositoryState* repository, int loose_max);
  // Packs each changed repository, and each of `read`, that has too many. Returns the LSN to
  // materialize up to.
  wal::Lsn PackCrowdedRepositories(const absl::flat_hash_set<RepositoryId>& read = {});
  void AddTo(StoreMetrics* metrics) const;

 private:
  absl::Status PackIfCrowded(RepositoryState* repository);

  StoreRoot* const root_;
  CommittedState* const state_;
  CommitPipeline* const pipeline_;
  std::atomic<int64_t> ref_packings_{0};
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_MAINTENANCE_REF_PACKER_H_
