// Reads a repository that Git or another server maintains, for a repository stream. Writes nothing
// and runs no program.
//
// Refs and files are listed, then the objects; then refs and files are sent and listed again. If
// they are unchanged, they show one moment, at which the listed objects existed. Later pushes do
// not disturb the copy.
//
// Thread-compatible. `host` must outlive the object.
#ifndef REPOTXN_TXN_TRANSFER_SOURCE_DIRECTORY_H_
#define REPOTXN_TXN_TRANSFER_SOURCE_DIRECTORY_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "services/intake/stream_format.h"
#include "storage/file_system.h"
#include "storage/wait_limit.h"
#include "txn/adoption_plan.h"

namespace repotxn::txn {

// Resolves `path` as the kernel would, relative to `base`, which has no links in it.
// Errors: kNotFound; kFailedPrecondition for a loop; those of the disk.
absl::StatusOr<storage::StorePath> ResolveLinks(storage::FileSystem& host, storage::StorePath base,
                                                absl::string_view path);

// The resolved Git directory of a bare repository or work tree. kFailedPrecondition, with a remedy,
// if `directory` is neither.
absl::StatusOr<storage::StorePath> FindGitDirectory(storage::FileSystem& host,
                                                    const storage::StorePath& directory);

// Finds the object directory for a line of an alternates file whose target does not exist.
using AlternateRelocator = std::function<std::optional<storage::StorePath>(absl::string_view line)>;

// The resolved object directories that `objects` borrows from directly.
absl::StatusOr<std::vector<storage::StorePath>> ReadSourceAlternates(
    storage::FileSystem& host, const storage::StorePath& objects,
    const AlternateRelocator& relocate, std::vector<AdoptionFinding>* notes);

class SourceDirectory {
 public:
  enum class Objects : uint8_t { kNone, kOwn, kOwnAndBorrowed };
  struct Options {
    Objects objects = Objects::kNone;
    bool follows_all_links = false;
    AlternateRelocator relocate{};
    storage::CancellationToken cancellation{};
    // In a store's snapshot every file was committed on purpose, whatever its name.
    bool is_snapshot = false;
    // Leaves out an ordinary file that cannot be copied, instead of failing.
    bool leaves_out = false;
  };

  // `directory` is a result of FindGitDirectory().
  SourceDirectory(storage::FileSystem* host, storage::StorePath directory, Options options)
      : host_(host), directory_(std::move(directory)), options_(std::move(options)) {}

  // Lists what is to be sent. Call it once, first.
  //
  // Errors of this and Next(): kAborted if the repository changed, so that another try may work;
  // kFailedPrecondition or kInvalidArgument, with a remedy, if it cannot be copied; kCancelled;
  // those of the disk.
  absl::Status Scan();
  // A StreamEncoder::ItemSource.
  absl::StatusOr<std::optional<StreamItem>> Next();
  // Makes Next() start over.
  void Rewind() { next_ = 0; }
  // Lists the refs and files again. kAborted if they differ.
  absl::Status CheckUnchanged() const;
  // Its own object directory, and then those that it borrows from if they are asked for.
  absl::StatusOr<std::vector<storage::StorePath>> ObjectDirectories(bool with_borrowed);

  int64_t bytes() const { return bytes_; }
  const std::vector<AdoptionFinding>& notes() const { return notes_; }
  const std::vector<AdoptionFinding>& left_out() const { return left_out_; }

 private:
  struct Entry {
    std::string name;
    storage::StorePath at;
    storage::FileInfo info;
    std::string
        symbolic_ref{};  // The target, if the entry is a link that Git reads as a symbolic ref.
  };

  absl::Status ScanFiles();
  // Returns whether the entry is a directory whose entries are copied.
  absl::StatusOr<bool> ScanFile(const Entry& entry, bool is_in_hooks_directory);
  absl::Status FollowLink(Entry* entry);
  // Returns `fault`, unless the file may be left out.
  absl::Status LeaveOut(const std::string& name, absl::Status fault);
  bool IsLeftOut(const std::string& name);
  bool IsForeign(const storage::StorePath& at) const;
  absl::Status ScanAllObjects();
  absl::Status ScanObjects(const storage::StorePath& at, const std::string& prefix);
  absl::Status ScanObjectFiles(const storage::StorePath& at, const std::string& prefix,
                               const std::string& folder);
  absl::Status Add(Entry entry);

  storage::FileSystem* const host_;
  const storage::StorePath directory_;
  const Options options_;
  std::vector<Entry> entries_;  // Objects come last.
  size_t files_ = 0;            // Entries that are not objects.
  size_t next_ = 0;
  int64_t bytes_ = 0;
  int links_ = 0;
  StreamLimits limits_{options_.is_snapshot};
  std::vector<AdoptionFinding> notes_;
  std::vector<AdoptionFinding> left_out_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_TRANSFER_SOURCE_DIRECTORY_H_
