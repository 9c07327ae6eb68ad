// Lets OpenBucket() reach the optional S3 component without linking it.
#ifndef REPOTXN_STORAGE_BUCKET_OPEN_BUCKET_H_
#define REPOTXN_STORAGE_BUCKET_OPEN_BUCKET_H_

#include <memory>
#include <string>

#include "storage/bucket.h"

namespace repotxn::storage {

// `location` is what follows "s3://". The default endpoint has been applied to `options`.
using S3Opener = absl::StatusOr<std::shared_ptr<Bucket>> (*)(absl::string_view location,
                                                             const BucketOptions& options);

// Thread-safe.
void SetS3Opener(S3Opener opener);

// That of SetDefaultBucketEndpoint(), or empty. Thread-safe.
std::string DefaultBucketEndpoint();

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_BUCKET_OPEN_BUCKET_H_
