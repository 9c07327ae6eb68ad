#include "tests/support/memory_metadata_store.h"

#include <atomic>
#include <utility>

#include "absl/strings/match.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::testing {

class MemoryMetadata::Handle final : public storage::MetadataStore {
 public:
  explicit Handle(MemoryMetadata* data) : data_(data) {}

  absl::StatusOr<std::string> Get(absl::string_view key) override {
    REPOTXN_RETURN_IF_ERROR(CheckReadable(key));
    const storage::MutexLock lock(&data_->mutex_);
    const auto row = data_->current_.find(std::string(key));
    if (row == data_->current_.end()) return absl::NotFoundError("");
    return row->second;
  }

  absl::Status Write(const storage::MetadataBatch& batch, storage::MetadataSync sync) override {
    REPOTXN_RETURN_IF_ERROR(CheckOpen());
    Apply(batch, sync);
    return absl::OkStatus();
  }

  absl::Status Scan(absl::string_view begin, absl::string_view end, const Visitor& visit) override {
    REPOTXN_RETURN_IF_ERROR(CheckReadable(begin));
    std::vector<std::pair<std::string, std::string>> rows;
    {
      const storage::MutexLock lock(&data_->mutex_);
      auto row = data_->current_.lower_bound(std::string(begin));
      for (; row != data_->current_.end() && (end.empty() || absl::string_view(row->first) < end);
           ++row)
        rows.emplace_back(*row);
    }
    for (const auto& [key, value] : rows) {
      if (!visit(key, value)) break;
    }
    return absl::OkStatus();
  }

  absl::Status Sync() override { return Write({}, storage::MetadataSync::kSynced); }

  absl::Status Close() override {
    if (!is_closed_.exchange(true)) Apply({}, storage::MetadataSync::kSynced);
    return absl::OkStatus();
  }

  void Apply(const storage::MetadataBatch& batch, storage::MetadataSync sync) {
    using Kind = storage::MetadataBatch::Edit::Kind;
    const storage::MutexLock lock(&data_->mutex_);
    Map& rows = data_->current_;
    for (const storage::MetadataBatch::Edit& edit : batch.edits()) {
      if (edit.kind == Kind::kPut) {
        rows[edit.key] = edit.value;
      } else if (edit.kind == Kind::kDelete) {
        rows.erase(edit.key);
      } else if (edit.key < edit.value) {
        rows.erase(rows.lower_bound(edit.key), rows.lower_bound(edit.value));
      }
    }
    data_->batches_.push_back(batch);
    if (sync == storage::MetadataSync::kSynced) data_->synced_batches_ = data_->batches_.size();
  }

 private:
  absl::Status CheckOpen() const {
    return is_closed_ ? absl::UnavailableError("metadata store is closed") : absl::OkStatus();
  }

  absl::Status CheckReadable(absl::string_view key) const {
    const storage::MutexLock lock(&data_->mutex_);
    const bool fails = data_->unreadable_ && absl::StartsWith(key, *data_->unreadable_);
    return fails ? absl::UnavailableError("I/O error") : CheckOpen();
  }

  MemoryMetadata* const data_;
  std::atomic<bool> is_closed_{false};
};

std::unique_ptr<storage::MetadataStore> MemoryMetadata::Open() {
  return std::make_unique<Handle>(this);
}

void MemoryMetadata::FailReads(std::optional<std::string> prefix) {
  const storage::MutexLock lock(&mutex_);
  unreadable_ = std::move(prefix);
}

size_t MemoryMetadata::unsynced_batches() const {
  const storage::MutexLock lock(&mutex_);
  return batches_.size() - synced_batches_;
}

std::unique_ptr<MemoryMetadata> MemoryMetadata::CrashClone(size_t kept) const {
  std::vector<storage::MetadataBatch> batches;
  {
    const storage::MutexLock lock(&mutex_);
    REPOTXN_DCHECK(synced_batches_ + kept <= batches_.size());
    batches = batches_;
    batches.resize(synced_batches_ + kept);
  }
  auto clone = std::make_unique<MemoryMetadata>();
  for (const storage::MetadataBatch& batch : batches)
    Handle(clone.get()).Apply(batch, storage::MetadataSync::kSynced);
  return clone;
}

}  // namespace repotxn::testing
