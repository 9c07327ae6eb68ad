// Compares the directory of a repository, under the changes that are not written yet, with its
// inventory. Files and packs that the inventory does not name are no damage.
//
// The caller holds the repository's latch. Errors are those of the file system that do not say
// that a file is missing. Thread-compatible.
#ifndef REPOTXN_TXN_STATE_INVENTORY_CHECK_H_
#define REPOTXN_TXN_STATE_INVENTORY_CHECK_H_

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "refs/ref_image.h"
#include "storage/file_system.h"
#include "txn/format/inventory.h"
#include "txn/scrub.h"

namespace repotxn::txn {

// Stands for the file in a finding that cannot name one.
inline constexpr const char* kAllRefs = "refs";
// This covers `config` and the usual hooks. Larger files are compared when they are read.
inline constexpr int64_t kComparedContentBytesMax = 16 << 10;

// Reading a larger file for each snapshot would cost more than starting Git, so its size has to do.
inline constexpr int64_t kQuickRefFileBytesMax = 1 << 20;

// How closely the files that hold many refs are compared.
enum class RefComparison : uint8_t {
  kSizes,      // As kChecksums, but large files only by size. The known image must be right.
  kChecksums,  // Every byte is read, and a summary of those bytes is believed.
  kEachRef,
};

// What the directory should hold, taken from one state of the repository.
struct ExpectedDirectory {
  RepositoryInventory inventory;
  // The newest value of each ref, and the path of each file, that the disk may not have yet.
  std::map<std::string, refs::RefValue> unwritten_refs = {};
  std::set<std::string> unwritten_files = {};
  // Files whose content is compared whatever their size, because they were wrong before.
  std::set<std::string> suspects = {};
  bool has_packs = true;  // False leaves them out.
  // False leaves out those of Git's sample hooks that are no suspects.
  bool has_samples = true;
};

// What is known of a file, on the disk or in a copy. What is unset is not compared.
struct FoundItem {
  std::optional<int64_t> size = std::nullopt;
  std::optional<uint32_t> mode = std::nullopt;
  std::optional<std::string> sha256 = std::nullopt;
};
// Returns what is wrong with the file, if anything. Scans and copies all judge by this.
std::optional<DamageKind> CompareItem(const InventoryItem& item, const FoundItem& found);

// Whether CompareItems() always compares the content of the item.
bool IsReadByComparison(absl::string_view path, const InventoryItem& item);

// Compares the names and sizes of all items, and the content of small ordinary files.
absl::StatusOr<std::vector<FileDamage>> CompareItems(storage::FileSystem& fs,
                                                     const storage::StorePath& directory,
                                                     const ExpectedDirectory& expected);

// Empty if `image` has the expected refs. Otherwise it names the unreadable ones, or kAllRefs.
std::vector<FileDamage> CompareRefs(const refs::RefImage& image, const ExpectedDirectory& expected,
                                    RefComparison comparison = RefComparison::kEachRef);

// The refs that are in memory already.
struct KnownRefs {
  std::shared_ptr<const refs::RefImage> image;  // May be null.
  bool is_right = false;                        // It agreed with the inventory.
  // A batch failed half way. The disk may then show anything, and the retry needs this image.
  bool has_unfinished_batch = false;
  std::optional<refs::BulkSummary> summary = std::nullopt;  // Of any earlier image.
};

struct ComparedDirectory {
  std::vector<FileDamage> damage;
  // The image to go on with. One that is right is not given up for a damaged disk. May be null.
  std::shared_ptr<const refs::RefImage> image;
  bool is_image_right = false;
};

// Compares items and refs. If the refs are wrong, `changed_ref_files` may say in which files.
absl::StatusOr<ComparedDirectory> CompareDirectory(
    storage::FileSystem& fs, const storage::StorePath& directory, ObjectFormat format,
    const ExpectedDirectory& expected, const KnownRefs& known, RefComparison comparison,
    absl::FunctionRef<std::vector<FileDamage>()> changed_ref_files);

// The kUnavailable for a difference that may only mean that this node's log is behind its disk.
absl::Status NotCaughtUpError();
// The kDataLoss of a blocked repository, with the way back.
absl::Status BlockedError(const RepositoryId& id, const FileDamage& damage, bool is_replica);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STATE_INVENTORY_CHECK_H_
