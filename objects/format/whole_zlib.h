// Inflates and deflates zlib streams that are in memory whole, with libdeflate, which is several
// times faster than zlib.
//
// libdeflate accepts a few irregular streams that zlib, and so Git, rejects. Use ZlibStream to
// decide whether a stream may be stored.
//
// Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_WHOLE_ZLIB_H_
#define REPOTXN_OBJECTS_WHOLE_ZLIB_H_

#include <cstddef>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"

namespace repotxn::objects {

// Inflates the stream at the start of `input`. Returns nothing unless it ends within `input`, has a
// valid checksum and yields exactly `size` bytes. Allocates `size` bytes first. Sets `*used` to the
// length of the stream.
std::optional<std::string> InflateWhole(absl::string_view input, size_t size, size_t* used);

// Compression levels. The usual one is Git's default.
enum class Effort { kFastest = 1, kUsual = 6 };

// Appends `bytes` to `out` as one stream. Returns false if memory runs out.
bool AppendDeflated(absl::string_view bytes, std::string* out, Effort effort = Effort::kFastest);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_WHOLE_ZLIB_H_
