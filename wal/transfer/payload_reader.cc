#include "wal/transfer/payload_reader.h"

#include <algorithm>
#include <utility>

#include "storage/status_macros.h"

namespace repotxn::wal {

absl::Status PayloadReader::OpenFirst() {
  const PayloadFile& file = rests_[first_].file;
  REPOTXN_ASSIGN_OR_RETURN(file_, file_system_->OpenForRead(store_->path(id_, file.index)));
  REPOTXN_ASSIGN_OR_RETURN(const int64_t size, file_->Size());
  return size == file.size ? absl::OkStatus()
                           : absl::DataLossError("payload file does not have the declared size");
}

absl::StatusOr<std::string> PayloadReader::Next() {
  std::string chunk;
  while (first_ < rests_.size() && chunk.size() < kPeerChunkBytesMax) {
    PayloadRest& rest = rests_[first_];
    if (file_ == nullptr) {
      const absl::Status opened = OpenFirst();
      // What comes before a file that fails is good: it goes out first.
      if (!opened.ok()) file_ = nullptr;
      if (!opened.ok() && !chunk.empty()) return chunk;
      REPOTXN_RETURN_IF_ERROR(opened);
    }
    const size_t before = chunk.size();
    const size_t wanted = static_cast<size_t>(
        std::min<int64_t>(rest.bytes(), static_cast<int64_t>(kPeerChunkBytesMax - before)));
    chunk.resize(before + wanted);
    REPOTXN_ASSIGN_OR_RETURN(const size_t read,
                             file_->ReadAt(rest.offset, absl::Span<char>(&chunk[before], wanted)));
    if (read != wanted) return absl::DataLossError("payload file was truncated while being read");
    rest.offset += static_cast<int64_t>(read);
    if (rest.bytes() > 0) continue;
    file_ = nullptr;
    ++first_;
  }
  return chunk;
}

}  // namespace repotxn::wal
