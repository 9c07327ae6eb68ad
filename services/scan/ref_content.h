// The refs of a repository as bytes that do not depend on how its directory arranges them: private
// to txn/. Nodes compare and exchange them from format level 3 on.
//
//   content = format LF *(name SP value LF)        sorted by name, so HEAD is first
//   value   = "ref: " target / hex [SP peeled-hex]
//
// Thread-safe.
#ifndef REPOTXN_TXN_MAINTENANCE_REF_CONTENT_H_
#define REPOTXN_TXN_MAINTENANCE_REF_CONTENT_H_

#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "refs/ref_backend.h"

namespace repotxn::txn {

// Reads the directory, without a lock. kDataLoss if a ref is damaged or HEAD is missing; otherwise
// the errors of the file system.
absl::StatusOr<std::string> ReadRefContent(storage::FileSystem& fs,
                                           const storage::StorePath& repository,
                                           ObjectFormat format);

// Both return kDataLoss for malformed content, the second possibly after some visits.
absl::StatusOr<const refs::RefBackend*> BackendOfRefContent(absl::string_view content);
absl::Status VisitRefContent(
    absl::string_view content, ObjectFormat format,
    absl::FunctionRef<void(absl::string_view name, const refs::RefValue& value)> visit);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_MAINTENANCE_REF_CONTENT_H_
