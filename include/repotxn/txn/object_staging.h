// New objects of one transaction on their way from a client's bytes to a payload file.
//
//   IndexPack()          proves every link the pack makes against repository and alternates: of a small and plain pack in this
//                        process, else by one `git index-pack` in the object snapshot
//   MakeDirectory()      only for a Git child that reads: makes the object snapshot, a directory below staging/ whose objects/
//                        borrows the live repository's; the new objects are visible there
//   CompleteWithRefs()   only when a hook has to run: that, filled up to a whole snapshot with refs at the newest LSN.
//                        Every file in it, the new pack included, is then a private copy; changes to them are discarded
//   Seal()               links .pack, .idx, .rev into payload/<transaction id>/ and syncs those that are too large for the log
//                        entry, before any critical section
//
// The owner keeps it until the outcome of the transaction is known: not committed removes the payload, committed hands
// it to the log. Dropping it removes the staging directory in any case.
//
// Errors
//   kInvalidArgument     not a pack, damaged, trailing bytes, wrong object format, too many bytes, or an object beyond
//                        a limit of docs/reference/limits.md.
//   kFailedPrecondition  an object that the pack names is neither in it nor in the repository (detail "oid").
//   kAborted             the repository was deleted and purged meanwhile.
//   kDeadlineExceeded, kResourceExhausted, kUnavailable as everywhere.
// After an error nothing is staged.
//
// An exception from the source of a pack reaches the caller. Once the store is closed or destroyed, calls fail with
// kUnavailable. Single-threaded.
#ifndef REPOTXN_TXN_OBJECT_STAGING_H_
#define REPOTXN_TXN_OBJECT_STAGING_H_

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "../storage/id128.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "absl/types/span.h"

namespace repotxn::txn {

// Gives the next bytes: number read, 0 at the end.
using ByteSource = std::function<absl::StatusOr<size_t>(absl::Span<char>)>;

struct IndexPackOptions {
  int64_t pack_bytes_max = int64_t{4} << 30;  // bytes
  absl::Duration timeout = absl::Hours(1);
  bool fsck_objects = false;                  // content checks of receive.fsckObjects
  // With fsck_objects: severities as "id=severity,...", and the objects to exempt. Those are in the
  // format of fsck.skipList, as text or as absolute paths of files.
  std::string fsck_severities = {};
  std::string fsck_skip_list = {};
  std::vector<std::string> fsck_skip_files = {};
  // With fsck_objects: gets the warnings about an accepted pack as lines for its sender, on the calling thread.
  std::function<void(absl::string_view)> on_fsck_warnings = nullptr;
};

class ObjectStaging {
 public:
  virtual ~ObjectStaging() = default;

  virtual absl::Status IndexPack(const ByteSource& source, const IndexPackOptions& options) = 0;
  // Whether a pack with at least one object was indexed.
  virtual bool has_pack() const = 0;

  virtual absl::Status MakeDirectory() = 0;
  virtual absl::Status CompleteWithRefs() = 0;
  // The directory, for GIT_DIR of a hook, once it is made; its objects/ is the quarantine.
  virtual const std::string& absolute_path() const = 0;

  virtual absl::Status Seal() = 0;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_OBJECT_STAGING_H_
