#include "services/repair/rebuild_mark.h"

#include <cstdint>
#include <string>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/scan/copy_walk.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"

namespace repotxn::txn {
namespace {

std::string RebuildMarkKey() { return absl::StrCat(kLocalBackupPrefix, "rebuilt"); }

}  // namespace

void PutRebuildMark(const RebuildMark& mark, storage::MetadataBatch* batch) {
  batch->Put(RebuildMarkKey(), WithVersion(mark.lsn, absl::StrCat(absl::ToUnixNanos(mark.time))));
}

absl::StatusOr<std::optional<RebuildMark>> ReadRebuildMark(storage::MetadataStore& metadata) {
  const auto stored = metadata.Get(RebuildMarkKey());
  if (absl::IsNotFound(stored.status())) return std::nullopt;
  REPOTXN_RETURN_IF_ERROR(stored.status());
  REPOTXN_ASSIGN_OR_RETURN(const auto versioned, SplitVersion(*stored));
  int64_t nanoseconds = 0;
  if (!absl::SimpleAtoi(versioned.second, &nanoseconds)) {
    return absl::DataLossError("malformed time of the last rebuild of the catalogue");
  }
  return RebuildMark{versioned.first, absl::FromUnixNanos(nanoseconds)};
}

}  // namespace repotxn::txn
