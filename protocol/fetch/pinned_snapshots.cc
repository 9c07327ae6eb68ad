#include "protocol/fetch/pinned_snapshots.h"

#include <algorithm>
#include <utility>


namespace repotxn::protocol {
namespace {

// Bounds the number of file pins of a repository, and how much longer than its duration one lasts.
constexpr int kPinsPerDuration = 16;

}  // namespace

void PinnedSnapshots::DropExpired(Dropped* dropped) {
  const absl::Duration now = clock_->Monotonic();
  while (!entries_.empty() && (entries_.front().until <= now || entries_.size() > count_max_)) {
    dropped->push_back(std::move(entries_.front().snapshot));
    entries_.pop_front();
  }
  // Not at every call, since there may be pins of many repositories.
  if (now - files_expired_at_ < std::min(duration_ / kPinsPerDuration, absl::Seconds(1))) return;
  files_expired_at_ = now;
  for (auto next = file_pins_.begin(); next != file_pins_.end();) {
    const auto it = next++;
    std::erase_if(it->second, [&](const FilePin& pin) {
      if (pin.until <= now) dropped->insert(dropped->end(), {pin.oldest, pin.newest});
      return pin.until <= now;
    });
    if (it->second.empty()) file_pins_.erase(it);
  }
}

void PinnedSnapshots::PinFiles(std::shared_ptr<const wal::Lsn> files, const std::string& path) {
  if (count_max_ == 0) return;
  Dropped dropped;
  storage::MutexLock lock(&mutex_);
  const absl::Duration now = clock_->Monotonic();
  std::vector<FilePin>& pins = file_pins_[path];
  if (pins.empty() || now - pins.back().since >= duration_ / kPinsPerDuration) {
    pins.push_back(FilePin{files, files, now, now});
  }
  FilePin& pin = pins.back();
  if (*files < *pin.oldest) pin.oldest.swap(files);
  if (*files > *pin.newest) pin.newest.swap(files);
  pin.until = now + duration_;
  dropped.push_back(std::move(files));
  DropExpired(&dropped);
}

std::shared_ptr<const wal::Lsn> PinnedSnapshots::OldestFiles(const std::string& path) {
  Dropped dropped;
  storage::MutexLock lock(&mutex_);
  DropExpired(&dropped);
  const auto found = file_pins_.find(path);
  if (found == file_pins_.end()) return nullptr;
  const auto pins = std::make_shared<const std::vector<FilePin>>(found->second);
  const auto oldest = std::ranges::min_element(*pins, {}, [](const FilePin& pin) { return *pin.oldest; });
  return {pins, oldest->oldest.get()};
}

void PinnedSnapshots::Pin(const std::string& repository, Snapshot snapshot) {
  Dropped dropped;
  storage::MutexLock lock(&mutex_);
  const auto same = std::find_if(entries_.begin(), entries_.end(), [&](const Entry& entry) {
    return entry.snapshot == snapshot && entry.repository == repository;
  });
  if (same != entries_.end()) {
    // The new pin holds the packs that have the objects of this snapshot now.
    dropped.push_back(std::move(same->snapshot));
    entries_.erase(same);
  }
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
  // Without a thread, the next fetch drops them, and tries again.
  expiry_.StartIfPossible([this, period] {
    while (expiry_.Sleep(period)) {
      Dropped dropped;
      storage::MutexLock lock(&mutex_);
      DropExpired(&dropped);
    }
  });
}

void PinnedSnapshots::Drop(const std::string& repository, const std::string& path) {
  Dropped dropped;
  FilePins::node_type dropped_files;
  storage::MutexLock lock(&mutex_);
  for (const Entry& entry : entries_) {
    if (entry.repository == repository) dropped.push_back(entry.snapshot);
  }
  std::erase_if(entries_, [&](const Entry& entry) { return entry.repository == repository; });
  dropped_files = file_pins_.extract(path);
}

std::pair<std::set<std::string>, std::set<std::string>> PinnedSnapshots::Keys() {
  std::set<std::string> repositories, paths;
  storage::MutexLock lock(&mutex_);
  for (const Entry& entry : entries_) repositories.insert(entry.repository);
  for (const auto& [path, pins] : file_pins_) paths.insert(path);
  return {std::move(repositories), std::move(paths)};
}

void PinnedSnapshots::Clear() {
  expiry_.Stop();
  std::deque<Entry> dropped;
  FilePins dropped_files;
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
