#include "txn/ref_history.h"

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "objects/write/closure_check.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/lost_race.h"
#include "txn/format/not_found.h"
#include "txn/history/history_table.h"
#include "txn/history/time_cut.h"
#include "txn/state/committed_state.h"
#include "txn/transaction.h"

namespace repotxn::txn {
namespace {

using RefValuesByName = std::map<refs::RefName, refs::RefValue>;

constexpr size_t kRefsNamedInErrorMax = 50;

absl::Status CheckHistoryIsOn(const CommittedState& state, const HistoryTable& table) {
  REPOTXN_RETURN_IF_ERROR(state.root().CheckNotClosed());
  if (table.is_on()) return absl::OkStatus();
  return absl::FailedPreconditionError("the ref history is turned off: its retention is zero");
}

// Finds where a repository's history ends. As for HistoryExpiry, a record has expired only if all
// before it have, because it may have been written under a clock that was behind.
class HistoryStartFinder {
 public:
  HistoryStartFinder(const HistoryTable* table, const RepositoryId& id)
      : table_(table), id_(id), expired_before_(table->ExpiredBefore()) {}

  // Set if the history ends at this record. The newest record comes first.
  std::optional<RefLogStart> At(const HistoryRecord& record) {
    if (record.kind == HistoryRecord::Kind::kCreated)
      return RefLogStart{RefLogStart::Reason::kCreated, record.lsn, record.time};
    if (record.is_marker() || (record.time < expired_before_ && !FollowsKept(record.lsn)))
      return RefLogStart{RefLogStart::Reason::kExpired, record.lsn, record.time};
    return std::nullopt;
  }

 private:
  bool FollowsKept(wal::Lsn lsn) {
    if (kept_ < lsn) return true;
    const auto find = [this](const HistoryRecord& older) -> absl::StatusOr<bool> {
      if (older.time < expired_before_) return true;
      kept_ = older.lsn;
      return false;
    };
    return table_->Visit(id_, {.lsn = lsn}, find).ok() && kept_ < lsn;
  }

