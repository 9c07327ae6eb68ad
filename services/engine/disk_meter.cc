#include "services/engine/disk_meter.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn {
namespace {

constexpr absl::Duration kDiskUsageLifetimeMin = absl::Minutes(1);
// Keeps measuring below one percent of a thread.
constexpr int kDiskUsageLifetimeFactor = 100;

int64_t DiskUsage::*DiskPartOf(const storage::StorePath& top) {
  if (top == layout::Repositories()) return &DiskUsage::repositories;
  if (top == layout::Log() || top == layout::Payload()) return &DiskUsage::log;
  return top == layout::Metadata() ? &DiskUsage::metadata : &DiskUsage::other;
}

absl::StatusOr<std::vector<storage::DirectoryEntry>> ListForDiskUsage(
    storage::FileSystem& fs, const storage::StorePath& path) {
  REPOTXN_ASSIGN_OR_RETURN(auto entries,
                           storage::ListOrEmpty(fs, path, storage::Vanished::kMissingOrReplaced));
  if (!path.IsRoot()) return entries;
  // Repositories first: a pack counts there although payload and snapshots link to it.
  std::stable_partition(entries.begin(), entries.end(),
                        [](const auto& top) { return top.name == layout::Repositories().text(); });
  return entries;
}

void KeepLargest(std::vector<RepositoryUsage>* usages) {
  constexpr ptrdiff_t kOfEachKind = 5;
  if (std::ssize(*usages) > 2 * kOfEachKind) {
    std::ranges::stable_sort(*usages, std::greater(), &RepositoryUsage::inodes);
    std::ranges::stable_sort(usages->begin() + kOfEachKind, usages->end(), std::greater(),
                             &RepositoryUsage::bytes);
    usages->resize(2 * kOfEachKind);
  }
  std::ranges::stable_sort(*usages, std::greater(), &RepositoryUsage::bytes);
}

}  // namespace

DiskMeter::Walk::Walk(storage::FileSystem* fs)
    : tree([fs](const storage::StorePath& path) { return ListForDiskUsage(*fs, path); },
           storage::StorePath(), {.skips_long_paths = true}) {}

absl::StatusOr<std::optional<DiskUsage>> DiskMeter::Measure(absl::Duration patience,
                                                            bool is_urgent) {
  bool is_due = false;
  {
    const storage::MutexLock lock(&mutex_);
    is_due = clock_->Monotonic() >= (is_urgent || was_urgent_ ? urgently_due_at_ : due_at_);
    if (is_due) {
      was_urgent_ = is_urgent;
      walk_ = std::make_unique<Walk>(fs_);
      due_at_ = urgently_due_at_ = absl::InfiniteDuration();
    }
  }
  if (is_due || patience == absl::InfiniteDuration()) Advance(patience);
  const storage::MutexLock lock(&mutex_);
  return last_;
}

void DiskMeter::Advance(absl::Duration budget) {
  std::unique_ptr<Walk> walk;
  {
    const storage::MutexLock lock(&mutex_);
    walk = std::move(walk_);
  }
  if (walk == nullptr) return;
  const absl::Duration begun = clock_->Monotonic();
  absl::Status status;
  bool has_more = true;
  while (status.ok() && has_more && clock_->Monotonic() - begun < budget) {
    has_more = walk->tree.Next();
    status = has_more ? Step(*walk) : walk->tree.status();
    if (absl::IsNotFound(status)) status = absl::OkStatus();  // Removed since it was listed.
  }
  walk->spent += clock_->Monotonic() - begun;
  const storage::MutexLock lock(&mutex_);
  if (status.ok() && has_more) {
    walk_ = std::move(walk);
    return;
  }
  due_at_ =
      clock_->Monotonic() + std::max(kDiskUsageLifetimeMin, kDiskUsageLifetimeFactor * walk->spent);
  urgently_due_at_ = clock_->Monotonic() + kDiskUsageLifetimeFactor * walk->spent;
  KeepLargest(&walk->usage.largest);
  walk->usage.measured_at = clock_->Now();
  if (status.ok()) {
    last_ = std::optional(walk->usage);
  } else {
    last_ = std::move(status);
  }
}

absl::Status DiskMeter::Step(Walk& walk) {
  if (walk.tree.depth() == 1) walk.part = DiskPartOf(walk.tree.path());
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs_->Stat(walk.tree.path()));
  if (info.kind != storage::FileKind::kDirectory) walk.tree.Prune();
  if (const RepositoryFile file = SplitRepositoryFile(walk.tree.path()); !file.name.empty()) {
    std::vector<RepositoryUsage>& largest = walk.usage.largest;
    if (largest.empty() || largest.back().id != file.id) {
      KeepLargest(&largest);
      largest.emplace_back().id = file.id;
    }
    ++largest.back().inodes;
    if (info.kind == storage::FileKind::kRegular) largest.back().bytes += info.size;
  }
  if (info.kind == storage::FileKind::kRegular &&
      (info.link_count <= 1 || walk.linked_inodes.insert(info.inode).second)) {
    walk.usage.*walk.part += info.size;
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
