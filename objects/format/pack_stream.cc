#include "objects/format/pack_stream.h"

#include "objects/format/pack_file.h"

namespace repotxn::objects {

PackStream::PackStream(ObjectFormat format) : trailer_bytes_(ObjectIdBytes(format)), hash_(format) {}

void PackStream::Add(absl::string_view bytes) {
  bytes_ += static_cast<int64_t>(bytes.size());
  if (bytes.size() >= trailer_bytes_) {
    hash_.Add(tail_);
    hash_.Add(bytes.substr(0, bytes.size() - trailer_bytes_));
    const absl::string_view last = bytes.substr(bytes.size() - trailer_bytes_);
    tail_.assign(last.data(), last.size());
    return;
  }
  tail_.append(bytes.data(), bytes.size());
  if (tail_.size() <= trailer_bytes_) return;
  const size_t surplus = tail_.size() - trailer_bytes_;
  hash_.Add(absl::string_view(tail_.data(), surplus));
  tail_.erase(0, surplus);
}

bool PackStream::EndsInItsTrailer() const {
  if (bytes_ < kPackHeaderBytes + static_cast<int64_t>(trailer_bytes_)) return false;
  const auto digest = hash_.Digest();
  return digest.ok() && *digest == tail_;
}

}  // namespace repotxn::objects
