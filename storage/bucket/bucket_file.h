// Uses the objects of a bucket like files. The errors are those of storage/bucket.h.
#ifndef REPOTXN_STORAGE_BUCKET_BUCKET_FILE_H_
#define REPOTXN_STORAGE_BUCKET_BUCKET_FILE_H_

#include <cstdint>
#include <memory>
#include <string>

#include "storage/bucket.h"
#include "storage/file_system.h"

namespace repotxn::storage {

// Reads the object `name`, which has `size` bytes. Opening sends no request. The read-ahead grows
// from 64 KiB to 16 MiB while reads are sequential. The file is thread-safe.
std::unique_ptr<ReadableFile> OpenBucketFile(std::shared_ptr<Bucket> bucket, std::string name,
                                             int64_t size, CancellationToken cancel = {});

absl::Status PutBytes(Bucket& bucket, absl::string_view name, absl::string_view bytes,
                      const CancellationToken& cancel = {});

// Costs one listing. kNotFound if there is no such object.
absl::StatusOr<BucketObject> StatObject(Bucket& bucket, absl::string_view name,
                                        const CancellationToken& cancel = {});

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_BUCKET_BUCKET_FILE_H_
