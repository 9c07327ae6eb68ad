// The newest inventory of one open repository, and whether its directory agrees with it. Does no
// I/O. Externally synchronised by the owner's mutex, which also guards the versions of the refs.
#ifndef REPOTXN_TXN_STATE_INVENTORY_STATE_H_
#define REPOTXN_TXN_STATE_INVENTORY_STATE_H_

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "storage/base/check.h"
#include "storage/file_system.h"
#include "txn/format/entry_effects.h"
#include "txn/format/inventory.h"
#include "txn/scrub.h"
#include "wal/lsn.h"

namespace repotxn::txn {

class InventoryState {
 public:
  bool is_loaded() const { return is_loaded_; }
  // A load that comes second is ignored, since entries may have been applied after the first.
  void Load(std::optional<RepositoryInventory> stored) {
    if (std::exchange(is_loaded_, true) || !stored) return;
    stored_lsn_ = stored->lsn;
    inventory_ = std::move(stored);
  }
  // Null if the repository has none, or it is not loaded.
  const RepositoryInventory* get() const { return inventory_ ? &*inventory_ : nullptr; }

  // Applies an entry, unless the stored row contained it already. Entries come in LSN order.
  void Apply(const InventoryChange& change, wal::Lsn lsn, bool begins_at_creation) {
    using Start = InventoryChange::Start;
    REPOTXN_DCHECK(is_loaded_ || change.start != Start::kNone);
    is_loaded_ = true;
    if (inventory_ && lsn <= inventory_->lsn) return;
    if (change.base != nullptr && (change.start == Start::kLogged || begins_at_creation)) {
      inventory_ = *change.base;
      ++starts_;
      Doubt();
      damage_.clear();
      corrupt_.clear();
    }
    if (!inventory_) return;
    inventory_->lsn = lsn;
    inventory_->refs += change.refs;
    for (const auto& [path, item] : change.items) inventory_->Set(path, item);
  }

  // Counts the entries that have begun or replaced the inventory.
  uint64_t starts() const { return starts_; }

  // The inventory if its row is out of date.
  const RepositoryInventory* unstored() const {
    return inventory_ && inventory_->lsn != stored_lsn_ ? &*inventory_ : nullptr;
  }
  void NoteStored(wal::Lsn lsn) { stored_lsn_ = std::max(stored_lsn_, lsn); }

  bool is_readable() const {
    return is_loaded_ && (!inventory_ || (is_compared_ && damage_.empty()));
  }
  bool is_writable() const { return is_readable() && corrupt_.empty(); }
  bool is_compared() const { return is_compared_; }
  bool is_damaged() const { return !damage_.empty() || !corrupt_.empty(); }
  // What blocks reads and writes, and what blocks only writes.
  const std::vector<FileDamage>& damage() const { return damage_; }
  const std::vector<FileDamage>& corrupt() const { return corrupt_; }
  // Whether the image in memory agreed with the inventory. It stays right if the disk changes.
  bool is_image_right() const { return is_image_right_; }

  // The next use compares the directory again, and reads the refs anew.
  void Doubt() { is_compared_ = is_image_right_ = false; }
  // The next use compares the directory again, but keeps the refs.
  void Expire() {
    is_compared_ = false;
    known_files_.clear();
  }
  // Whether the last comparison took large files of refs by their size. That is enough for reads,
  // which are answered from the image.
  bool has_unread_refs() const { return has_unread_refs_; }
  void NoteCompared(std::vector<FileDamage> damage, bool is_image_right, bool has_unread_refs) {
    is_compared_ = true;
    has_unread_refs_ = has_unread_refs;
    is_image_right_ = is_image_right;
    damage_ = std::move(damage);
  }
  void AddDamage(const FileDamage& damage) {
    if (std::ranges::find(damage_, damage) == damage_.end()) damage_.push_back(damage);
  }
  void NoteCorrupt(std::vector<FileDamage> corrupt) { corrupt_ = std::move(corrupt); }

  // A small file that was read from the disk and agreed with `item`.
  struct KnownFile {
    InventoryItem item;
    storage::FileInfo info;
    FileState state;
  };
  void KeepFile(const std::string& path, KnownFile file) {
    // That is enough for `config` and a few hooks, which every push reads.
    constexpr size_t kFilesMax = 4;
    if (known_files_.size() == kFilesMax && !known_files_.contains(path)) known_files_.clear();
    known_files_[path] = std::move(file);
  }
  // Null unless the inventory still has that content at `path`.
  const KnownFile* FindFile(absl::string_view path) const {
    const auto known = known_files_.find(path);
    if (known == known_files_.end() || !inventory_ || !is_writable()) return nullptr;
    const InventoryItem* const item = inventory_->Find(path);
    return item != nullptr && *item == known->second.item ? &known->second : nullptr;
  }

 private:
  std::map<std::string, KnownFile, std::less<>> known_files_;
  std::optional<RepositoryInventory> inventory_;
  wal::Lsn stored_lsn_;
  uint64_t starts_ = 0;
  bool is_loaded_ = false;
  bool is_compared_ = false;
  bool is_image_right_ = false;
  bool has_unread_refs_ = false;
  std::vector<FileDamage> damage_, corrupt_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STATE_INVENTORY_STATE_H_
