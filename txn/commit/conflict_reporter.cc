#include "txn/commit/conflict_reporter.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "locks/check_result.h"
#include "objects/error_detail.h"
#include "storage/base/check.h"
#include "storage/base/client_message.h"
#include "storage/base/status_payload.h"
#include "txn/commit/conflict_text.h"
#include "txn/commit/winning_write.h"
#include "txn/format/catalogue.h"

namespace repotxn::txn {

std::optional<ConflictLog::Entry> ConflictReporter::Record(const Loser& loser,
                                                           absl::Status* status) {
  const std::optional<LostRace> race = TakeLostRace(status);
  if (!race) return std::nullopt;
  ConflictLog::Entry conflict;
  conflict.time = state_->root().clock()->Now();
  conflict.key = race->key;
  conflict.written = race->written;
  conflict.loser = loser.id;
  conflict.loser_actor = loser.actor;
  conflict.object = objects::ErrorDetail(*status, "oid");
  conflict.is_loser_widened = race->is_widened;
  locks::CheckResult& result = conflict.result;
  result.verdict = locks::Verdict::kConflict;
  result.rule = race->rule;
  const std::optional<locks::ConflictDetail> checked = locks::ConflictDetailOf(*status);
  // Objects are not looked up again when the snapshot moves, so their races count from the first.
  result.snapshot_lsn = checked ? checked->snapshot_lsn : loser.first_snapshot;
  result.conflicting_lsn = checked ? checked->conflicting_lsn : race->winner;
  if (checked) result.conflicting_transaction = checked->conflicting_transaction;

  // This rule names the winner's write already. It is that of a hot ref, whose partition is busy
  // enough.
  const bool is_named =
      result.rule == locks::ConflictRule::kRefWritten && result.conflicting_lsn != wal::Lsn::Zero();
  if (!is_named && !race->is_winner_unknown) FindWinner(*race, loser, &conflict);
  if (result.conflicting_lsn <= result.snapshot_lsn) {
    // The history has forgotten the winner. A retry from this LSN on will still see its changes.
    result.conflicting_lsn = std::max(state_->committed_lsn(), pipeline_->queue()->durable_lsn());
    result.conflicting_transaction = TransactionId();
    conflict.is_write_unknown = true;
  } else if (result.conflicting_transaction.IsZero()) {
    ReadWinnerFromLog(&conflict);
  }
  if (state_->rows()->repositories_changed() > loser.snapshot) {
    // A repository that has been moved or purged is known to the loser by its old path.
    DescribeKey(conflict.key, [&](const RepositoryId& id) {
      if (const auto row = FindRow(id, loser.snapshot)) conflict.old_paths[id] = row->path;
      return std::string();
    });
  }
  pipeline_->committer()->NoteConflict(&conflict);
  if (absl::IsAborted(*status) && (!checked || conflict.checked_lsn)) {
    status->ErasePayload(locks::kConflictPayloadUrl);
    *status = storage::WithPayloadsOf(
        *status, locks::ToStatus({result.rule, conflict.key.ToString(), result.snapshot_lsn,
                                  result.conflicting_lsn, result.conflicting_transaction}));
  }
  REPOTXN_DCHECK(!absl::IsAborted(*status) || locks::ConflictDetailOf(*status).has_value());
  return conflict;
}

void ConflictReporter::FindWinner(const LostRace& race, const Loser& loser,
                                  ConflictLog::Entry* conflict) {
  const locks::LockKey& key = race.written;
  wal::PartitionId id = key.partition;
  if (key.IsOfRepository()) {
    std::optional<RepositoryRow> row = FindRow(key.id, loser.snapshot);
    if (!row) row = FindReservedRow(key.id, wal::Lsn::Max());
    if (!row) return;
    id = row->partition;
  }
  const locks::Footprint read(std::vector{locks::Lock::Shared(key)});
  locks::CheckResult& result = conflict->result;
  const std::shared_ptr<Partition> partition = pipeline_->partitions()->Pin(id);
  const locks::ConflictHistory& history = partition->history;
  const bool is_guessed = result.conflicting_lsn == wal::Lsn::Zero();
  if (is_guessed) {
    const storage::MutexLock lock(&partition->mutex);
    const auto found = history.Check(read, std::max(result.snapshot_lsn, history.floor()));
    if (found.verdict != locks::Verdict::kConflict) return;
    result.conflicting_lsn = found.conflicting_lsn;
  }
  const auto is_widened = [this](const WinningWrite& each) {
    return each.may_be_widened() && !WasMovedAt(each.key.id, each.lsn);
  };
  std::optional<WinningWrite> write = FindWinningWrite(*partition, key, result);
  if (is_guessed && (!write || is_widened(*write))) {
    // No lock has caused this loss, so the newest entry with a lock there may be a bystander.
    const std::vector<WinningWrite> possible = FindPossibleWrites(*partition, key, result);
    if (possible.size() == 1) {
      write = possible.front();
      result.conflicting_lsn = write->lsn;
    } else if (std::ranges::any_of(possible, is_widened)) {
      result.conflicting_lsn = wal::Lsn::Zero();
      return;
    }
  }
  // Whoever has named the winner has also seen its write.
  conflict->is_write_unknown = !write && race.winner == wal::Lsn::Zero();
  if (write && (race.winner == wal::Lsn::Zero() || !write->may_be_widened())) {
    conflict->written = write->key;
    conflict->effect = write->effect;
    conflict->is_winner_widened = is_widened(*write);
    if (write->lsn != result.conflicting_lsn) {
      conflict->checked_lsn = std::exchange(result.conflicting_lsn, write->lsn);
      result.conflicting_transaction = TransactionId();
    }
  }
  if (!result.conflicting_transaction.IsZero()) return;
  const storage::MutexLock lock(&partition->mutex);
  result.conflicting_transaction = history.TransactionAt(result.conflicting_lsn);
}

bool ConflictReporter::WasMovedAt(const RepositoryId& id, wal::Lsn lsn) {
  if (id.IsZero()) return false;
  const auto before = FindReservedRow(id, lsn.Previous()), after = FindReservedRow(id, lsn);
  return !before || !after || before->path != after->path ||
         before->is_removed() != after->is_removed();
}

void ConflictReporter::ReadWinnerFromLog(ConflictLog::Entry* conflict) {
  // After a checkpoint the entry may be gone, and the message then says less.
  const auto entry = pipeline_->FindEntry(conflict->result.conflicting_lsn);
  TransactionId& winner = conflict->result.conflicting_transaction;
  // After a change of owner, the LSN of a winner that never committed is given out again.
  if (!entry || (!winner.IsZero() && winner != entry->transaction_id)) return;
  winner = entry->transaction_id;
  conflict->winner_actor = ShortName(entry->manifest.note.actor);
}

absl::Status ConflictReporter::Explain(const absl::Status& status, ConflictLog::Entry conflict) {
  if (conflict.winner_actor.empty() && !conflict.result.conflicting_transaction.IsZero() &&
      ConflictLog::MayHaveLostActor(conflict.result.conflicting_lsn,
                                    pipeline_->queue()->reserved_lsn())) {
    ReadWinnerFromLog(&conflict);
  }
  return storage::WithHostText(status, absl::StrCat(": ", Describe(conflict)));
}

std::string ConflictReporter::Describe(const ConflictLog::Entry& conflict) {
  return DescribeLoss(conflict, [&](const RepositoryId& id) {
    const auto old = conflict.old_paths.find(id);
    if (old == conflict.old_paths.end()) return NameOf(id);
    const std::optional<RepositoryRow> now = FindRow(id, wal::Lsn::Max());
    if (!now || now->path == old->second) return old->second;
    return absl::StrCat(old->second, " (now ", now->path, ")");
  });
}

std::string ConflictReporter::NameOf(const RepositoryId& id) {
  std::optional<RepositoryRow> row = FindRow(id, wal::Lsn::Max());
  if (!row) row = FindReservedRow(id, wal::Lsn::Max());
  return row ? row->path : id.ToHex();
}

std::optional<RepositoryRow> ConflictReporter::FindReservedRow(const RepositoryId& id,
                                                               wal::Lsn at) {
  // In this order, an entry that is published meanwhile is found in one of the two places.
  const std::optional<std::string> pending = state_->publisher()->FindPendingRow(
      RepositoryKey(id), std::min(at, pipeline_->queue()->reserved_lsn()));
  if (!pending) return FindRow(id, at);
  const absl::StatusOr<RepositoryRow> row = DecodeRepositoryRow(*pending);
  return row.ok() ? std::optional(*row) : std::nullopt;
}

std::optional<RepositoryRow> ConflictReporter::FindRow(const RepositoryId& id, wal::Lsn at) {
  if (state_->root().is_closed()) return std::nullopt;
  return state_->RowOf(id, at).value_or(std::nullopt);
}

}  // namespace repotxn::txn
