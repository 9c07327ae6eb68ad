#include "fuzz/scenario/check/checker.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "fuzz/scenario/check/state_check.h"
#include "fuzz/scenario/model/conflict_rules.h"
#include "fuzz/scenario/sample_objects.h"
#include "fuzz/scenario/store/settings.h"

namespace repotxn::scenario {
namespace {

bool HadNoEffect(const Call& call) {
  return call.result == "aborted" || call.result == "expired" || call.result == "too-old";
}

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

// The settings of a member can forbid pruning, so a change of them uses the pool of its network.
// Only an escalated lock on the pool turns that use into a conflict.
bool OverlapsAfterEscalation(RowView view, const RowWrites& writes) {
  RowView links = view;
  for (const std::string& repository : RepositoriesIn(view.base())) {
    if (!view.writes().contains(repository + ":file:config")) continue;
    for (const std::string& pool : ChainOf(links, repository)) {
      if (IsNetwork(pool)) view.Read(pool + ":repository");
    }
  }
  return view.OverlapsCoarsely(writes);
}

// Whether `writes` set a ref to, or add a pack that builds on, an object that `prune` removes.
bool UsesRemovedObject(RowView prune, const RowWrites& writes) {
  for (const auto& [key, write] : writes) {
    const std::string user = key.substr(0, key.find(':'));
    Names used;
    if (key.starts_with(user + ":ref:")) AddReachable(write.value.value_or(""), &used);
    if (key.starts_with(user + ":object:")) AddReachable(key.substr(key.rfind(':') + 1), &used);
    for (const std::string& object : used) {
      for (const std::string& lender : ChainOf(prune, user)) {
        if (prune.writes().contains(absl::StrCat(lender, kRemovedRows, object))) return true;
      }
    }
  }
  return false;
}

// A lookup may follow a link that is newer than its snapshot. This gives each repository the
// removals that `writes` make in the pools that it has got between `snapshot` and `now`.
RowWrites RemovalsInNewPools(const Rows& snapshot, const Rows& now, const RowWrites& writes) {
  RowWrites removals;
  for (const auto& [key, write] : writes) {
    const size_t end = key.find(kRemovedRows);
    if (end == std::string::npos) continue;
    const std::string pool = key.substr(0, end);
    for (const std::string& member : RepositoriesIn(snapshot)) {
      if (PeekChain(RowView(&now), member).contains(pool) &&
          !PeekChain(RowView(&snapshot), member).contains(pool))
        removals[member + key.substr(end)] = write;
    }
  }
  return removals;
}

// Whether only a race can take from the pack an object that it was indexed against.
bool OnlyPushes(const TransactionRecord& record) {
  return absl::c_all_of(record.calls, [](const Call& call) {
    return InfoOf(call.verb).kind == VerbKind::kRead || call.verb == Verb::kPush ||
           call.verb == Verb::kSetRef || call.verb == Verb::kPutKey;
  });
}

// The repositories to which the entry at `lsn` has pushed this pack, whose name is its checksum.
Names TargetsOfPush(const History& history, uint64_t lsn, const std::string& pack) {
  Names targets;
  const auto record = std::ranges::find(history.transactions, lsn, &TransactionRecord::lsn);
  if (pack.empty() || record == history.transactions.end()) return targets;
  for (const Call& call : record->calls) {
    if (call.verb != Verb::kPush && call.verb != Verb::kAddPack) continue;
    const SampleObject& sample = *FindSample(call.arguments[1]);
    const std::string& bytes = call.arguments[2] == "thin" ? sample.thin_pack : sample.full_pack;
    if (absl::BytesToHexString(bytes).ends_with(pack)) targets.insert(call.arguments[0]);
  }
  return targets;
}

// Empty if the transaction changes nothing that can be seen.
std::string FirstChangedRow(const RowView& view) {
  for (const auto& [key, write] : view.writes()) {
    if (IsVisibleRow(key) && view.PeekBase(key) != write.value.value_or("")) return key;
  }
  return "";
}

// Whether the store may advance the snapshot during the call.
bool MayMoveSnapshot(const Call& call) {
  using enum Verb;
  if (call.verb == kExtend) return call.result == "ok";
  return InfoOf(call.verb).needs_git || MayJoinNetwork(call.verb) || call.verb == kMerge ||
         call.verb == kPool || call.verb == kSharePacks;
}

// Whether it has no request id, and no call can have staged anything.
bool OnlyReads(const TransactionRecord& record) {
  return record.request.empty() && absl::c_none_of(record.calls, [](const Call& call) {
           // A restore may fail halfway.
           const bool may_stage = call.result.starts_with("ok") || HadNoEffect(call) ||
                                  call.verb == Verb::kRestoreRefs;
           return InfoOf(call.verb).kind == VerbKind::kWrite && may_stage;
         });
}

std::string LastAnnotation(const TransactionRecord& record) {
  std::string word;
  for (const Call& call : record.calls) {
    if (call.verb == Verb::kAnnotate) word = call.arguments[0];
  }
  return word;
}

// Whether a commit at `lsn` changes refs or files of a repository whose state was accepted after
// `snapshot`.
bool WritesAcrossAcceptance(const History& history, const RowWrites& writes, uint64_t snapshot,
                            uint64_t lsn) {
  return std::ranges::any_of(history.acceptances, [&](const Acceptance& accepted) {
    const std::string& name = accepted.repository;
    const auto is_content = [&](const auto& write) {
      return write.first.starts_with(name + ":ref:") || write.first.starts_with(name + ":file:");
    };
    return snapshot <= accepted.after_lsn && accepted.after_lsn < accepted.until_lsn &&
           accepted.until_lsn < lsn && !writes.contains(name + ":repository") &&
           std::ranges::any_of(writes, is_content);
  });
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
    if (record.lsn > restart.recovered_lsn && record.commit.result == "committed" &&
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
    ApplyPurges(history);
    ApplyExpunges(history);
  }
  if (finding_) return finding_;
  for (const TransactionRecord& record : history.transactions) {
    if (record.lsn == 0) CheckTransaction(history, record);
  }
  for (const Observation& observation : history.observations) {
    if (!finding_) finding_ = CheckObservation(RowsAt(observation.lsn), observation);
  }
  for (const ReportedChanges& report : history.reports) {
    const bool is_modelled = report.repository.empty() && !entries_.at(report.lsn).is_internal;
    if (!finding_)
      finding_ = CheckReport(RowsAt(report.lsn - 1), RowsAt(report.lsn), is_modelled, report);
    CheckAuthor(report);
  }
  for (const Purge& purge : history.purges) CheckPurge(purge);
  for (const Expunge& expunge : history.expunges) CheckExpunge(expunge);
  for (const Abort& abort : std::exchange(aborts_, {})) CheckAbort(history, abort);
  if (!finding_) finding_ = outcomes_.Check(history, restart);
  entries_.resize(restart.recovered_lsn + 1);
  return finding_;
}

void Checker::ApplyPurges(const History& history) {
  const uint64_t lsn = entries_.size() - 1;
  for (const Purge& purge : history.purges) {
    const bool is_done = purge.call.result == "ok";
    // The entry of a call that has failed may still be on its way.
    if (lsn <= purge.after_lsn ||
        (purge.call.result != kFailed && (!is_done || lsn > purge.until_lsn)))
      continue;
    Rows rows = RowsAt(lsn);
    if (RowView(&rows).Peek(purge.repository + ":repository") != kDeletedRow) continue;
    if (entries_.back().is_internal) rows[purge.repository + ":deleted-at"] = "-1000h";
    if (is_done && lsn == purge.until_lsn) rows[purge.repository + ":purged"] = "yes";
    entries_.back().rows = std::make_shared<const Rows>(std::move(rows));
  }
}

void Checker::CheckPurge(const Purge& purge) {
  const std::string& result = purge.call.result;
  bool is_right = result == kFailed || (result == "aborted" && purge.call.follows_fault);
  for (uint64_t lsn = purge.after_lsn + 1; result == "aborted" && lsn < entries_.size(); ++lsn)
    is_right |= entries_[lsn].begun_tick < purge.call.ended.tick;
  for (uint64_t lsn = purge.after_lsn; lsn <= purge.until_lsn; ++lsn) {
    const RowView view(&RowsAt(lsn));
    const std::string state = view.Peek(purge.repository + ":repository");
    if (result == "ok") {
      is_right = lsn > purge.after_lsn && state == kDeletedRow;
    } else if (result == "not-found") {
      is_right |=
          state.empty() || MayBePurged(RowsAt(lsn), purge.repository, purge.call.ended.clock);
    } else if (result == "refused") {
      is_right |= (!state.empty() && state != kDeletedRow) ||
                  !view.PeekUnder(MemberRow(purge.repository, "")).empty();
    }
  }
  if (!is_right) Report("wrong result of purge", purge.call.line, "it returned " + result);
}

void Checker::ApplyExpunges(const History& history) {
  const uint64_t lsn = entries_.size() - 1;
  Entry& entry = entries_.back();
  for (const Expunge& expunge : history.expunges) {
    const Call& call = expunge.call;
    // The entry of a call that has failed may still be on its way.
    if (!entry.is_internal || lsn <= expunge.after_lsn ||
        (lsn > expunge.until_lsn && call.result != kFailed))
      continue;
    RowView view(entry.rows.get());
    // Links may come and go while the call runs.
    Names network;
    for (uint64_t at = expunge.after_lsn; at < lsn; ++at) {
      RowView then(&RowsAt(at));
      network.merge(NetworkOf(then, call.arguments[0]));
    }
    // Housekeeping shares the packs that it has written.
    for (const std::string& member : network) {
      const std::string pool = view.Peek(member + ":pools");
      if (!IsNetwork(pool) || absl::StrContains(pool, ' ') ||
          view.Peek(absl::StrCat(member, ":file:", kSharingFile)).empty())
        continue;
      for (const std::string& object : PossibleObjects(view, {member}))
        view.Put(absl::StrCat(pool, ":object:", object), kOptionalObject);
    }
    for (const std::string& member : network) {
      for (const auto& object : view.PeekUnder(member + ":object:"))
        view.Put(member + ":object:" + object.first, kOptionalObject);
      for (const SampleObject& sample : SampleObjects())
        view.Erase(absl::StrCat(member, kRemovedRows, sample.name));
      view.Put(member + ":pruned", absl::StrCat("expunge ", lsn));
      // These only explain aborts, since the entry may not be one of the expunge's.
      for (const char* row : {":rewritten", ":indexed", ":merged"}) entry.writes[member + row] = {};
    }
    bool is_alone = call.result == "ok" && lsn == expunge.until_lsn;
    for (uint64_t at = expunge.after_lsn + 1; at < lsn; ++at) is_alone &= entries_[at].is_internal;
    for (const SampleObject& sample : SampleObjects()) {
      Names reached;
      AddReachable(sample.name, &reached);
      if (!is_alone || !reached.contains(call.arguments[1])) continue;
      for (const std::string& member : network) view.Erase(member + ":object:" + sample.name);
    }
    entry.writes.insert(view.writes().begin(), view.writes().end());
    entry.rows = std::make_shared<const Rows>(view.Result());
  }
}

void Checker::CheckExpunge(const Expunge& expunge) {
  const Call& call = expunge.call;
  if (call.result != "ok" && call.result != "refused") return;
  for (uint64_t lsn = expunge.after_lsn; lsn <= expunge.until_lsn; ++lsn) {
    const RowView view(&RowsAt(lsn));
    Names repositories = RepositoriesIn(RowsAt(lsn));
    if (call.result == "refused") {
      if (PossibleObjects(view, repositories).contains(call.arguments[1])) return;
      continue;
    }
    std::erase_if(repositories, [&](const std::string& each) {
      return MayBePurged(RowsAt(lsn), each, call.ended.clock);
    });
    if (!RequiredObjects(view, repositories).contains(call.arguments[1])) return;
  }
  Report("wrong result of expunge", call.line, "it returned " + call.result);
}

ModelTransaction Checker::NewModel(const TransactionRecord& record, uint64_t lsn) const {
  return {&RowsAt(lsn), &record, [this](uint64_t past) -> const Rows& { return RowsAt(past); }};
}

ObjectSight Checker::SightOf(const TransactionRecord& record, const Call& call) const {
  ObjectSight sight;
  sight.Add(&RowsAt(record.first_snapshot), {});
  for (uint64_t lsn = record.first_snapshot + 1; lsn < entries_.size(); ++lsn) {
    if (entries_[lsn].begun_tick <= call.ended.tick) sight.Add(&RowsAt(lsn), entries_[lsn].writes);
  }
  return sight;
}

bool Checker::WasEnded(const TransactionRecord& record, const Call& call) {
  const bool is_cancelled = record.cancelled_tick < call.ended.tick;
  const bool is_late = call.ended.clock >= record.deadline;
  bool has_reason = true;
  if (call.result == "cancelled") {
    has_reason = is_cancelled;
  } else if (call.result == "late") {
    has_reason = is_late;
  } else if (call.result == "unknown") {
    has_reason = is_cancelled || is_late || call.follows_fault;
  } else if (call.result == "too-old") {
    has_reason = CurrentSettings().has_small_overlay() && call.conflict_lsn > record.first_snapshot;
  } else if (call.result != kFailed) {
    return false;
  }
  if (!has_reason) Report("ended without a reason", call.line, "it returned " + call.result);
  return true;
}

void Checker::CheckSnapshot(const Call& call, uint64_t before) {
  if (call.snapshot < before || (call.snapshot != before && !MayMoveSnapshot(call))) {
    Report("moved snapshot", call.line,
           absl::StrCat("it went from LSN ", before, " to LSN ", call.snapshot));
  }
  const bool extends =
      call.verb == Verb::kSnapshot
          ? call.result.starts_with("ok")
          : call.result == "ok" && (call.verb == Verb::kExtend || call.verb == Verb::kWriteIndexes);
  for (uint64_t lsn = call.snapshot + 1; extends && lsn < entries_.size(); ++lsn) {
    if (entries_[lsn].is_acknowledged && entries_[lsn].ended_tick < call.begun.tick)
      Report("stale snapshot", call.line, absl::StrCat("it does not see LSN ", lsn));
  }
}

void Checker::CheckIsUnopposed(const TransactionRecord& record, const Call& call, uint64_t lsn) {
  for (uint64_t at = call.snapshot + 1; at <= lsn; ++at) {
    const RowView before(&RowsAt(at - 1)), after(&RowsAt(at));
    for (const auto& [row, write] : entries_[at].writes) {
      if (IsVisibleRow(row) && before.Peek(row) != after.Peek(row) &&
          MustConflict(record, call, RowsAt(call.snapshot), row, after.Peek(row))) {
        return Report(absl::StrCat("missed conflict in ", InfoOf(call.verb).name), call.line,
                      absl::StrCat("LSN ", at, " has changed ", row, " after its snapshot"));
      }
    }
  }
}

ModelTransaction Checker::Replay(const TransactionRecord& record, uint64_t lsn,
                                 std::vector<CallMemo>* memos) {
  ModelTransaction model = NewModel(record, lsn);
  for (size_t i = 0; i < memos->size(); ++i) {
    const Call& call = record.calls[i];
    if (HadNoEffect(call)) continue;
    const std::string result = model.Apply(call, &(*memos)[i], ObjectCheck::kAny);
    if (result == call.result) continue;
    Report(absl::StrCat("missed conflict in ", InfoOf(call.verb).name), call.line,
           absl::StrCat("it returned \"", call.result, "\", but run serially after LSN ", lsn,
                        " it returns \"", result, "\""));
    break;
  }
  for (size_t i = 0; i < memos->size(); ++i) CheckIsUnopposed(record, record.calls[i], lsn);
  return model;
}

void Checker::CheckFailureIsSerial(const TransactionRecord& record, const Call& failed,
                                   ModelTransaction model) {
  // These steps look for their objects outside the transaction, or take absence for more than a
  // hint.
  if (failed.verb == Verb::kPush || failed.verb == Verb::kGitSetRef || failed.follows_fault ||
      SightOf(record, failed).is_calm())
    return;
  CallMemo unused;
  model.set_sight({});
  if (!model.Apply(failed, &unused, ObjectCheck::kExact).starts_with("ok")) return;
  for (uint64_t lsn = failed.snapshot; lsn < entries_.size(); ++lsn) {
    ModelTransaction serial = NewModel(record, lsn);
    for (const Call& call : record.calls) {
      // What Git and lookups show is not validated, so only other reads have to agree.
      const bool must_agree =
          !InfoOf(call.verb).needs_git && call.result != "ok no" && !call.lacks_object;
      CallMemo memo;
      if (HadNoEffect(call)) continue;
      const bool agrees =
          serial.Apply(call, &memo, &call == &failed ? ObjectCheck::kExact : ObjectCheck::kAny) ==
          call.result;
      if (&call == &failed && agrees) return;
      if (&call == &failed || (must_agree && !agrees)) break;
    }
  }
  Report("error of a race", failed.line,
         absl::StrCat("it returned \"", failed.result, "\" instead of aborting"));
}

void Checker::CheckValidation(const TransactionRecord& record, const Call& call,
                              std::vector<CallMemo> memos) {
  uint64_t newest = call.snapshot;
  for (uint64_t lsn = newest + 1; lsn < entries_.size(); ++lsn) {
    const Entry& entry = entries_[lsn];
    if (entry.is_internal || entry.begun_tick > call.ended.tick) continue;
    // The call may or may not have seen a commit that was under way.
    if (entry.ended_tick > call.begun.tick) return;
    newest = lsn;
  }
  if (newest != call.snapshot) Replay(record, newest, &memos);
}

void Checker::CheckTransaction(const History& history, const TransactionRecord& record) {
  uint64_t snapshot = record.first_snapshot;
  uint64_t validated = snapshot;  // The snapshot before the current call.
  ModelTransaction model = NewModel(record, snapshot);
  std::vector<CallMemo> memos;
  // An aborted call may have declared its reads, which then explain a later abort.
  RowView declared(&RowsAt(snapshot));
  // A parent that it created counts as written even if another commit created it first.
  RowWrites writes;
  const auto note_abort = [&](const RowView& view, const Call& call) {
    // A capture is checked from the snapshot at which its directories were made.
    if (call.lost_on_row && call.conflict_lsn != 0 && call.conflict_lsn <= validated &&
        std::ranges::count(record.calls, Verb::kSnapshot, &Call::verb) == 0) {
      Report("abort without overlap", call.line,
             absl::StrCat("its snapshot has LSN ", call.conflict_lsn, " already"));
    }
    aborts_.push_back({view, record.first_snapshot, &record, &call});
    aborts_.back().view.AddReadsOf(declared);
    declared.AddReadsOf(view);
    // A prune has chosen its objects at an earlier snapshot.
    for (const auto& [key, write] : writes) {
      if (absl::StrContains(key, kRemovedRows)) aborts_.back().view.Erase(key);
    }
  };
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
    if (WasEnded(record, call)) {
      memos.emplace_back();
      continue;
    }
    used_at = call.verb == Verb::kAnnotate ? used_at : call.begun.clock;
    validated = snapshot;
    CheckSnapshot(call, snapshot);
    if (call.snapshot != snapshot) {
      snapshot = call.snapshot;
      note_writes();
      model = Replay(record, snapshot, &memos);
    }
    // Like a commit, a dry run checks only a transaction that changes something.
    const bool validates = call.verb == Verb::kExtend ||
                           (call.verb == Verb::kDryRun && !FirstChangedRow(model.view()).empty());
    if (validates && call.result == "ok" && !history.has_faults)
      CheckValidation(record, call, memos);
    CallMemo& memo = memos.emplace_back();
    if (call.result == "aborted") {
      ModelTransaction attempt = model;
      attempt.Apply(call, &memo, ObjectCheck::kAny);
      note_abort(attempt.view(), call);
      continue;
    }
    if (!call.result.starts_with("ok")) CheckFailureIsSerial(record, call, model);
    model.set_sight(SightOf(record, call));
    const std::string result = model.Apply(call, &memo, ObjectCheck::kExact);
    if (result != call.result)
      Report(absl::StrCat("wrong result of ", InfoOf(call.verb).name), call.line,
             absl::StrCat("it returned \"", call.listing.empty() ? call.result : call.listing,
                          "\", expected \"", result, "\""));
  }

