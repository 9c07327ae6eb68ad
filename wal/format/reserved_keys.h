// The keys that the store keeps among those of its host. No scan, consumer or lock sees them.
//
// To the log they are ordinary keys. Every release therefore replicates and backs them up, and they
// need no format level. Pure.
#ifndef REPOTXN_WAL_FORMAT_RESERVED_KEYS_H_
#define REPOTXN_WAL_FORMAT_RESERVED_KEYS_H_

#include "absl/strings/match.h"
#include "absl/strings/string_view.h"
#include "wal/format/delta_key.h"

namespace repotxn::wal {

// The path that a repository has left follows (txn/staging/move_records.h).
inline constexpr absl::string_view kMoveKeyPrefix = "\xff\xffrepotxn/moved/";

// A digest of the ids that an unfinished expunge was given follows
// (services/expunge/reached_objects.h).
inline constexpr absl::string_view kExpungeKeyPrefix = "\xff\xffrepotxn/expunge/";

// `name` is a key of the store as the host would give it.
inline bool IsReservedStoreKeyName(absl::string_view name) {
  return absl::StartsWith(name, kMoveKeyPrefix) || absl::StartsWith(name, kExpungeKeyPrefix);
}

// `name` is a key as the host gives it.
inline bool IsReservedKeyName(absl::string_view name) {
  return absl::StartsWith(name, kDeltaKeyPrefix) || IsReservedStoreKeyName(name);
}

// `logged` is the key of a PutKey or DeleteKey.
inline bool IsReservedKey(absl::string_view logged) {
  return IsDeltaKey(logged) ||
         (absl::StartsWith(logged, "p") && IsReservedStoreKeyName(logged.substr(1)));
}

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_FORMAT_RESERVED_KEYS_H_
