// Object storage: a flat set of immutable objects, such as an S3 bucket below one prefix.
//
// A name is a relative path of letters, digits, '.', '_', '-' and '@', with '/' between its parts.
// Callers never write two different contents under one name, so nothing here needs a conditional
// write, and a request may be repeated safely.
//
// Durability: an object is durable, readable and listed once Finish() has returned OK. It appears
// whole or not at all. After an error it may still appear, even much later.
//
// Errors, for every call. Transient failures are retried first, for BucketOptions::patience.
//   kNotFound            the bucket answered that it has no such object.
//   kInvalidArgument     a malformed name or range.
//   kPermissionDenied    the credentials were refused, or Get() may not read this object.
//   kFailedPrecondition  the bucket itself does not exist, or is in another region.
//   kResourceExhausted   the bucket is full.
//   kCancelled           the token was cancelled.
//   kUnavailable         anything else.
// No message contains a secret.
//
// Bucket is thread-safe, and BucketUpload is thread-compatible. A bucket must outlive its uploads.
#ifndef REPOTXN_STORAGE_BUCKET_H_
#define REPOTXN_STORAGE_BUCKET_H_

#include <cstdint>
#include <memory>
#include <string>

#include "../storage/wait_limit.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace repotxn::storage {

struct BucketObject {
  std::string name;
  int64_t size = 0;
  absl::Time modified;  // By the bucket's clock. S3 reports when a multipart upload began.
};

// An object that is being written. Its memory does not grow with the object. Destroying it before
// Finish() has succeeded abandons it.
class BucketUpload {
 public:
  virtual ~BucketUpload() = default;
  virtual absl::Status Append(absl::string_view bytes) = 0;
  virtual absl::Status Finish() = 0;
};

class Bucket {
 public:
  using Sink = absl::FunctionRef<absl::Status(absl::string_view bytes)>;
  using Visitor = absl::FunctionRef<absl::Status(const BucketObject& object)>;

  virtual ~Bucket() = default;

  // Identifies the bucket in messages, such as "s3://NAME/PREFIX".
  virtual std::string url() const = 0;

  virtual absl::StatusOr<std::unique_ptr<BucketUpload>> Put(absl::string_view name,
                                                            const CancellationToken& cancel) = 0;
  // Passes `size` bytes from `offset` to `sink`, in order, each once and on the calling thread. A
  // large range is fetched over several connections, in bounded memory. An error of `sink` ends the
  // call and is returned. kOutOfRange: the object ends before the range does.
  virtual absl::Status Get(absl::string_view name, int64_t offset, int64_t size, Sink sink,
                           const CancellationToken& cancel) = 0;
  // Visits the objects whose names begin with `prefix`, in no particular order. `visit` may use the
  // bucket; its error ends the call and is returned.
  virtual absl::Status List(absl::string_view prefix, Visitor visit,
                            const CancellationToken& cancel) = 0;
  // An absent object is no error.
  virtual absl::Status Delete(absl::string_view name, const CancellationToken& cancel) = 0;
  // Frees the space of unfinished uploads below `prefix` that began before `before`. One that is
  // still running fails.
  virtual absl::Status DeleteAbandonedUploads(absl::string_view /*prefix*/, absl::Time /*before*/,
                                              const CancellationToken& /*cancel*/) {
    return absl::OkStatus();
  }
};

struct BucketOptions {
  // For s3://, the URL of the service. Empty: that of SetDefaultBucketEndpoint(), then
  // AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL and the AWS configuration file, and lastly Amazon's.
  std::string endpoint{};
  // How long a call goes on without progress, including its retries.
  absl::Duration patience = absl::Seconds(10);
};

// Whether `text` has the form SCHEME://..., and is thus not meant as a path. That includes near
// misses such as s3:/NAME, which OpenBucket() refuses. A path like them needs "./" in front.
bool IsBucketUrl(absl::string_view text);

// Opens file:///DIRECTORY, or s3://NAME/PREFIX after EnableS3(). Sends no request.
// Errors: kInvalidArgument a malformed URL; kUnimplemented an unknown scheme; kFailedPrecondition
// no credentials.
absl::StatusOr<std::shared_ptr<Bucket>> OpenBucket(absl::string_view url,
                                                   const BucketOptions& options = {});

// Sets the endpoint of the buckets that this process opens later without one, such as those of
// backups. Thread-safe.
void SetDefaultBucketEndpoint(std::string endpoint);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_BUCKET_H_
