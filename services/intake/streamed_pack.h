// Has Git write the pack of a repository stream. Thread-safe; a source is thread-compatible.
#ifndef REPOTXN_SERVICES_INTAKE_STREAMED_PACK_H_
#define REPOTXN_SERVICES_INTAKE_STREAMED_PACK_H_

#include <string>

#include "absl/status/statusor.h"
#include "objects/git_child.h"
#include "txn/object_staging.h"

namespace repotxn::txn {

// Starts `git pack-objects` with the further arguments of `command`, and with `input`. Returns
// once Git has found all objects. Destroying the source ends the child.
//
// Errors, also of the source: kDataLoss if an object is missing or Git cannot parse it;
// kUnavailable if Git was killed; those of objects::GitStream.
absl::StatusOr<ByteSource> OpenStreamedPack(objects::GitCommand command, std::string input);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_INTAKE_STREAMED_PACK_H_
