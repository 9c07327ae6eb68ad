#include "txn/staging/long_step.h"

#include <algorithm>
#include <memory>

#include "objects/format/git_path.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {

void MovableSnapshot::Advance() {
  const storage::MutexLock lock(&mutex_);
  if (is_finished_) return;
  // Take the new snapshot first, so that validation covers every entry up to it.
  const ScopedSnapshot newest(registry_);
  if (conflict_.ok()) conflict_ = validate_(lsn_);
  if (!conflict_.ok()) life_->Fail(conflict_);
  keeps_files_ ? life_->WidenHolds(lsn_) : life_->AdvanceHolds(newest.lsn());
  registry_->Move(life_, newest);
  lsn_ = newest.lsn();
}

absl::Status MovableSnapshot::Finish(wal::Lsn* lsn) {
  const storage::MutexLock lock(&mutex_);
  is_finished_ = true;
  *lsn = lsn_;
  return conflict_;
}

absl::Status GuardPacks(CommittedState& committed, PackJobs* jobs, StagedChanges* changes,
                        const RepositoryId& id, const std::vector<std::string>& packs) {
  if (changes->job == nullptr && !packs.empty()) {
    if (changes->memo == nullptr) changes->memo = std::make_shared<RunMemo>();
    changes->memo->pack_claims.push_back(jobs->Claim(id, packs));
  }
  auto& files = changes->long_step_guards;
  for (const std::string& pack : packs)
    files.push_back({id, objects::PackFilePath(pack, objects::PathKind::kPack)});
  absl::Status failure;
  for (const RepositoryId& each : committed.ChainOf(id, changes->snapshot_lsn, &failure)) {
    files.push_back({each, "objects/info/alternates"});
    files.push_back({each, "shallow"});
  }
  return failure;
}

}  // namespace repotxn::txn
