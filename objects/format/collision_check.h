// Checks that libgit2, which hashes objects in this process, detects SHA-1 collision attacks. It
// does by default, but can be built with the plain SHA-1 of a TLS library. Thread-safe.
#ifndef REPOTXN_OBJECTS_FORMAT_COLLISION_CHECK_H_
#define REPOTXN_OBJECTS_FORMAT_COLLISION_CHECK_H_

#include "absl/status/status.h"

namespace repotxn::objects {

// Whether the library to which the string literal `literal` belongs has libgit2's detection.
bool LibraryDetectsCollisions(const char* literal);

// kFailedPrecondition unless the libgit2 that is loaded has it.
absl::Status CheckCollisionsAreDetected();

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_FORMAT_COLLISION_CHECK_H_
