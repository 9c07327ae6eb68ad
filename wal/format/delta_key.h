// The keys that record whether a pack has been searched for deltas (txn/staging/delta_records.h).
//
// They are ordinary keys of the pack's repository under a reserved name. Every release therefore
// replicates, backs up and purges them, and they need no format level. Pure.
#ifndef REPOTXN_WAL_FORMAT_DELTA_KEY_H_
#define REPOTXN_WAL_FORMAT_DELTA_KEY_H_

#include "absl/strings/match.h"
#include "absl/strings/string_view.h"
#include "storage/id128.h"

namespace repotxn::wal {

// The name of the pack follows.
inline constexpr absl::string_view kDeltaKeyPrefix = "\xff\xffrepotxn/deltas/";

// `logged` is the key of a PutKey or DeleteKey: "r", the repository's id and the name.
inline bool IsDeltaKey(absl::string_view logged) {
  constexpr size_t kOwnerBytes = 1 + RepositoryId::kBytes;
  return logged.size() > kOwnerBytes && logged[0] == 'r' &&
         absl::StartsWith(logged.substr(kOwnerBytes), kDeltaKeyPrefix);
}

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_FORMAT_DELTA_KEY_H_
