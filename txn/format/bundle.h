// What a store records about its bucket. Pure and thread-safe.
//
// A *bundle* is one object in the bucket: the index, pack and reverse index of a pack, one after
// the other, or one large derived file. Its *stem* is the path of these files in the repository,
// for a pack without the suffix.
//
//   packs/<generation>/<repository id>/<session>-<random>-<name>   a bundle
//   packs/<generation>/claims/<session>                            services/cache/bucket_claim.h
//
// The records are keys of partition 0 that no key space can name. So they are logged, checked for
// conflicts and compared between nodes like other keys. They need format level 5.
//
//   ba                         the Attachment
//   bu<repository id><stem>    a Bundle that was uploaded and read back
//   bd<repository id><object>  an object that this repository has Retired
//   bs<object>/<repository id> empty: this repository is a *sharer* of the object (format level 6)
//
// Repositories of one partition may name the same object for equal packs. Its *origin* is the one
// in its name, and each other is a sharer for as long as it has a Bundle or a Retired for it. A new
// Bundle is copied from one that is still recorded, and conflicts with its retirement. So once the
// last is retired, no later state names the object.
//
// The entry that replaces a derived file also removes its record. Beside an evicted bundle's files
// stands the *marker* <stem>.evicted, which holds the Bundle too.
//
// A record is its fields in the order of their declaration, and then XXH3-64 of those bytes. A
// number or a time (in nanoseconds) has 8 bytes, little endian. A text or a list begins with its
// length. Decoders return kDataLoss for anything else.
#ifndef REPOTXN_TXN_FORMAT_BUNDLE_H_
#define REPOTXN_TXN_FORMAT_BUNDLE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "storage/id128.h"
#include "txn/format/inventory.h"

namespace repotxn::txn {

inline constexpr absl::string_view kMarkerSuffix = ".evicted";
// A smaller derived file is not worth a request, and stays on the disk.
inline constexpr int64_t kBundledDerivedBytesMin = 64 << 10;

struct BundledFile {
  std::string name;  // The path in the repository.
  InventoryItem content;
  friend bool operator==(const BundledFile&, const BundledFile&) = default;
};

struct Bundle {
  std::string object;
  absl::Time stored_at;            // What the bucket listed when the object was read back.
  absl::Time modified;             // Of the files. The age of a pack decides when it may be pruned.
  std::vector<BundledFile> files;  // Those of FilesOfStem().

  std::string stem() const;
  int64_t bytes() const;
  friend bool operator==(const Bundle&, const Bundle&) = default;
};

struct Retired {
  absl::Time since;
  int64_t bytes = 0;
  std::optional<Bundle> bundle{};  // Unset if the store has no record of what the object holds.
};

struct Attachment {
  enum class State : uint8_t { kAttached, kDetaching, kDetached };

  State state = State::kAttached;
  std::string url{}, endpoint{};
  std::string generation{};  // Random, so that a restored store shares no name with its source.
  std::string home{};        // Identifies the directory that may delete. Empty: the next to ask.
  std::vector<std::string> sessions{};  // Never empty. The last is current.
  absl::Time renewed_at{}, swept_at{};

  std::string prefix() const;  // Of all its objects, with a final slash.
  std::string claims() const { return prefix() + "claims/"; }
  friend bool operator==(const Attachment&, const Attachment&) = default;
};

// Empty unless the file with this path in a repository can be part of a bundle.
std::string StemOfFile(absl::string_view name);
bool IsPackStem(absl::string_view stem);
// In the order of their names. Empty unless `stem` is one.
std::vector<std::string> FilesOfStem(absl::string_view stem);
// The files of a pack according to `inventory`. Empty if it lacks any.
std::vector<BundledFile> FilesInInventory(const RepositoryInventory& inventory,
                                          absl::string_view stem);

std::string Encode(const Bundle& bundle);
std::string Encode(const Retired& retired);
std::string Encode(const Attachment& attachment);
absl::StatusOr<Bundle> DecodeBundle(absl::string_view bytes);
absl::StatusOr<Retired> DecodeRetired(absl::string_view bytes);
absl::StatusOr<Attachment> DecodeAttachment(absl::string_view bytes);

// The keys as they are logged.
inline constexpr absl::string_view kAttachmentKey = "ba";
inline constexpr absl::string_view kUploadedKeys = "bu";
inline constexpr absl::string_view kRetiredKeys = "bd";
std::string UploadedKey(const RepositoryId& id, absl::string_view stem);
std::string RetiredKey(const RepositoryId& id, absl::string_view object);
std::string SharerKey(const RepositoryId& id, absl::string_view object);
// What the keys of all sharers of an object begin with.
std::string SharerKeys(absl::string_view object);
// The row of such a key in the metadata store.
std::string RowOfBucketKey(absl::string_view key);
bool IsBucketRow(absl::string_view row);
// The two arguments of the UploadedKey(), RetiredKey() or SharerKey() that has this row.
std::optional<std::pair<RepositoryId, std::string>> SplitBucketRow(absl::string_view row);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_FORMAT_BUNDLE_H_
