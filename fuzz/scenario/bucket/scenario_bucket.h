// The bucket of a scenario, with its outages and its damage.
#ifndef REPOTXN_FUZZ_SCENARIO_BUCKET_SCENARIO_BUCKET_H_
#define REPOTXN_FUZZ_SCENARIO_BUCKET_SCENARIO_BUCKET_H_

#include <memory>
#include <set>
#include <string>
#include <utility>

#include "fuzz/scenario/bucket/stored_packs.h"
#include "fuzz/scenario/history.h"
#include "fuzz/scenario/store/faults.h"
#include "storage/clock.h"
#include "tests/support/memory_bucket.h"

namespace repotxn::scenario {

class ScenarioBucket final : private storage::Clock {
 public:
  // What the steps so far have done, which explains some errors.
  struct Facts {
    bool was_attached = false;
    bool may_be_detached = false;
    bool was_damaged = false;
    // What the open store may not delete without a claim, and one that it has.
    std::set<std::string> inherited;
    std::string deleted_unclaimed;
  };

  // The result must not be used after this object or `faults`, which may be null.
  std::shared_ptr<storage::Bucket> Connect(Faults* faults);
  // The calls that a crash interrupts run to their end, so the next store gets a copy.
  absl::Status CopyTo(ScenarioBucket* copy);
  // Removes or overwrites the copies of those packs that an object directory has on the disk.
  absl::Status Damage(storage::FileSystem& fs, const storage::StorePath& directory, bool removes);

  BucketObjects objects() const { return memory_->objects(); }
  Facts& facts() { return facts_; }
  // A store is about to open, and inherits the present objects.
  void NoteStart(bool claims);

 private:
  // Each write has a time of its own, although the scenario's clock stands still.
  absl::Time Now() override { return std::exchange(next_time_, next_time_ + absl::Seconds(1)); }
  absl::Duration Monotonic() override { return next_time_ - kScenarioEpoch; }

  absl::Time next_time_ = kScenarioEpoch;
  const std::shared_ptr<testing::MemoryBucket> memory_ =
      std::make_shared<testing::MemoryBucket>(static_cast<storage::Clock*>(this));
  bool is_own_call_ = false;
  Facts facts_;
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_BUCKET_SCENARIO_BUCKET_H_
