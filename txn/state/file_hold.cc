#include "txn/state/file_hold.h"

#include "storage/base/check.h"

namespace repotxn::txn {

FileHold::FileHold(SnapshotRegistry* registry, HoldOwner owner) {
  state_.registry = registry;
  state_.terms = {owner, HoldStrength::kFiles, registry->HoldStore(owner)};
}

FileHold::FileHold(SnapshotRegistry* registry, std::vector<RepositoryId> repositories,
                   const HoldTerms& terms) {
  REPOTXN_DCHECK(terms.strength <= HoldStrength::kOnDisk && terms.owner != HoldOwner::kSnapshot);
  state_.terms = terms;
  if (repositories.empty()) return;
  registry->HoldRepositories(repositories, terms);
  state_.registry = registry;
  state_.shared_registry = registry->weak_from_this().lock();
  state_.repositories = std::move(repositories);
}

FileHold& FileHold::operator=(FileHold&& other) noexcept {
  FileHold taken(std::move(other));
  std::swap(state_, taken.state_);
  return *this;
}

// The pin goes last, because that wakes those who wait to evict.
FileHold::~FileHold() {
  if (state_.bound) {
    state_.registry->ReleaseBound(*state_.bound);
  } else if (state_.registry != nullptr) {
    state_.registry->Release(state_.repositories, state_.terms);
  }
}

void FileHold::BindTo(const TransactionId& id, HoldEnd end) {
  REPOTXN_DCHECK(!state_.bound);
  if (state_.repositories.empty()) return;
  state_.bound = state_.registry->Bind(id, {state_.repositories, state_.terms, end});
}

void FileHold::SetPin(std::shared_ptr<const void> pin) {
  REPOTXN_DCHECK(state_.terms.strength == HoldStrength::kOnDisk);
  state_.pin = std::move(pin);
}

std::shared_ptr<const wal::Lsn> FileHold::Share() && {
  const auto shared = std::make_shared<FileHold>(std::move(*this));
  return {shared, &shared->state_.terms.since};
}

}  // namespace repotxn::txn
