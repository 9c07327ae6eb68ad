// Tells the errors of EvictableFileSystem::Mark() and Unmark() apart. A failed sync of the
// directory may have lost the names of committed packs, so it must stop the store. Any other error,
// such as a full disk, must not. Pure.
#ifndef REPOTXN_TXN_PACKS_MARKER_SYNC_H_
#define REPOTXN_TXN_PACKS_MARKER_SYNC_H_

#include "absl/status/status.h"
#include "absl/strings/cord.h"

namespace repotxn::txn {

inline constexpr const char* kMarkerSyncPayload = "repotxn/marker-sync";

inline absl::Status AsMarkerSync(absl::Status synced) {
  synced.SetPayload(kMarkerSyncPayload, absl::Cord());
  return synced;
}

inline bool IsFailedMarkerSync(const absl::Status& status) {
  return status.GetPayload(kMarkerSyncPayload).has_value();
}

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_PACKS_MARKER_SYNC_H_
