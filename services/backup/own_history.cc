#include "services/backup/own_history.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "services/backup_directory/directory_session.h"
#include "services/scan/copy_walk.h"
#include "storage/status_macros.h"
#include "txn/retention/log_holds.h"

namespace repotxn::txn::backup {
namespace {

constexpr size_t kLedgerPositionsMax = 1000;

std::string BackupLedgerKey() { return absl::StrCat(kLocalBackupPrefix, "ledger"); }

bool HasPositionAt(const PositionSet& positions, wal::Lsn lsn) {
  const auto found = positions.lower_bound({lsn, {}});
  return found != positions.end() && found->lsn == lsn;
}

// The points that cannot be the store's. It has no entry after `head`, and `own` has each of its
// backups after `complete_after`.
PositionSet ForeignPoints(const HistoryTree& tree, const PositionSet& own, wal::Lsn head,
                          wal::Lsn complete_after) {
  PositionSet foreign;
  for (const auto& [position, point] : tree.points()) {
    if (own.contains(position)) continue;
    if (point.is_abandoned || position.lsn > head || HasPositionAt(own, position.lsn) ||
        (point.parent && foreign.contains(*point.parent)) ||
        (!point.backup.empty() && position.lsn > complete_after)) {
      foreign.insert(position);
    }
  }
  return foreign;
}

// The LSN of the last point of `own` before the line that leads to `tip` leaves it.
wal::Lsn BranchingLsn(const HistoryTree& tree, const PositionSet& own, wal::LogPosition tip) {
  while (const auto& parent = tree.points().at(tip).parent) {
    if (own.contains(*parent)) return parent->lsn;
    tip = *parent;
  }
  wal::Lsn last;
  for (const wal::LogPosition& position : own) {
    if (position.lsn < tip.lsn && tree.points().contains(position)) last = position.lsn;
  }
  return last;
}

}  // namespace

struct OwnHistory::Survey {
  // Fills in `foreign` and `unproven`.
  void JudgeTips(const HistoryTree& tree, const PositionSet& own, const PositionSet& others) {
    // Nothing links the archive before a gap to the store, but nothing speaks against it either.
    PositionSet presumed = own;
    for (const auto& [position, point] : tree.points()) {
      if (!point.is_tip || own.contains(position) || others.contains(position)) continue;
      tree.AddLine(position, &presumed);
      if (!verdict.split || position.lsn <= verdict.split->shared || position.lsn > head.lsn)
        continue;
      const wal::Lsn shared = std::max(verdict.split->shared, BranchingLsn(tree, own, position));
      unproven.push_back({HistoryNote::Kind::kAbandoned, incarnation, shared, position});
    }
    for (const wal::LogPosition& position : others) {
      const HistoryTree::Point& point = tree.points().at(position);
      if (!point.is_tip) continue;
      const wal::Lsn shared = BranchingLsn(tree, presumed, position);
      foreign.push_back({HistoryNote::Kind::kAbandoned, incarnation, shared, position});
      if (!point.is_abandoned) disputed_after = std::min(disputed_after, shared);
    }
  }

  // Fills in `obsolete`.
  void JudgeNotes(const HistoryTree& tree, const PositionSet& own,
                  const std::vector<HistoryNote>& notes) {
    for (const HistoryNote& note : notes) {
      if (note.incarnation != incarnation) continue;
      if (note.kind == HistoryNote::Kind::kSplit) {
        noted_after = std::min(noted_after, note.shared);
        obsolete.push_back(note);
        continue;
      }
      PositionSet line;
      tree.AddLine(note.position, &line);
      const auto is_own = [&](const auto& at) { return at.lsn > note.shared && own.contains(at); };
      if (absl::c_none_of(line, is_own)) continue;
      // Another copy has abandoned the history of this store, which is still in use.
      disputed_after = std::min(disputed_after, note.shared);
      obsolete.push_back(note);
    }
  }

  bool is_settled() const { return !verdict.split && disputed_after == wal::Lsn::Max(); }

