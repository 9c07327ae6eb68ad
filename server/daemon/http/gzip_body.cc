#include "server/daemon/http/gzip_body.h"

#include <zlib.h>

#include <algorithm>
#include <array>
#include <memory>
#include <new>
#include <utility>

#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

class GzipReader {
 public:
  GzipReader(BodyReader compressed, int64_t bytes_max)
      : compressed_(std::move(compressed)), bytes_left_(bytes_max) {
    constexpr int kGzipOrZlibHeader = 32;
    if (inflateInit2(&stream_, MAX_WBITS + kGzipOrZlibHeader) != Z_OK) throw std::bad_alloc();
  }
  ~GzipReader() { inflateEnd(&stream_); }
  GzipReader(const GzipReader&) = delete;
  GzipReader& operator=(const GzipReader&) = delete;

  absl::StatusOr<size_t> Read(absl::Span<char> out) {
    const auto room = static_cast<uInt>(std::min<size_t>(out.size(), 1 << 20));
    stream_.next_out = reinterpret_cast<Bytef*>(out.data());
    stream_.avail_out = room;
    while (room > 0 && stream_.avail_out == room) {
      if (stream_.avail_in == 0 && !has_pending_output_) {
        REPOTXN_ASSIGN_OR_RETURN(const size_t size, compressed_(absl::MakeSpan(input_)));
        if (size == 0 && is_in_member_) return Malformed();
        if (size == 0) return 0;
        stream_.next_in = reinterpret_cast<Bytef*>(input_.data());
        stream_.avail_in = static_cast<uInt>(size);
      }
      const int result = inflate(&stream_, Z_NO_FLUSH);
      if (result != Z_OK && result != Z_STREAM_END && result != Z_BUF_ERROR) return Malformed();
      is_in_member_ = result != Z_STREAM_END;
      has_pending_output_ = is_in_member_ && stream_.avail_out == 0;
      if (!is_in_member_) inflateReset(&stream_);  // Another member may follow.
    }
    bytes_left_ -= room - stream_.avail_out;
    if (bytes_left_ < 0) return absl::ResourceExhaustedError("the body is too large");
    return room - stream_.avail_out;
  }

 private:
  static absl::Status Malformed() {
    return absl::InvalidArgumentError("invalid request body: expected complete gzip data");
  }

  const BodyReader compressed_;
  int64_t bytes_left_;
  z_stream stream_ = {};
  std::array<char, 16 << 10> input_ = {};
  bool is_in_member_ = false;
  bool has_pending_output_ = false;
};

}  // namespace

BodyReader GzipBody(BodyReader compressed, int64_t bytes_max) {
  return [reader = std::make_shared<GzipReader>(std::move(compressed), bytes_max)](
             absl::Span<char> out) { return reader->Read(out); };
}

}  // namespace repotxn::daemon
