// The repositories on which this node must not vote: private to txn/.
//
// If two nodes disagree on a file, a store copy has to take one version. That must not give the
// version a second vote. Each dispute is an empty file, lost-found/repair-disputed-<id>, because it
// has to outlive an interrupted copy and the replacement of meta/.
//
// Changes are durable on success. Errors are those of the file system, which must outlive this
// object. Thread-safe.
#ifndef REPOTXN_TXN_DISPUTES_H_
#define REPOTXN_TXN_DISPUTES_H_

#include <set>

#include "storage/file_system.h"
#include "storage/id128.h"

namespace repotxn::txn {

// Asked for rows with this prefix, the source of a copy sends one key per dispute, ending in the
// id.
inline constexpr absl::string_view kDisputeRowPrefix = "scrub/disputed/";

class Disputes {
 public:
  explicit Disputes(storage::FileSystem* fs) : fs_(fs) {}

  absl::StatusOr<bool> Contains(const RepositoryId& id) const;
  absl::StatusOr<std::set<RepositoryId>> List() const;
  absl::Status Add(const RepositoryId& id);
  // OK if there is no such dispute.
  absl::Status Remove(const RepositoryId& id);

 private:
  storage::FileSystem* const fs_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_DISPUTES_H_
