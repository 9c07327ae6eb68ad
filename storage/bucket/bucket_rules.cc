#include "storage/bucket/bucket_rules.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "storage/base/status_payload.h"

namespace repotxn::storage {
namespace {

constexpr absl::string_view kCredentialsPayload = "repotxn/bucket-credentials";
constexpr size_t kObjectNameBytesMax = 512;
constexpr size_t kObjectPartBytesMax = 200;

bool IsObjectCharacter(char c) {
  return absl::ascii_isalnum(static_cast<unsigned char>(c)) || c == '.' || c == '_' || c == '-' ||
         c == '@';
}

bool IsObjectPart(absl::string_view part) {
  return !part.empty() && part.size() <= kObjectPartBytesMax && part != "." && part != ".." &&
         std::all_of(part.begin(), part.end(), IsObjectCharacter);
}

bool IsObjectName(absl::string_view name) {
  const auto parts = absl::StrSplit(name, '/');
  return !name.empty() && name.size() <= kObjectNameBytesMax &&
         std::all_of(parts.begin(), parts.end(), IsObjectPart);
}

}  // namespace

absl::Status CheckObjectName(absl::string_view name) {
  if (IsObjectName(name)) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      "'", absl::CHexEscape(name.substr(0, kObjectNameBytesMax)), "' is not a valid object name"));
}

absl::Status CheckObjectPrefix(absl::string_view prefix) {
  return IsObjectName(absl::StrCat(prefix, "a")) ? absl::OkStatus() : CheckObjectName(prefix);
}

absl::Status CheckObjectRange(absl::string_view name, int64_t offset, int64_t size) {
  if (offset < 0 || size < 0 || size > std::numeric_limits<int64_t>::max() - offset) {
    return absl::InvalidArgumentError(
        absl::StrCat(size, " bytes at offset ", offset, " are not a valid range"));
  }
  return CheckObjectName(name);
}

absl::Status CheckNotCancelled(const CancellationToken& cancel) {
  return cancel.stop_requested() ? absl::CancelledError("the request to the bucket was cancelled")
                                 : absl::OkStatus();
}

absl::Status NoSuchObjectError(absl::string_view url, absl::string_view name) {
  return absl::NotFoundError(absl::StrCat(url, " has no object ", name));
}

absl::Status ObjectTooShortError(absl::string_view url, absl::string_view name, int64_t end) {
  return absl::OutOfRangeError(absl::StrCat(url, ": ", name, " has fewer than ", end, " bytes"));
}

absl::Status UploadEndedError() { return absl::InvalidArgumentError("the upload has ended"); }

absl::Status BlameCredentials(absl::Status status) {
  return WithFields(std::move(status), kCredentialsPayload, {{"refused", "credentials"}});
}

bool BlamesCredentials(const absl::Status& status) {
  return status.GetPayload(kCredentialsPayload).has_value();
}

}  // namespace repotxn::storage
