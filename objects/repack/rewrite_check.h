// Proves that a rewritten pack holds the objects that its index says, without hashing them all.
//
// Every pack was hashed when it entered the store. A source whose pack and index still match their
// checksums therefore vouches for its entries. An entry of the new pack passes if such a source
// has one with the same id, type, size, delta base and compressed bytes (compared by XXH3). Every
// other entry is inflated and hashed. Delta chains are acyclic, so by induction all objects match
// their ids. The CRCs and checksums of the new files are verified as well.
//
// Thread-safe.
#ifndef REPOTXN_OBJECTS_REWRITE_CHECK_H_
#define REPOTXN_OBJECTS_REWRITE_CHECK_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "storage/file_system.h"
#include "storage/object_id.h"
#include "storage/wait_limit.h"

namespace repotxn::objects {

struct PacksInDirectory {
  storage::StorePath directory;
  std::vector<std::string> names;  // "pack-<hex>"
};

// Errors: kDataLoss if `output` is damaged or a source is malformed, and those of PackTable.
absl::Status CheckRewrittenPacks(storage::FileSystem& fs, const PacksInDirectory& sources,
                                 const PacksInDirectory& output, ObjectFormat format,
                                 const storage::CancellationToken& cancellation);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_REWRITE_CHECK_H_
