#include "storage/s3/s3_address.h"

#include <curl/curl.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "storage/bucket/bucket_rules.h"

namespace repotxn::storage {
namespace {

// With the longest object name, a key stays within S3's 1,024 bytes.
constexpr size_t kS3PrefixBytesMax = 500;

bool IsAlphanumericOr(absl::string_view text, absl::string_view others) {
  return !text.empty() && std::all_of(text.begin(), text.end(), [&](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) || absl::StrContains(others, c);
  });
}

std::string PercentEncoded(absl::string_view text, absl::string_view kept) {
  std::string encoded;
  for (const char c : text) {
    if (IsAlphanumericOr({&c, 1}, kept)) {
      encoded.push_back(c);
    } else {
      absl::StrAppendFormat(&encoded, "%%%02X", static_cast<unsigned char>(c));
    }
  }
  return encoded;
}

bool IsS3Endpoint(absl::string_view endpoint) {
  const std::unique_ptr<CURLU, decltype(&curl_url_cleanup)> url(curl_url(), curl_url_cleanup);
  return (absl::StartsWithIgnoreCase(endpoint, "https://") ||
          absl::StartsWithIgnoreCase(endpoint, "http://")) &&
         IsAlphanumericOr(endpoint, "-._~:/[]") && !absl::StrContains(endpoint, "///") &&
         curl_url_set(url.get(), CURLUPART_URL, std::string(endpoint).c_str(), 0) == CURLUE_OK;
}

}  // namespace

absl::StatusOr<S3Address> ParseS3Address(absl::string_view location, absl::string_view endpoint,
                                         absl::string_view region) {
  const std::pair<absl::string_view, absl::string_view> parts =
      absl::StrSplit(location, absl::MaxSplits('/', 1));
  const auto [bucket, prefix] = parts;
  if (!IsAlphanumericOr(bucket, "-._") || !CheckObjectName(location).ok() ||
      prefix.size() > kS3PrefixBytesMax) {
    return absl::InvalidArgumentError(
        "expected s3://NAME/PREFIX, made of letters, digits, '.', '_' and '-'; the endpoint and "
        "the credentials are given separately");
  }
  if (!IsAlphanumericOr(region, "-_")) {
    return absl::InvalidArgumentError("the AWS region is not a name such as us-east-1");
  }
  S3Address address;
  address.url = absl::StrCat("s3://", location);
  if (!prefix.empty()) address.prefix = absl::StrCat(prefix, "/");

  if (endpoint.empty()) {
    const std::string host =
        absl::StrCat("s3.", region, ".amazonaws.com", absl::StartsWith(region, "cn-") ? ".cn" : "");
    // Amazon's wildcard certificate covers only a name that is a single DNS label.
    if (IsAlphanumericOr(bucket, "-") && bucket == absl::AsciiStrToLower(bucket)) {
      address.origin = absl::StrCat("https://", bucket, ".", host);
    } else {
      address.origin = absl::StrCat("https://", host);
      address.path = absl::StrCat("/", bucket);
    }
    return address;
  }
  while (absl::EndsWith(endpoint, "/")) endpoint.remove_suffix(1);
  if (!IsS3Endpoint(endpoint)) {
    return absl::InvalidArgumentError(
        "the bucket's endpoint must be https://HOST[:PORT] or http://HOST[:PORT], without "
        "credentials");
  }
  address.origin = std::string(endpoint.substr(0, endpoint.find('/', endpoint.find("//") + 2)));
  address.path = absl::StrCat(endpoint.substr(address.origin.size()), "/", bucket);
  return address;
}

std::string S3RequestUrl(const S3Address& address, absl::string_view name, const S3Query& query) {
  std::string path = address.path;
  if (!name.empty()) absl::StrAppend(&path, "/", address.prefix, name);
  std::string url = address.origin + (path.empty() ? "/" : PercentEncoded(path, "-._~/"));
  const char* separator = "?";
  for (const auto& [key, value] : query) {
    absl::StrAppend(&url, std::exchange(separator, "&"), key, "=", PercentEncoded(value, "-._~"));
  }
  return url;
}

}  // namespace repotxn::storage
