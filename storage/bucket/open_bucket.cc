#include "storage/bucket/open_bucket.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "storage/base/sync.h"
#include "storage/bucket/directory_bucket.h"

namespace repotxn::storage {
namespace {

struct BucketDefaults {
  std::atomic<S3Opener> open_s3 = nullptr;
  Mutex mutex{MutexRank::kInnermost};
  std::string endpoint ABSL_GUARDED_BY(mutex);
};

BucketDefaults& TheBucketDefaults() {
  static auto* const defaults = new BucketDefaults;
  return *defaults;
}

bool HasScheme(absl::string_view text, absl::string_view separator) {
  const absl::string_view scheme = text.substr(0, text.find(separator));
  return !scheme.empty() && scheme.size() < text.size() &&
         std::all_of(scheme.begin(), scheme.end(), absl::ascii_isalnum);
}

}  // namespace

bool IsBucketUrl(absl::string_view text) {
  // As a path, a mistyped URL would put backups on the disk that they are to protect.
  for (const absl::string_view start : {"s3:", "s3;", "s3//"}) {
    if (absl::StartsWithIgnoreCase(absl::StripLeadingAsciiWhitespace(text), start)) return true;
  }
  return HasScheme(text, ":/");
}

absl::StatusOr<std::shared_ptr<Bucket>> OpenBucket(absl::string_view url,
                                                   const BucketOptions& options) {
  // No message repeats the URL, since a mistaken one may hold a password.
  constexpr absl::string_view kForms = "a bucket is s3://NAME/PREFIX or file:///DIRECTORY";
  if (!HasScheme(url, "://")) return absl::InvalidArgumentError(kForms);
  const std::string scheme = absl::AsciiStrToLower(url.substr(0, url.find(':')));
  absl::string_view location = url.substr(scheme.size() + 3);
  while (location.size() > 1 && location.back() == '/') location.remove_suffix(1);

  if (scheme == "file") {
    if (!absl::StartsWith(location, "/") || absl::StrContains(location, '\0')) {
      return absl::InvalidArgumentError("file:// needs an absolute path, as in file:///DIRECTORY");
    }
    return NewHostDirectoryBucket(std::string(location));
  }
  if (scheme != "s3") {
    return absl::UnimplementedError(absl::StrCat(scheme, ":// is not supported; ", kForms));
  }
  const S3Opener open_s3 = TheBucketDefaults().open_s3.load();
  if (open_s3 == nullptr) {
    return absl::UnimplementedError(
        "this program has no S3 support: it was built without REPOTXN_S3, or does not call "
        "EnableS3()");
  }
  BucketOptions completed = options;
  if (completed.endpoint.empty()) completed.endpoint = DefaultBucketEndpoint();
  return open_s3(location, completed);
}

std::string DefaultBucketEndpoint() {
  BucketDefaults& defaults = TheBucketDefaults();
  const MutexLock lock(&defaults.mutex);
  return defaults.endpoint;
}

void SetDefaultBucketEndpoint(std::string endpoint) {
  BucketDefaults& defaults = TheBucketDefaults();
  const MutexLock lock(&defaults.mutex);
  defaults.endpoint = std::move(endpoint);
}

void SetS3Opener(S3Opener opener) { TheBucketDefaults().open_s3.store(opener); }

}  // namespace repotxn::storage