  StoreId incarnation;
  wal::LogPosition head;
  Verdict verdict;
  // The directory is ahead of this node, which cannot tell whether its cluster is too.
  bool is_inconclusive = false;
  // Where the store finds that the histories part, and where the directory's notes say so.
  wal::Lsn disputed_after = wal::Lsn::Max();
  wal::Lsn noted_after = wal::Lsn::Max();
  // The notes that would abandon the histories of other copies, and those that may be anybody's.
  std::vector<HistoryNote> foreign, unproven;
  std::vector<HistoryNote> obsolete;  // They have to go if the store's history is chosen.
};

absl::StatusOr<BackupLedger*> OwnHistory::LedgerOf(const StoreId& incarnation) {
  if (ledger_ && ledger_->incarnation == incarnation) return &*ledger_;
  const auto row = source_->state()->metadata()->Get(BackupLedgerKey());
  if (!absl::IsNotFound(row.status())) REPOTXN_RETURN_IF_ERROR(row.status());
  BackupLedger ledger = DecodeBackupLedger(row.value_or("")).value_or(BackupLedger());
  if (ledger.incarnation != incarnation) ledger = {incarnation, {}, {}};
  // A rebuild of the catalogue loses the row, and released versions do not write it.
  if (const auto& rebuild = source_->last_rebuild()) {
    ledger.complete_after = std::max(ledger.complete_after, rebuild->lsn);
  }
  const std::optional<BackupInfo> last = source_->status().last_backup;
  if (last && !HasPositionAt({ledger.positions.begin(), ledger.positions.end()}, last->lsn)) {
    ledger.complete_after = std::max(ledger.complete_after, last->lsn);
  }
  return &ledger_.emplace(std::move(ledger));
}

void OwnHistory::Remember(const StoreId& incarnation, const wal::LogPosition& position) {
  const storage::MutexLock lock(&mutex_);
  const absl::StatusOr<BackupLedger*> stored = LedgerOf(incarnation);
  if (!stored.ok())
    return WarnOnFailure("cannot record that a backup is this store's", stored.status());
  BackupLedger& ledger = **stored;
  if (position.lsn < ledger.complete_after || absl::c_linear_search(ledger.positions, position)) {
    return;
  }
  ledger.positions.push_back(position);
  if (ledger.positions.size() > kLedgerPositionsMax) {
    const auto oldest = absl::c_min_element(ledger.positions, PositionOrder());
    ledger.complete_after = std::max(ledger.complete_after, oldest->lsn);
    ledger.positions.erase(oldest);
  }
  storage::MetadataBatch batch;
  batch.Put(BackupLedgerKey(), EncodeBackupLedger(ledger));
  WarnOnFailure("cannot record that a backup is this store's",
                source_->state()->metadata()->Write(batch, storage::MetadataSync::kSynced));
}

void OwnHistory::AddLoggedLines(const HistoryTree& tree, wal::Lsn head, PositionSet* own) const {
  for (auto it = tree.points().rbegin(); it != tree.points().rend(); ++it) {
    const wal::Lsn lsn = it->first.lsn;
    const bool is_end = it->second.is_tip || !it->second.backup.empty();
    if (!is_end || lsn == wal::Lsn::Zero() || lsn > head || HasPositionAt(*own, lsn)) continue;
    const auto cursor = source_->log()->Follow(lsn);
    const auto entry = cursor.ok() ? (*cursor)->Next() : cursor.status();
    if (!entry.ok()) return;  // The log does not reach back that far.
    tree.AddLine({lsn, entry->chain}, own);
  }
}

absl::StatusOr<OwnHistory::Survey> OwnHistory::TakeSurvey(Directory* directory,
                                                          DirectoryIndex::Scope scope) {
  REPOTXN_ASSIGN_OR_RETURN(const auto index, DirectoryIndex::Load(directory, scope));
  // The store is read after the directory, so that none of its own files is ahead of it.
  Survey survey;
  survey.head = source_->state()->publisher()->committed_position();
  REPOTXN_ASSIGN_OR_RETURN(const auto identity, source_->ReadIdentity());
  survey.incarnation = identity.incarnation;
  BackupLedger known;
  {
    const storage::MutexLock lock(&mutex_);
    REPOTXN_ASSIGN_OR_RETURN(const BackupLedger* const ledger, LedgerOf(identity.incarnation));
    known = *ledger;
  }
  known.positions.push_back(survey.head);
  if (const auto hold = source_->positions()->Find(kArchiveHold); hold && !hold->dropped) {
    known.positions.push_back(hold->acknowledged);
  }
  std::set<wal::Lsn> cuts;
  for (const wal::LogPosition& position : known.positions) cuts.insert(position.lsn);
  const HistoryTree tree(directory, index, identity.incarnation, std::move(cuts));
  PositionSet own;
  for (const wal::LogPosition& position : known.positions) tree.AddLine(position, &own);
  AddLoggedLines(tree, survey.head.lsn, &own);

  // The other nodes of a cluster write here too, and may be ahead of this one.
  const bool is_alone = source_->is_only_copy();
  wal::Lsn end = survey.head.lsn;
  if (!is_alone && !tree.points().empty() && tree.points().rbegin()->first.lsn > end) {
    end = source_->ConfirmClusterEnd();
  }
  const wal::Lsn complete_after = is_alone ? known.complete_after : wal::Lsn::Max();
  survey.verdict.split = tree.FindSplit();
  const PositionSet foreign = ForeignPoints(tree, own, end, complete_after);
  survey.is_inconclusive =
      end == wal::Lsn::Max() && absl::c_any_of(tree.points(), [&](const auto& each) {
        return each.first.lsn > survey.head.lsn && !foreign.contains(each.first);
      });
  survey.JudgeTips(tree, own, foreign);
  survey.JudgeNotes(tree, own, index.notes());
  for (const auto& [position, point] : tree.points()) {
    if (point.backup.empty()) continue;
    // The proof goes when the log is truncated or the archive is pruned.
    if (own.contains(position)) Remember(identity.incarnation, position);
    if (is_alone || position.lsn <= survey.head.lsn) continue;
    survey.verdict.compare_again_at = std::min(survey.verdict.compare_again_at, position.lsn);
  }
  REPOTXN_RETURN_IF_ERROR(directory->outage());
  return survey;
}

absl::StatusOr<OwnHistory::Verdict> OwnHistory::Compare(Directory* directory) {
  using enum DirectoryIndex::Scope;
  if (source_->is_empty_node()) return Verdict{std::nullopt, wal::Lsn(1)};
  REPOTXN_ASSIGN_OR_RETURN(Survey survey, TakeSurvey(directory, kRecent));
  if (survey.is_settled()) return survey.verdict;
  // Only the whole archive shows where the histories part, or that a backup is shared after all.
  REPOTXN_ASSIGN_OR_RETURN(survey, TakeSurvey(directory, kAll));
  if (survey.disputed_after >= survey.noted_after) return survey.verdict;
  REPOTXN_RETURN_IF_ERROR(directory->Mark(HistoryNotePath(
      {HistoryNote::Kind::kSplit, survey.incarnation, survey.disputed_after, survey.head})));
  REPOTXN_ASSIGN_OR_RETURN(survey, TakeSurvey(directory, kAll));
  return survey.verdict;
}

absl::Status OwnHistory::Supersede(Directory* directory) {
  // Pruning must not act on half of the notes.
  REPOTXN_ASSIGN_OR_RETURN(const auto session,
                           directory->Begin(DirectorySession::Purpose::kBackup));
  REPOTXN_ASSIGN_OR_RETURN(Survey survey, TakeSurvey(directory, DirectoryIndex::Scope::kAll));
  if (survey.is_inconclusive) {
    return absl::FailedPreconditionError(
        "cannot supersede: the directory has later entries than this node, and only the owner can "
        "tell whether they are its cluster's; send the command to the owner");
  }
  // What may be the store's own is abandoned only if histories still differ without the others.
  for (const auto abandoned : {&Survey::foreign, &Survey::unproven}) {
    if (survey.is_settled()) break;
    for (const HistoryNote& note : survey.*abandoned) {
      REPOTXN_RETURN_IF_ERROR(directory->Mark(HistoryNotePath(note)));
    }
    // These go last, so that the split remains if the command is killed.
    for (const HistoryNote& note : survey.obsolete) {
      REPOTXN_RETURN_IF_ERROR(directory->Remove(HistoryNotePath(note)));
    }
    REPOTXN_RETURN_IF_ERROR(directory->Sync(BackupsDirectory()));
    REPOTXN_ASSIGN_OR_RETURN(survey, TakeSurvey(directory, DirectoryIndex::Scope::kAll));
  }
  if (survey.is_settled()) return session->Confirm();
  REPOTXN_RETURN_IF_ERROR(Compare(directory).status());
  return absl::AbortedError(
      "another copy of the store is still using the backup directory; stop it and try again");
}

}  // namespace repotxn::txn::backup
