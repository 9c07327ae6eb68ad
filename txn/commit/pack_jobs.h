// Keeps the jobs of housekeeping in one repository on different packs, so that small merges can go
// on beside a large merge, a repack or an index write.
//
// Any other transaction that removes packs *claims* them. It never waits, and background jobs give
// way to it. Jobs also set aside the disk space that they will fill.
//
// Reservations and claims only avoid wasted work. The conflict check still decides who commits.
// Private to txn/.
#ifndef REPOTXN_TXN_COMMIT_PACK_JOBS_H_
#define REPOTXN_TXN_COMMIT_PACK_JOBS_H_

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "storage/base/sync.h"
#include "storage/id128.h"
#include "storage/wait_limit.h"

namespace repotxn::txn {

class PackJob;

// The jobs of a store. Thread-safe; its mutex is a leaf.
class PackJobs {
 public:
  // Whether a job that needs all packs would have to wait for long, or to give way.
  bool HasLongJob(const RepositoryId& id) const;
  // The claim lasts as long as the result, which may outlive this object.
  std::shared_ptr<const void> Claim(const RepositoryId& id, std::vector<std::string> packs);

 private:
  friend class PackJob;
  struct ClaimedPacks {
    RepositoryId id;
    std::vector<std::string> packs;
  };

  std::set<std::string> ClaimedIn(const RepositoryId& id) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar changed_;
  std::vector<const PackJob*> jobs_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::weak_ptr<const ClaimedPacks>> claims_ ABSL_GUARDED_BY(mutex_);
};

// One job, from before its transaction begins until that has ended. Used by one thread.
class PackJob {
 public:
  enum class Scope : uint8_t {
    kSmallPacks,
    kFreePacks,
    kFreePacksAndLooseObjects,
    kAllPacks,
  };
  // For the changed-path filters. See objects::DerivedFilesRequest.
  struct FilterTerms {
    int64_t divisor = 1;  // Of the usual number in one run.
    bool completes = true;
  };
  struct Terms {
    Scope scope = Scope::kAllPacks;
    bool is_background = false;
    // See objects::RepackRequest.
    int64_t whole_history_bytes_max = 0;
    FilterTerms filters = {};
  };

  // `jobs` must outlive it.
  PackJob(PackJobs* jobs, const RepositoryId& id, Terms terms);
  PackJob(const PackJob&) = delete;
  PackJob& operator=(const PackJob&) = delete;
  ~PackJob();

  // Waits for the turn to choose packs, which lasts until Reserve(). With kAllPacks it also waits
  // for the running jobs, and holds up new ones only once no long one is left. Errors: of `limit`.
  absl::Status AwaitTurn(const storage::WaitLimit& limit);
  std::set<std::string> ReservedByOthers() const;
  // False also while a job waits for all packs, which long merges in a row would starve.
  bool MayBeLong() const;
  int64_t whole_history_bytes_max() const { return terms_.whole_history_bytes_max; }
  const FilterTerms& filter_terms() const { return terms_.filters; }
  bool takes_loose_objects() const { return terms_.scope >= Scope::kFreePacksAndLooseObjects; }
  // Replaces the job's reservation. kAborted if one of `packs` is in ReservedByOthers().
  absl::Status Reserve(const std::vector<std::string>& packs, bool is_long);
  // kAborted if the job has to give way. Call it just before the commit.
  absl::Status CheckNoneIsClaimed() const;
  // Sets aside the `bytes` that the job is about to write, in place of any earlier amount. Returns
  // the sum for all jobs of the store.
  int64_t SetRoomAside(int64_t bytes);
  bool is_background() const { return terms_.is_background; }
  // Why the job has staged only a part of its work, or OK.
  const absl::Status& put_off() const { return put_off_; }
  void set_put_off(absl::Status why) { put_off_ = std::move(why); }

 private:
  friend class PackJobs;
  enum class Stage : uint8_t { kWaiting, kChoosing, kShort, kLong };
  using Predicate = absl::FunctionRef<bool(const PackJob&)>;

  bool IsAnyOther(Predicate is_meant) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(table_->mutex_);
  absl::Status AwaitNoOther(const storage::WaitLimit& limit, Predicate is_meant)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(table_->mutex_);

  PackJobs* const table_;
  const RepositoryId id_;
  const Terms terms_;
  absl::Status put_off_;
  // The table's mutex guards the rest.
  int64_t room_bytes_ = 0;
  Stage stage_ = Stage::kWaiting;
  std::set<std::string> packs_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_COMMIT_PACK_JOBS_H_
