#include "fuzz/scenario/session.h"

#include <climits>

#include "absl/strings/str_replace.h"
#include "fuzz/scenario/inventory_check.h"
#include "fuzz/scenario/scenario_git.h"
#include "fuzz/scenario/scheduler.h"

namespace repotxn::scenario {

std::string Session::Perform(const Step& step) {
  const VerbInfo& info = InfoOf(step.verb);
  Call call;
  call.verb = step.verb;
  call.arguments = step.arguments;
  call.line = step.line;
  call.begun = recorder_.Tick();
  for (size_t i = 0; i < info.arguments.size(); ++i) {
    if (!NamesRepository(info.arguments[i], step.arguments[i])) continue;
    const auto name = recorder_.names().Resolve(step.arguments[i]);
    if (!name) {
      recorder_.Explain("no step has created " + step.arguments[i]);
      return kSkipped;
    }
    call.arguments[i] = *name;
  }
  if (TakesFormat(step.verb) && step.arguments.back() == kReftable) {
    const absl::Status usable = ScenarioGit::CheckReftableIsUsable();
    recorder_.Explain(usable);
    if (!usable.ok()) return kSkipped;
  }
  if (step.slot != 0) return PerformInSlot(step.slot, call);
  return info.is_call() ? PerformAlone(call) : PerformOnStore(call);
}

std::string Session::PerformInSlot(int number, const Call& call) {
  Slot& slot = slots_.try_emplace(number, NewSlot()).first->second;
  if (call.verb == Verb::kStage) return Stage(slot, call);
  if (InfoOf(call.verb).is_call()) {
    if (slot.txn == nullptr && Begin(number, call) != "ok") return kSkipped;
    return RecordCall(slot, *slot.txn, call);
  }
  const bool is_end =
      call.verb == Verb::kCommit || call.verb == Verb::kCommitAsync || call.verb == Verb::kAbort;
  if (is_end == (slot.txn == nullptr)) {
    recorder_.Explain(is_end ? "no transaction is open" : "a transaction is open already");
    return kSkipped;
  }
  if (!is_end) return Begin(number, call);
  std::string result = "ok";
  if (call.verb == Verb::kCommit) {
    result = RecordCommit(recorder_, slot.record, slot.txn->Commit(), call);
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
  // Its destruction can pause, so it leaves the map first.
  slots_.extract(number);
  return result;
}

std::string Session::Begin(int number, const Call& call) {
  Slot& slot = slots_.at(number);
  txn::BeginOptions options;
  options.transaction_id = slot.staged_for;
  if (call.verb == Verb::kBeginReadOnly) options.access = txn::Access::kReadOnly;
  if (call.verb == Verb::kBeginRequest) options.request_id = call.arguments[0];
  if (call.verb == Verb::kBeginId) {
    if (!slot.staged_for.IsZero()) return kSkipped;
    options.transaction_id = NamedId(call.arguments[0]);
  }
  const bool is_given = !options.transaction_id.IsZero();
  ids_.used.insert(options.transaction_id);
  auto txn = store_.Begin(options);
  if (!txn.ok()) {
    const bool may_refuse = is_given && (ids_.used.count(options.transaction_id) > 1 ||
                                         recorder_.Monotonic() >= kOutcomeRetention);
    if (!may_refuse || !absl::IsFailedPrecondition(txn.status()))
      recorder_.Require(txn.status(), "begin", call.line);
    recorder_.Explain(txn.status());
    return WordOf(txn.status());
  }
  slot.txn = *std::move(txn);
  slot.record = RecordBegin(*slot.txn, call.begun);
  slot.record->request = options.request_id;
  slot.record->is_read_only = options.access == txn::Access::kReadOnly;
  ids_.ids[absl::StrCat("T", number)] = slot.txn->id();
  ids_.used.insert(slot.txn->id());
  return "ok";
}

std::string Session::Stage(Slot& slot, const Call& call) {
  const auto path = CurrentPath(call.arguments[0]);
  if (!path) return "not-found";
  if (slot.staged_for.IsZero())
    slot.staged_for = slot.txn != nullptr ? slot.txn->id() : store_.NewTransactionId();
  const absl::Status staged =
      slot.client.Stage(slot.staged_for, *path, call.arguments[1], call.arguments[2]);
  if (WordOf(staged) != "missing-object") recorder_.Require(staged, "stage", call.line);
  return WordOf(staged);
}

std::string Session::PerformAlone(const Call& call) {
  std::string result;
  TransactionRecord* attempt = nullptr;
  const txn::CommitResult committed = store_.Run({}, [&](txn::Transaction& txn) {
    recorder_.Explain(txn.previous_conflict());
    Slot slot = NewSlot();
    attempt = slot.record = RecordBegin(txn, call.begun);
    result = RecordCall(slot, txn, call);
    return absl::OkStatus();
  });
  if (attempt == nullptr) {
    recorder_.Require(committed.status, "begin", call.line);
    return WordOf(committed.status);
  }
  const std::string verdict = RecordCommit(recorder_, attempt, committed, call);
  return committed.committed() ? result : verdict;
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
  call.result = result.ok() ? *result : WordOf(result.status());
  if (call.result == kSkipped) return kSkipped;
  call.snapshot = txn.snapshot_lsn().value();
  call.ended = recorder_.Tick();
  recorder_.Explain(result.status());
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
  call.result = is_own ? "committed" : is_duplicate ? "duplicate" : WordOf(result.status);
  call.ended = recorder.Tick();
  recorder.Explain(result.status);
  Answer answer{record->id,         false,      is_own,     result.committed(),
                result.lsn.value(), call.begun, call.ended, call.line};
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
        recorder_.Advance(txn::StoreOptions().unused_repositories_kept);
        status.Update(store_.RunBackgroundWork());
      }
      break;
    case Verb::kPackRefs: {
      const auto path = CurrentPath(call.arguments[0]);
      if (!path) return "not-found";
      const auto results = store_.RunHousekeeping(*txn::RepositoryPath::Parse(*path),
                                                  {.tasks = {txn::HousekeepingTask::kPackRefs}});
      status = results.ok() ? results->front().status : results.status();
      // It was moved or deleted during a pause.
      if (absl::IsNotFound(status) || absl::IsAborted(status)) return WordOf(status);
      break;
    }
    case Verb::kAccept:
      return Accept(call);
    case Verb::kHold:
      return Hold(call);
    case Verb::kRerun:
      return Rerun(call);
    default:
      return AskOutcome(call);
  }
  recorder_.Require(status, InfoOf(call.verb).name, call.line);
  return WordOf(status);
}

