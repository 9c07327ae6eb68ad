#include "fuzz/scenario/bucket/scenario_bucket.h"

#include "absl/strings/match.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::scenario {

std::shared_ptr<storage::Bucket> ScenarioBucket::Connect(Faults* faults) {
  const auto hook = [this, faults](bool is_reply) {
    return [this, faults, is_reply](testing::MemoryBucket::Call call, absl::string_view name) {
      if (!is_own_call_ && call == testing::MemoryBucket::Call::kDelete &&
          facts_.inherited.contains(std::string(name)))
        facts_.deleted_unclaimed = std::string(name);
      return is_own_call_ ? absl::OkStatus() : faults->OnBucketCall(is_reply);
    };
  };
  if (faults != nullptr) {
    memory_->SetHook(hook(false));
    memory_->SetAfterHook(hook(true));
  }
  return memory_;
}

void ScenarioBucket::NoteStart(bool claims) {
  facts_.inherited.clear();
  if (claims) return;
  for (const auto& [name, bytes] : objects()) {
    if (name.find("/claims/") == std::string::npos) facts_.inherited.insert(name);
  }
}

absl::Status ScenarioBucket::CopyTo(ScenarioBucket* copy) {
  const BucketObjects all = objects();
  const auto add = [&](const storage::BucketObject& object) {
    copy->next_time_ = object.modified;
    copy->memory_->Overwrite(object.name, all.at(object.name));
    return absl::OkStatus();
  };
  is_own_call_ = true;
  absl::Status listed = memory_->List("", add, {});
  is_own_call_ = false;
  copy->next_time_ = next_time_;
  copy->facts_ = facts_;
  return listed;
}

absl::Status ScenarioBucket::Damage(storage::FileSystem& fs, const storage::StorePath& directory,
                                    bool removes) {
  BucketObjects all = objects();
  const auto packs = ReadStoredPacks(fs, all, directory);
  if (absl::IsNotFound(packs.status())) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(packs.status());
  // A fork that has evicted a pack may depend on the same object.
  std::set<std::string> evicted;
  absl::Status status;
  storage::TreeWalk walk(fs, txn::layout::Repositories(), {});
  while (walk.Next()) {
    if (!absl::EndsWith(walk.path().text(), ".git/objects/pack")) continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto others, ReadStoredPacks(fs, all, walk.path().Parent()));
    for (const auto& [name, pack] : others) {
      if (!packs->contains(name)) continue;
      if (!pack.is_on_disk) evicted.insert(name);
      // A crash may undo a download, after which the damaged copy would be the only one.
      status.Update(fs.SyncDirectory(walk.path()));
    }
  }
  REPOTXN_RETURN_IF_ERROR(walk.status());
  is_own_call_ = true;
  for (const auto& [name, pack] : *packs) {
    if (evicted.contains(name)) continue;
    for (const std::string& object : pack.copies) {
      facts_.was_damaged = true;
      all.at(object).back() ^= 1;
      memory_->Overwrite(object, all.at(object));
      if (removes) status.Update(memory_->Delete(object, {}));
    }
  }
  is_own_call_ = false;
  return status;
}

}  // namespace repotxn::scenario
