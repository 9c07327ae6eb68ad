#include "fuzz/scenario/run/recorder.h"

#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "locks/verdict.h"

namespace repotxn::scenario {

void Recorder::Explain(const std::string& text) {
  if (is_tracing()) absl::StrAppend(&details_, "        ", names_.Abbreviate(text), "\n");
}

void Recorder::Explain(const absl::Status& status) {
  if (!is_tracing() || status.ok()) return;
  const auto conflict = locks::ConflictDetailOf(status);
  Explain(conflict ? absl::StrCat("conflict with LSN ", conflict->conflicting_lsn.value(), " on ",
                                  conflict->key, ": ", conflict->rule_text())
                   : std::string(status.message()));
}

std::string Recorder::WordFor(const absl::Status& status) const {
  return faults_.Excuses(status) ? kFailed : WordOf(status);
}

void Recorder::Conclude(const absl::Status& status, Call* call) {
  if (const auto conflict = locks::ConflictDetailOf(status)) {
    const bool has_winner = !conflict->conflicting_transaction.IsZero();
    call->lost_to_use = conflict->rule == locks::ConflictRule::kObjectUsed;
    const std::string key = names_.Abbreviate(conflict->key);
    if (absl::StrContains(key, "/objects/pack/pack-")) {
      const std::string file = key.substr(key.rfind('-') + 1);
      call->lost_on_pack = file.substr(0, file.find('.'));
    }
    if (key.starts_with("ref ") && (conflict->rule == locks::ConflictRule::kRefAbove ||
                                    conflict->rule == locks::ConflictRule::kRefBelow))
      call->blocked_ref =
          absl::StrCat(key.substr(4, key.find('/') - 4), ":ref:", key.substr(key.find('/') + 1));
    call->lost_on_row = (key.starts_with("ref ") || key.starts_with("key ")) &&
                        call->blocked_ref.empty() && !call->lost_to_use &&
                        conflict->rule != locks::ConflictRule::kObjectRemoved;
    if (has_winner) call->winner = conflict->conflicting_transaction.ToHex();
    if (has_winner || conflict->rule == locks::ConflictRule::kTooOld)
      call->conflict_lsn = conflict->conflicting_lsn.value();
  }
  // A store that is closing cannot look up the winner of a race any more.
  call->follows_fault = faults_.count() > 0 || (faults_.is_closing() && absl::IsAborted(status));
  call->ended = Tick();
  Explain(status);
}

void Recorder::Print(const Step& step, const std::string& result) {
  if (!is_tracing()) return;
  *trace_ << absl::StrFormat("%3d  %-40s => %s\n", step.line, Format(step), result)
          << std::exchange(details_, "") << std::flush;
}

void Recorder::Report(Finding finding) {
  if (!finding_) finding_ = std::move(finding);
}

bool Recorder::Require(const absl::Status& status, const std::string& what, int line) {
  if (!status.ok() && !faults_.Excuses(status))
    Report({what + " failed", line, names_.Abbreviate(status.ToString())});
  return status.ok();
}

}  // namespace repotxn::scenario
