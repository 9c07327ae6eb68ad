// A lookup that sees each change of a directory, as that of a store sees each commit.
#ifndef REPOTXN_TESTS_OBJECTS_FOLLOWING_LOOKUP_H_
#define REPOTXN_TESTS_OBJECTS_FOLLOWING_LOOKUP_H_

#include <memory>
#include <utility>
#include <vector>

#include "objects/read/object_lookup.h"
#include "storage/status_macros.h"

namespace repotxn::testing {

// While `*are_removed`, if that is not null, the repository has no packs.
inline std::shared_ptr<objects::ObjectLookup> FollowingLookup(
    storage::FileSystem* fs, const storage::StorePath& directory,
    objects::ObjectLookup::Options options, const bool* are_removed = nullptr) {
  struct Supplier final : objects::PackSupplier {
    absl::StatusOr<Sets> Current() override {
      REPOTXN_ASSIGN_OR_RETURN(const objects::SharedPackSet set, list(directory));
      if (sets == nullptr || sets->front()->Names() != set->Names())
        sets = std::make_shared<const std::vector<objects::SharedPackSet>>(1, set);
      return sets;
    }
    absl::Status NoteMissingFile() override { return absl::OkStatus(); }

    storage::StorePath directory;
    objects::PackLister list;
    Sets sets;
  };
  auto supplier = std::make_unique<Supplier>();
  supplier->directory = directory;
  supplier->list = objects::Hiding(objects::OrDirectory(*fs, nullptr), [are_removed](const auto&) {
    return are_removed != nullptr && *are_removed;
  });
  return objects::ObjectLookup::Of(std::move(supplier), fs, std::move(options));
}

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_OBJECTS_FOLLOWING_LOOKUP_H_
