#include "txn/staging/staged_changes.h"

#include "storage/status_macros.h"
#include "txn/staging/object_looks.h"

namespace repotxn::txn {

StagedChanges::StagedChanges() = default;
StagedChanges::~StagedChanges() = default;

const StagedRepository* StagedChanges::Find(const RepositoryId& repository) const {
  const auto found = repositories.find(repository);
  return found == repositories.end() ? nullptr : &found->second;
}

std::vector<StagedObjects*> StagedRepository::stagings() const {
  std::vector<StagedObjects*> all;
  if (objects != nullptr && objects->has_pack()) all.push_back(objects.get());
  for (const auto& more : more_objects) all.push_back(more.get());
  return all;
}

absl::StatusOr<std::vector<ObjectId>> StagedRepository::NewTips() const {
  std::vector<ObjectId> tips;
  for (const wal::RefChange& change : refs.Changes(id)) {
    if (change.new_value.kind != wal::LoggedRefValue::Kind::kObject) continue;
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId tip, ObjectId::FromBytes(change.new_value.bytes));
    tips.push_back(tip);
  }
  return tips;
}

}  // namespace repotxn::txn
