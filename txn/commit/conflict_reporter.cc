#include "txn/commit/conflict_reporter.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/error_detail.h"
#include "storage/base/check.h"
#include "storage/base/client_message.h"
#include "storage/base/status_payload.h"
#include "txn/commit/conflict_text.h"
#include "txn/format/catalogue.h"

namespace repotxn::txn {
namespace {

bool IsAtOrBelow(absl::string_view name, absl::string_view top) {
  return top.empty() || (absl::ConsumePrefix(&name, top) && (name.empty() || name[0] == '/'));
}

// The conflict check compares hashes, so it tells which entry has won but not with which of its
// writes. This picks that write for the message, and decides no conflict.
bool ExplainsLoss(const locks::WrittenKey& write, const locks::LockKey& key,
                  locks::ConflictRule rule) {
  using enum locks::KeyKind;
  if (key.kind == kLinksToPool) return write.kind == kLink && write.name == key.id.bytes();
  if (write.id != key.id) return false;
  const bool is_path = key.IsOfRepository()
                           ? write.kind == kEntry || write.kind == kSubtree
                           : write.kind == kPathEntry || write.kind == kPathSubtree;
  if (rule == locks::ConflictRule::kAncestorRemoved)
    return is_path && write.effect != locks::Effect::kEnsure && IsAtOrBelow(key.bytes, write.name);
  if (rule == locks::ConflictRule::kRefAbove || rule == locks::ConflictRule::kRefBelow) {
    return write.kind == kRef && write.effect != locks::Effect::kDelete &&
           (IsAtOrBelow(key.bytes, write.name) || IsAtOrBelow(write.name, key.bytes));
  }
  switch (key.kind) {
    case kRefPrefix:
      return write.kind == kRef && absl::StartsWith(write.name, key.bytes);
    case kKeyRange:
      return write.kind == kKey && write.name >= key.bytes &&
             (key.end.empty() || write.name < key.end);
    case kLinksOfMember:
      return write.kind == kLink;
    case kSubtree:
    case kPathSubtree:
      return (is_path || write.kind == kRef) && IsAtOrBelow(write.name, key.bytes);
    case kChildren:
    case kPathChildren:
      return is_path && write.name != key.bytes && IsAtOrBelow(write.name, key.bytes) &&
             write.name.find('/', key.bytes.size() + 1) == absl::string_view::npos;
    default:
      return write.kind == key.kind && write.name == key.bytes;
  }
}

}  // namespace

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
  locks::CheckResult& result = conflict.result;
  result.verdict = locks::Verdict::kConflict;
  result.rule = race->rule;
  const std::optional<locks::ConflictDetail> checked = locks::ConflictDetailOf(*status);
  // Objects are not looked up again when the snapshot moves, so their races count from the first.
  result.snapshot_lsn = checked ? checked->snapshot_lsn : loser.first_snapshot;
  result.conflicting_lsn = checked ? checked->conflicting_lsn : race->winner;
  if (checked) result.conflicting_transaction = checked->conflicting_transaction;

  // These two rules name the winner's write already. They are those of a hot key, whose partition
  // is busy enough.
  if (result.rule != locks::ConflictRule::kRefWritten &&
      result.rule != locks::ConflictRule::kKeyWritten) {
    FindWinner(*race, loser, &conflict);
  }
  if (result.conflicting_lsn <= result.snapshot_lsn) {
    // The history has forgotten the winner. A retry from this LSN on will still see its changes.
    result.conflicting_lsn = std::max(state_->committed_lsn(), pipeline_->queue()->durable_lsn());
    result.conflicting_transaction = TransactionId();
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
  if (!checked) {
    *status = storage::WithPayloadsOf(
        *status, locks::ToStatus({result.rule, conflict.key.ToString(), result.snapshot_lsn,
                                  result.conflicting_lsn, result.conflicting_transaction}));
  }
  REPOTXN_DCHECK(locks::ConflictDetailOf(*status).has_value());
  return conflict;
}

void ConflictReporter::FindWinner(const LostRace& race, const Loser& loser,
                                  ConflictLog::Entry* conflict) {
  const locks::LockKey& key = race.written;
  wal::PartitionId id = key.partition;
  if (key.IsOfRepository()) {
    std::optional<RepositoryRow> row = FindRow(key.id, loser.snapshot);
    if (!row) row = FindRow(key.id, wal::Lsn::Max());
    if (!row) return;
    id = row->partition;
  }
  const locks::Footprint read(std::vector{locks::Lock::Shared(key)});
  locks::CheckResult& result = conflict->result;
  const std::shared_ptr<Partition> partition = pipeline_->partitions()->Pin(id);
  const storage::MutexLock lock(&partition->mutex);
  const locks::ConflictHistory& history = partition->history;
  if (result.conflicting_lsn == wal::Lsn::Zero()) {
    const auto found = history.Check(read, std::max(result.snapshot_lsn, history.floor()));
    if (found.verdict != locks::Verdict::kConflict) return;
    result.conflicting_lsn = found.conflicting_lsn;
  }
  const auto pick = [&](const locks::WrittenKey& write) {
    // A ref says more about a push than the name of its pack does.
    const bool is_better =
        conflict->effect == locks::Effect::kNone ||
        (write.kind == locks::KeyKind::kRef && conflict->written.kind != locks::KeyKind::kRef);
    if (!is_better || !ExplainsLoss(write, key, race.rule)) return;
    conflict->written = {write.kind, key.partition, write.id, std::string(write.name), ""};
    conflict->effect = write.effect;
  };
  const TransactionId winner = history.ForEachWriteAt(result.conflicting_lsn, pick);
  if (result.conflicting_transaction.IsZero()) result.conflicting_transaction = winner;
}

void ConflictReporter::ReadWinnerFromLog(ConflictLog::Entry* conflict) {
  const wal::Lsn lsn = conflict->result.conflicting_lsn;
  if (state_->root().is_closed() || lsn > state_->committed_lsn()) return;
  // After a checkpoint the entry may be gone, and the message then says less.
  const auto cursor = pipeline_->log()->Follow(lsn);
  if (!cursor.ok()) return;
  const absl::StatusOr<wal::DecodedEntry> entry = (*cursor)->Next();
  TransactionId& winner = conflict->result.conflicting_transaction;
  // After a change of owner, the LSN of a winner that never committed is given out again.
  if (!entry.ok() || (!winner.IsZero() && winner != entry->transaction_id)) return;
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
  const std::optional<RepositoryRow> row = FindRow(id, wal::Lsn::Max());
  return row ? row->path : id.ToHex();
}

std::optional<RepositoryRow> ConflictReporter::FindRow(const RepositoryId& id, wal::Lsn at) {
  if (state_->root().is_closed()) return std::nullopt;
  return state_->RowOf(id, at).value_or(std::nullopt);
}

}  // namespace repotxn::txn