  const HistoryTable* const table_;
  const RepositoryId id_;
  const absl::Time expired_before_;
  wal::Lsn kept_ = wal::Lsn::Max();
};

bool IsAtOrBeforePoint(wal::Lsn lsn, absl::Time time, const RefRestoreOptions& options) {
  if (const auto* const at = std::get_if<wal::Lsn>(&options.at)) return lsn <= *at;
  return time <= std::get<absl::Time>(options.at);
}

absl::Status BeforeHistoryStart(const RefLogStart& start) {
  const char* why = "the ref history was not recorded at that point";
  if (start.reason == RefLogStart::Reason::kCreated)
    why = "the repository was not in the store at that point";
  if (start.reason == RefLogStart::Reason::kExpired)
    why = "the ref history of that point has expired";
  return absl::FailedPreconditionError(absl::StrCat(why, ": expected LSN ", start.lsn.value(), " (",
                                                    FormatRefLogTime(start.time), ") or later"));
}

absl::Status CheckPointIsPast(const RefRestoreOptions& options, wal::Lsn snapshot, absl::Time now) {
  const auto* const lsn = std::get_if<wal::Lsn>(&options.at);
  if (lsn != nullptr ? *lsn <= snapshot : std::get<absl::Time>(options.at) <= now)
    return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("the point is in the future: expected at most LSN ", snapshot.value(), " or ",
                   FormatRefLogTime(now)));
}

// Fails unless `wanted` names one place in the history.
absl::StatusOr<wal::Lsn> FirstChangeAfter(const HistoryTable& table, const RepositoryId& id,
                                          wal::Lsn snapshot, absl::Time wanted, absl::Time now) {
  TimeCut cut(wanted);
  const auto add = [&](const HistoryRecord& record) -> absl::StatusOr<bool> {
    // A time that has yet to come is the wrong one, and casts no doubt on the records after it.
    if (!record.is_marker() && record.time <= now) cut.Add(record.lsn, record.time);
    return true;
  };
  const absl::Status visited = table.Visit(id, {.lsn = snapshot}, add);
  // Damage must fail only a restore that needs the row.
  if (!absl::IsDataLoss(visited)) REPOTXN_RETURN_IF_ERROR(visited);
  REPOTXN_RETURN_IF_ERROR(cut.CheckIsUnique());
  return cut.first_later();
}

// The values at the point of the selected refs that changed between it and `snapshot`.
absl::StatusOr<RefValuesByName> ValuesAtPoint(const HistoryTable& table, const RepositoryId& id,
                                              wal::Lsn snapshot, const RefRestoreOptions& options,
                                              absl::Time now) {
  // A change that was overtaken has an earlier time than the one before it, yet came after it.
  wal::Lsn first_later = wal::Lsn::Max();
  if (const auto* const time = std::get_if<absl::Time>(&options.at)) {
    REPOTXN_ASSIGN_OR_RETURN(first_later, FirstChangeAfter(table, id, snapshot, *time, now));
  }
  HistoryStartFinder starts(&table, id);
  const RefLogStart recorded = table.recorded_since();
  RefValuesByName values;
  bool has_reached_point = false;
  const auto undo = [&](const HistoryRecord& record) -> absl::StatusOr<bool> {
    // Unrecorded changes may lie between this record and the one read before.
    if (record.lsn <= recorded.lsn) return false;
    has_reached_point =
        record.lsn < first_later && IsAtOrBeforePoint(record.lsn, record.time, options);
    if (has_reached_point) return false;
    if (const auto start = starts.At(record)) return BeforeHistoryStart(*start);
    REPOTXN_ASSIGN_OR_RETURN(const auto changes, DecodeHistoryChanges(record));
    for (const HistoryChange& change : changes) {
      if (options.ref && change.name != options.ref->view()) continue;
      REPOTXN_ASSIGN_OR_RETURN(RefTransition parsed, ParseHistoryChange(change));
      values.insert_or_assign(std::move(parsed.name), std::move(parsed.old_value));
    }
    return true;
  };
  REPOTXN_RETURN_IF_ERROR(table.Visit(id, {.lsn = snapshot}, undo));
  if (!has_reached_point && !IsAtOrBeforePoint(recorded.lsn, recorded.time, options))
    return BeforeHistoryStart(recorded);
  return values;
}

// Reads the selected refs that exist, and so declares all selected names as read.
absl::StatusOr<RefValuesByName> ReadSelectedRefs(Transaction& transaction, const RepositoryId& id,
                                                 const RefRestoreOptions& options) {
  RefValuesByName current;
  if (!options.ref) {
    REPOTXN_ASSIGN_OR_RETURN(auto listed, transaction.ListRefs(id, ""));
    for (auto& ref : listed) current.insert(current.end(), std::move(ref));
  }
  const refs::RefName name = options.ref.value_or(refs::RefName::Head());
  REPOTXN_ASSIGN_OR_RETURN(refs::RefValue value, transaction.ReadRef(id, name));
  if (!value.is_absent()) current.emplace(name, std::move(value));
  return current;
}

// The history lacks the transaction's own changes. A ref that it does not name had the value of the
// snapshot at the point.
absl::Status AddUndoOfStagedRefs(RepositoryState& live, wal::Lsn snapshot,
                                 const RefRestoreOptions& options, const RefValuesByName& current,
                                 RefValuesByName* wanted) {
  RefValuesByName committed;
  if (!options.ref) {
    REPOTXN_ASSIGN_OR_RETURN(auto listed, live.ListRefs("", snapshot));
    for (refs::NamedRef& ref : listed)
      committed.emplace_hint(committed.end(), std::move(ref.name), std::move(ref.value));
  }
  const refs::RefName single = options.ref.value_or(refs::RefName::Head());
  REPOTXN_ASSIGN_OR_RETURN(refs::RefValue of_single, live.ReadRef(single, snapshot));
  if (!of_single.is_absent()) committed.emplace(single, std::move(of_single));
  for (const auto& [name, value] : committed) {
    if (const auto now = current.find(name); now == current.end() || !now->second.SameAs(value))
      wanted->emplace(name, value.is_object() ? refs::RefValue::Object(value.oid()) : value);
  }
  for (const auto& ref : current) {
    if (!committed.contains(ref.first)) wanted->emplace(ref.first, refs::RefValue::Absent());
  }
  return absl::OkStatus();
}

absl::Status CheckRestoredObjectsExist(Transaction& transaction, const RepositoryId& id,
                                       const std::vector<RefTransition>& changes) {
  absl::flat_hash_map<ObjectId, bool> exists;
  std::vector<absl::string_view> lost;
  for (const RefTransition& change : changes) {
    if (!change.new_value.is_object()) continue;
    const auto [known, is_new] = exists.try_emplace(change.new_value.oid());
    if (is_new) {
      REPOTXN_ASSIGN_OR_RETURN(known->second, transaction.ObjectExists(id, known->first));
    }
    if (is_new && !known->second) {
      // Absence is only a hint, but an update reports a race for the object. This one cannot
      // succeed.
      absl::Status updated = transaction.UpdateRef(
          id, {change.name, change.new_value, change.new_value, /*no_deref=*/true});
      if (absl::IsAborted(updated)) return updated;
    }
    if (!known->second) lost.push_back(change.name.view());
  }
  if (lost.empty()) return absl::OkStatus();
  const size_t unnamed = lost.size() - std::min(lost.size(), kRefsNamedInErrorMax);
  lost.resize(lost.size() - unnamed);
  return absl::FailedPreconditionError(absl::StrCat(
      "cannot restore refs whose objects have been removed: ", absl::StrJoin(lost, ", "),
      unnamed > 0 ? absl::StrCat(" and ", unnamed, " more") : ""));
}

}  // namespace

