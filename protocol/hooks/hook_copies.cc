#include "protocol/hooks/hook_copies.h"

#include "absl/cleanup/cleanup.h"
#include "storage/base/check.h"

namespace repotxn::protocol {

void HookCopies::Add(txn::HookDirectory* copy) {
  REPOTXN_DCHECK(copy->repository().has_value());
  Exclusively(*copy->repository(), [copy](Copies& copies) { copies.push_back(copy); });
}

void HookCopies::Remove(txn::HookDirectory* copy) {
  REPOTXN_DCHECK(copy->repository().has_value());
  Exclusively(*copy->repository(), [copy](Copies& copies) { std::erase(copies, copy); });
}

absl::Status HookCopies::Refresh(const RepositoryId& id) {
  absl::Status status;
  Exclusively(id, [&status](Copies& copies) { status = txn::HookDirectory::Refresh(copies); });
  return status;
}

void HookCopies::Exclusively(const RepositoryId& id, absl::FunctionRef<void(Copies&)> body) {
  Group* group = nullptr;
  {
    const storage::MutexLock lock(&mutex_);
    while (groups_[id].is_taken) released_.Wait(&mutex_);
    group = &groups_[id];
    group->is_taken = true;
  }
  const auto release = absl::MakeCleanup([&] {
    const storage::MutexLock lock(&mutex_);
    group->is_taken = false;
    if (group->copies.empty()) groups_.erase(id);
    released_.SignalAll();
  });
  body(group->copies);
}

}  // namespace repotxn::protocol
