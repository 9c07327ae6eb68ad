// A Bucket whose objects are the files below a directory. Several processes may share it.
//
// A name cannot be both an object and the directory of another. Files whose paths are not object
// names are ignored.
#ifndef REPOTXN_STORAGE_BUCKET_DIRECTORY_BUCKET_H_
#define REPOTXN_STORAGE_BUCKET_DIRECTORY_BUCKET_H_

#include <memory>
#include <string>

#include "storage/bucket.h"
#include "storage/file_system.h"

namespace repotxn::storage {

// Uses the whole of `fs`, which must outlive the bucket.
std::shared_ptr<Bucket> NewDirectoryBucket(FileSystem* fs);

// Uses the directory at the absolute path `root`, and never creates it. While it is missing, as on
// a disk that is not mounted, every call fails with kFailedPrecondition.
std::shared_ptr<Bucket> NewHostDirectoryBucket(const std::string& root);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_BUCKET_DIRECTORY_BUCKET_H_