  const Call& commit = record.commit;
  if (finding_ || commit.result.empty() || has_expired(commit)) return;
  validated = snapshot;
  model.set_sight(SightOf(record, commit));
  if (WasEnded(record, commit) && record.lsn == 0) return;
  if (model.has_stray_edit() && (record.lsn != 0 || commit.result == "committed"))
    return Report("dropped change", commit.line, "it has committed without a snapshot's change");
  if (record.lsn != 0) {
    if (record.cancelled_tick < commit.begun.tick || commit.begun.clock > record.deadline)
      Report("limit ignored", commit.line, "it was admitted after its cancellation or deadline");
    if (OnlyReads(record)) Report("wrong LSN", commit.line, "it has only read, and has an entry");
    if (model.MustBeRefused()) Report("prune with other changes", commit.line, "it was committed");
    note_writes();
    if (record.lsn - 1 != snapshot || snapshot != record.first_snapshot)
      model = Replay(record, record.lsn - 1, &memos);
    if (const Call* const lost = model.FindLostLookup()) {
      Report(absl::StrCat("missed conflict in ", InfoOf(lost->verb).name), lost->line,
             "the object that it found is gone at the commit");
    }
    if (model.MustBeDenied())
      Report("write to a read-only repository", commit.line, "it was committed");
    if (WritesAcrossAcceptance(history, writes, snapshot, record.lsn))
      Report("write across an acceptance", commit.line, "it was committed");
    model.Commit();
    note_writes();
    entries_.back() = {std::make_shared<const Rows>(model.view().Result()),
                       std::move(writes),
                       false,
                       commit.begun.tick,
                       commit.ended.tick,
                       commit.result == "committed",
                       record.id,
                       LastAnnotation(record)};
  } else if (commit.result == "committed") {
    if (const std::string row = FirstChangedRow(model.view()); !row.empty())
      Report("lost commit", commit.line, absl::StrCat("it changed ", row, " and has no log entry"));
    if (model.ChangesObjects())
      Report("lost commit", commit.line, "it changed objects and has no log entry");
  } else if (commit.result == "aborted") {
    const Call& last = record.calls.empty() ? commit : record.calls.back();
    if (last.verb == Verb::kDryRun && last.result == "ok" && commit.lost_on_row &&
        !FirstChangedRow(model.view()).empty() && commit.conflict_lsn < entries_.size() &&
        entries_[commit.conflict_lsn].ended_tick < last.begun.tick)
      Report("missed conflict in dry-run", last.line, "the commit has lost to an earlier entry");
    // Only an entry of the store, such as a purge, ends a reader.
    if (OnlyReads(record) && commit.conflict_lsn < entries_.size() &&
        !entries_[commit.conflict_lsn].is_internal)
      Report("abort without overlap", commit.line, "it has only read");
    note_abort(model.view(), commit);
  } else if (commit.lacks_object && !commit.is_listed && !commit.follows_fault &&
             OnlyPushes(record) && !model.has_doubtful_base() &&
             !SightOf(record, commit).is_calm()) {
    Report("unreported conflict", commit.line, "its pack has lost an object that it had");
  } else if (commit.result != "duplicate" && commit.result != "fenced" &&
             (commit.result != "read-only" || !model.MayBeDenied()) &&
             (commit.result != "refused" || !model.MayBeRefused())) {
    Report("commit failed", commit.line, commit.result);
  }
}

void Checker::CheckAbort(const History& history, const Abort& abort) {
  const uint64_t named = abort.call->conflict_lsn;
  // A repository was set aside or restored.
  if (abort.call->follows_fault && named == 0) return;
  // The entry that won was never written.
  if (history.has_faults && named >= entries_.size()) return;
  // The history forgets a winner only when the snapshot of the loser moves past it.
  const bool has_moved = std::ranges::any_of(
      abort.record->calls, [&](const Call& call) { return call.snapshot != abort.snapshot; });
  // Of several commits with widened locks, the history cannot tell which one made a change.
  const bool is_ambiguous =
      CurrentSettings().escalates_early &&
      std::count_if(
          entries_.begin() + static_cast<ptrdiff_t>(std::min(abort.snapshot + 1, entries_.size())),
          entries_.end(), [&](const Entry& entry) {
            return entry.is_internal || OverlapsAfterEscalation(abort.view, entry.writes);
          }) > 1;
  if (named == 0 && !has_moved && !is_ambiguous && !CurrentSettings().has_tight_memory)
    return Report("abort without winner", abort.call->line, "it names no transaction");
  for (const TransactionRecord& other : history.transactions) {
    if (named != 0 && other.lsn != 0 && (other.lsn == named) != (other.id == abort.call->winner))
      return Report("wrong winner", abort.call->line, absl::StrCat("it did not write LSN ", named));
  }
  if (!abort.call->blocked_ref.empty() && !CurrentSettings().escalates_early)
    CheckBlocked(*abort.call);
  bool is_coarse = false;
  for (uint64_t lsn = abort.snapshot + 1; lsn < entries_.size(); ++lsn) {
    const Entry& entry = entries_[lsn];
    if (entry.begun_tick > abort.call->ended.tick || lsn == abort.record->lsn) continue;
    // A prune also loses to a later or earlier write in a repository that this entry has linked.
    const bool may_link_winner =
        abort.call->lost_to_use && named > abort.snapshot && named < entries_.size() &&
        std::ranges::any_of(entry.writes,
                            [](const auto& row) { return row.first.ends_with(":pools"); });
    if (named != 0 && lsn != named && !may_link_winner) continue;
    if (abort.call->lost_to_use && UsesRemovedObject(abort.view, entry.writes)) return;
    RowWrites writes = entry.writes;
    writes.merge(RemovalsInNewPools(RowsAt(abort.snapshot), *entry.rows, entry.writes));
    if (entry.is_internal)
      writes.merge(InternalWrites(*entry.rows, *abort.record, abort.call->ended.clock));
    // A repack may list a pack that was pushed after its snapshot, and lose on it.
    for (const std::string& repository : TargetsOfPush(history, lsn, abort.call->lost_on_pack)) {
      if (abort.view.writes().contains(repository + ":pruned"))
        writes[repository + ":rewritten"] = {};
    }
    if (abort.view.Overlaps(writes)) return;
    is_coarse |= CurrentSettings().escalates_early && OverlapsAfterEscalation(abort.view, writes);
    for (const Acceptance& accepted : history.acceptances) {
      if (entry.is_internal && lsn > accepted.after_lsn && lsn <= accepted.until_lsn &&
          abort.view.Overlaps({{accepted.repository + ":repository", {}}}))
        return;
    }
  }
  if (is_coarse) {
    if (abort.call->is_unwidened && !abort.call->follows_fault && named != 0)
      Report("wrong cause", abort.call->line,
             "only a widened lock explains it, and it does not say so");
    return;
  }
  Report("abort without overlap", abort.call->line,
         named == 0 ? "no concurrent commit wrote anything that it used"
                    : absl::StrCat("LSN ", named, " wrote nothing that it used"));
}

void Checker::CheckBlocked(const Call& call) {
  const auto is_in_way = [&call](const auto& row) {
    return row.first.starts_with(call.blocked_ref + "/") ||
           call.blocked_ref.starts_with(row.first + "/");
  };
  const auto blocks = [&](const auto& write) { return write.second.value && is_in_way(write); };
  if (call.conflict_lsn != 0 && std::ranges::none_of(entries_.at(call.conflict_lsn).writes, blocks))
    return Report("wrong winner", call.line,
                  absl::StrCat("LSN ", call.conflict_lsn, " put no ref in its way"));
  // The check has seen at least every commit that had ended before the call.
  for (uint64_t lsn = entries_.size() - 1; lsn > 0; --lsn) {
    if (std::ranges::any_of(RowsAt(lsn), is_in_way)) return;
    if (entries_[lsn].ended_tick < call.begun.tick) break;
  }
  Report("abort without overlap", call.line, "no ref is in the way of " + call.blocked_ref);
}

void Checker::CheckAuthor(const ReportedChanges& report) {
  const Entry& entry = entries_.at(report.lsn);
  if (entry.is_internal) return;
  if ((!report.transaction.empty() && report.transaction != entry.transaction) ||
      absl::c_any_of(report.annotations,
                     [&](const auto& word) { return word != entry.annotation; })) {
    Report(report.repository.empty() ? "wrong delivery" : "wrong ref history", report.line,
           absl::StrCat("LSN ", report.lsn, " has another id, actor, origin or push option"));
  }
}

}  // namespace repotxn::scenario
