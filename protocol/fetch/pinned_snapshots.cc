#include "protocol/fetch/pinned_snapshots.h"

#include <algorithm>
#include <utility>

namespace repotxn::protocol {

void PinnedSnapshots::DropExpired(Dropped* dropped) {
  const absl::Duration now = clock_->Monotonic();
  while (!entries_.empty() && (entries_.front().until <= now || entries_.size() > count_max_)) {
    dropped->push_back(std::move(entries_.front().snapshot));
    entries_.pop_front();
  }
  while (!file_pins_.empty() && (file_pins_.front().until <= now || count_max_ == 0)) {
    dropped->push_back(std::move(file_pins_.front().files));
    file_pins_.pop_front();
  }
}

void PinnedSnapshots::PinFiles(std::shared_ptr<const wal::Lsn> files) {
  // Bounds the number of pins, and how much longer than `duration_` one lasts.
  constexpr int kPinsPerDuration = 16;
  Dropped dropped;
  storage::MutexLock lock(&mutex_);
  const absl::Duration now = clock_->Monotonic();
  if (file_pins_.empty() || now - file_pins_.back().since >= duration_ / kPinsPerDuration) {
    file_pins_.push_back(FilePin{files, now, now});
  }
  FilePin& pin = file_pins_.back();
  if (*files < *pin.files) pin.files.swap(files);
  pin.until = now + duration_;
  dropped.push_back(std::move(files));
  DropExpired(&dropped);
}

std::shared_ptr<const wal::Lsn> PinnedSnapshots::OldestFiles() {
  Dropped dropped;
  storage::MutexLock lock(&mutex_);
  DropExpired(&dropped);
  std::shared_ptr<const wal::Lsn> oldest;
  for (const FilePin& pin : file_pins_) {
    if (oldest == nullptr || *pin.files < *oldest) oldest = pin.files;
  }
  return oldest;
}

void PinnedSnapshots::Pin(const std::string& repository, Snapshot snapshot) {
  Dropped dropped;
  storage::MutexLock lock(&mutex_);
  const auto same = std::find_if(entries_.begin(), entries_.end(), [&](const Entry& entry) {
    return entry.snapshot == snapshot && entry.repository == repository;
  });
  if (same != entries_.end()) entries_.erase(same);
  entries_.push_back(Entry{repository, std::move(snapshot), clock_->Monotonic() + duration_});
  DropExpired(&dropped);
}

std::vector<PinnedSnapshots::Snapshot> PinnedSnapshots::Of(const std::string& repository) {
  Dropped dropped;
  storage::MutexLock lock(&mutex_);
  DropExpired(&dropped);
  std::vector<Snapshot> found;
  for (auto it = entries_.rbegin(); it != entries_.rend(); ++it) {
    if (it->repository == repository) found.push_back(it->snapshot);
  }
  return found;
}

void PinnedSnapshots::StartExpiry(absl::Duration period) {
  expiry_.Start([this, period] {
    while (expiry_.Sleep(period)) {
      Dropped dropped;
      storage::MutexLock lock(&mutex_);
      DropExpired(&dropped);
    }
  });
}

void PinnedSnapshots::Clear() {
  expiry_.Stop();
  std::deque<Entry> dropped;
  std::deque<FilePin> dropped_files;
  storage::MutexLock lock(&mutex_);
  dropped.swap(entries_);
  dropped_files.swap(file_pins_);
}

size_t PinnedSnapshots::size() {
  Dropped dropped;
  storage::MutexLock lock(&mutex_);
  DropExpired(&dropped);
  return entries_.size();
}

}  // namespace repotxn::protocol
