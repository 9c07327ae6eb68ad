#include "services/housekeeping/stored_pause.h"

#include "absl/strings/str_cat.h"
#include "storage/base/status_payload.h"
#include "txn/format/catalogue.h"

namespace repotxn::txn {

absl::Status StoredPause::Load() {
  const absl::Status row = metadata_->Get(kHousekeepingPausedKey).status();
  if (row.ok()) housekeeper_->Pause(true);
  return absl::IsNotFound(row) ? absl::OkStatus() : row;
}

absl::Status StoredPause::Set(bool is_paused) {
  const storage::MutexLock lock(&mutex_);
  housekeeper_->Pause(is_paused);
  storage::MetadataBatch batch;
  is_paused ? batch.Put(kHousekeepingPausedKey, "") : batch.Delete(kHousekeepingPausedKey);
  absl::Status stored = metadata_->Write(batch, storage::MetadataSync::kSynced);
  if (stored.ok()) return stored;
  return storage::WithPayloadsOf(
      {stored.code(), absl::StrCat("housekeeping is ", is_paused ? "paused" : "resumed",
                                   ", but a restart may undo that: ", stored.message())},
      stored);
}

}  // namespace repotxn::txn
