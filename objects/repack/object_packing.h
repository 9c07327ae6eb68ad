// Makes packs of objects that are there already, and walks what is to be packed, with Git children.
//
// Durability: nothing is synced; the caller stages packs as payload. If we die here, what was made lies in staging/, which is
// wiped at open.
//
// Thread-safe: each call is independent; one call for one snapshot at a time.
#ifndef REPOTXN_OBJECTS_OBJECT_PACKING_H_
#define REPOTXN_OBJECTS_OBJECT_PACKING_H_

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "objects/child/id_file.h"
#include "objects/git_child.h"
#include "objects/read/object_links.h"
#include "objects/read/pack_set.h"
#include "storage/file_system.h"
#include "storage/object_id.h"
#include "storage/wait_limit.h"

namespace repotxn::objects {

struct ObjectPackingOptions {
  ObjectFormat format = ObjectFormat::kSha1;
  // Wall-clock bound of each child.
  absl::Duration timeout = absl::Hours(1);
  // Unset: the directories are listed.
  PackLister list_packs = nullptr;
  // Descriptor of the store's LOCK for the children; -1: none.
  int lock_fd = -1;
  // Ends each child when it is requested: kCancelled.
  storage::CancellationToken cancellation{};
  // Whether Git parses the packed objects and requires what they refer to. Hashes are always checked.
  bool checks_links = true;
  // Without it Git only copies the stored entries, which is many times faster.
  bool searches_deltas = true;
  // Without it Git compares and compresses every object anew.
  bool reuses_entries = true;
  bool uses_one_core = false;
  // The snapshot has `info/attributes`, for which Git needs whole paths.
  bool has_attributes = false;
  // Git searches no deltas for larger files. Negative for Git's default.
  int64_t big_file_threshold = -1;
};

// A pack that was made, or none.
struct PackedObjects {
  // Stem of the files in <snapshot>/objects/pack: "pack-<hex>"; empty when there was nothing to
  // pack. The files are .pack, .idx and .rev.
  std::string pack_name;
  int64_t objects = 0;

  friend bool operator==(const PackedObjects&, const PackedObjects&) = default;
};

// A Git command in the absolute path `snapshot` that trusts only the objects (GitCommand::is_check).
GitCommand CheckCommand(const std::string& snapshot, std::vector<std::string> arguments, const ObjectPackingOptions& options);

// The `git pack-objects` that packs so many objects in the absolute path `snapshot`. `destination` is the start of the
// files' names, or "--stdout".
GitCommand PackCommand(const std::string& snapshot, const std::string& destination, int64_t objects,
                       const ObjectPackingOptions& options);

// Writes the objects that `ids` lists, each once, as one pack to `snapshot`'s objects/pack; `snapshot` is an object snapshot
// whose chain reaches them.
//
// Errors
//   kDataLoss            an object is missing or damaged; detail "oid", "stderr".
//   kResourceExhausted, kDeadlineExceeded  no space or process; the timeout passed.
// After an error nothing is left in objects/pack that was not there before.
absl::StatusOr<PackedObjects> PackIdFile(storage::FileSystem& fs, const storage::StorePath& snapshot, const IdFile& ids,
                                         const ObjectPackingOptions& options);
// The same for objects that mostly come from the packs `sources` in `directory`. Instead of hashing every object again, it
// compares the new pack with them (objects/repack/rewrite_check.h).
absl::StatusOr<PackedObjects> RewritePacks(storage::FileSystem& fs, const storage::StorePath& snapshot, const IdFile& ids,
                                           const storage::StorePath& directory, const std::vector<std::string>& sources,
                                           const ObjectPackingOptions& options);
// PackIdFile() for ids in memory.
absl::StatusOr<PackedObjects> PackObjects(storage::FileSystem& fs,
                                          const storage::StorePath& snapshot,
                                          const std::vector<ObjectId>& ids,
                                          const ObjectPackingOptions& options);

// The size of the pack that Git would make of so many `objects`, whose lines are those of an IdFile. Nothing is stored.
// It stops and returns some larger size once the pack exceeds `bytes_max`. `snapshot` is an absolute path. Errors as PackIdFile().
absl::StatusOr<int64_t> MeasurePack(const std::string& snapshot, InputSource lines, int64_t objects, int64_t bytes_max,
                                    const ObjectPackingOptions& options);

// ScanLinks() in the repository or snapshot `snapshot`, under its `shallow` file. Errors also of ReadShallow().
absl::Status ScanLinksIn(storage::FileSystem& fs, const storage::StorePath& snapshot, const ObjectPackingOptions& options,
                         InputSource ids, const LinkVisitor& visit);

// Called with each object that a walk meets, and the path at which it met it first (empty for most).
using WalkVisitor = std::function<absl::Status(const ObjectId&, absl::string_view name)>;

// Walks all that `revisions` (lines as `rev-list --stdin` takes them) reach, in the repository or snapshot at the absolute path
// `snapshot`. Errors as PackIdFile(), and those of `visit`.
absl::Status WalkObjects(const std::string& snapshot, InputSource revisions, const ObjectPackingOptions& options,
                         const WalkVisitor& visit);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_OBJECT_PACKING_H_
