#include "txn/apply/payload_manager.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"
#include "wal/format/manifest_codec.h"

namespace repotxn::txn {

void PayloadManager::KeepPayload(const CommitResult& result, TransactionPayload* payload,
                                 const TransactionId& id, int64_t manifest_bytes,
                                 int64_t file_bytes, bool is_in_place) {
  payload->ReleaseToLog();
  if (!result.committed()) return;
  if (REPOTXN_PLANT("rest.drop_deferred_payload")) is_in_place = true;
  if (payload->is_beside_log() || (!is_in_place && !payload->files().empty())) {
    retention_.Note(result.lsn, id, manifest_bytes, file_bytes);
    retention_.Count(payload->files(), manifest_bytes + file_bytes);
  } else {
    // Small files are in the entry, and have gone to their places.
    payload->RemoveLeftovers();
  }
}

void PayloadManager::KeepPayload(const wal::DecodedEntry& entry) {
  if (retention_.Has(entry.transaction_id)) return;
  retention_.Note(entry);
}

absl::StatusOr<bool> PayloadManager::KeepForConsumers(wal::Replicator& log, const TransactionId& id,
                                                      wal::Lsn low_water_mark) {
  REPOTXN_ASSIGN_OR_RETURN(const wal::Resolution found, log.Resolve(id));
  if (found.state != wal::ProposalState::kCommitted || found.lsn <= low_water_mark) return false;
  REPOTXN_ASSIGN_OR_RETURN(const auto cursor, log.Follow(found.lsn));
  const auto entry = cursor->Next();
  const int64_t file_bytes = entry.ok() ? LargeFileBytes(entry->manifest) : 0;
  // Packs are kept too, for the archive. The next round frees what nobody needs.
  // A manifest that cannot be read is told to the consumer that wants it; it must not keep the
  // store shut.
  retention_.Note(found.lsn, id, entry.ok() ? entry->body_payload_bytes : 1, file_bytes);
  return true;
}

absl::Status PayloadManager::KeepCommittedPayload(RowSpace& rows, wal::Lsn committed,
                                                  wal::Replicator& log, wal::Lsn low_water_mark) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<TransactionId> ids, store_.List());
  const absl::flat_hash_set<TransactionId> kept = retention_.ids();
  for (const TransactionId& id : ids) {
    if (kept.contains(id)) continue;
    REPOTXN_ASSIGN_OR_RETURN(const bool is_kept, KeepForConsumers(log, id, low_water_mark));
    if (is_kept) continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto row, rows.Get(TransactionKey(id), committed));
    if (row) retention_.Note(row->version, id, /*manifest_bytes=*/0);
  }
  return absl::OkStatus();
}

absl::Status PayloadManager::RemoveDeadPayload(wal::Replicator& log, wal::Lsn mark) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<TransactionId> ids, store_.List());
  const absl::flat_hash_set<TransactionId> of_tail = retention_.ids();
  for (const TransactionId& id : ids) {
    if (of_tail.contains(id)) continue;
    REPOTXN_ASSIGN_OR_RETURN(const bool is_kept, KeepForConsumers(log, id, mark));
    if (!is_kept) REPOTXN_RETURN_IF_ERROR(store_.Remove(id));
  }
  return absl::OkStatus();
}

absl::Status PayloadManager::RemoveUpTo(wal::Lsn mark, wal::Lsn low_water_mark,
                                        wal::Lsn files_mark) {
  absl::Status status;
  for (const TransactionId& id : retention_.Take(mark, low_water_mark, files_mark)) {
    const absl::Status removed = store_.Remove(id);
    if (!removed.ok()) retention_.Note(wal::Lsn::Zero(), id, 0);  // for the next round
    status.Update(removed);
  }
  return status;
}

absl::Status PayloadManager::RestoreInlineFiles(const wal::DecodedEntry& entry) {
  // Only a derived file is linked from the payload. Others are written straight from the entry.
  for (const wal::Operation& operation : entry.manifest.operations) {
    const auto* const derived = std::get_if<wal::ReplaceDerived>(&operation);
    if (derived == nullptr || !derived->content.payload.is_inline()) continue;
    REPOTXN_RETURN_IF_ERROR(store_.Restore(entry.transaction_id, derived->content.payload));
  }
  return absl::OkStatus();
}

void PayloadManager::RemoveIfAllInline(const wal::DecodedEntry& entry) {
  if (entry.body_payload_bytes == 0 &&
      std::ranges::all_of(wal::PayloadFilesOf(entry.manifest), &wal::PayloadFile::is_inline)) {
    if (const absl::Status removed = store_.Remove(entry.transaction_id); !removed.ok())
      storage::LogWarning(
          absl::StrCat("payload stays until the next checkpoint: ", removed.message()));
  }
}

}  // namespace repotxn::txn
