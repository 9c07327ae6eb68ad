// Performs and records the steps of a scenario on one open store.
#ifndef REPOTXN_FUZZ_SCENARIO_SESSION_H_
#define REPOTXN_FUZZ_SCENARIO_SESSION_H_

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "fuzz/scenario/run/client.h"
#include "fuzz/scenario/run/recorder.h"
#include "fuzz/scenario/store/consumer.h"
#include "fuzz/scenario/store/readers.h"
#include "fuzz/scenario/store/run_body.h"

namespace repotxn::scenario {

// The transaction ids that a scenario refers to by name. "T1" is the latest id of that slot.
struct NamedIds {
  std::map<std::string, TransactionId> ids;
  std::multiset<TransactionId> used;   // once each time it is begun or asked about
  std::multiset<TransactionId> freed;  // once each time a transaction ends and leaves it usable
};

class Session {
 public:
  // The arguments must outlive it. Its destruction aborts the open transactions.
  Session(txn::Store* store, const Disk* disk, Recorder* recorder, NamedIds* ids,
          Consumer* consumer)
      : store_(*store),
        disk_(*disk),
        recorder_(*recorder),
        ids_(*ids),
        consumer_(*consumer),
        readers_(store, disk, recorder) {}

  // Returns the result of the step. Steps of one slot must not overlap.
  std::string Perform(const Step& step);
  // Calls Store::Run() for the step `run`, and performs the steps of `body` in it.
  void PerformBody(const Step& run, RunBody* body);

  // Whether a backup, a scrub or a verification is under way.
  bool is_reading_whole_store() const { return whole_reads_ > 0; }

  // No step may be under way during the following.
  void AbortTransactions() { slots_.clear(); }
  bool has_transactions() const { return !slots_.empty(); }
  // Whether an open transaction has the id or the request id that `query` asks about.
  bool IsOpen(const Step& query) const;
  Readers& readers() { return readers_; }
  // After the store is closed, its open transactions must refuse to work.
  void RequireCallsToFail(int line);

 private:
  // One transaction. A pack may be staged for it before it begins.
  struct Slot {
    Client client;
    TransactionId staged_for = {};
    std::unique_ptr<txn::Transaction> txn = nullptr;
    TransactionRecord* record = nullptr;
    std::set<std::string> shown_locks = {};
    std::optional<storage::CancellationSource> cancellation = {};
  };

  Slot NewSlot() { return {Client(&store_, &disk_, &recorder_.names(), &recorder_.faults())}; }
  // Resolves the letters of the step. Returns nothing if it has to be skipped.
  std::optional<Call> CallOf(const Step& step);
  std::string PerformInSlot(int number, const Call& call);
  // Requires that an abort of the transaction `id` is a conflict that is described, counted and
  // listed. Notes in `call` what the list says about any error.
  void CheckConflictIsReported(const absl::Status& status, const TransactionId& id, Call* call);
  std::string PerformAlone(const Call& call);
  // Makes the calls of one attempt, and returns whether to commit. `lost` is the result of the
  // previous attempt if that ended in a conflict.
  using Attempt = absl::FunctionRef<bool(Slot&, txn::Transaction&, const std::string& lost)>;
  // Records each attempt as a transaction that ends with `commit`, which `attempt` may change.
  // Returns the result of the last commit, or nothing if `attempt` gave up.
  std::optional<std::string> RunAttempts(const Call& commit, Attempt attempt);
  std::string PerformOnStore(const Call& call);
  std::string PerformOnBucket(const Call& call);
  std::string ReadWholeStore(const Call& call);
  absl::Status Verify();
  absl::Status BackUpAndRestore(const Call& call);
  std::string Begin(int number, const Call& call);
  std::string Stage(Slot& slot, const Call& call);
  std::string Accept(const Call& call);
  std::string Hold(const Call& call);
  std::string PurgeNow(Call call);
  std::string ReadRefLog(const Call& call);
  std::string Cancel(const Call& call);
  std::string Rerun(const Call& call);
  std::string AskOutcome(const Call& call);

  TransactionRecord* RecordBegin(const txn::Transaction& txn, const Moment& begun);
  std::string RecordCall(Slot& slot, txn::Transaction& txn, Call call);
  static std::string RecordCommit(Recorder& recorder, TransactionRecord* record,
                                  const txn::CommitResult& result, Call call);
  TransactionId NamedId(const std::string& name);
  // Where the repository is now; none if it is deleted or not committed yet.
  std::optional<std::string> CurrentPath(const std::string& repository);

  txn::Store& store_;
  const Disk& disk_;
  Recorder& recorder_;
  NamedIds& ids_;
  Consumer& consumer_;
  std::map<int, Slot> slots_;
  Readers readers_;
  int whole_reads_ = 0;
  int64_t closed_tick_ = INT64_MAX;  // when a `close` step returned
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SESSION_H_
