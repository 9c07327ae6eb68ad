// Makes calls to the file system and the bucket fail, and reads of the metadata store. Knows which
// errors that explains.
#ifndef REPOTXN_FUZZ_SCENARIO_STORE_FAULTS_H_
#define REPOTXN_FUZZ_SCENARIO_STORE_FAULTS_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "fuzz/scenario/language.h"
#include "storage/kv/metadata_store.h"
#include "tests/support/fault_file_system.h"

namespace repotxn::scenario {

class Faults {
 public:
  // The file system for the next store. The last store must be gone, and its faults end with it.
  // Without `can_fail` this is `base` itself, which is faster and has fewer pause points.
  storage::FileSystem* Attach(storage::FileSystem* base, bool can_fail);
  // The metadata store for the same store.
  std::unique_ptr<storage::MetadataStore> Attach(std::unique_ptr<storage::MetadataStore> base);

  // `step` is `fail`, `fail-from` or `outage`.
  void Add(const Step& step);
  void Clear();
  // The result of a call to the bucket, before or after it has taken effect.
  absl::Status OnBucketCall(bool is_reply);
  absl::Status OnMetadataRead();
  // A step has begun to close the store.
  void NoteClosing() { is_closing_ = true; }
  // The store has got over all faults so far.
  void NoteRecovered() { recovered_from_ = count(); }

  // The calls that have failed since the store was opened.
  int64_t count() const;
  // Whether a call to the file system may fail from now on, or has.
  bool can_fail() const { return has_rules_ || count() > recovered_from_; }
  // Whether a call to the bucket has failed, as all will until Clear().
  bool has_outage() const { return calls_until_outage_ <= 0; }
  bool is_closing() const { return is_closing_; }
  bool is_disturbed() const { return is_closing_ || count() > recovered_from_; }
  // Whether a disturbed store may fail a call with `status`. It may never give a wrong answer, or
  // report damage. An outage explains only the error of an evicted pack.
  bool Excuses(const absl::Status& status) const;
  // The same for a call that needs the bucket even if nothing is evicted.
  bool ExcusesUseOfBucket(const absl::Status& status) const;
  // Whether a sync or a write to the log has failed. Nothing else may stop the store.
  bool MayStopTheStore() const;

 private:
  struct ReadFault {
    int64_t reads_left = INT64_MAX;  // The last of them fails.
    bool is_sticky = false;
  };

  ReadFault read_fault_, read_fault_for_recovery_;
  int64_t failed_reads_ = 0;
  std::unique_ptr<testing::FaultFileSystem> files_;
  std::vector<testing::FaultRule> for_recovery_;
  int64_t recovered_from_ = 0;
  bool is_closing_ = false;
  bool has_rules_ = false;
  int64_t calls_until_outage_ = INT64_MAX;
  bool loses_replies_ = false;
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_STORE_FAULTS_H_
