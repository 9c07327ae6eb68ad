// The steps of Transaction::RunOnce() in all attempts of one Store::Run(). Private to txn/.
//
// A step cannot be repeated, so a later attempt gets its result. That is right only while all that
// the step has read stays as it was, so its reads are checked from one attempt to the next.
//
// Thread-compatible.
#ifndef REPOTXN_TXN_STAGING_RECORDED_STEPS_H_
#define REPOTXN_TXN_STAGING_RECORDED_STEPS_H_

#include <any>
#include <map>
#include <optional>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "locks/derivation.h"
#include "txn/state/file_hold.h"
#include "wal/lsn.h"

namespace repotxn::txn {

struct StagedChanges;

class RecordedSteps {
 public:
  // Fails if the reads may have been written after the LSN.
  using ReadCheck = absl::FunctionRef<absl::Status(const locks::DeclaredReads&, wal::Lsn)>;

  bool empty() const { return steps_.empty(); }
  bool Has(const std::string& name) const { return steps_.contains(name); }
  bool is_running() const { return running_ > 0; }
  bool allows_retry() const { return allows_retry_; }
  // The error that Use() has given, if any. The attempt must not commit after one.
  const absl::Status& refusal() const { return refusal_; }

  // Runs a new step, and keeps its result with what it reads in `changes`. Steps may be nested.
  void Record(const std::string& name, absl::FunctionRef<std::any()> action,
              StagedChanges* changes);
  // Gives the result of a recorded step. kAborted: what it has read has changed since.
  absl::Status Use(const std::string& name, std::any* result);
  // For an attempt in which a step has done something that a retry would lack.
  void ForbidRetry() { allows_retry_ = false; }

  // Call it while the attempt still has its `snapshot`. The registry must outlive this object.
  void EndAttempt(SnapshotRegistry* registry, wal::Lsn snapshot, ReadCheck check);
  // Call it once the next attempt has its snapshot. Adds what the steps have read to its `reads`.
  void BeginAttempt(ReadCheck check, locks::DeclaredReads* reads);

 private:
  struct Step {
    std::any result;
    // Unset if it has read nothing, or once `outdated` is an error.
    std::optional<locks::DeclaredReads> reads;
    absl::Status outdated;
  };

  void CheckAll(ReadCheck check, wal::Lsn since);

  std::map<std::string, Step> steps_;
  // Keeps the conflict history between two attempts. The reads are checked up to its LSN.
  std::optional<ScopedSnapshot> checked_;
  int running_ = 0;
  bool allows_retry_ = true;
  absl::Status refusal_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_RECORDED_STEPS_H_
