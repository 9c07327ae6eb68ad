#include "storage/bucket/bucket_file.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "storage/base/check.h"
#include "storage/base/sync.h"
#include "storage/bucket/bucket_rules.h"
#include "storage/status_macros.h"

namespace repotxn::storage {
namespace {

constexpr int64_t kReadAheadBytesMin = 64 << 10;
constexpr int64_t kReadAheadBytesMax = 16 << 20;

class BucketFile final : public ReadableFile {
 public:
  BucketFile(std::shared_ptr<Bucket> bucket, std::string name, int64_t size,
             CancellationToken cancel)
      : bucket_(std::move(bucket)),
        name_(std::move(name)),
        size_(size),
        cancel_(std::move(cancel)) {}

  absl::StatusOr<size_t> ReadAt(int64_t offset, absl::Span<char> out) const override {
    if (offset < 0) return absl::InvalidArgumentError("negative offset");
    const size_t wanted = out.size();
    while (!out.empty() && offset < size_) {
      REPOTXN_ASSIGN_OR_RETURN(const auto window, WindowAt(offset, std::ssize(out)));
      const size_t copied =
          window->bytes.copy(out.data(), out.size(), static_cast<size_t>(offset - window->offset));
      out.remove_prefix(copied);
      offset += static_cast<int64_t>(copied);
    }
    return wanted - out.size();
  }
  absl::StatusOr<int64_t> Size() const override { return size_; }
  absl::StatusOr<NameStamp> Names() const override { return NameStamp(); }

 private:
  struct Window {
    int64_t offset = 0;
    std::string bytes;
  };

  // Windows are immutable and shared, so no mutex is held during a download.
  absl::StatusOr<std::shared_ptr<const Window>> WindowAt(int64_t offset, int64_t wanted) const {
    {
      const MutexLock lock(&mutex_);
      if (latest_ != nullptr) {
        const int64_t end = latest_->offset + std::ssize(latest_->bytes);
        if (latest_->offset <= offset && offset < end) return latest_;
        if (offset == end) wanted = std::max(wanted, 4 * std::ssize(latest_->bytes));
        latest_.reset();
      }
    }
    wanted = std::min(std::clamp(wanted, kReadAheadBytesMin, kReadAheadBytesMax), size_ - offset);
    auto window = std::make_shared<Window>();
    window->offset = offset;
    window->bytes.reserve(static_cast<size_t>(wanted));
    const auto append = [&](absl::string_view bytes) {
      window->bytes.append(bytes.data(), bytes.size());
      return absl::OkStatus();
    };
    REPOTXN_RETURN_IF_ERROR(bucket_->Get(name_, offset, wanted, append, cancel_));
    if (REPOTXN_NEVER(std::ssize(window->bytes) != wanted)) {
      return ObjectTooShortError(bucket_->url(), name_, offset + wanted);
    }
    const MutexLock lock(&mutex_);
    latest_ = std::move(window);
    return latest_;
  }

  const std::shared_ptr<Bucket> bucket_;
  const std::string name_;
  const int64_t size_;
  const CancellationToken cancel_;
  mutable Mutex mutex_{MutexRank::kInnermost};
  mutable std::shared_ptr<const Window> latest_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace

std::unique_ptr<ReadableFile> OpenBucketFile(std::shared_ptr<Bucket> bucket, std::string name,
                                             int64_t size, CancellationToken cancel) {
  REPOTXN_DCHECK(bucket != nullptr && size >= 0);
  return std::make_unique<BucketFile>(std::move(bucket), std::move(name), size, std::move(cancel));
}

absl::Status PutBytes(Bucket& bucket, absl::string_view name, absl::string_view bytes,
                      const CancellationToken& cancel) {
  REPOTXN_ASSIGN_OR_RETURN(const std::unique_ptr<BucketUpload> upload, bucket.Put(name, cancel));
  REPOTXN_RETURN_IF_ERROR(upload->Append(bytes));
  return upload->Finish();
}

absl::StatusOr<BucketObject> StatObject(Bucket& bucket, absl::string_view name,
                                        const CancellationToken& cancel) {
  REPOTXN_RETURN_IF_ERROR(CheckObjectName(name));
  std::optional<BucketObject> found;
  const auto stop_at_name = [&](const BucketObject& object) {
    if (object.name != name) return absl::OkStatus();
    found = object;
    return absl::CancelledError();
  };
  const absl::Status listed = bucket.List(name, stop_at_name, cancel);
  if (found.has_value()) return *std::move(found);
  return listed.ok() ? NoSuchObjectError(bucket.url(), name) : listed;
}

}  // namespace repotxn::storage
