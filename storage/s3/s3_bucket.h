// The Bucket behind s3:// URLs.
#ifndef REPOTXN_STORAGE_S3_S3_BUCKET_H_
#define REPOTXN_STORAGE_S3_S3_BUCKET_H_

#include <memory>

#include "storage/bucket.h"
#include "storage/s3/aws_settings.h"

namespace repotxn::storage {

// OpenBucket() for s3://LOCATION, with `variables` in place of the process's environment.
absl::StatusOr<std::shared_ptr<Bucket>> OpenS3Bucket(absl::string_view location,
                                                     const BucketOptions& options,
                                                     AwsVariables variables);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_S3_S3_BUCKET_H_
