// Logs an inventory (txn/inventory.h) that is taken from the disk: the first one of a repository
// that was adopted or comes from an earlier release, or one that accepts a change.
//
// The entry reads the whole repository, so it commits only if nothing was written since the disk
// was listed. Packs are hashed before that, and at most once.
//
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_SERVICES_REPAIR_INVENTORY_KEEPER_H_
#define REPOTXN_SERVICES_REPAIR_INVENTORY_KEEPER_H_

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "services/housekeeping/housekeeping.h"
#include "services/scan/repository_inspector.h"
#include "storage/base/sync.h"
#include "txn/commit/commit_pipeline.h"
#include "txn/inventory.h"
#include "txn/scrub.h"

namespace repotxn::txn {

class InventoryKeeper {
 public:
  InventoryKeeper(StoreRoot* root, CommittedState* state, EntryApplier* applier,
                  CommitPipeline* pipeline, Housekeeper* housekeeper)
      : root_(root),
        state_(state),
        applier_(applier),
        pipeline_(pipeline),
        housekeeper_(housekeeper),
        inspector_(root, state, applier) {}

  // OK if a majority of the nodes has the same repository as this one.
  using Poll = absl::FunctionRef<absl::Status(const RepositoryId&)>;
  // Gives the repository an inventory unless it has one, after a scan of `depth` and after packing
  // its loose objects. Errors: see Store::EstablishInventories().
  absl::Status Establish(const RepositoryId& id, ScanDepth depth, Poll poll,
                         const objects::ReadPacer& pacer);
  // See Store::AcceptDamage(). `before_loss` runs before an entry that may give up objects.
  absl::StatusOr<std::vector<FileDamage>> Accept(
      const RepositoryId& id, Accepted what,
      const std::function<absl::Status()>& before_loss = nullptr);

  // Lists the live repositories without an inventory, and remembers them for AddTo(). Returns
  // those that are due, which a failure postpones for longer each time. Unless `looks_always`, it
  // reads nothing if there were none and none can have appeared.
  absl::StatusOr<std::vector<RepositoryId>> FindMissing(bool looks_always);
  void AddTo(ScrubOverview* overview) const;

 private:
  struct Missing {
    std::string path;
    std::string reason;
    absl::Duration patience;
    absl::Duration due = -absl::InfiniteDuration();  // Monotonic.
  };
  // What one call of Log() carries from attempt to attempt.
  struct Progress {
    std::map<std::string, InventoryItem> hashed;  // Files of packs.
    std::vector<std::string> changed;  // Items of which the last attempt took other content.
    std::function<absl::Status()> before_loss;
  };

  absl::Status CheckCanLog();
  absl::Status ScanAndLog(RepositoryState* state, ScanDepth depth, Poll poll,
                          const objects::ReadPacer& pacer);
  absl::Status PackLooseObjects(const RepositoryState& state);
  // Returns the items that have other content than before.
  absl::StatusOr<std::vector<std::string>> Log(RepositoryState* state,
                                               std::optional<Accepted> accepted,
                                               const objects::ReadPacer& pacer,
                                               const std::function<absl::Status()>& before_loss);
  absl::Status TryToLog(RepositoryState* state, std::optional<Accepted> accepted,
                        const objects::ReadPacer& pacer, Progress* progress);
  absl::StatusOr<std::vector<FileDamage>> AcceptOpen(
      const std::shared_ptr<RepositoryState>& state, Accepted what,
      const std::function<absl::Status()>& before_loss);
  absl::Status AddPacks(const RepositoryState& state, wal::Lsn at, const objects::ReadPacer& pacer,
                        Progress* progress, RepositoryInventory* inventory);

  StoreRoot* const root_;
  CommittedState* const state_;
  EntryApplier* const applier_;
  CommitPipeline* const pipeline_;
  Housekeeper* const housekeeper_;
  RepositoryInspector inspector_;

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::map<RepositoryId, Missing> missing_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_REPAIR_INVENTORY_KEEPER_H_
