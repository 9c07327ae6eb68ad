// The directory of one repository as a ref backend writes it. The implementation decides where
// temporary files go, what happens to obstacles and whether checksums are kept.
//
// Names are paths inside the repository; "" is the repository itself. Errors are those of the file
// system. The caller is the only writer of the directory.
#ifndef REPOTXN_REFS_REF_DIRECTORY_H_
#define REPOTXN_REFS_REF_DIRECTORY_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/file_system.h"
#include "storage/store_path.h"

namespace repotxn::refs {

class RefDirectory {
 public:
  virtual ~RefDirectory() = default;

  virtual storage::FileSystem& fs() = 0;
  virtual const storage::StorePath& path() const = 0;

  // Both replace a file at once for its readers, and create missing parents. PutSynced() makes the
  // content durable before the rename; the name is durable only after SyncDirectory().
  virtual absl::Status Put(absl::string_view name, absl::string_view content) = 0;
  virtual absl::Status PutSynced(absl::string_view name, absl::string_view content) = 0;
  // Removes a file, if it exists, and its empty parents below `kept`.
  virtual absl::Status Remove(absl::string_view name, absl::string_view kept) = 0;
  virtual absl::Status MakeDirectory(absl::string_view name) = 0;
  // Moves something that no backend wrote out of the repository, without destroying it.
  virtual absl::Status SetAside(absl::string_view name) = 0;
  virtual absl::Status SyncDirectory(absl::string_view name) = 0;
  virtual absl::Status SyncAll() = 0;

  // What recovery has replayed since the last batch. The files that these entries change may be
  // newer than their checksums.
  enum class Replayed : uint8_t { kNothing, kUpdates, kPackingsOrDeletions };
  virtual Replayed replayed() const = 0;
  // False if the checksum of the file is known and is not that of `content`.
  virtual absl::StatusOr<bool> MatchesChecksum(absl::string_view name,
                                               absl::string_view content) = 0;
  virtual void RecordChecksum(absl::string_view name, absl::string_view content) = 0;
  // `names` are sorted.
  virtual absl::Status ForgetChecksums(const std::vector<std::string>& names) = 0;
  virtual absl::Status ForgetChecksumsBelow(absl::string_view directory) = 0;
};

}  // namespace repotxn::refs

#endif  // REPOTXN_REFS_REF_DIRECTORY_H_
