// The steps of a session that call the store outside of a transaction.
#include <algorithm>
#include <climits>
#include <functional>

#include "absl/strings/str_replace.h"
#include "fuzz/scenario/check/inventory_check.h"
#include "fuzz/scenario/run/scheduler.h"
#include "fuzz/scenario/run/session.h"
#include "fuzz/scenario/store/expunge.h"
#include "txn/ref_history.h"

namespace repotxn::scenario {

std::string Session::PerformOnStore(const Call& call) {
  absl::Status status;
  switch (call.verb) {
    case Verb::kBackground:
      status = store_.RunBackgroundWork();
      break;
    case Verb::kMaterialize:
      status = store_.Materialize();
      break;
    case Verb::kCheckpoint:
      status = store_.Checkpoint();
      break;
    case Verb::kEvict:
      // A repository leaves memory once two rounds in a row have found it unused.
      for (int round = 0; round < 2; ++round) {
        recorder_.Advance(kUnusedRepositoriesKept);
        status.Update(store_.RunBackgroundWork());
      }
      break;
    case Verb::kPackRefs: {
      const wal::Lsn before = store_.committed_lsn();
      const auto path = CurrentPath(call.arguments[0]);
      if (!path) return "not-found";
      const auto results = store_.RunHousekeeping(*txn::RepositoryPath::Parse(*path),
                                                  {.tasks = {txn::HousekeepingTask::kPackRefs}});
      status = results.ok() ? results->front().status : results.status();
      // It was moved or deleted during a pause.
      if ((absl::IsNotFound(status) && store_.committed_lsn() != before) || absl::IsAborted(status))
        return WordOf(status);
      break;
    }
    case Verb::kAccept:
      return Accept(call);
    case Verb::kHold:
    case Verb::kReadSnapshot:
    case Verb::kPin:
      return Hold(call);
    case Verb::kHoldAll:
      return readers_.AddForAll(call);
    case Verb::kUpload:
    case Verb::kEvictPacks:
    case Verb::kBucketRound:
    case Verb::kDetach:
    case Verb::kAttach:
      return PerformOnBucket(call);
    case Verb::kBackup:
    case Verb::kScrub:
    case Verb::kVerify:
      return ReadWholeStore(call);
    case Verb::kPurge:
      return PurgeNow(call);
    case Verb::kExpunge: {
      const auto path = CurrentPath(call.arguments[0]);
      return path ? PerformExpunge(store_, recorder_, *path, call) : "not-found";
    }
    case Verb::kRefLog:
      return ReadRefLog(call);
    case Verb::kSubscribe:
    case Verb::kConsume:
    case Verb::kUnsubscribe:
      return consumer_.Perform(store_, recorder_, call);
    case Verb::kCancel:
      return Cancel(call);
    case Verb::kClose:
      recorder_.faults().NoteClosing();
      status = store_.Close();
      closed_tick_ = std::min(closed_tick_, recorder_.Tick().tick);
      // Only a fault may keep the store from closing.
      if (!status.ok() && recorder_.faults().count() == 0)
        recorder_.Report({"close failed", call.line, status.ToString()});
      break;
    case Verb::kRerun:
      return Rerun(call);
    default:
      return AskOutcome(call);
  }
  recorder_.Require(status, InfoOf(call.verb).name, call.line);
  recorder_.Explain(status);
  return recorder_.WordFor(status);
}

std::string Session::Accept(const Call& call) {
  const std::string& name = call.arguments[0];
  const uint64_t after_lsn = store_.committed_lsn().value();
  const auto path = CurrentPath(name);
  if (!path) return "not-found";
  txn::Accepted what = txn::Accepted::kEverything;
  if (call.arguments[1] == "refs") what = txn::Accepted::kRefs;
  if (call.arguments[1] == "files") what = txn::Accepted::kRefsAndFiles;
  const absl::Status status =
      AcceptIntact(store_, recorder_.names().IdOf(name), *txn::RepositoryPath::Parse(*path), what);
  const uint64_t until_lsn = store_.committed_lsn().value();
  // The entry of a call that has failed may still be on its way.
  const bool has_failed = recorder_.faults().ExcusesUseOfBucket(status);
  recorder_.history().acceptances.push_back({name, after_lsn, has_failed ? UINT64_MAX : until_lsn});
  if (has_failed) return kFailed;
  // It may have been deleted during a pause.
  if (!absl::IsNotFound(status) || until_lsn == after_lsn)
    recorder_.Require(status, "accept", call.line);
  return recorder_.WordFor(status);
}

std::string Session::Hold(const Call& call) {
  const wal::Lsn seen_at = store_.committed_lsn();
  const auto path = CurrentPath(call.arguments[0]);
  return path ? readers_.Add(call, *path, seen_at) : "not-found";
}

std::string Session::PurgeNow(Call call) {
  const std::string name = call.arguments[0];
  const RepositoryId id = recorder_.names().IdOf(name);
  const uint64_t after_lsn = store_.committed_lsn().value();
  readers_.NotePurge(id);
  const absl::Status status = store_.PurgeRepository(id);
  const bool has_left_files = absl::IsUnknown(status) && recorder_.faults().is_disturbed();
  call.result = has_left_files ? kFailed : recorder_.WordFor(status);
  recorder_.Conclude(status, &call);
  recorder_.history().purges.push_back({name, after_lsn, store_.committed_lsn().value(), call});
  return call.result;
}

std::string Session::ReadRefLog(const Call& call) {
  const std::string& name = call.arguments[0];
  const uint64_t committed = store_.committed_lsn().value();
  const auto page = store_.ref_history()->Log(recorder_.names().IdOf(name), {.limit = INT_MAX});
  // It was purged, or is not committed yet.
  if (absl::IsNotFound(page.status())) {
    const Scheduler::NoPause no_pause;
    if (store_.committed_lsn().value() != committed || !CurrentPath(name)) return "not-found";
  }
  if (!recorder_.Require(page.status(), "ref-log", call.line))
    return recorder_.WordFor(page.status());
  if (!page->start || page->start->reason != txn::RefLogStart::Reason::kCreated) {
    // Before its creation is visible, a repository has no history.
    if (store_.committed_lsn().value() == committed)
      recorder_.Report({"wrong ref history", call.line, "it does not start at the creation"});
    return kSkipped;
  }
  recorder_.history().reports.push_back({.lsn = page->start->lsn.value(),
                                         .repository = name,
                                         .line = call.line,
                                         .is_creation = true});
  if (!std::ranges::is_sorted(page->entries, std::greater(), &txn::RefLogEntry::lsn))
    recorder_.Report({"wrong ref history", call.line, "the newest change does not come first"});
  for (uint64_t lsn = page->start->lsn.value() + 1; lsn <= committed; ++lsn) {
    ReportedChanges report{.lsn = lsn, .repository = name, .line = call.line};
    for (const txn::RefLogEntry& entry : page->entries) {
      if (entry.lsn.value() != lsn) continue;
      const std::string row = absl::StrCat(name, ":ref:", entry.change.name.text());
      if (report.after.contains(row))
        recorder_.Report({"wrong ref history", call.line, "it lists a change twice"});
      report.annotations.insert(report.annotations.end(), {entry.actor, entry.origin});
      report.before[row] = OrEmpty(WordOf(entry.change.old_value));
      report.after[row] = OrEmpty(WordOf(entry.change.new_value));
    }
    recorder_.history().reports.push_back(std::move(report));
  }
  return "ok";
}

std::string Session::Cancel(const Call& call) {
  const auto slot = slots_.find(call.arguments[0][1] - '0');
  if (slot == slots_.end() || !slot->second.cancellation || slot->second.record == nullptr)
    return kSkipped;
  // The transaction may end while this step is paused.
  TransactionRecord& record = *slot->second.record;
  storage::CancellationSource source = *slot->second.cancellation;
  const Scheduler::NoPause no_pause;
  record.cancelled_tick = std::min(record.cancelled_tick, recorder_.Tick().tick);
  source.request_stop();
  return "ok";
}

// Its body fails, so it never commits by itself.
std::string Session::Rerun(const Call& call) {
  txn::RunOptions options;
  options.begin.transaction_id = NamedId(call.arguments[0]);
  ids_.used.insert(options.begin.transaction_id);
  const std::string id = options.begin.transaction_id.ToHex();
  bool has_run = false;
  const txn::CommitResult result = store_.Run(options, [&](txn::Transaction&) {
    has_run = true;
    return absl::CancelledError("rerun");
  });
  if (result.is_repeat != result.committed() || (has_run && result.committed()))
    recorder_.Report({"wrong commit result", call.line, "only an earlier call can have committed"});
  if (result.committed() && result.lsn.value() != 0) {
    recorder_.history().answers.push_back({id, false, false, true, result.lsn.value(), call.begun,
                                           recorder_.Tick(), call.line,
                                           result.transaction_id.ToHex()});
  }
  for (const TransactionRecord& earlier : recorder_.history().transactions) {
    if (earlier.id != id || earlier.commit.result != "committed" ||
        earlier.commit.ended.tick > call.begun.tick)
      continue;
    // The outcome may be in a row that a fault keeps the store from reading.
    const bool may_be_unknown =
        recorder_.Monotonic() >= kOutcomeRetention || recorder_.faults().is_disturbed();
    if (result.outcome == txn::CommitOutcome::kNotCommitted ||
        (result.committed() && result.lsn.value() != earlier.lsn) ||
        (result.outcome == txn::CommitOutcome::kUnknown && !may_be_unknown)) {
      recorder_.Report({"two outcomes", call.line,
                        absl::StrCat("it was committed on line ", earlier.commit.line)});
    }
  }
  return absl::StrReplaceAll(txn::CommitOutcomeName(result.outcome), {{" ", "-"}});
}

std::string Session::AskOutcome(const Call& call) {
  const bool is_request = call.verb == Verb::kRequestOutcome;
  std::string id = call.arguments[0];
  txn::CommitResult result;
  if (is_request) {
    recorder_.history().first_queries.emplace(id, call.begun.tick);
    result = store_.OutcomeOfRequest(id, recorder_.Now());
  } else {
    const TransactionId asked = NamedId(id);
    ids_.used.insert(asked);
    id = asked.ToHex();
    result = store_.OutcomeOf(asked);
  }
  if (result.outcome == txn::CommitOutcome::kUnknown) {
    if (!absl::IsOutOfRange(result.status) || recorder_.Monotonic() < kOutcomeRetention)
      recorder_.Require(result.status, "outcome", call.line);
  } else if (result.outcome != txn::CommitOutcome::kPending) {
    recorder_.history().answers.push_back({id, is_request, false, result.committed(),
                                           result.lsn.value(), call.begun, recorder_.Tick(),
                                           call.line, result.transaction_id.ToHex()});
  }
  return absl::StrReplaceAll(txn::CommitOutcomeName(result.outcome), {{" ", "-"}});
}

}  // namespace repotxn::scenario
