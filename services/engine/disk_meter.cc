#include "services/engine/disk_meter.h"

#include <algorithm>
#include <utility>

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

}  // namespace

absl::StatusOr<std::optional<DiskUsage>> DiskMeter::Measure(absl::Duration patience) {
  bool is_due = false;
  {
    const storage::MutexLock lock(&mutex_);
    is_due = clock_->Monotonic() >= due_at_;
    if (is_due) {
      walk_ = std::make_unique<Walk>();
      due_at_ = absl::InfiniteDuration();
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
  while (status.ok() && !walk->stack.empty() && clock_->Monotonic() - begun < budget) {
    status = Step(*walk);
    if (absl::IsNotFound(status)) status = absl::OkStatus();  // Removed since it was listed.
  }
  walk->spent += clock_->Monotonic() - begun;
  const storage::MutexLock lock(&mutex_);
  if (status.ok() && !walk->stack.empty()) {
    walk_ = std::move(walk);
    return;
  }
  due_at_ =
      clock_->Monotonic() + std::max(kDiskUsageLifetimeMin, kDiskUsageLifetimeFactor * walk->spent);
  walk->usage.measured_at = clock_->Now();
  if (status.ok()) {
    last_ = std::optional(walk->usage);
  } else {
    last_ = std::move(status);
  }
}

absl::Status DiskMeter::Step(Walk& walk) {
  const Walk::Item item = std::move(walk.stack.back());
  walk.stack.pop_back();
  if (item.part != nullptr) {
    REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs_->Stat(item.path));
    if (info.kind == storage::FileKind::kRegular &&
        (info.link_count <= 1 || walk.linked_inodes.insert(info.inode).second)) {
      walk.usage.*item.part += info.size;
    }
    if (info.kind != storage::FileKind::kDirectory) return absl::OkStatus();
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs_->List(item.path));
  for (const storage::DirectoryEntry& entry : entries) {
    const auto child = item.path.Child(entry.name);
    if (!child.ok()) continue;  // The store creates no such name.
    walk.stack.push_back({*child, item.part != nullptr ? item.part : DiskPartOf(*child)});
  }
  if (item.part == nullptr) {
    // Repositories first: a pack counts there although payload and snapshots link to it.
    std::partition(walk.stack.begin(), walk.stack.end(),
                   [](const Walk::Item& top) { return top.part != &DiskUsage::repositories; });
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
