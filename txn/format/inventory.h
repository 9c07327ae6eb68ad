// The inventory of one repository (txn/inventory.h), and what an entry changes in it. Pure.
//
// Encoding, in a row and in an entry. Numbers are little endian.
//
//   inventory = ref-sum(8) ref-count(8) *item            items are sorted by path, strictly
//   item      = path-size(4) path size(8) sha256(32)    the top bit of size: the file is executable
//
// Thread-compatible.
#ifndef REPOTXN_TXN_FORMAT_INVENTORY_H_
#define REPOTXN_TXN_FORMAT_INVENTORY_H_

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "refs/ref_digest.h"
#include "storage/base/checksum.h"
#include "storage/id128.h"
#include "txn/inventory.h"
#include "wal/lsn.h"
#include "wal/operation.h"

namespace repotxn::txn {

// An ordinary file, or the pack, index or reverse index of a pack.
struct InventoryItem {
  int64_t size = 0;
  std::array<uint8_t, storage::kSha256Bytes> digest{};
  bool is_executable = false;

  static InventoryItem OfContent(absl::string_view content);
  // `sha256` must have kSha256Bytes.
  static InventoryItem OfDigest(int64_t size, absl::string_view sha256);
  absl::string_view sha256() const {
    return {reinterpret_cast<const char*>(digest.data()), digest.size()};
  }
  // Whether the content is the same.
  friend bool operator==(const InventoryItem& a, const InventoryItem& b) {
    return a.size == b.size && a.digest == b.digest;
  }
};

// Git skips a hook for which this is false.
inline bool IsExecutable(uint32_t mode) { return (mode & 0100) != 0; }

// Whether the item at `path` is a file of a pack, and not an ordinary file.
bool IsPackItem(absl::string_view path);

class RepositoryInventory {
 public:
  using Items = std::map<std::string, InventoryItem, std::less<>>;

  // What the repository holds before the other operations of its first entry.
  static RepositoryInventory OfSkeleton(const wal::CreateRepository& created);
  // kDataLoss if `bytes` are malformed. The encoding does not contain `lsn`.
  static absl::StatusOr<RepositoryInventory> Decode(absl::string_view bytes);
  std::string Encode() const;

  // By path in the repository.
  const Items& items() const { return items_; }
  const InventoryItem* Find(absl::string_view path) const;
  // Nothing removes the item, which need not exist.
  void Set(const std::string& path, const std::optional<InventoryItem>& item);
  // Whether a file of a pack of `earlier` is missing here, or has other content.
  bool LacksPacksOf(const RepositoryInventory& earlier) const;
  // Takes constant time.
  InventorySummary Summary() const;

  wal::Lsn lsn;  // The last entry that it contains.
  refs::RefDigest refs;

 private:
  void Count(absl::string_view path, const InventoryItem& item, int sign);

  Items items_;
  InventorySummary totals_;
};

struct InventoryChange {
  // kCreation: the entry creates the repository and does not mention an inventory. Only a store on
  // one node begins one then, since the nodes of a cluster could differ in whether they do.
  enum class Start : uint8_t { kNone, kCreation, kLogged };

  RepositoryId id;
  Start start = Start::kNone;
  // With a start, the inventory that the changes below apply to. Null for an adoption.
  std::shared_ptr<const RepositoryInventory> base = nullptr;
  refs::RefDigest refs = {};
  std::vector<std::pair<std::string, std::optional<InventoryItem>>> items = {};
};

// kDataLoss unless the inventories in the manifest are well-formed, and each goes with the creation
// of its repository or stands alone in its entry.
absl::Status ValidateInventories(const wal::Manifest& manifest);
// The changes of a valid manifest, sorted by id.
std::vector<InventoryChange> InventoryChanges(const wal::Manifest& manifest);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_FORMAT_INVENTORY_H_
