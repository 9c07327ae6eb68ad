// Searches the objects of an export that housekeeping has not searched for deltas yet. An import
// and `git gc` both trust the pack of an export, so nobody would do that later. Thread-compatible.
#ifndef REPOTXN_SERVICES_INTAKE_EXPORT_SEARCH_H_
#define REPOTXN_SERVICES_INTAKE_EXPORT_SEARCH_H_

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "objects/git_child.h"
#include "objects/repack/object_packing.h"
#include "txn/pack_deltas.h"
#include "txn/store.h"

namespace repotxn::txn {

class ExportSearch {
 public:
  // Nothing if a search would gain little.
  static absl::StatusOr<std::optional<ExportSearch>> Plan(Store& store, const RepositoryPath& path);

  // Like OpenStreamedPack() with `--revs` in `command`. The source must not outlive this object.
  absl::StatusOr<ByteSource> OpenPack(objects::GitCommand command, const std::string& revisions);

 private:
  absl::Status Prepare(Store& store, const RepositoryPath& path, Transaction& reader,
                       const RepositoryId& id);
  absl::StatusOr<ByteSource> OpenWithScratchPack(objects::GitCommand command,
                                                 const std::string& revisions);

  std::vector<PackDeltas> packs_;
  std::shared_ptr<ObjectStaging> staging_;  // Null if there is no room for it.
  objects::ObjectPackingOptions packing_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_INTAKE_EXPORT_SEARCH_H_
