#include "fuzz/scenario/run/session.h"

#include <algorithm>
#include <climits>

#include "fuzz/scenario/run/scenario_git.h"
#include "fuzz/scenario/run/scheduler.h"
#include "fuzz/scenario/sample_objects.h"
#include "locks/verdict.h"
#include "txn/activity.h"

namespace repotxn::scenario {
namespace {

bool HadSnapshot(const TransactionRecord& record, uint64_t lsn) {
  return lsn == record.first_snapshot || std::ranges::count(record.calls, lsn, &Call::snapshot) > 0;
}

// What is wrong with the fields of `result`, if anything. `own` is its transaction's record.
std::string FindFalseField(const txn::CommitResult& result, const TransactionRecord& own) {
  if (result.committed() != result.status.ok()) return "status";
  const bool is_own = result.transaction_id.ToHex() == own.id;
  if (result.is_repeat != (result.committed() && !is_own)) return "is_repeat";
  const uint64_t shown_at = std::max(result.lsn.value(), is_own ? own.first_snapshot : 0);
  return result.committed() && result.read_lsn.value() < shown_at ? "read_lsn" : "";
}

}  // namespace

std::optional<Call> Session::CallOf(const Step& step) {
  const VerbInfo& info = InfoOf(step.verb);
  Call call;
  call.verb = step.verb;
  call.arguments = step.arguments;
  call.line = step.line;
  call.begun = recorder_.Tick();
  for (size_t i = 0; i < info.arguments.size(); ++i) {
    if (info.arguments[i] == Argument::kObject && IsOnlyPushed(step.arguments[i]) &&
        step.verb != Verb::kPush && step.verb != Verb::kStage && step.verb != Verb::kHasObject) {
      recorder_.Explain(step.arguments[i] + " is only for push, stage and has-object");
      return std::nullopt;
    }
    if (!NamesRepository(info.arguments[i], step.arguments[i])) continue;
    const auto name = recorder_.names().Resolve(step.arguments[i]);
    if (!name) {
      recorder_.Explain("no step has created " + step.arguments[i]);
      return std::nullopt;
    }
    if (IsNetwork(*name) && !TakesNetworkPool(step.verb, i)) {
      recorder_.Explain("the pool of a network is only housekept or unlinked from");
      return std::nullopt;
    }
    call.arguments[i] = *name;
  }
  if (TakesFormat(step.verb) && step.arguments.back() == kReftable) {
    const absl::Status usable = ScenarioGit::CheckReftableIsUsable();
    recorder_.Explain(usable);
    if (!usable.ok()) return std::nullopt;
  }
  return call;
}

std::string Session::Perform(const Step& step) {
  const std::optional<Call> call = CallOf(step);
  if (!call) return kSkipped;
  if (step.slot != 0) return PerformInSlot(step.slot, *call);
  return InfoOf(step.verb).is_call() ? PerformAlone(*call) : PerformOnStore(*call);
}

std::string Session::PerformInSlot(int number, const Call& call) {
  Slot& slot = slots_.try_emplace(number, NewSlot()).first->second;
  if (call.verb == Verb::kStage) return Stage(slot, call);
  if (InfoOf(call.verb).is_call()) {
    if (slot.txn == nullptr && Begin(number, call) != "ok") return kSkipped;
    std::string result = RecordCall(slot, *slot.txn, call);
    if (EndsTransaction(result)) slots_.extract(number);
    return result;
  }
  const bool is_end = IsCommit(call.verb) || call.verb == Verb::kAbort;
  if (is_end == (slot.txn == nullptr)) {
    recorder_.Explain(is_end ? "no transaction is open" : "a transaction is open already");
    return kSkipped;
  }
  if (!is_end) return Begin(number, call);
  std::string result = "ok";
  if (call.verb == Verb::kCommit) {
    const txn::CommitResult outcome = slot.txn->Commit();
    result = RecordCommit(recorder_, slot.record, outcome, call);
    CheckConflictIsReported(outcome.status, slot.txn->id(), &slot.record->commit);
  } else if (call.verb == Verb::kCommitAsync) {
    ++recorder_.history().callbacks_owed;
    // The callback may run when the store closes, after this object is gone.
    slot.txn->CommitAsync([recorder = &recorder_, record = slot.record, call](const auto& outcome) {
      --recorder->history().callbacks_owed;
      const std::string word = RecordCommit(*recorder, record, outcome, call);
      recorder->Explain(absl::StrCat("callback of line ", call.line, ": ", word));
    });
  } else {
    slot.txn->Abort();
  }
  const TransactionId id = slot.txn->id();
  // Its destruction can pause, so it leaves the map first.
  slots_.extract(number);
  if (call.verb == Verb::kAbort || result == "aborted") ids_.freed.insert(id);
  return result;
}

std::string Session::Begin(int number, const Call& call) {
  Slot& slot = slots_.at(number);
  txn::BeginOptions options;
  options.transaction_id = slot.staged_for;
  if (call.verb == Verb::kBeginReadOnly) options.access = txn::Access::kReadOnly;
  if (call.verb == Verb::kBeginRequest) options.request_id = call.arguments[0];
  if (call.verb == Verb::kBeginOpen)
    options.repositories = {*txn::RepositoryPath::Parse(call.arguments[0])};
  absl::Duration patience = absl::InfiniteDuration();
  if (call.verb == Verb::kBeginLimited && absl::ParseDuration(call.arguments[0], &patience)) {
    options.deadline = kScenarioEpoch + call.begun.clock + patience;
    options.cancellation = slot.cancellation.emplace().get_token();
  }
  if (call.verb == Verb::kBeginId) {
    if (!slot.staged_for.IsZero()) return kSkipped;
    options.transaction_id = NamedId(call.arguments[0]);
  }
  const bool is_given = !options.transaction_id.IsZero();
  ids_.used.insert(options.transaction_id);
  const size_t freed = ids_.freed.count(options.transaction_id);
  const wal::Lsn before = store_.committed_lsn();
  auto txn = store_.Begin(options);
  const auto record_opening = [&](TransactionRecord* record) {
    Call& opened = record->calls.emplace_back(call);
    opened.snapshot = record->first_snapshot;
    opened.ended = recorder_.Tick();
    return opened.result = WordOf(txn.status());
  };
  if (call.verb == Verb::kBeginOpen &&
      (absl::IsNotFound(txn.status()) || absl::IsAborted(txn.status()))) {
    // Without a transaction, the snapshot is known only if nothing was committed meanwhile.
    if (store_.committed_lsn() != before || recorder_.faults().count() > 0) return kSkipped;
    TransactionRecord& failed = recorder_.history().transactions.emplace_back();
    failed.first_snapshot = before.value();
    return record_opening(&failed);
  }
  if (!txn.ok()) {
    const bool may_refuse = is_given && (ids_.used.count(options.transaction_id) > freed + 1 ||
                                         recorder_.Monotonic() >= kOutcomeRetention);
    if (!may_refuse || !absl::IsFailedPrecondition(txn.status()))
      recorder_.Require(txn.status(), "begin", call.line);
    recorder_.Explain(txn.status());
    return recorder_.WordFor(txn.status());
  }
  slot.txn = *std::move(txn);
  slot.record = RecordBegin(*slot.txn, call.begun);
  slot.record->deadline = call.begun.clock + patience;
  slot.record->request = options.request_id;
  slot.record->is_read_only = options.access == txn::Access::kReadOnly;
  if (call.verb == Verb::kBeginOpen) record_opening(slot.record);
  ids_.ids[absl::StrCat("T", number)] = slot.txn->id();
  if (!is_given) ids_.used.insert(slot.txn->id());
  return "ok";
}

std::string Session::Stage(Slot& slot, const Call& call) {
  const auto path = CurrentPath(call.arguments[0]);
  if (!path) return "not-found";
  if (slot.staged_for.IsZero())
    slot.staged_for = slot.txn != nullptr ? slot.txn->id() : store_.NewTransactionId();
  const absl::Status staged =
      slot.client.Stage(slot.staged_for, *path, call.arguments[1], call.arguments[2]);
  const bool is_purged = absl::IsAborted(staged) && !CurrentPath(call.arguments[0]);
  if (WordOf(staged) != "missing-object" && !is_purged)
    recorder_.Require(staged, "stage", call.line);
  return recorder_.WordFor(staged);
}

std::optional<std::string> Session::RunAttempts(const Call& commit, Attempt attempt) {
  TransactionRecord* record = nullptr;
  bool commits = true;
  txn::RunOptions options;
  if (commit.verb == Verb::kRunRequest) {
    options.begin.request_id = commit.arguments[0];
    options.retries_max = std::stoi(commit.arguments[1]) - 1;
  }
  const Slot first = NewSlot();
  std::set<std::string> conflicts;
  int bodies = 0;
  const txn::CommitResult result = store_.Run(options, [&](txn::Transaction& txn) {
    // An attempt that only stood back for others leaves the conflict of an earlier one in place.
    const auto conflict = locks::ConflictDetailOf(txn.previous_conflict());
    std::string verdict;
    if (conflict && record != nullptr && HadSnapshot(*record, conflict->snapshot_lsn.value())) {
      txn::CommitResult lost;
      lost.status = txn.previous_conflict();
      verdict = RecordCommit(recorder_, record, lost, commit);
      CheckConflictIsReported(lost.status, txn.id(), &record->commit);
    }
    if (conflict) conflicts.insert(txn.previous_conflict().ToString());
    Slot slot = NewSlot();
    slot.client.Continue(first.client);
    record = slot.record = RecordBegin(txn, commit.begun);
    record->request = options.begin.request_id;
    ++bodies;
    commits = attempt(slot, txn, verdict);
    return commits ? absl::OkStatus() : absl::UnavailableError("the body has given up");
  });
  if (std::ssize(conflicts) > options.retries_max || bodies > result.attempts ||
      (absl::IsAborted(result.status) && result.attempts <= options.retries_max))
    recorder_.Report(
        {"limit ignored", commit.line, absl::StrCat("Run made ", result.attempts, " attempts")});
  if (!commits) {
    if (result.committed() && !result.is_repeat)
      recorder_.Report({"wrong commit result", commit.line, "its body has failed"});
    record->has_failed_body = !result.committed();
    record->commit.line = commit.line;
    record->commit.ended = recorder_.Tick();
    return std::nullopt;
  }
  // The body does not run for a request that has an outcome.
  TransactionRecord unrun;
  unrun.request = options.begin.request_id;
  if (record == nullptr && !unrun.request.empty() &&
      (result.committed() || WordOf(result.status) == "fenced"))
    record = &unrun;
  if (record != nullptr) {
    record->ends_run = true;
    std::string verdict = RecordCommit(recorder_, record, result, commit);
    CheckConflictIsReported(result.status, result.transaction_id, &record->commit);
    return verdict;
  }
  recorder_.Require(result.status, "begin", commit.line);
  return recorder_.WordFor(result.status);
}

std::string Session::PerformAlone(const Call& call) {
  std::string result;
  const auto verdict = RunAttempts(call, [&](Slot& slot, txn::Transaction& txn, const auto&) {
    result = RecordCall(slot, txn, call);
    return !EndsTransaction(result);
  });
  return !verdict || verdict == "committed" ? result : *verdict;
}

void Session::PerformBody(const Step& run, RunBody* body) {
  if (slots_.contains(run.slot)) return recorder_.Explain("a transaction is open already");
  Call commit = CallOf(run).value();
  std::vector<const Step*> done;
  bool has_begun = false;
  std::string result;
  const auto attempt = [&](Slot& slot, txn::Transaction& txn, const std::string& lost) {
    const auto perform = [&](const Step& step) {
      const auto call = InfoOf(step.verb).is_call() ? CallOf(step) : std::nullopt;
      result = call ? RecordCall(slot, txn, *call) : kSkipped;
      return !EndsTransaction(result);
    };
    if (!std::exchange(has_begun, true)) body->Conclude("ok");
    for (const Step* step : done) {
      if (!perform(*step)) return false;
      recorder_.Explain(absl::StrCat("line ", step->line, " again: ", result));
    }
    if (!lost.empty()) body->ConcludeCommit(lost);
    while (const Step* const step = body->Await()) {
      commit.line = step->line;
      if (IsCommit(step->verb)) break;
      result = "ok";
      if (step->verb == Verb::kAbort || !perform(*step)) return false;
      done.push_back(step);
      body->Conclude(result);
    }
    commit.begun = recorder_.Tick();
    return true;
  };
  const std::optional<std::string> verdict = RunAttempts(commit, attempt);
  if (verdict && has_begun) return body->ConcludeCommit(*verdict);
  body->Conclude(verdict.value_or(result));
}

void Session::CheckConflictIsReported(const absl::Status& status, const TransactionId& id,
                                      Call* call) {
  if (status.ok()) return;
  const std::string word = recorder_.WordFor(status);
  call->lacks_object = word == "missing-object";
  if (word != "aborted" && !call->lacks_object) return;
  const auto detail = locks::ConflictDetailOf(status);
  const Scheduler::NoPause no_pause;
  const std::vector<txn::Conflict> listed = store_.activity()->RecentConflicts(INT_MAX);
  const auto own = std::ranges::find_if(listed, [&](const txn::Conflict& conflict) {
    return conflict.loser == id &&
           (!detail || (conflict.winner_lsn == detail->conflicting_lsn &&
                        conflict.winner == detail->conflicting_transaction));
  });
  call->is_listed = own != listed.end() && store_.Metrics().conflicts >= std::ssize(listed);
  call->is_unwidened = call->is_listed && !own->is_widened;
  // A repository that a fault has set aside aborts transactions too.
  if (call->lacks_object || (!detail && recorder_.faults().count() > 0)) return;
  if (!detail) return recorder_.Report({"abort without detail", call->line, status.ToString()});
  if (!call->is_listed) recorder_.Report({"unreported conflict", call->line, status.ToString()});
}

TransactionRecord* Session::RecordBegin(const txn::Transaction& txn, const Moment& begun) {
  const uint64_t snapshot = txn.snapshot_lsn().value();
  for (const TransactionRecord& other : recorder_.history().transactions) {
    if (other.lsn > snapshot && other.commit.ended.tick < begun.tick)
      recorder_.Report(
          {"stale snapshot", other.commit.line, "a later transaction does not see this commit"});
  }
  TransactionRecord& record = recorder_.history().transactions.emplace_back();
  record.id = txn.id().ToHex();
  record.first_snapshot = snapshot;
  record.begun = begun;
  return &record;
}

std::string Session::RecordCall(Slot& slot, txn::Transaction& txn, Call call) {
  const absl::StatusOr<std::string> result =
      slot.client.Perform(txn, slot.record->is_read_only, &call);
  call.result = result.ok() ? *result : recorder_.WordFor(result.status());
  if (call.result == kSkipped) return kSkipped;
  call.snapshot = txn.snapshot_lsn().value();
  recorder_.Conclude(result.status(), &call);
  CheckConflictIsReported(result.status(), txn.id(), &call);
  // An annotation has no result.
  if (call.begun.tick > closed_tick_ && call.result != kFailed && call.verb != Verb::kAnnotate)
    recorder_.Report({"call after close", call.line, "it returned " + call.result});
  if (recorder_.is_tracing()) {
    const Scheduler::NoPause no_pause;
    for (const std::string& lock : txn.DescribeLocks().value_or(std::vector<std::string>())) {
      if (slot.shown_locks.insert(lock).second) recorder_.Explain(lock);
    }
  }
  return slot.record->calls.emplace_back(std::move(call)).result;
}

std::string Session::RecordCommit(Recorder& recorder, TransactionRecord* record,
                                  const txn::CommitResult& result, Call call) {
  const bool is_own = result.committed() && result.transaction_id.ToHex() == record->id;
  const bool is_duplicate = result.committed() && !record->request.empty();
  call.result = is_own ? "committed" : is_duplicate ? "duplicate" : recorder.WordFor(result.status);
  if (result.outcome == txn::CommitOutcome::kUnknown) call.result = "unknown";
  if (call.result == "missing-object") call.result = "refused";
  recorder.Conclude(result.status, &call);
  if (const std::string field = FindFalseField(result, *record); !field.empty())
    recorder.Report({"wrong commit result", call.line, field + " does not fit the outcome"});
  Answer answer{record->id, false,      is_own,    result.committed(),           result.lsn.value(),
                call.begun, call.ended, call.line, result.transaction_id.ToHex()};
  if (is_own) {
    record->lsn = result.lsn.value();
    recorder.history().answers.push_back(answer);
    if (record->lsn != 0) recorder.Explain(absl::StrCat("LSN ", record->lsn));
  }
  if (is_duplicate || call.result == "fenced") {
    answer.id = record->request;
    answer.is_request = true;
    recorder.history().answers.push_back(answer);
  }
  record->commit = std::move(call);
  return record->commit.result;
}

void Session::RequireCallsToFail(int line) {
  for (const auto& [number, slot] : slots_) {
    if (slot.txn == nullptr) continue;
    const absl::Status status = slot.txn->PutKey(txn::KeySpace::OfPartition(0), "k", "v");
    if (!absl::IsUnavailable(status))
      recorder_.Report({"call after close", line, "it returned " + status.ToString()});
  }
}

bool Session::IsOpen(const Step& query) const {
  const std::string& name = query.arguments[0];
  return std::ranges::any_of(slots_, [&](const auto& each) {
    const TransactionRecord* const record = each.second.record;
    if (record == nullptr) return false;
    return query.verb == Verb::kRequestOutcome ? record->request == name
                                               : record->id == ids_.ids.at(name).ToHex();
  });
}

TransactionId Session::NamedId(const std::string& name) {
  return ids_.ids.try_emplace(name, store_.NewTransactionId()).first->second;
}

std::optional<std::string> Session::CurrentPath(const std::string& repository) {
  const auto all = store_.ListRepositories("", "", INT_MAX);
  if (!recorder_.Require(all.status(), "listing repositories", 0)) return std::nullopt;
  for (const txn::RepositoryInfo& info : *all) {
    if (info.id == recorder_.names().IdOf(repository)) return info.path;
  }
  return std::nullopt;
}

}  // namespace repotxn::scenario
