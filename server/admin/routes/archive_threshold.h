// `git archive` streams the files above core.bigFileThreshold without converting them, and loads
// all others into memory. This chooses the lowest threshold that still gives Git's usual bytes.
#ifndef REPOTXN_ADMIN_ROUTES_ARCHIVE_THRESHOLD_H_
#define REPOTXN_ADMIN_ROUTES_ARCHIVE_THRESHOLD_H_

#include <cstdint>
#include <vector>

#include "absl/status/statusor.h"
#include "server/admin/routes/shown_content.h"

namespace repotxn::admin {

// `files` are those of the archive above kLargeFileBytes. kResourceExhausted names one that is too
// large to convert.
absl::StatusOr<int64_t> ChooseArchiveThreshold(const ShownContent& shown, const ObjectId& commit,
                                               std::vector<LargeFile> files);

// False only if `files` and info/attributes can be read, and none mentions `export-subst`.
bool MayExpandPlaceholders(const ShownContent& shown, const AttributeFiles& files);

// A bound on Git's allocations for `files`, without which `export-subst` can make it expand a small
// file to any size. It also bounds the base of a delta, so other archives must not get it.
int64_t ArchiveAllocationBytesMax(const std::vector<LargeFile>& files);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_ROUTES_ARCHIVE_THRESHOLD_H_
