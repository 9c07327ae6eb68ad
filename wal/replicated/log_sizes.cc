#include "wal/replicated/log_sizes.h"

#include <algorithm>
#include <iterator>

#include "storage/base/check.h"

namespace repotxn::wal {
namespace {

constexpr int64_t kSizeMarkSpacing = 8 << 10;

}  // namespace

void LogSizes::Reset(Lsn newest) {
  const storage::MutexLock lock(&mutex_);
  marks_.clear();
  measured_above_ = newest;
  first_total_ = last_total_;
}

void LogSizes::Append(const LogPosition& entry, int64_t entry_bytes) {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_DCHECK(marks_.empty() || marks_.back().entry.lsn < entry.lsn);
  const int64_t previous = marks_.size() < 2 ? first_total_ : marks_[marks_.size() - 2].total;
  if (!marks_.empty() && last_total_ - previous < kSizeMarkSpacing) marks_.pop_back();
  last_total_ += entry_bytes + kRowOverhead;
  marks_.push_back({entry, last_total_});
}

void LogSizes::Prepend(const LogPosition& entry, int64_t entry_bytes) {
  const storage::MutexLock lock(&mutex_);
  if (entry.lsn != measured_above_ || entry.lsn == Lsn::Zero()) return;
  if (marks_.empty() || marks_.front().total - first_total_ >= kSizeMarkSpacing) {
    marks_.push_front({entry, first_total_});
  }
  first_total_ -= entry_bytes + kRowOverhead;
  measured_above_ = Lsn(entry.lsn.value() - 1);
}

void LogSizes::DropUpTo(Lsn trimmed) {
  const storage::MutexLock lock(&mutex_);
  while (!marks_.empty() && marks_.front().entry.lsn <= trimmed) {
    measured_above_ = marks_.front().entry.lsn;
    first_total_ = marks_.front().total;
    marks_.pop_front();
  }
}

Lsn LogSizes::measured_above() const {
  const storage::MutexLock lock(&mutex_);
  return measured_above_;
}

int64_t LogSizes::BytesAbove(Lsn lsn) const {
  const storage::MutexLock lock(&mutex_);
  const auto above = std::partition_point(
      marks_.begin(), marks_.end(), [lsn](const Mark& mark) { return mark.entry.lsn <= lsn; });
  return last_total_ - (above == marks_.begin() ? first_total_ : std::prev(above)->total);
}

int64_t LogSizes::bytes_appended() const {
  const storage::MutexLock lock(&mutex_);
  return last_total_;
}

LogPosition LogSizes::OldestWithin(int64_t bytes) const {
  const storage::MutexLock lock(&mutex_);
  const int64_t total = last_total_ - bytes;
  const auto found = std::partition_point(marks_.begin(), marks_.end(),
                                          [total](const Mark& mark) { return mark.total < total; });
  return found == marks_.end() ? LogPosition() : found->entry;
}

}  // namespace repotxn::wal