std::string FormatRefLogTime(absl::Time time) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%E6SZ", time, absl::UTCTimeZone());
}

absl::StatusOr<RefLogPage> RefHistory::Log(const RepositoryId& id, const RefLogQuery& query) const {
  REPOTXN_RETURN_IF_ERROR(CheckHistoryIsOn(*state_, *table_));
  if (query.limit < 1) return absl::InvalidArgumentError("invalid limit: expected at least 1");
  if (!query.allows_stale_reads) REPOTXN_RETURN_IF_ERROR(catch_up_());
  // The rows of a copied node can be ahead of what it has applied.
  RefLogCursor from = query.from;
  if (const wal::Lsn committed = state_->committed_lsn(); from.lsn > committed) from = {committed};
  HistoryStartFinder starts(table_, id);
  RefLogPage page;
  const auto list = [&](const HistoryRecord& record) -> absl::StatusOr<bool> {
    page.start = starts.At(record);
    if (page.start) return false;
    REPOTXN_ASSIGN_OR_RETURN(const auto changes, DecodeHistoryChanges(record));
    for (uint32_t i = 0; i < record.count; ++i) {
      if (record.lsn == from.lsn && record.first + i < from.index) continue;
      if (query.ref && changes[i].name != query.ref->view()) continue;
      if (std::ssize(page.entries) == query.limit) {
        page.next = RefLogCursor{record.lsn, record.first + i};
        return false;
      }
      REPOTXN_ASSIGN_OR_RETURN(RefTransition change, ParseHistoryChange(changes[i]));
      page.entries.push_back({record.lsn, record.time, std::string(record.actor),
                              std::string(record.origin), std::move(change)});
    }
    return true;
  };
  REPOTXN_RETURN_IF_ERROR(table_->Visit(id, from, list));
  // Checked last, because a purge during the scan takes rows away.
  REPOTXN_ASSIGN_OR_RETURN(const auto repository, state_->RowOf(id, wal::Lsn::Max()));
  if (!repository) return RepositoryNotFound(id);
  const RefLogStart recorded = table_->recorded_since();
  if (!page.next && (!page.start || page.start->lsn <= recorded.lsn)) page.start = recorded;
  return page;
}

