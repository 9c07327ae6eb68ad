#include "storage/s3/s3_client.h"

#include <utility>

#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/base/clean_text.h"
#include "storage/status_macros.h"

namespace repotxn::storage {
namespace {

constexpr size_t kIdleMultiHandlesMax = 16;

}  // namespace

absl::StatusOr<std::unique_ptr<S3Client>> S3Client::Open(absl::string_view location,
                                                         const BucketOptions& options,
                                                         AwsVariables variables) {
  // This waits for the first bucket, so that programs without one do not pay for it.
  static const CURLcode initialized = curl_global_init(CURL_GLOBAL_DEFAULT);
  if (initialized != CURLE_OK) {
    return absl::UnavailableError(absl::StrCat("libcurl: ", curl_easy_strerror(initialized)));
  }
  if (options.patience <= absl::ZeroDuration()) {
    return absl::InvalidArgumentError("the patience with a bucket must be positive");
  }
  // A malformed URL is reported even if there are no credentials.
  REPOTXN_RETURN_IF_ERROR(ParseS3Address(location, options.endpoint, "any").status());
  REPOTXN_ASSIGN_OR_RETURN(AwsSettings settings, LoadAwsSettings(variables));
  if (!options.endpoint.empty()) settings.endpoint = options.endpoint;
  REPOTXN_ASSIGN_OR_RETURN(S3Address address,
                           ParseS3Address(location, settings.endpoint, settings.region));
  return absl::WrapUnique(new S3Client(std::move(address), std::move(variables),
                                       std::move(settings), options.patience));
}

S3Client::S3Client(S3Address address, AwsVariables variables, AwsSettings settings,
                   absl::Duration patience)
    : address_(std::move(address)),
      variables_(std::move(variables)),
      settings_(std::move(settings)),
      patience_(patience),
      credentials_(settings_.credentials) {}

AwsCredentials S3Client::CurrentCredentials() {
  if (!settings_.credentials_are_in_file) return settings_.credentials;
  const absl::StatusOr<AwsSettings> current = LoadAwsSettings(variables_);
  const MutexLock lock(&mutex_);
  if (current.ok()) credentials_ = current->credentials;
  return credentials_;
}

S3Client::Connections S3Client::TakeConnections() {
  {
    const MutexLock lock(&mutex_);
    if (!idle_.empty()) {
      Connections latest = std::move(idle_.back());
      idle_.pop_back();
      return latest;
    }
  }
  Connections fresh(curl_multi_init(), curl_multi_cleanup);
  // By default, the cache shrinks as the transfers of a download end.
  curl_multi_setopt(fresh.get(), CURLMOPT_MAXCONNECTS, static_cast<long>(kS3ConnectionsPerCall));
  return fresh;
}

void S3Client::ReturnConnections(Connections connections) {
  const MutexLock lock(&mutex_);
  if (connections != nullptr && idle_.size() < kIdleMultiHandlesMax) {
    idle_.push_back(std::move(connections));
  }
}

absl::Status S3Client::Located(absl::string_view name, const absl::Status& error) const {
  REPOTXN_DCHECK(!error.ok());
  return {error.code(), absl::StrCat(address_.url, name.empty() ? "" : "/", name, " at ",
                                     address_.origin, ": ", CleanLine(error.message(), 400))};
}

}  // namespace repotxn::storage
