// Tells which key space a logged key belongs to: that of one repository, or the partition's own.
// Key locks escalate to their space, so that the members of a fork network do not abort each other.
#ifndef REPOTXN_LOCKS_KEY_SPACE_H_
#define REPOTXN_LOCKS_KEY_SPACE_H_

#include "absl/strings/match.h"
#include "absl/strings/string_view.h"
#include "locks/lock_key.h"

namespace repotxn::locks {

// The prefix that all keys of the same space have, as txn/format/catalogue.h makes it. It is empty
// for any other key.
inline absl::string_view SpaceOfKey(absl::string_view key) {
  if (absl::StartsWith(key, "r") && key.size() > RepositoryId::kBytes)
    return key.substr(0, 1 + RepositoryId::kBytes);
  return key.substr(0, absl::StartsWith(key, "p") ? 1 : 0);
}

// The same for a kKey or kKeyRange. It is empty for a range that leaves its space.
inline absl::string_view SpaceOfLock(const LockKey& key) {
  const absl::string_view space = SpaceOfKey(key.bytes);
  if (key.kind == KeyKind::kKey || absl::StartsWith(key.end, space)) return space;
  // This compares with storage::PrefixEnd() without the allocation, for the critical section.
  const size_t last = space.find_last_not_of('\xff');
  const bool ends_with_space = key.end.size() == last + 1 &&
                               absl::StartsWith(key.end, space.substr(0, last)) &&
                               key.end.back() == static_cast<char>(space[last] + 1);
  return ends_with_space ? space : absl::string_view();
}

}  // namespace repotxn::locks

#endif  // REPOTXN_LOCKS_KEY_SPACE_H_