absl::StatusOr<std::vector<RefTransition>> RefHistory::StageRestore(
    Transaction& transaction, const RepositoryId& id, const RefRestoreOptions& options) const {
  REPOTXN_RETURN_IF_ERROR(CheckHistoryIsOn(*state_, *table_));
  REPOTXN_ASSIGN_OR_RETURN(const RefValuesByName current,
                           ReadSelectedRefs(transaction, id, options));
  const wal::Lsn snapshot = transaction.snapshot_lsn();
  const absl::Time present = state_->root().clock()->Now();
  REPOTXN_RETURN_IF_ERROR(CheckPointIsPast(options, snapshot, present));
  absl::StatusOr<RefValuesByName> read = ValuesAtPoint(*table_, id, snapshot, options, present);
  // A purge on demand removes the history under open transactions, and what is left of it would
  // say that nothing has changed.
  REPOTXN_ASSIGN_OR_RETURN(const auto at_snapshot, state_->RowOf(id, snapshot));
  REPOTXN_ASSIGN_OR_RETURN(const auto at_present, state_->RowOf(id, wal::Lsn::Max()));
  if (at_snapshot && !at_present) {
    // A read of the directory fails for the same reason, and reports the conflict on its way out.
    REPOTXN_RETURN_IF_ERROR(transaction.ListDirectory(id, "").status());
    return LostToPurge("repository was purged after the snapshot of the transaction", id);
  }
  REPOTXN_RETURN_IF_ERROR(read.status());
  RefValuesByName& wanted = *read;
  if (!at_snapshot)
    return absl::FailedPreconditionError("the repository was not in the store at that point");
  REPOTXN_RETURN_IF_ERROR(AddUndoOfStagedRefs(*state_->OpenState(id, *at_snapshot), snapshot,
                                              options, current, &wanted));
  if (options.ref && current.empty() && wanted.empty())
    return absl::NotFoundError("the ref has not existed since that point");

  std::vector<RefTransition> changes;
  for (const auto& [name, value] : wanted) {
    const auto found = current.find(name);
    refs::RefValue now = found == current.end() ? refs::RefValue::Absent() : found->second;
    // HEAD is logged as absent when a write has repaired its damaged file.
    if (now.SameAs(value) || (name.IsHead() && value.is_absent())) continue;
    if (now.is_object()) now = refs::RefValue::Object(now.oid());
    changes.push_back({name, std::move(now), value});
  }
  REPOTXN_RETURN_IF_ERROR(CheckRestoredObjectsExist(transaction, id, changes));
  bool keeps_head = false;
  // Deletions go first: refs/heads/a may be in the way of refs/heads/a/b, or the reverse.
  for (const bool deletes : {true, false}) {
    for (const RefTransition& change : changes) {
      if (change.new_value.is_absent() != deletes) continue;
      const absl::Status updated = transaction.UpdateRef(
          id, {.name = change.name, .value = change.new_value, .no_deref = true});
      // The history may have a HEAD that is no commit, which must not keep the branches from
      // returning.
      const bool is_unusable = !options.ref && change.name.IsHead() &&
                               objects::TipFaultOf(updated) == objects::TipFaultKind::kNotACommit;
      if (!is_unusable) REPOTXN_RETURN_IF_ERROR(updated);
      keeps_head |= is_unusable;
    }
  }
  if (options.has_skipped_head != nullptr) *options.has_skipped_head = keeps_head;
  if (keeps_head) {
    std::erase_if(changes, [](const RefTransition& change) { return change.name.IsHead(); });
    storage::LogWarning(absl::StrCat("HEAD of repository ", id.ToHex(),
                                     " is not restored, because its old value is not a commit"));
  }
  return changes;
}

absl::Status RefHistory::KeepObjects(Transaction& transaction, const RepositoryId& id) const {
  return transaction.KeepObjectsOfHistory(id);
}

}  // namespace repotxn::txn
