// The packs of an object directory as an immutable value.
//
// A directory of a store also has packs that are still arriving, and packs that only older readers
// may use. Code that reads such a directory therefore gets its packs from a PackLister.
//
// Thread-safe.
#ifndef REPOTXN_OBJECTS_READ_PACK_SET_H_
#define REPOTXN_OBJECTS_READ_PACK_SET_H_

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/file_system.h"
#include "storage/store_path.h"

namespace repotxn::objects {

struct ListedPack {
  // `pack` is "pack-<hex>", and lies in the object directory `objects`.
  ListedPack(const storage::StorePath& objects, absl::string_view pack, bool has_times);

  const std::string name;
  const storage::StorePath stem;  // .../pack/<name>
  const storage::StorePath file;  // .../pack/<name>.pack
  const bool is_cruft;
  // Once the pack has been opened, a bit for each first or second byte that none of its ids has. A
  // busy repository has many small packs, and this spares most searches in them.
  mutable std::array<std::atomic<uint64_t>, 4> unused_first_bytes{}, unused_second_bytes{};
};

struct PackSet {
  storage::StorePath objects;
  std::vector<std::shared_ptr<const ListedPack>> packs = {};  // In the order of searching.
  bool has_loose_objects = false;

  // In ascending order.
  std::vector<std::string> Names() const;
};
using SharedPackSet = std::shared_ptr<const PackSet>;

// Reads the object directory `objects` once. A pack counts if it has its index, which comes last.
// A missing directory is empty. Errors: those of `fs`.
absl::StatusOr<SharedPackSet> ListPackSet(storage::FileSystem& fs,
                                          const storage::StorePath& objects);

// Gives the present set of an object directory.
using PackLister = std::function<absl::StatusOr<SharedPackSet>(const storage::StorePath& objects)>;

// `lister`, or ListPackSet() if that is unset. `fs` must outlive the result.
PackLister OrDirectory(storage::FileSystem& fs, PackLister lister);
// The sets of `lister` without the packs that `is_hidden`.
PackLister Hiding(PackLister lister, std::function<bool(const ListedPack&)> is_hidden);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_READ_PACK_SET_H_
