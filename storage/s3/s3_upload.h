// Writes an object with one request, or in parts if it is large.
#ifndef REPOTXN_STORAGE_S3_S3_UPLOAD_H_
#define REPOTXN_STORAGE_S3_S3_UPLOAD_H_

#include <cstddef>
#include <memory>
#include <string>

#include "storage/bucket.h"
#include "storage/s3/s3_client.h"
#include "storage/s3/s3_session.h"

namespace repotxn::storage {

// The size of the part that follows `earlier_parts`, or 0 if S3 allows no further one.
size_t S3PartBytes(size_t earlier_parts);

// `client` is that of `bucket`. Both must outlive the upload.
std::unique_ptr<BucketUpload> NewS3Upload(Bucket* bucket, S3Client* client, absl::string_view name,
                                          CancellationToken cancel);

// An upload that has ended is no error.
absl::Status AbortS3Upload(S3Session& session, const std::string& name, const std::string& id);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_S3_S3_UPLOAD_H_
