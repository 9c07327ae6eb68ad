#include "objects/format/page_table.h"

#include <algorithm>
#include <utility>

#include "storage/status_macros.h"

namespace repotxn::objects {

PageTable::~PageTable() {
  ChargeTo(nullptr);
  for (const std::atomic<const char*>& page : pages_) delete[] page.load();
}

absl::StatusOr<const char*> PageTable::Load(const storage::ReadableFile& file, uint64_t offset,
                                            absl::FunctionRef<bool(absl::string_view)> is_sound) {
  REPOTXN_DCHECK(offset < size_);
  const uint64_t begin = offset - offset % kPageBytes;
  const size_t bytes = std::min(kPageBytes + kRecordBytesMax, size_ - begin);
  auto page = std::make_unique_for_overwrite<char[]>(bytes);
  REPOTXN_ASSIGN_OR_RETURN(const size_t got,
                           file.ReadAt(static_cast<int64_t>(begin), {page.get(), bytes}));
  if (got != bytes || !is_sound({page.get(), bytes})) return absl::DataLossError("file is damaged");

  const std::lock_guard lock(mutex_);
  // Another thread may have read the same page meanwhile, and be using it.
  if (Find(offset) == nullptr) {
    pages_[begin / kPageBytes].store(page.release(), std::memory_order_release);
    loaded_bytes_ += static_cast<int64_t>(bytes);
    if (account_ != nullptr) *account_ += static_cast<int64_t>(bytes);
  }
  return Find(offset);
}

void PageTable::ChargeTo(Account account) {
  const std::lock_guard lock(mutex_);
  if (account_ != nullptr) *account_ -= loaded_bytes();
  account_ = std::move(account);
  if (account_ != nullptr) *account_ += loaded_bytes();
}

}  // namespace repotxn::objects
