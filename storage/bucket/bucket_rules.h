// The checks and errors that all implementations of Bucket share.
#ifndef REPOTXN_STORAGE_BUCKET_BUCKET_RULES_H_
#define REPOTXN_STORAGE_BUCKET_BUCKET_RULES_H_

#include <cstdint>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "storage/wait_limit.h"

namespace repotxn::storage {

// These return kInvalidArgument. A name has at most 512 bytes and each part 200, which leaves room
// for a prefix in an S3 key and for a suffix in a file name. No part is empty, "." or "..".
absl::Status CheckObjectName(absl::string_view name);
absl::Status CheckObjectPrefix(absl::string_view prefix);  // Any beginning of a name, even "".
absl::Status CheckObjectRange(absl::string_view name, int64_t offset, int64_t size);

absl::Status CheckNotCancelled(const CancellationToken& cancel);

absl::Status NoSuchObjectError(absl::string_view url, absl::string_view name);
absl::Status ObjectTooShortError(absl::string_view url, absl::string_view name, int64_t end);
absl::Status UploadEndedError();

// Marks a kPermissionDenied that is known to concern the credentials, and not one object.
absl::Status BlameCredentials(absl::Status status);
bool BlamesCredentials(const absl::Status& status);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_BUCKET_BUCKET_RULES_H_
