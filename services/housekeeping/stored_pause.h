// Keeps the housekeeping pause of a single node across restarts. That of a cluster is among its
// shared rows (services/shared/shared_state.h).
//
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_SERVICES_HOUSEKEEPING_STORED_PAUSE_H_
#define REPOTXN_SERVICES_HOUSEKEEPING_STORED_PAUSE_H_

#include "absl/status/status.h"
#include "services/housekeeping/housekeeping.h"
#include "storage/base/sync.h"
#include "storage/kv/metadata_store.h"

namespace repotxn::txn {

class StoredPause {
 public:
  StoredPause(storage::MetadataStore* metadata, Housekeeper* housekeeper)
      : metadata_(metadata), housekeeper_(housekeeper) {}

  // Call it before the housekeeper starts. Errors: those of the metadata store.
  absl::Status Load();
  // Durable on success. After an error of the metadata store the change holds until a restart,
  // because a full disk must not keep housekeeping from resuming.
  absl::Status Set(bool is_paused);

 private:
  storage::MetadataStore* const metadata_;
  Housekeeper* const housekeeper_;
  // Makes the row and the housekeeper agree on the last of several concurrent calls.
  storage::Mutex mutex_{storage::MutexRank::kSnapshot};
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_HOUSEKEEPING_STORED_PAUSE_H_
