#include "server/daemon/http/spool.h"

#include <algorithm>

#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

constexpr size_t kLowMemoryBufferBytes = 4 << 10;
// Bounds the time for which one call keeps the other end of a pipe waiting.
constexpr size_t kFileWriteBytesMax = 256 << 10;

bool TryAdd(std::atomic<int64_t>& total, int64_t amount, int64_t max) {
  if (total.fetch_add(amount) + amount <= max) return true;
  total -= amount;
  return false;
}

}  // namespace

std::optional<storage::TemporaryFile> Spool::CreateFile() {
  if (options_.directory.empty() || file_bytes_ >= options_.file_bytes_max ||
      !TryAdd(files_, 1, options_.files_max)) {
    return std::nullopt;
  }
  auto file = storage::TemporaryFile::Create(options_.directory, 2 * options_.file_bytes_max);
  if (file.ok()) return *std::move(file);
  --files_;
  return std::nullopt;
}

bool Spool::Grow(int64_t size, int64_t bytes) {
  return size + bytes <= options_.file_bytes_max / 4 &&
         TryAdd(file_bytes_, bytes, options_.file_bytes_max);
}

void Spool::ReleaseFile(int64_t size) {
  --files_;
  file_bytes_ -= size;
}

SpoolBuffer::~SpoolBuffer() {
  CloseFile();
  if (spool_ != nullptr) spool_->AddMemory(-accounted_memory_);
}

size_t SpoolBuffer::Put(absl::string_view bytes, bool may_use_file) {
  if (bytes.empty()) return 0;
  if (!file_.has_value()) {
    const bool is_low = spool_ != nullptr && spool_->IsMemoryLow();
    const size_t limit =
        is_low ? std::min(memory_bytes_max_, kLowMemoryBufferBytes) : memory_bytes_max_;
    if (const size_t held = memory_.size() - taken_; held < limit) {
      // Not every time, or a buffer that stays full would move each byte many times.
      if (taken_ >= held) memory_.erase(0, std::exchange(taken_, 0));
      bytes = bytes.substr(0, limit - held);
      memory_.append(bytes.data(), bytes.size());
      AccountMemory();
      return bytes.size();
    }
    if (!may_use_file || !MoveToFile()) return 0;
  }
  bytes = bytes.substr(0, kFileWriteBytesMax);
  return AppendToFile(bytes) ? bytes.size() : 0;
}

absl::StatusOr<size_t> SpoolBuffer::Take(absl::Span<char> out) {
  if (!file_.has_value()) {
    const size_t size = memory_.copy(out.data(), out.size(), taken_);
    taken_ += size;
    if (taken_ == memory_.size()) {
      memory_.clear();
      taken_ = 0;
      if (spool_ != nullptr && spool_->IsMemoryLow()) FreeMemory();
    }
    return size;
  }
  REPOTXN_DCHECK(memory_.empty() && taken_ < file_size_);
  out = out.subspan(0, file_size_ - taken_);
  REPOTXN_RETURN_IF_ERROR(file_->ReadAt(static_cast<int64_t>(taken_), out));
  taken_ += out.size();
  if (taken_ == file_size_) {
    CloseFile();
    taken_ = 0;
  }
  return out.size();
}

bool SpoolBuffer::MoveToFile() {
  if (spool_ != nullptr) file_ = spool_->CreateFile();
  if (!file_.has_value()) return false;
  if (!AppendToFile(absl::string_view(memory_).substr(taken_))) {
    CloseFile();
    return false;
  }
  taken_ = 0;
  FreeMemory();
  return true;
}

bool SpoolBuffer::AppendToFile(absl::string_view bytes) {
  // What a failed write reserved is used for the next one.
  const int64_t missing = static_cast<int64_t>(file_size_ + bytes.size()) - reserved_bytes_;
  if (missing > 0) {
    if (!spool_->Grow(reserved_bytes_, missing)) return false;
    reserved_bytes_ += missing;
  }
  if (!file_->WriteAt(static_cast<int64_t>(file_size_), bytes).ok()) return false;
  file_size_ += bytes.size();
  return true;
}

void SpoolBuffer::CloseFile() {
  if (!file_.has_value()) return;
  file_.reset();
  file_size_ = 0;
  spool_->ReleaseFile(std::exchange(reserved_bytes_, 0));
}

void SpoolBuffer::FreeMemory() {
  std::string().swap(memory_);
  AccountMemory();
}

void SpoolBuffer::AccountMemory() {
  const auto capacity = static_cast<int64_t>(memory_.capacity());
  if (spool_ != nullptr) spool_->AddMemory(capacity - std::exchange(accounted_memory_, capacity));
}

}  // namespace repotxn::daemon
