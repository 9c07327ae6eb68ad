// Checks the history of a scenario against the serial model.
//
//   * Each call returned what the model returns at the transaction's snapshot.
//   * Each call of a committed transaction returns the same when replayed in LSN order.
//   * No commit and no move of a snapshot passes over a change that the manual calls a conflict.
//   * Each abort has a concurrent commit that wrote something the transaction used. If the abort
//     names an entry, it is that one.
//   * Each reading of the API or the disk equals the model, and no reachable object is missing.
//   * Consumers and the ref history report what each entry changed.
//   * Each transaction id and request id has one final outcome.
#ifndef REPOTXN_FUZZ_SCENARIO_CHECKER_H_
#define REPOTXN_FUZZ_SCENARIO_CHECKER_H_

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "fuzz/scenario/check/outcome_check.h"
#include "fuzz/scenario/history.h"
#include "fuzz/scenario/model/model.h"

namespace repotxn::scenario {

class Checker {
 public:
  Checker();

  // Call with the histories of one store in order, until the first finding.
  std::optional<Finding> Check(const History& history, const Restart& restart);

 private:
  // The state after one log entry.
  struct Entry {
    std::shared_ptr<const Rows> rows;
    RowWrites writes;
    bool is_internal = true;  // written by the store itself, such as a purge or a fence
    int64_t begun_tick = 0;
    int64_t ended_tick = INT64_MAX;
    bool is_acknowledged = false;
    std::string transaction = {}, annotation = {};
  };
  // An abort whose cause is looked for once all entries are known.
  struct Abort {
    RowView view;
    uint64_t snapshot;
    const TransactionRecord* record;
    const Call* call;
  };

  void Report(std::string kind, int line, std::string detail);
  const Rows& RowsAt(uint64_t lsn) const { return *entries_.at(lsn).rows; }
  ModelTransaction NewModel(const TransactionRecord& record, uint64_t lsn) const;
  // The states that an object lookup of `call` may see.
  ObjectSight SightOf(const TransactionRecord& record, const Call& call) const;
  // Whether the store or the caller has ended the call. Reports it if neither had a reason.
  bool WasEnded(const TransactionRecord& record, const Call& call);
  void CheckTransaction(const History& history, const TransactionRecord& record);
  // `before` is the snapshot that the transaction had before the call.
  void CheckSnapshot(const Call& call, uint64_t before);
  // Requires that no entry up to `lsn` is one with which the call must conflict.
  void CheckIsUnopposed(const TransactionRecord& record, const Call& call, uint64_t lsn);
  // A dry run or an extension that succeeds has found the calls so far valid at the newest entry.
  void CheckValidation(const TransactionRecord& record, const Call& call,
                       std::vector<CallMemo> memos);
  // Runs the first memos->size() calls again at `lsn`.
  ModelTransaction Replay(const TransactionRecord& record, uint64_t lsn,
                          std::vector<CallMemo>* memos);
  // A call that would succeed at its snapshot may fail only if the calls so far give the same
  // results in some serial order.
  void CheckFailureIsSerial(const TransactionRecord& record, const Call& failed,
                            ModelTransaction model);
  // Marks in the newest entry the repositories that calls have purged, or may have.
  void ApplyPurges(const History& history);
  void CheckPurge(const Purge& purge);
  // Marks in the newest entry what the repacks of an expunge may have removed, and have.
  void ApplyExpunges(const History& history);
  void CheckExpunge(const Expunge& expunge);
  void CheckAbort(const History& history, const Abort& abort);
  // A ref above or below a new one conflicts with it only while it exists.
  void CheckBlocked(const Call& call);
  void CheckAuthor(const ReportedChanges& report);

  std::deque<Entry> entries_;  // by LSN
  std::vector<Abort> aborts_;
  OutcomeCheck outcomes_;
  std::optional<Finding> finding_;
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_CHECKER_H_
