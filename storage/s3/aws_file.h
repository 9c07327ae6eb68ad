// Parses ~/.aws/credentials and ~/.aws/config.
#ifndef REPOTXN_STORAGE_S3_AWS_FILE_H_
#define REPOTXN_STORAGE_S3_AWS_FILE_H_

#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::storage {

// Keys are in lower case. One that is indented below "s3 =" becomes "s3.KEY". No value is empty.
using AwsSection = std::map<std::string, std::string>;
// The sections by title, such as "profile default" or "services local". The titles [NAME] and
// [profile NAME] both become the latter.
using AwsFile = std::map<std::string, AwsSection>;

// kInvalidArgument gives the number of a line, but never its text, which may be a secret.
absl::StatusOr<AwsFile> ParseAwsFile(absl::string_view bytes);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_S3_AWS_FILE_H_
