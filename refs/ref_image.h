// The refs that a repository's directory holds at one moment, in memory. Each ref backend has its
// own subclass.
//
// An image has two parts. The *bulk* is a compact, sorted set of refs below refs/ that point to
// objects. The *singles* are kept one by one and take precedence: HEAD, symbolic refs and loose
// refs.
//
// Immutable and thread-safe. Reading refs does no I/O.
#ifndef REPOTXN_REFS_REF_IMAGE_H_
#define REPOTXN_REFS_REF_IMAGE_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "refs/ref_digest.h"
#include "refs/ref_state.h"
#include "refs/ref_value.h"
#include "storage/file_system.h"
#include "storage/object_id.h"

namespace repotxn::refs {

class RefBackend;
class RefDirectory;

// One changed ref of a batch. It owns nothing.
struct RefWrite {
  const std::string* name = nullptr;
  const RefState* state = nullptr;
};

class RefImage {
 public:
  using Singles = std::map<std::string, RefValue>;
  // Names without a usable value. kDataLoss: a damaged ref, which hides one in the bulk. Any other
  // code: something that is not a ref.
  using Faults = std::map<std::string, absl::Status>;
  // A ref of the bulk. `peeled_hex` is empty if it is no annotated tag, or if that is not known.
  struct Text {
    absl::string_view name, hex, peeled_hex;
  };
  // Both return false to stop. The views last as long as the call.
  using Visitor = absl::FunctionRef<bool(absl::string_view name, const RefValue& value)>;
  using TextVisitor = absl::FunctionRef<bool(const Text&)>;

  virtual ~RefImage() = default;

  virtual const RefBackend& backend() const = 0;
  virtual ObjectFormat object_format() const = 0;
  const Singles& singles() const { return *singles_; }
  const Faults& faults() const { return faults_; }

  // The value of a ref, which may be absent, or its fault.
  absl::StatusOr<RefValue> Read(const std::string& name) const;
  // Find() and Walk() ignore faults.
  RefValue Find(const std::string& name) const;
  // Visits in name order the refs that begin with `prefix` and are not less than `from`.
  void Walk(absl::string_view prefix, absl::string_view from, Visitor visit) const;

  // Visits in name order the bulk's refs that begin with `prefix`, without allocating. Returns
  // whether it reached the end.
  virtual bool WalkBulkAsText(absl::string_view prefix, TextVisitor visit) const = 0;
  // Whether a ref of the bulk without a peeled id is known not to be an annotated tag.
  virtual bool IsPeelingKnown() const = 0;
  // An upper bound on the number of refs in the bulk.
  virtual size_t bulk_size() const = 0;
  // The memory that the bulk takes.
  virtual size_t bulk_bytes() const = 0;
  // What makes the next load of the same bulk cheaper, if the backend has such a thing.
  virtual std::optional<BulkSummary> summary() const { return std::nullopt; }
  // Of all refs that Read() gives, HEAD included. It hashes each of them, unless `trusts_summary`.
  RefDigest Digest(bool trusts_summary = false) const;
  // A file of the directory that does not have what this image shows, or "" if there is none. Of a
  // file above `bytes_max`, only the size is compared. Errors: those of the file system.
  virtual absl::StatusOr<std::string> FindChangedFile(storage::FileSystem& fs,
                                                      const storage::StorePath& repository,
                                                      int64_t bytes_max) const;
  // How many bytes of the bulk the Write() that made this image wrote.
  size_t written_bytes() const { return written_bytes_; }

  // Writes a batch to the directory that this image shows, and returns the new image. `writes` are
  // sorted by name. After an error or a crash each ref has its old or its new value, or is one of
  // `writes` and is damaged. Refs that are not in the batch are never at risk. The batch itself is
  // durable only after the file system is synced.
  //
  // After an error, call it again on the same image with `is_retry` and at least the same names.
  virtual absl::StatusOr<std::shared_ptr<const RefImage>> Write(RefDirectory& directory,
                                                                absl::Span<const RefWrite> writes,
                                                                bool is_retry) const = 0;
  // How many bytes a packing of loose refs has to write again. Zero if the backend needs none.
  virtual size_t packed_bytes() const { return 0; }

 protected:
  RefImage(std::shared_ptr<const Singles> singles, Faults faults, size_t written_bytes)
      : singles_(std::move(singles)), faults_(std::move(faults)), written_bytes_(written_bytes) {}

  const std::shared_ptr<const Singles>& shared_singles() const { return singles_; }
  virtual RefValue FindInBulk(absl::string_view name) const = 0;
  // Visits the bulk from `from` on. Other names that it has to pass over may be visited as absent,
  // so that a walk can stop among them.
  virtual void WalkBulk(absl::string_view from, Visitor visit) const = 0;
  virtual RefDigest DigestBulk() const;
  // For FindChangedFile(). A file that is missing counts as empty.
  static absl::StatusOr<bool> HasContent(storage::FileSystem& fs, const storage::StorePath& path,
                                         absl::string_view content, int64_t bytes_max);

 private:
  const std::shared_ptr<const Singles> singles_;
  const Faults faults_;
  const size_t written_bytes_;
};

}  // namespace repotxn::refs

#endif  // REPOTXN_REFS_REF_IMAGE_H_
