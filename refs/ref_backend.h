// The interface between transactions and the formats in which a repository can store its refs.
//
// Log entries, conflict checks and versions name refs and their values, whatever the format. A
// backend only loads a directory into a RefImage, writes batches through that image, and converts a
// directory to its format.
//
// Backends have no state, live forever and are thread-safe.
#ifndef REPOTXN_REFS_REF_BACKEND_H_
#define REPOTXN_REFS_REF_BACKEND_H_

#include <memory>
#include <optional>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "refs/ref_image.h"
#include "storage/file_system.h"
#include "storage/ref_format.h"

namespace repotxn::refs {

class RefBackend {
 public:
  struct Traits {
    RefFormat format = RefFormat::kFiles;
    // The major and minor version of the first Git that reads the format.
    std::pair<int, int> oldest_git = {0, 0};
    // Whether updates leave loose refs, which log entries have to pack.
    bool needs_packing = false;
    // The directory that the backend owns besides HEAD, refs/ and packed-refs; empty if none. In a
    // repository of another format it is an ordinary name.
    absl::string_view own_directory;
    // The directories that a repository always has for its refs.
    absl::Span<const absl::string_view> directories;
    // Whether its files name each other, and an update may remove files that hold other refs. They
    // are then usable only if all are from the same moment and the same node.
    bool has_linked_files = false;
  };

  // Passes all refs of a repository to its argument, in name order. HEAD is the first.
  using Content = absl::FunctionRef<absl::Status(
      absl::FunctionRef<void(absl::string_view name, const RefValue& value)>)>;

  static const RefBackend& Of(RefFormat format);
  // The backend whose own directory is `path` or contains it, or null.
  static const RefBackend* OwnerOf(absl::string_view path);
  // The backend of the repository at `repository`. It looks at HEAD and refs/heads instead of
  // `config`, because a crash can tear that file. Errors: those of the file system.
  static absl::StatusOr<const RefBackend*> Detect(storage::FileSystem& fs,
                                                  const storage::StorePath& repository);

  virtual const Traits& traits() const = 0;
  RefFormat format() const { return traits().format; }
  bool Owns(absl::string_view path) const { return OwnerOf(path) == this; }

  // Reads all refs. Damage to single refs is in the image's faults; kDataLoss
  // (RefFileDamageDetail) if it can affect any ref. Otherwise the file system's errors. `known`,
  // the summary of any earlier image, affects only the cost.
  absl::StatusOr<std::shared_ptr<const RefImage>> Load(
      storage::FileSystem& fs, const storage::StorePath& repository, ObjectFormat format,
      const std::optional<BulkSummary>& known = std::nullopt) const {
    return LoadImage(fs, repository, format, known);
  }

  // Makes `content` the refs of the directory, in this format, and removes what other backends have
  // left there. The directory may be in any format, or half converted. After an error or a crash it
  // loads with its old refs or with `content`, or with a mix of the two if it goes from files to
  // files. The call can then be repeated. `config` is left to the caller.
  virtual absl::StatusOr<std::shared_ptr<const RefImage>> Rewrite(RefDirectory& directory,
                                                                  ObjectFormat format,
                                                                  Content content) const = 0;

 protected:
  ~RefBackend() = default;

  virtual absl::StatusOr<std::shared_ptr<const RefImage>> LoadImage(
      storage::FileSystem& fs, const storage::StorePath& repository, ObjectFormat format,
      const std::optional<BulkSummary>& known) const = 0;
};

// Loads the refs of a repository with its backend.
absl::StatusOr<std::shared_ptr<const RefImage>> LoadRefImage(
    storage::FileSystem& fs, const storage::StorePath& repository, ObjectFormat format,
    const std::optional<BulkSummary>& known = std::nullopt);
// An image without any ref, not even HEAD.
std::shared_ptr<const RefImage> EmptyRefImage(ObjectFormat format);

// What an annotated tag finally points to. No id for any other object.
using TagPeeler = absl::FunctionRef<absl::StatusOr<ObjectId>(const ObjectId&)>;

// Rewrites the directory in the format of `to`, with the refs of `from` after `writes`, which are
// sorted by name. kDataLoss, with nothing changed, if HEAD is missing or a damaged ref would be
// lost. Otherwise as RefBackend::Rewrite().
absl::StatusOr<std::shared_ptr<const RefImage>> ConvertRefs(const RefImage& from,
                                                            absl::Span<const RefWrite> writes,
                                                            TagPeeler peel, const RefBackend& to,
                                                            RefDirectory& directory);

// Whether the directory has a readable HEAD, as a repository does once it is completely created.
bool HasHead(storage::FileSystem& fs, const storage::StorePath& repository, ObjectFormat format);

// Removes what would keep a skeleton in the files format from being written over the repository.
// Its refs are lost, so this is only for recovery that replays the repository's whole life.
absl::Status PrepareForSkeleton(storage::FileSystem& fs, const storage::StorePath& repository);

}  // namespace repotxn::refs

#endif  // REPOTXN_REFS_REF_BACKEND_H_
