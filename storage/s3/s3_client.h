// What the calls on one bucket share: its address, its credentials and idle connections.
//
// Thread-safe.
#ifndef REPOTXN_STORAGE_S3_S3_CLIENT_H_
#define REPOTXN_STORAGE_S3_S3_CLIENT_H_

#include <curl/curl.h>

#include <memory>
#include <string>
#include <vector>

#include "storage/base/sync.h"
#include "storage/bucket.h"
#include "storage/s3/aws_settings.h"
#include "storage/s3/s3_address.h"

namespace repotxn::storage {

// The number of requests that one call has under way, at most.
inline constexpr size_t kS3ConnectionsPerCall = 4;

class S3Client {
 public:
  // A multi handle owns the connections of its transfers. One thread may use it at a time.
  using Connections = std::unique_ptr<CURLM, decltype(&curl_multi_cleanup)>;

  // Has the errors of OpenBucket().
  static absl::StatusOr<std::unique_ptr<S3Client>> Open(absl::string_view location,
                                                        const BucketOptions& options,
                                                        AwsVariables variables);

  const S3Address& address() const { return address_; }
  const std::string& region() const { return settings_.region; }
  const std::string& ca_bundle() const { return settings_.ca_bundle; }
  absl::Duration patience() const { return patience_; }

  // Reads their file again, if they come from one. While it is unusable, the last ones stay.
  AwsCredentials CurrentCredentials();

  // Null if memory has run out.
  Connections TakeConnections();
  void ReturnConnections(Connections connections);

  // Puts the bucket and the object `name`, which may be empty, before the message of an error.
  absl::Status Located(absl::string_view name, const absl::Status& error) const;

 private:
  S3Client(S3Address address, AwsVariables variables, AwsSettings settings,
           absl::Duration patience);

  const S3Address address_;
  const AwsVariables variables_;
  const AwsSettings settings_;
  const absl::Duration patience_;
  Mutex mutex_{MutexRank::kInnermost};
  AwsCredentials credentials_ ABSL_GUARDED_BY(mutex_);
  std::vector<Connections> idle_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_S3_S3_CLIENT_H_
