#include "txn/disk/leftovers.h"

#include <algorithm>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "storage/log.h"

namespace repotxn::txn {
namespace {

constexpr int kLeftoversRemovedAtOnce = 16;

}  // namespace

void Leftovers::Add(const storage::StorePath& path) {
  const storage::MutexLock lock(&mutex_);
  paths_.push_back(path);
  is_empty_.store(false);
}

absl::Status Leftovers::CheckFree(const storage::StorePath& path) const {
  if (is_empty_.load()) return absl::OkStatus();
  const storage::MutexLock lock(&mutex_);
  if (std::find(paths_.begin(), paths_.end(), path) == paths_.end()) return absl::OkStatus();
  return absl::UnavailableError(absl::StrCat(path.text(), " of an earlier attempt is still there"));
}

bool Leftovers::RemoveSome(storage::FileSystem& fs) {
  if (is_empty_.load() || is_removing_.exchange(true)) return false;
  const absl::Cleanup done = [this] { is_removing_.store(false); };
  for (int count = 0; count < kLeftoversRemovedAtOnce; ++count) {
    storage::StorePath path;
    {
      const storage::MutexLock lock(&mutex_);
      if (paths_.empty()) return false;
      path = paths_.front();
    }
    const bool is_gone = storage::RemoveTree(fs, path).ok();
    const storage::MutexLock lock(&mutex_);
    paths_.pop_front();
    if (!is_gone) paths_.push_back(path);
    is_empty_.store(paths_.empty());
    if (!is_gone) return false;
  }
  return true;
}

void RemoveTemporary(storage::FileSystem& fs, const storage::StorePath& path,
                     Leftovers* leftovers) {
  const absl::Status removed = storage::RemoveTree(fs, path);
  if (removed.ok()) return;
  storage::LogWarning(absl::StrCat("cannot remove ", path.text(), " yet: ", removed.message()));
  if (leftovers != nullptr) leftovers->Add(path);
}

}  // namespace repotxn::txn
