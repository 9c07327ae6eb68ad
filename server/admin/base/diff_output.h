// Parses what `git diff-tree -r -z --raw --numstat [--patch]` prints. Pure and thread-safe.
#ifndef REPOTXN_ADMIN_BASE_DIFF_OUTPUT_H_
#define REPOTXN_ADMIN_BASE_DIFF_OUTPUT_H_

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "server/admin/base/call.h"

namespace repotxn::admin {

// Returns the list `files` of the route `diff`, and leaves the patch in `*output`. kInternal if the
// output has another form.
absl::StatusOr<Json> TakeChangedFiles(absl::string_view* output);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_BASE_DIFF_OUTPUT_H_
