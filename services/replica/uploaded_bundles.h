// The files that a copy of a store leaves in the bucket. It writes their markers instead.
// Thread-safe.
#ifndef REPOTXN_SERVICES_REPLICA_UPLOADED_BUNDLES_H_
#define REPOTXN_SERVICES_REPLICA_UPLOADED_BUNDLES_H_

#include <vector>

#include "absl/status/statusor.h"
#include "storage/kv/metadata_store.h"
#include "txn/format/bundle.h"

namespace repotxn::txn {

// Reads the source's rows. Empty unless a bucket is attached. As for the files that are copied, the
// time of each bundle is now. Errors: those of the metadata store.
absl::StatusOr<std::vector<Bundle>> ReadUploadedBundles(storage::MetadataStore& rows,
                                                        const RepositoryId& id);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_REPLICA_UPLOADED_BUNDLES_H_
