// Keeps those pages of a file in memory that were asked for. It is nearly as fast as a mapping, but
// a read that fails is an error and not a signal, and the file need not stay open.
//
// Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_FORMAT_PAGE_TABLE_H_
#define REPOTXN_OBJECTS_FORMAT_PAGE_TABLE_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/base/check.h"
#include "storage/file_system.h"

namespace repotxn::objects {

class PageTable {
 public:
  static constexpr uint64_t kPageBytes = 4096;
  // Each page also has this much of the next, so that no record of this size lies in two pages.
  static constexpr uint64_t kRecordBytesMax = 64;
  // The memory of several tables, for whoever bounds it.
  using Account = std::shared_ptr<std::atomic<int64_t>>;

  static uint64_t PagesOf(uint64_t size) { return (size + kPageBytes - 1) / kPageBytes; }

  // It covers the first `size` bytes of the file.
  explicit PageTable(uint64_t size) : size_(size), pages_(PagesOf(size)) {}
  ~PageTable();
  PageTable(const PageTable&) = delete;
  PageTable& operator=(const PageTable&) = delete;

  // The record at `offset`, or null if its page is not loaded. It lasts as long as the table.
  const char* Find(uint64_t offset) const {
    REPOTXN_DCHECK(offset < size_);
    const char* const page = pages_[offset / kPageBytes].load(std::memory_order_acquire);
    return page == nullptr ? nullptr : page + offset % kPageBytes;
  }
  // Reads the page of that record, and keeps it if `is_sound` accepts its bytes.
  // Errors: those of the file; kDataLoss if it is too short or the page is not sound.
  absl::StatusOr<const char*> Load(const storage::ReadableFile& file, uint64_t offset,
                                   absl::FunctionRef<bool(absl::string_view)> is_sound);

  int64_t loaded_bytes() const { return loaded_bytes_.load(std::memory_order_relaxed); }
  // Moves the present and future pages from the last account to this one, which may be null.
  void ChargeTo(Account account);

 private:
  const uint64_t size_;
  std::vector<std::atomic<const char*>> pages_;  // Each is set once, and owns its bytes.
  // Orders the changes of all fields. It has no rank, because nothing is called under it.
  std::mutex mutex_;
  std::atomic<int64_t> loaded_bytes_{0};
  Account account_;
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_FORMAT_PAGE_TABLE_H_
