#include "fuzz/scenario/check/outcome_check.h"

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"

namespace repotxn::scenario {
namespace {

std::string SubjectText(const Answer& answer) {
  return absl::StrCat(answer.is_request ? "request " : "transaction ", answer.id);
}

std::string OutcomeText(const Answer& answer) {
  return answer.is_committed ? absl::StrCat("committed at LSN ", answer.lsn) : "not committed";
}

}  // namespace

std::optional<Finding> OutcomeCheck::Check(const History& history, const Restart& restart) {
  first_queries_.insert(history.first_queries.begin(), history.first_queries.end());
  for (const TransactionRecord& record : history.transactions) {
    if (record.lsn != 0 || record.commit.result == "committed")
      commits_.push_back({record.id, record.request, record.lsn, record.commit.begun});
  }
  for (const TransactionRecord& record : history.transactions) {
    if (auto finding = CheckRepetition(record)) return finding;
  }
  for (const Answer& answer : history.answers) {
    // Calls that the crash interrupted were run to their end, but only the recovered log counts.
    const bool is_in_log = answer.lsn != 0 && answer.lsn <= restart.recovered_lsn;
    if (answer.ended.tick > restart.crash_tick.value_or(INT64_MAX) && !is_in_log) continue;
    if (auto finding = CheckIsFinal(answer)) return finding;
    if (auto finding = CheckHasCause(answer)) return finding;
  }
  std::erase_if(commits_, [&](const Commit& commit) { return commit.lsn > restart.recovered_lsn; });
  // A commit without changes has no log entry. Its outcome survives a crash once it was asked for.
  if (restart.crash_tick)
    std::erase_if(outcomes_, [](const auto& known) {
      return known.second.is_commit && known.second.lsn == 0;
    });
  return std::nullopt;
}

std::optional<Finding> OutcomeCheck::CheckRepetition(const TransactionRecord& record) const {
  if (record.request.empty()) return std::nullopt;
  const Call& commit = record.commit;
  // A fault, or the end of its snapshot, can keep a commit from looking for the first outcome.
  const bool has_lost = commit.result == "aborted" && (commit.lost_on_row || !commit.follows_fault);
  const bool was_judged = record.has_failed_body || has_lost || commit.result == "refused" ||
                          commit.result == "read-only";
  for (const Commit& first : commits_) {
    if (first.request != record.request ||
        commit.ended.clock >= first.begun.clock + kOutcomeRetention)
      continue;
    // Commit() may lose to a request that overlaps it, but Run() has to ask once more.
    const bool has_run_lost = record.ends_run && has_lost && !commit.follows_fault &&
                              first.lsn != 0 && first.lsn <= commit.conflict_lsn;
    if (first.lsn < record.lsn || has_run_lost ||
        (was_judged && first.lsn <= record.first_snapshot)) {
      return Finding{"two outcomes", commit.line,
                     absl::StrCat("request ", record.request, " was committed at LSN ", first.lsn,
                                  ", and its repetition has another result")};
    }
  }
  return std::nullopt;
}

std::optional<Finding> OutcomeCheck::CheckHasCause(const Answer& answer) const {
  const auto is_named = [&](const Commit& commit) {
    return (answer.is_request ? commit.request : commit.id) == answer.id &&
           commit.id == answer.transaction && commit.lsn == answer.lsn &&
           commit.begun.tick < answer.ended.tick;
  };
  const auto query = first_queries_.find(answer.id);
  const bool was_asked = query != first_queries_.end() && query->second < answer.ended.tick;
  if (answer.is_committed ? absl::c_any_of(commits_, is_named) : !answer.is_request || was_asked)
    return std::nullopt;
  return Finding{"outcome without a cause", answer.line,
                 absl::StrCat(SubjectText(answer), " is ", OutcomeText(answer),
                              answer.is_committed ? ", which names no commit with that id"
                                                  : ", but no query has fenced it")};
}

std::optional<Finding> OutcomeCheck::CheckIsFinal(const Answer& answer) {
  const auto [known, is_new] = outcomes_.emplace(SubjectText(answer), answer);
  Answer& first = known->second;
  if (is_new) return std::nullopt;
  const bool agrees = first.is_committed == answer.is_committed && first.lsn == answer.lsn;
  if (agrees && !(first.is_commit && answer.is_commit)) {
    if (answer.lsn == 0) first.is_commit = false;
  } else if (answer.is_request && answer.ended.clock >= first.begun.clock + kOutcomeRetention) {
    first = answer;
  } else {
    return Finding{"two outcomes", answer.line,
                   absl::StrCat(known->first, " is ", OutcomeText(answer), ", but was ",
                                OutcomeText(first), " on line ", first.line)};
  }
  return std::nullopt;
}

}  // namespace repotxn::scenario
