#include "storage/ref_format.h"

namespace repotxn {

absl::string_view RefFormatName(RefFormat format) {
  return format == RefFormat::kReftable ? "reftable" : "files";
}

absl::StatusOr<RefFormat> ParseRefFormat(absl::string_view name) {
  for (const RefFormat format : {RefFormat::kFiles, RefFormat::kReftable}) {
    if (name == RefFormatName(format)) return format;
  }
  return CheckIsRefFormat(RefFormat{});
}

absl::Status CheckIsRefFormat(RefFormat format) {
  if (format == RefFormat::kFiles || format == RefFormat::kReftable) return absl::OkStatus();
  return absl::InvalidArgumentError("invalid ref format: expected files or reftable");
}

}  // namespace repotxn
