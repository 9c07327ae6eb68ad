#include "txn/staging/staged_changes.h"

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
  for (const auto& written : written_packs) all.push_back(written.get());
  return all;
}

}  // namespace repotxn::txn
