#include "server/daemon/http/read_ahead.h"

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "absl/time/clock.h"
#include "storage/base/check.h"
#include "storage/os/temporary_file.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

constexpr size_t kReadAheadMemoryBytes = 256 << 10;
// Left free for the store, beyond the room that the body needs again as a pack.
constexpr int64_t kReadAheadSpareBytes = 64 << 20;
constexpr absl::Duration kReadAheadPause = absl::Milliseconds(50);

// The order of the bytes is: the file, the memory, the rest of the source.
class EarlyBody {
 public:
  explicit EarlyBody(const BodyReader* source) : source_(source) {}

  bool has_ended() const { return end_.has_value(); }
  const std::string& memory() const { return memory_; }

  // Reads one more piece. Returns false if there is no room for it.
  bool Fill(const std::string& directory) {
    if (memory_.size() == kReadAheadMemoryBytes && !MoveToFile(directory)) return false;
    const size_t before = memory_.size();
    memory_.resize(kReadAheadMemoryBytes);
    const absl::StatusOr<size_t> size = (*source_)(absl::MakeSpan(memory_).subspan(before));
    memory_.resize(before + size.value_or(0));
    if (!size.ok() || *size == 0) end_ = size.status();
    return true;
  }

  absl::StatusOr<size_t> Read(absl::Span<char> out) {
    if (file_) {
      out = out.subspan(0, static_cast<size_t>(file_bytes_ - file_taken_));
      REPOTXN_RETURN_IF_ERROR(file_->ReadAt(file_taken_, out));
      file_taken_ += std::ssize(out);
      if (file_taken_ == file_bytes_) file_.reset();
      return out.size();
    }
    if (memory_taken_ < memory_.size()) {
      const size_t size = memory_.copy(out.data(), out.size(), memory_taken_);
      memory_taken_ += size;
      return size;
    }
    if (!end_) return (*source_)(out);
    REPOTXN_RETURN_IF_ERROR(*end_);
    return 0;
  }

 private:
  bool MoveToFile(const std::string& directory) {
    if (!file_) {
      auto created = storage::TemporaryFile::Create(directory, kReadAheadSpareBytes);
      if (!created.ok()) return false;
      file_.emplace(*std::move(created));
    }
    if (file_->FreeBytes().value_or(0) < file_bytes_ + kReadAheadSpareBytes ||
        !file_->WriteAt(file_bytes_, memory_).ok()) {
      if (file_bytes_ == 0) file_.reset();
      return false;
    }
    file_bytes_ += std::ssize(memory_);
    memory_.clear();
    return true;
  }

  const BodyReader* const source_;
  std::optional<storage::TemporaryFile> file_;  // Present only while it has unread bytes.
  int64_t file_bytes_ = 0;
  int64_t file_taken_ = 0;
  std::string memory_;
  size_t memory_taken_ = 0;
  std::optional<absl::Status> end_;  // How the source has ended.
};

}  // namespace

BodyReader ReadAhead(const BodyReader& body, const std::string& directory,
                     absl::FunctionRef<bool()> is_wanted) {
  const auto early = std::make_shared<EarlyBody>(&body);
  while (!early->has_ended() && is_wanted()) {
    if (!early->Fill(directory)) absl::SleepFor(kReadAheadPause);
  }
  return [early](absl::Span<char> out) { return early->Read(out); };
}

BodyReader PeekAtBody(const BodyReader& body, size_t bytes_max, std::string* start) {
  REPOTXN_DCHECK(bytes_max <= kReadAheadMemoryBytes);
  const auto early = std::make_shared<EarlyBody>(&body);
  while (!early->has_ended() && early->memory().size() < bytes_max) early->Fill(/*directory=*/"");
  *start = early->memory().substr(0, bytes_max);
  return [early](absl::Span<char> out) { return early->Read(out); };
}

}  // namespace repotxn::daemon
