// How a repository stores its refs. Thread-safe.
#ifndef REPOTXN_STORAGE_REF_FORMAT_H_
#define REPOTXN_STORAGE_REF_FORMAT_H_

#include <cstdint>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn {

// The values are stored in the log.
enum class RefFormat : uint8_t { kFiles = 1, kReftable = 2 };

// "files" or "reftable", as in Git's `extensions.refStorage`.
absl::string_view RefFormatName(RefFormat format);
// kInvalidArgument for any other name.
absl::StatusOr<RefFormat> ParseRefFormat(absl::string_view name);
// kInvalidArgument for a value that is none of the enumerators.
absl::Status CheckIsRefFormat(RefFormat format);

}  // namespace repotxn

#endif  // REPOTXN_STORAGE_REF_FORMAT_H_
