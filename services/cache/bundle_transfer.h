// Moves bundles (txn/format/bundle.h) between a disk and a bucket, in bounded memory. Every byte is
// compared with its digest on the way. Errors are those of the bucket and the disk. Thread-safe.
#ifndef REPOTXN_SERVICES_CACHE_BUNDLE_TRANSFER_H_
#define REPOTXN_SERVICES_CACHE_BUNDLE_TRANSFER_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "storage/bucket.h"
#include "storage/file_system.h"
#include "storage/random.h"
#include "txn/format/bundle.h"

namespace repotxn::txn::cache {

using Sink = storage::Bucket::Sink;
// Passes all bytes of a bundle to a sink.
using Source = std::function<absl::Status(const Bundle& bundle, Sink sink)>;

// The bucket works, but does not return this object, as with a disabled key or in an archive tier.
// The code is kUnavailable, because nothing is lost.
absl::Status RefusedObjectError(absl::string_view message);
bool IsRefusedObject(const absl::Status& status);
// Whether a read has found its object refused, missing or damaged, as opposed to an outage.
bool IsFaultOfObject(const absl::Status& status);

// The parts of a name that UploadBundle() has made.
struct BundleName {
  std::string generation;
  RepositoryId id;
  std::string session;
};
std::optional<BundleName> ParseBundleName(absl::string_view object);
// Whether the object was uploaded for another repository than `id`.
bool HasOtherOrigin(absl::string_view object, const RepositoryId& id);

// The arguments must outlive the result. A missing or short object is kDataLoss.
Source FromBucket(storage::Bucket* bucket, const storage::CancellationToken& cancel);
Source FromDisk(storage::FileSystem* fs, const RepositoryId& id);

// kDataLoss if the bytes differ from `bundle`. `take` gets them before that is known.
absl::Status ReadChecked(
    const Bundle& bundle, const Source& source,
    absl::FunctionRef<absl::Status(size_t file, absl::string_view bytes)> take);
// Reads the bundle's object, twice if it differs, since the damage may have happened on the way.
absl::Status VerifyObject(storage::Bucket& bucket, const Bundle& bundle,
                          const storage::CancellationToken& cancel,
                          const std::function<absl::Status(int64_t)>& pacer = nullptr);
// Reads only its last byte. A missing or short object is kDataLoss.
absl::Status ProbeObject(storage::Bucket& bucket, const Bundle& bundle,
                         const storage::CancellationToken& cancel);

// 32 random hexadecimal digits.
std::string NewToken(storage::Random& random);
// Begins a generation, whose first claim is in the bucket on return.
absl::StatusOr<Attachment> NewAttachment(storage::Bucket& bucket, storage::Random& random,
                                         absl::Time now, const storage::CancellationToken& cancel);
// Describes the files of `stem` as the disk has them. kDataLoss if one fails its own checksum.
absl::StatusOr<Bundle> DescribeFiles(storage::FileSystem& fs, const RepositoryId& id,
                                     const std::string& stem);
// Writes `bundle` under a new name of the current session. kDataLoss if the source is damaged.
absl::StatusOr<Bundle> PutBundle(storage::Bucket& bucket, const Attachment& attachment,
                                 storage::Random& random, const RepositoryId& id, Bundle bundle,
                                 const Source& source, const storage::CancellationToken& cancel);
// Checks a result of PutBundle(), and returns its record. If the bucket has damaged the object, it
// is deleted and `put->object` is cleared. That is kUnavailable, since nothing is lost.
absl::StatusOr<Bundle> ReadBack(storage::Bucket& bucket, Bundle* put,
                                const storage::CancellationToken& cancel);
// Does both, and deletes an object that cannot be read back.
absl::StatusOr<Bundle> UploadBundle(storage::Bucket& bucket, const Attachment& attachment,
                                    storage::Random& random, const RepositoryId& id, Bundle bundle,
                                    const Source& source, const storage::CancellationToken& cancel);
// Writes and syncs the files in `directory`, which it empties first. Adds their bytes to `*done`.
absl::Status WriteBundle(storage::FileSystem& fs, const storage::StorePath& directory,
                         const Bundle& bundle, const Source& source, std::atomic<int64_t>* done);
// Makes hard links to the files of the repository `twin` instead, and returns them unsynced.
// kDataLoss if they differ.
absl::StatusOr<std::vector<storage::StorePath>> LinkBundle(storage::FileSystem& fs,
                                                           const storage::StorePath& directory,
                                                           const Bundle& bundle,
                                                           const RepositoryId& twin,
                                                           absl::Time now);

// Calls `work` with each number below `count`, on at most `threads` threads including this one.
// They share its storage::LongCommand patience. Returns the first error, after which no further
// call begins.
absl::Status ForEachInParallel(size_t count, size_t threads,
                               absl::FunctionRef<absl::Status(size_t)> work);

}  // namespace repotxn::txn::cache

#endif  // REPOTXN_SERVICES_CACHE_BUNDLE_TRANSFER_H_
