#include "storage/kv/rocksdb_status.h"

#include <cerrno>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "rocksdb/io_status.h"
#include "rocksdb/status.h"
#include "storage/base/errno_status.h"
#include "storage/base/status_payload.h"

namespace repotxn::storage {
namespace {

thread_local absl::Status* watched_failure = nullptr;

absl::StatusCode CodeOf(const rocksdb::Status& status) {
  switch (status.code()) {
    case rocksdb::Status::kNotFound:
      return absl::StatusCode::kNotFound;
    case rocksdb::Status::kCorruption:
      return absl::StatusCode::kDataLoss;
    case rocksdb::Status::kNotSupported:
      return absl::StatusCode::kUnimplemented;
    case rocksdb::Status::kInvalidArgument:
      return absl::StatusCode::kInternal;
    default:
      return absl::StatusCode::kUnavailable;
  }
}

}  // namespace

absl::Status FromRocksdb(const rocksdb::Status& status, absl::string_view operation) {
  if (status.ok()) return absl::OkStatus();
  if (status.IsNoSpace()) return ErrnoStatus(ENOSPC, operation);
  return absl::Status(CodeOf(status), absl::StrCat(operation, ": ", status.ToString()));
}

rocksdb::IOStatus ToRocksdb(const absl::Status& status) {
  if (status.ok()) return rocksdb::IOStatus::OK();
  if (watched_failure != nullptr && !absl::IsNotFound(status)) *watched_failure = status;
  const std::string message(status.message());
  switch (status.code()) {
    case absl::StatusCode::kNotFound:
      return rocksdb::IOStatus::PathNotFound(message);
    case absl::StatusCode::kResourceExhausted:
      if (ErrnoOf(status) == 0 || IsOutOfSpace(status)) return rocksdb::IOStatus::NoSpace(message);
      [[fallthrough]];
    default:
      return rocksdb::IOStatus::IOError(message);
  }
}

FileFailureWatch::FileFailureWatch() : outer_(std::exchange(watched_failure, &failure_)) {}

FileFailureWatch::~FileFailureWatch() { watched_failure = outer_; }

absl::Status FileFailureWatch::Explain(const rocksdb::Status& status,
                                       absl::string_view operation) const {
  if (status.ok() || status.IsNotFound() || status.IsNoSpace() || failure_.ok())
    return FromRocksdb(status, operation);
  const absl::StatusCode code =
      absl::IsResourceExhausted(failure_) ? failure_.code() : absl::StatusCode::kUnavailable;
  return WithPayloadsOf({code, absl::StrCat(operation, ": ", failure_.message())}, failure_);
}

}  // namespace repotxn::storage