std::string Session::Accept(const Call& call) {
  const std::string& name = call.arguments[0];
  const auto path = CurrentPath(name);
  if (!path) return "not-found";
  txn::Accepted what = txn::Accepted::kEverything;
  if (call.arguments[1] == "refs") what = txn::Accepted::kRefs;
  if (call.arguments[1] == "files") what = txn::Accepted::kRefsAndFiles;
  const uint64_t after_lsn = store_.committed_lsn().value();
  const absl::Status status =
      AcceptIntact(store_, recorder_.names().IdOf(name), *txn::RepositoryPath::Parse(*path), what);
  const uint64_t until_lsn = store_.committed_lsn().value();
  recorder_.history().acceptances.push_back({name, after_lsn, until_lsn});
  // It may have been deleted during a pause.
  if (!absl::IsNotFound(status) || until_lsn == after_lsn)
    recorder_.Require(status, "accept", call.line);
  return WordOf(status);
}

std::string Session::Hold(const Call& call) {
  const auto text = CurrentPath(call.arguments[0]);
  if (!text) return "not-found";
  const txn::RepositoryPath path = *txn::RepositoryPath::Parse(*text);
  const wal::Lsn before = store_.committed_lsn();
  absl::StatusOr<std::shared_ptr<const void>> reader;
  if (disk_.has_git()) {
    reader = store_.ReadSnapshot(path);
  } else {
    reader = store_.KeepFilesOf(path);
  }
  const Scheduler::NoPause no_pause;
  // After a commit during a pause, nobody knows which repositories the reader has seen.
  if (store_.committed_lsn() != before || CurrentPath(call.arguments[0]) != text) return kSkipped;
  if (!recorder_.Require(reader.status(), "hold", call.line)) return WordOf(reader.status());
  readers_.push_back(*std::move(reader));
  NoteInUse(recorder_.names().IdOf(call.arguments[0]));
  return "ok";
}

void Session::NoteInUse(const RepositoryId& id) {
  in_use_.insert(id);
  const auto txn = store_.Begin({.access = txn::Access::kReadOnly});
  const auto pools = txn.ok() ? (*txn)->Alternates(id) : txn.status();
  if (!recorder_.Require(pools.status(), "listing pools", 0)) return;
  for (const RepositoryId& pool : *pools) NoteInUse(pool);
}

void Session::DropReaders() {
  readers_.clear();
  in_use_.clear();
}

void Session::RequireCallsToFail(int line) {
  for (const auto& [number, slot] : slots_) {
    if (slot.txn == nullptr) continue;
    const absl::Status status = slot.txn->PutKey(txn::KeySpace::OfPartition(0), "k", "v");
    if (!absl::IsUnavailable(status))
      recorder_.Report({"call after close", line, "it returned " + status.ToString()});
  }
}

// Its body fails, so it never commits by itself.
std::string Session::Rerun(const Call& call) {
  txn::RunOptions options;
  options.begin.transaction_id = NamedId(call.arguments[0]);
  ids_.used.insert(options.begin.transaction_id);
  const std::string id = options.begin.transaction_id.ToHex();
  const txn::CommitResult result =
      store_.Run(options, [](txn::Transaction&) { return absl::CancelledError("rerun"); });
  for (const TransactionRecord& earlier : recorder_.history().transactions) {
    if (earlier.id != id || earlier.commit.result != "committed" ||
        earlier.commit.ended.tick > call.begun.tick)
      continue;
    const bool may_have_expired = recorder_.Monotonic() >= kOutcomeRetention;
    if (result.outcome == txn::CommitOutcome::kNotCommitted ||
        (result.committed() && result.lsn.value() != earlier.lsn) ||
        (result.outcome == txn::CommitOutcome::kUnknown && !may_have_expired)) {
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
                                           call.line});
  }
  return absl::StrReplaceAll(txn::CommitOutcomeName(result.outcome), {{" ", "-"}});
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
