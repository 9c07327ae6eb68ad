// The refs in a private copy of a repository, which Git and other programs may change.
//
// In the files format a path says which ref has changed, so the caller compares those itself. The
// files of other formats are *claimed*, and Compare() translates changes to them into refs.
//
// A RefCopy is the state at one moment. It is immutable, cheap to copy and thread-safe.
#ifndef REPOTXN_REFS_REF_COPY_H_
#define REPOTXN_REFS_REF_COPY_H_

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "refs/ref_backend.h"
#include "refs/ref_name.h"
#include "refs/ref_state.h"
#include "refs/ref_value.h"
#include "storage/file_system.h"
#include "storage/object_id.h"
#include "storage/ref_format.h"

namespace repotxn::refs {

class RefCopy {
 public:
  struct Change {
    RefName name;
    RefValue before, after;  // without peeled ids
  };
  // A path or a ref name, and why a repository cannot take it over.
  struct Finding {
    std::string path, reason;
  };
  struct Comparison;

  // An empty repository in the files format.
  RefCopy() = default;

  // Takes the state of `directory` before anybody has changed it. Tables that `live` holds are not
  // read again; it may be null, or show another moment of the same repository.
  //
  // Errors: kDataLoss if the tables are damaged; those of the file system.
  static absl::StatusOr<RefCopy> Open(storage::FileSystem& fs, const storage::StorePath& directory,
                                      ObjectFormat format, const RefImage* live);

  RefFormat format() const { return tables_ == nullptr ? RefFormat::kFiles : RefFormat::kReftable; }
  // Whether a change at `path` is for Compare() to judge.
  bool Claims(absl::string_view path) const;

  // Compares this state with `directory`. `touched` are the claimed paths that were created,
  // changed or removed since, and the paths below each new IsMigrationDirectory(). The cost depends
  // only on the tables that were added or removed.
  //
  // Errors: those of the file system.
  absl::StatusOr<Comparison> Compare(storage::FileSystem& fs, const storage::StorePath& directory,
                                     const std::set<std::string>& touched) const;

 private:
  class Tables;

  std::shared_ptr<const Tables> tables_;  // null for the files format
};

struct RefCopy::Comparison {
  // Of claimed files only, sorted by name.
  std::vector<Change> changes;
  // Not empty if the refs of the copy cannot be trusted, because it was damaged or converted to
  // another format. The other members are then meaningless.
  std::vector<Finding> damage;
  // Files that are no part of the refs, and refs that a store does not keep, such as ORIG_HEAD.
  std::vector<Finding> strays;
  // The state that was found.
  RefCopy next;
};

// Whether `git refs migrate` may give this name to the directory where it builds the new format.
bool IsMigrationDirectory(absl::string_view name);

// Applies `changes` to the refs of `directory`, which `image` shows, and converts them to `to`.
// Returns the new image. Files are replaced and never written in place, so they may be hard links.
// `config` is left to the caller, and nothing is synced. Errors: those of ConvertRefs().
absl::StatusOr<std::shared_ptr<const RefImage>> WriteCopiedRefs(
    storage::FileSystem& fs, const storage::StorePath& directory,
    std::shared_ptr<const RefImage> image, const std::map<std::string, RefState>& changes,
    RefFormat to, TagPeeler peel);

}  // namespace repotxn::refs

#endif  // REPOTXN_REFS_REF_COPY_H_
