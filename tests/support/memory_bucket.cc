#include "tests/support/memory_bucket.h"

#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "storage/base/check.h"
#include "storage/bucket/bucket_rules.h"
#include "storage/status_macros.h"

namespace repotxn::testing {

class MemoryBucket::Upload final : public storage::BucketUpload {
 public:
  Upload(MemoryBucket* bucket, absl::string_view name, storage::CancellationToken cancel)
      : bucket_(bucket), name_(name), cancel_(std::move(cancel)) {}

  absl::Status Append(absl::string_view bytes) override {
    if (has_ended_) return storage::UploadEndedError();
    bytes_.append(bytes.data(), bytes.size());
    return storage::CheckNotCancelled(cancel_);
  }

  absl::Status Finish() override {
    if (std::exchange(has_ended_, true)) return storage::UploadEndedError();
    // A real bucket may store the object although the call fails, so every attempt counts.
    if (!cancel_.stop_requested()) bucket_->RequireSameContent(name_, bytes_);
    REPOTXN_RETURN_IF_ERROR(bucket_->Before(Call::kPut, name_, cancel_));
    bucket_->Overwrite(name_, bytes_);
    return bucket_->After(Call::kPut, name_);
  }

 private:
  MemoryBucket* const bucket_;
  const std::string name_;
  const storage::CancellationToken cancel_;
  std::string bytes_;
  bool has_ended_ = false;
};

MemoryBucket::MemoryBucket(storage::Clock* clock)
    : clock_(clock != nullptr ? clock : storage::Clock::System()) {}

void MemoryBucket::SetHook(Hook hook) {
  auto shared = hook ? std::make_shared<Hook>(std::move(hook)) : nullptr;
  const storage::MutexLock lock(&mutex_);
  hook_.swap(shared);
}

void MemoryBucket::SetAfterHook(Hook hook) {
  auto shared = hook ? std::make_shared<Hook>(std::move(hook)) : nullptr;
  const storage::MutexLock lock(&mutex_);
  after_hook_.swap(shared);
}

std::map<std::string, std::string> MemoryBucket::objects() const {
  const storage::MutexLock lock(&mutex_);
  std::map<std::string, std::string> contents;
  for (const auto& [name, object] : objects_) contents[name] = *object.bytes;
  return contents;
}

void MemoryBucket::Overwrite(absl::string_view name, absl::string_view bytes) {
  Object object{std::make_shared<std::string>(bytes), clock_->Now()};
  const storage::MutexLock lock(&mutex_);
  objects_[std::string(name)] = std::move(object);
}

int64_t MemoryBucket::count(Call call) const {
  const storage::MutexLock lock(&mutex_);
  return counts_.contains(call) ? counts_.at(call) : 0;
}

absl::StatusOr<std::unique_ptr<storage::BucketUpload>> MemoryBucket::Put(
    absl::string_view name, const storage::CancellationToken& cancel) {
  REPOTXN_RETURN_IF_ERROR(storage::CheckObjectName(name));
  REPOTXN_RETURN_IF_ERROR(storage::CheckNotCancelled(cancel));
  return std::make_unique<Upload>(this, name, cancel);
}

absl::Status MemoryBucket::Get(absl::string_view name, int64_t offset, int64_t size, Sink sink,
                               const storage::CancellationToken& cancel) {
  REPOTXN_RETURN_IF_ERROR(storage::CheckObjectRange(name, offset, size));
  REPOTXN_RETURN_IF_ERROR(Before(Call::kGet, name, cancel));
  std::shared_ptr<const std::string> bytes;
  {
    const storage::MutexLock lock(&mutex_);
    const auto found = objects_.find(std::string(name));
    if (found == objects_.end()) return storage::NoSuchObjectError(url(), name);
    bytes = found->second.bytes;
  }
  const int64_t end = offset + size;
  if (std::ssize(*bytes) < end) return storage::ObjectTooShortError(url(), name, end);
  // Pieces of an odd size expose a caller that expects the whole range at once.
  constexpr size_t kPieceBytes = 16'381;
  const absl::string_view range(bytes->data() + offset, static_cast<size_t>(size));
  for (size_t at = 0; at < range.size(); at += kPieceBytes) {
    REPOTXN_RETURN_IF_ERROR(storage::CheckNotCancelled(cancel));
    REPOTXN_RETURN_IF_ERROR(sink(range.substr(at, kPieceBytes)));
  }
  return After(Call::kGet, name);
}

absl::Status MemoryBucket::List(absl::string_view prefix, Visitor visit,
                                const storage::CancellationToken& cancel) {
  REPOTXN_RETURN_IF_ERROR(storage::CheckObjectPrefix(prefix));
  REPOTXN_RETURN_IF_ERROR(Before(Call::kList, prefix, cancel));
  std::vector<storage::BucketObject> listed;
  {
    const storage::MutexLock lock(&mutex_);
    for (auto at = objects_.lower_bound(std::string(prefix));
         at != objects_.end() && absl::StartsWith(at->first, prefix); ++at) {
      listed.push_back({at->first, std::ssize(*at->second.bytes), at->second.modified});
    }
  }
  // Descending order exposes a caller that expects sorted names.
  for (; !listed.empty(); listed.pop_back()) REPOTXN_RETURN_IF_ERROR(visit(listed.back()));
  return After(Call::kList, prefix);
}

absl::Status MemoryBucket::Delete(absl::string_view name,
                                  const storage::CancellationToken& cancel) {
  REPOTXN_RETURN_IF_ERROR(storage::CheckObjectName(name));
  REPOTXN_RETURN_IF_ERROR(Before(Call::kDelete, name, cancel));
  {
    const storage::MutexLock lock(&mutex_);
    objects_.erase(std::string(name));
  }
  return After(Call::kDelete, name);
}

absl::Status MemoryBucket::Before(Call call, absl::string_view name,
                                  const storage::CancellationToken& cancel) {
  REPOTXN_RETURN_IF_ERROR(storage::CheckNotCancelled(cancel));
  std::shared_ptr<Hook> hook;
  {
    const storage::MutexLock lock(&mutex_);
    ++counts_[call];
    hook = hook_;
  }
  return hook != nullptr ? (*hook)(call, name) : absl::OkStatus();
}

absl::Status MemoryBucket::After(Call call, absl::string_view name) {
  std::shared_ptr<Hook> hook;
  {
    const storage::MutexLock lock(&mutex_);
    hook = after_hook_;
  }
  return hook != nullptr ? (*hook)(call, name) : absl::OkStatus();
}

void MemoryBucket::RequireSameContent(const std::string& name, const std::string& bytes) {
  const size_t hash = std::hash<std::string>()(bytes);
  const storage::MutexLock lock(&mutex_);
  if (first_hashes_.try_emplace(name, hash).first->second != hash) {
    ::repotxn::internal::CheckFailed((name + " was put with two contents").c_str(), __FILE__,
                                     __LINE__);
  }
}

}  // namespace repotxn::testing
