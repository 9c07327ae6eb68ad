#include "services/cache/tag_packer.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/state/file_hold.h"

namespace repotxn::txn::cache {

void TagPacker::NoteEntry(const EntryEffects& effects) {
  const auto is_loose_tag = [](const auto& ref) {
    return !ref.second.is_packed && ref.second.value.is_object() && refs::MayPointToTag(ref.first);
  };
  for (const RepositoryEffects& changed : effects.repositories) {
    if (std::ranges::none_of(changed.refs, is_loose_tag)) continue;
    const storage::MutexLock lock(&mutex_);
    tagged_at_.emplace(changed.id, effects.created_at);
  }
}

absl::Status TagPacker::TryToPack(const RepositoryId& id) {
  CommittedState& state = records_->state();
  REPOTXN_ASSIGN_OR_RETURN(const auto repository,
                           state.StateOf(id, ScopedSnapshot(state.registry()).lsn()));
  REPOTXN_ASSIGN_OR_RETURN(const auto loose, repository->NewestLooseRefs());
  if (std::ranges::none_of(
          loose, [](const refs::NamedRef& ref) { return refs::MayPointToTag(ref.name.view()); }))
    return absl::OkStatus();
  return packer_->PackLooseRefs(repository.get(), 0).status();
}

void TagPacker::Pack(const RepositoryId& id) {
  if (!records_->refusal().ok()) return;
  const absl::Status status = TryToPack(id);
  if (status.ok() || absl::IsNotFound(status) || absl::IsAborted(status)) return;
  storage::LogWarning(
      absl::StrCat("cannot pack the refs of repository ", id.ToHex(), ": ", status.message()));
}

void TagPacker::PackSettled() {
  const absl::Time settled = records_->root().clock()->Now() - records_->options().settle_time;
  std::vector<RepositoryId> due;
  {
    const storage::MutexLock lock(&mutex_);
    std::erase_if(tagged_at_, [&](const auto& each) {
      if (each.second <= settled) due.push_back(each.first);
      return each.second <= settled;
    });
  }
  for (const RepositoryId& id : due) Pack(id);
}

}  // namespace repotxn::txn::cache
