#include "fuzz/scenario/checker.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "fuzz/scenario/state_check.h"

namespace repotxn::scenario {
namespace {

ObjectCheck ObjectCheckFor(const History& history, const TransactionRecord& record,
                           const Call& call) {
  for (const TransactionRecord& other : history.transactions) {
    if (other.lsn > record.first_snapshot && other.commit.begun.tick < call.ended.tick &&
        absl::c_any_of(other.calls, AffectsObjectLookups))
      return ObjectCheck::kAny;
  }
  return ObjectCheck::kExact;
}

bool HadNoEffect(const Call& call) { return call.result == "aborted" || call.result == "expired"; }

// What the store's own entries may have written.
RowWrites InternalWrites(const Rows& rows, const TransactionRecord& record, absl::Duration clock) {
  RowWrites writes = {{"request:" + record.request, {}}};
  RowView view(&rows);
  for (const std::string& repository : RepositoriesIn(rows)) {
    if (!MayBePurged(rows, repository, clock)) continue;
    writes[repository + ":repository"] = {};
    for (const std::string& pool : PoolsOf(view, repository))
      writes[MemberRow(pool, repository)] = {};
  }
  return writes;
}

std::string OutcomeText(const Answer& answer) {
  return answer.is_committed ? absl::StrCat("committed at LSN ", answer.lsn) : "not committed";
}

}  // namespace

Checker::Checker() { entries_.push_back({std::make_shared<const Rows>(), {}}); }

void Checker::Report(std::string kind, int line, std::string detail) {
  if (!finding_) finding_ = Finding{std::move(kind), line, std::move(detail)};
}

std::optional<Finding> Checker::Check(const History& history, const Restart& restart) {
  if (history.callbacks_owed != 0)
    Report("callback count", restart.line, "a commit's callback did not run exactly once");
  const uint64_t first_lsn = entries_.size();
  std::map<uint64_t, const TransactionRecord*> by_lsn;
  for (const TransactionRecord& record : history.transactions) {
    if (record.lsn == 0) continue;
    if (record.lsn < first_lsn || record.lsn > history.last_lsn ||
        !by_lsn.emplace(record.lsn, &record).second) {
      Report("wrong LSN", record.commit.line,
             absl::StrCat("LSN ", record.lsn, " is not a new one"));
    }
    if (record.lsn > restart.recovered_lsn &&
        record.commit.ended.tick < restart.crash_tick.value_or(INT64_MAX)) {
      Report("lost commit", record.commit.line,
             "it was acknowledged and is gone after the restart");
    }
  }
  if (restart.recovered_lsn + 1 < first_lsn || restart.recovered_lsn > history.last_lsn) {
    Report("wrong LSN", restart.line,
           absl::StrCat("the store was recovered to LSN ", restart.recovered_lsn));
  }
  for (uint64_t lsn = first_lsn; lsn <= history.last_lsn && !finding_; ++lsn) {
    entries_.push_back({entries_.back().rows, {}});
    if (by_lsn.contains(lsn)) CheckTransaction(history, *by_lsn[lsn]);
  }
  if (finding_) return finding_;
  for (const TransactionRecord& record : history.transactions) {
    if (record.lsn == 0) CheckTransaction(history, record);
  }
  for (const Observation& observation : history.observations) {
    if (!finding_) finding_ = CheckObservation(RowsAt(observation.lsn), observation);
  }
  for (const Abort& abort : std::exchange(aborts_, {})) CheckAbort(history, abort);
  CheckAnswers(history, restart);
  entries_.resize(restart.recovered_lsn + 1);
  return finding_;
}

ModelTransaction Checker::Replay(const TransactionRecord& record, uint64_t lsn, ObjectCheck check,
                                 std::vector<CallMemo>* memos) {
  ModelTransaction model(&RowsAt(lsn), &record);
  for (size_t i = 0; i < memos->size(); ++i) {
    const Call& call = record.calls[i];
    if (HadNoEffect(call)) continue;
    const std::string result = model.Apply(call, &(*memos)[i], check);
    if (result == call.result) continue;
    Report(absl::StrCat("missed conflict in ", InfoOf(call.verb).name), call.line,
           absl::StrCat("it returned \"", call.result, "\", but run serially after LSN ", lsn,
                        " it returns \"", result, "\""));
    break;
  }
  return model;
}

void Checker::CheckTransaction(const History& history, const TransactionRecord& record) {
  uint64_t snapshot = record.first_snapshot;
  ModelTransaction model(&RowsAt(snapshot), &record);
  std::vector<CallMemo> memos;
  // An aborted call has declared its reads, which explain any later abort.
  bool has_conflict = false;
  // A parent that it created counts as written even if another commit created it first.
  RowWrites writes;
  const auto note_writes = [&] {
    for (const auto& [key, write] : model.view().writes())
      writes.emplace(key, write).first->second.is_ensure &= write.is_ensure;
  };
  absl::Duration used_at = record.begun.clock;
  const auto has_expired = [&](const Call& call) {
    return call.result == "expired" && call.ended.clock >= used_at + kIdleLease;
  };
  for (const Call& call : record.calls) {
    if (finding_ || has_expired(call)) return;
    used_at = call.verb == Verb::kAnnotate ? used_at : call.begun.clock;
    if (call.snapshot != snapshot) {
      snapshot = call.snapshot;
      note_writes();
      model = Replay(record, snapshot, ObjectCheck::kAny, &memos);
    }
    CallMemo& memo = memos.emplace_back();
    if (call.result == "aborted") {
      ModelTransaction attempt = model;
      attempt.Apply(call, &memo, ObjectCheck::kAny);
      if (!std::exchange(has_conflict, true))
        aborts_.push_back({attempt.view(), record.first_snapshot, &record, &call});
      continue;
    }
    const std::string result = model.Apply(call, &memo, ObjectCheckFor(history, record, call));
    if (result != call.result)
      Report(absl::StrCat("wrong result of ", InfoOf(call.verb).name), call.line,
             absl::StrCat("it returned \"", call.result, "\", expected \"", result, "\""));
  }

  const Call& commit = record.commit;
  if (finding_ || commit.result.empty() || has_expired(commit)) return;
  if (record.lsn != 0) {
    note_writes();
    if (record.lsn - 1 != snapshot || snapshot != record.first_snapshot)
      model = Replay(record, record.lsn - 1, ObjectCheck::kAtCommit, &memos);
    model.Commit();
    note_writes();
    entries_.back() = {std::make_shared<const Rows>(model.view().Result()), std::move(writes),
                       false, commit.begun.tick};
  } else if (commit.result == "committed") {
    for (const auto& [key, write] : model.view().writes()) {
      if (IsVisibleRow(key) && model.view().PeekBase(key) != write.value.value_or(""))
        Report("lost commit", commit.line,
               absl::StrCat("it changed ", key, " and has no log entry"));
    }
  } else if (commit.result == "aborted") {
    if (!has_conflict) aborts_.push_back({model.view(), record.first_snapshot, &record, &commit});
  } else if (commit.result != "duplicate" && commit.result != "fenced" &&
             (commit.result != "refused" ||
              !model.MayBeRefused(ObjectCheckFor(history, record, commit)))) {
    Report("commit failed", commit.line, commit.result);
  }
}

void Checker::CheckAbort(const History& history, const Abort& abort) {
  for (uint64_t lsn = abort.snapshot + 1; lsn < entries_.size(); ++lsn) {
    const Entry& entry = entries_[lsn];
    if (entry.begun_tick > abort.call->ended.tick || lsn == abort.record->lsn) continue;
    if (abort.view.Overlaps(
            entry.is_internal ? InternalWrites(*entry.rows, *abort.record, abort.call->ended.clock)
                              : entry.writes))
      return;
    for (const Acceptance& accepted : history.acceptances) {
      if (entry.is_internal && lsn > accepted.after_lsn && lsn <= accepted.until_lsn &&
          abort.view.Overlaps({{accepted.repository + ":repository", {}}}))
        return;
    }
  }
  Report("abort without overlap", abort.call->line,
         "no concurrent commit wrote anything that it used");
}

void Checker::CheckAnswers(const History& history, const Restart& restart) {
  for (const Answer& answer : history.answers) {
    // Calls that the crash interrupted were run to their end, but only the recovered log counts.
    const bool is_in_log = answer.lsn != 0 && answer.lsn <= restart.recovered_lsn;
    if (answer.ended.tick > restart.crash_tick.value_or(INT64_MAX) && !is_in_log) continue;
    const auto [known, is_new] = outcomes_.emplace(
        absl::StrCat(answer.is_request ? "request " : "transaction ", answer.id), answer);
    Answer& first = known->second;
    if (is_new) continue;
    const bool agrees = first.is_committed == answer.is_committed && first.lsn == answer.lsn;
    if (agrees && !(first.is_commit && answer.is_commit)) {
      if (answer.lsn == 0) first.is_commit = false;
    } else if (answer.is_request && answer.ended.clock >= first.begun.clock + kOutcomeRetention) {
      first = answer;
    } else {
      Report("two outcomes", answer.line,
             absl::StrCat(known->first, " is ", OutcomeText(answer), ", but was ",
                          OutcomeText(first), " on line ", first.line));
    }
  }
  // A commit without changes has no log entry. Its outcome survives a crash once it was asked for.
  if (restart.crash_tick)
    std::erase_if(outcomes_, [](const auto& known) {
      return known.second.is_commit && known.second.lsn == 0;
    });
}

}  // namespace repotxn::scenario
