#include "txn/staging/long_step.h"

#include <algorithm>
#include <memory>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "txn/engine/store_core.h"

namespace repotxn::txn {

void MovableSnapshot::Advance() {
  const storage::MutexLock lock(&mutex_);
  if (is_finished_) return;
  // Take the new snapshot first, so that validation covers every entry up to it.
  const wal::Lsn newest = registry_->Enter();
  if (conflict_.ok()) conflict_ = validate_(lsn_);
  if (!conflict_.ok()) life_->Fail(conflict_);
  registry_->KeepFiles(life_);
  registry_->Move(life_, newest);
  lsn_ = newest;
}

absl::Status MovableSnapshot::Finish(wal::Lsn* lsn) {
  const storage::MutexLock lock(&mutex_);
  is_finished_ = true;
  *lsn = lsn_;
  return conflict_;
}

absl::Status GuardPacks(StagedChanges* changes, const RepositoryId& id,
                        const std::vector<std::string>& packs) {
  auto& files = changes->long_step_guards.files;
  for (const std::string& pack : packs)
    files.push_back({id, absl::StrCat("objects/pack/", pack, ".pack")});
  absl::Status failure;
  for (const RepositoryId& each : changes->core->ChainOf(id, changes->snapshot_lsn, &failure)) {
    files.push_back({each, "objects/info/alternates"});
    files.push_back({each, "shallow"});
  }
  return failure;
}

absl::Status RunWithMovableSnapshot(StagedChanges* changes, absl::FunctionRef<void()> step) {
  // What a write snapshot changes is not known before its capture, so it cannot be validated yet.
  if (!absl::c_all_of(changes->write_snapshots,
                      [](const auto& each) { return each->is_captured(); })) {
    step();
    return absl::OkStatus();
  }
  StoreCore& core = *changes->core;
  const wal::Lsn before = changes->snapshot_lsn;
  // Derived here, so that the background thread never reads `changes`.
  PendingCommit staged, guarded;
  REPOTXN_RETURN_IF_ERROR(core.DeriveFootprint(*changes, &staged));
  guarded.snapshot_lsn = before;
  REPOTXN_RETURN_IF_ERROR(
      core.SplitFootprint(wal::Manifest(), changes->long_step_guards, &guarded));
  const auto validate = [&](wal::Lsn since) -> absl::Status {
    staged.snapshot_lsn = guarded.snapshot_lsn = since;
    REPOTXN_RETURN_IF_ERROR(core.CheckFootprint(staged));
    return core.CheckFootprint(guarded);
  };
  const auto snapshot =
      std::make_shared<MovableSnapshot>(core.registry(), changes->life.get(), before, validate);
  changes->life->ExemptCall();
  core.registry()->AddMovable(snapshot);
  step();
  core.registry()->RemoveMovable(snapshot);
  absl::Status status = snapshot->Finish(&changes->snapshot_lsn);
  if (changes->snapshot_lsn != before)
    changes->advanced_from = std::min(changes->advanced_from, before);
  return status;
}

}  // namespace repotxn::txn
