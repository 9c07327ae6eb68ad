// Finds credentials, the region and the endpoint where the AWS command line does. It runs no
// program and asks no metadata service.
#ifndef REPOTXN_STORAGE_S3_AWS_SETTINGS_H_
#define REPOTXN_STORAGE_S3_AWS_SETTINGS_H_

#include <map>
#include <string>

#include "absl/status/statusor.h"

namespace repotxn::storage {

// All three are printable ASCII, and thus safe in a header.
struct AwsCredentials {
  std::string access_key;
  std::string secret_key;
  std::string session_token;  // May be empty.

  friend bool operator==(const AwsCredentials&, const AwsCredentials&) = default;
};

struct AwsSettings {
  AwsCredentials credentials;
  bool credentials_are_in_file = false;
  std::string region;
  std::string endpoint;   // Empty for Amazon's.
  std::string ca_bundle;  // Empty for the system's.
};

using AwsVariables = std::map<std::string, std::string>;

// The AWS_* variables of this process, and its HOME.
AwsVariables ProcessAwsVariables();

// Reads the files that `variables` lead to. Every error is kFailedPrecondition. Thread-safe.
absl::StatusOr<AwsSettings> LoadAwsSettings(const AwsVariables& variables);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_S3_AWS_SETTINGS_H_
