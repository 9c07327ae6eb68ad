#include "storage/base/errno_status.h"

#include <cerrno>
#include <cstring>
#include <string>

#include "absl/strings/cord.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "storage/base/status_payload.h"

namespace repotxn::storage {
namespace {

constexpr absl::string_view kBeforeSyncPayload = "repotxn/before-sync";
constexpr absl::string_view kErrnoPayload = "repotxn/errno";

std::string ErrnoName(int error) {
  const char* name = strerrorname_np(error);
  return name != nullptr ? std::string(name) : absl::StrCat("errno ", error);
}

absl::Status WithErrno(int error, absl::string_view message) {
  absl::Status status(ErrnoCode(error), message);
  SetPayloadText(status, kErrnoPayload, absl::StrCat(error));
  return status;
}

}  // namespace

absl::StatusCode ErrnoCode(int error) {
  switch (error) {
    case ENOENT:
      return absl::StatusCode::kNotFound;
    case EEXIST:
      return absl::StatusCode::kAlreadyExists;
    case ENOSPC:
    case EDQUOT:
    case EMFILE:
    case ENFILE:
    case EMLINK:
      return absl::StatusCode::kResourceExhausted;
    case ENOTEMPTY:
    case ENOTDIR:
    case EISDIR:
    case EXDEV:
      return absl::StatusCode::kFailedPrecondition;
    case ELOOP:
    case ENAMETOOLONG:
      return absl::StatusCode::kInvalidArgument;
    case EACCES:
    case EPERM:
    case EROFS:
      return absl::StatusCode::kPermissionDenied;
    default:
      return absl::StatusCode::kUnavailable;
  }
}

absl::Status ErrnoStatus(int error, absl::string_view operation) {
  return WithErrno(error, absl::StrCat(operation, ": ", ErrnoName(error)));
}

absl::Status ErrnoStatus(int error, absl::string_view operation, const StorePath& path) {
  return WithErrno(
      error, absl::StrCat(operation, " \"", absl::CEscape(path.text()), "\": ", ErrnoName(error)));
}

int ErrnoOf(const absl::Status& status) {
  const absl::optional<absl::Cord> payload = status.GetPayload(kErrnoPayload);
  int error = 0;
  if (!payload.has_value() || !absl::SimpleAtoi(std::string(*payload), &error)) return 0;
  return error;
}

bool IsOutOfSpace(const absl::Status& status) {
  const int error = ErrnoOf(status);
  return error == ENOSPC || error == EDQUOT;
}

bool HasVanished(const absl::Status& status) {
  return absl::IsNotFound(status) || absl::IsFailedPrecondition(status);
}

bool IsUnusableFile(const absl::Status& status) {
  return HasVanished(status) || absl::IsInvalidArgument(status) || absl::IsOutOfRange(status);
}

absl::Status BeforeSync(absl::Status opened) {
  opened.SetPayload(kBeforeSyncPayload, absl::Cord());
  return opened;
}

bool IsFailedSync(const absl::Status& status) {
  if (status.GetPayload(kBeforeSyncPayload).has_value()) return false;
  const int error = ErrnoOf(status);
  return !status.ok() && error != EMFILE && error != ENFILE && error != ENOENT && error != ENOTDIR && error != EACCES;
}

}  // namespace repotxn::storage
