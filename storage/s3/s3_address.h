// Where the requests for a bucket go.
#ifndef REPOTXN_STORAGE_S3_S3_ADDRESS_H_
#define REPOTXN_STORAGE_S3_S3_ADDRESS_H_

#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::storage {

using S3Query = std::map<std::string, std::string>;

struct S3Address {
  std::string url;     // s3://NAME/PREFIX
  std::string origin;  // SCHEME://HOST[:PORT]
  std::string path;    // That of the bucket, without a final slash. Empty if the host names it.
  std::string prefix;  // Of every key. It is empty or ends in a slash.
};

// `location` is NAME[/PREFIX], and an empty `endpoint` means Amazon's. kInvalidArgument repeats
// neither, since a mistaken one may hold a password.
absl::StatusOr<S3Address> ParseS3Address(absl::string_view location, absl::string_view endpoint,
                                         absl::string_view region);

// The URL of the object `name`, or of the bucket if that is empty. It has the canonical form of
// Signature Version 4, because libcurl 7.88 signs a URL as it stands.
std::string S3RequestUrl(const S3Address& address, absl::string_view name, const S3Query& query);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_S3_S3_ADDRESS_H_
