#include "objects/format/collision_check.h"

#include <git2.h>
#include <link.h>

#include <algorithm>
#include <cstdint>
#include <string>

namespace repotxn::objects {
namespace {

struct LoadedSegment {
  const char* inside = nullptr;
  size_t offset = 0;  // of `inside`
  size_t size = 0;    // zero until it is found
};

int FindLoadedSegment(dl_phdr_info* library, size_t /*size*/, void* argument) {
  auto* const segment = static_cast<LoadedSegment*>(argument);
  for (int i = 0; i < library->dlpi_phnum; ++i) {
    const auto& header = library->dlpi_phdr[i];
    const size_t offset =
        reinterpret_cast<uintptr_t>(segment->inside) - (library->dlpi_addr + header.p_vaddr);
    if (header.p_type != PT_LOAD || offset >= header.p_filesz) continue;
    segment->offset = offset;
    segment->size = header.p_filesz;
    return 1;
  }
  return 0;
}

// A segment of an instrumented program has poisoned gaps between its variables, which
// AddressSanitizer would report in memmem().
__attribute__((no_sanitize("address"))) bool SegmentContains(const LoadedSegment& segment,
                                                             const char* text, size_t size) {
  const char* const start = segment.inside - segment.offset;
  for (size_t at = 0; at + size <= segment.size; ++at) {
    size_t same = 0;
    while (same < size && start[at + same] == text[same]) ++same;
    if (same == size) return true;
  }
  return false;
}

}  // namespace

// Hashing a known collision would prove nothing: libgit2 puts an object header in front of the
// data, and no collision with such a header is known. Before 1.9 it cannot name its implementation
// either. But only the implementation that detects attacks has the error message for one.
bool LibraryDetectsCollisions(const char* literal) {
  LoadedSegment segment{literal};
  if (dl_iterate_phdr(FindLoadedSegment, &segment) == 0) return false;
  // If libgit2 is linked statically, our own copy of the message is in the same segment.
  std::string message = "SHA1_collision_attack_detected";
  std::ranges::replace(message, '_', ' ');
  return SegmentContains(segment, message.data(), message.size());
}

absl::Status CheckCollisionsAreDetected() {
  static const bool kIsDetected = LibraryDetectsCollisions(git_object_type2string(GIT_OBJECT_BLOB));
  if (kIsDetected) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "libgit2 was built without SHA-1 collision detection, so a forged object could pass: "
      "expected a libgit2 with its default SHA-1 implementation");
}

}  // namespace repotxn::objects
