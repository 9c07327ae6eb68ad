// For the library's own servers: reports the race that a request has lost before its transaction
// began, as a push can while it is received or its hooks run. The transaction then sees no
// conflict.
#ifndef REPOTXN_TXN_REFUSED_REQUEST_H_
#define REPOTXN_TXN_REFUSED_REQUEST_H_

#include <string>
#include <vector>

#include "txn/store.h"

namespace repotxn::txn {

struct RefusedRequest {
  TransactionId id;
  std::string actor;
  RepositoryId repository;
  wal::Lsn began_at;
  // What it was refused for: refs that had another value or stood in the way, and missing objects.
  std::vector<std::string> refs = {};
  std::vector<ObjectId> objects = {};
};

// Counts and lists one conflict if a commit after `began_at` has written one of the refs, or has
// pruned one of the objects. Errors are those of reading the repository. Thread-safe.
absl::Status ReportIfLostRace(Store& store, const RefusedRequest& request);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REFUSED_REQUEST_H_
