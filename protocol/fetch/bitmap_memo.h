// The loaded bitmaps and tables of the repositories whose fetches have earned them
// (protocol/fetch/table_ledger.h). Private to protocol/. Thread-safe.
#ifndef REPOTXN_PROTOCOL_FETCH_BITMAP_MEMO_H_
#define REPOTXN_PROTOCOL_FETCH_BITMAP_MEMO_H_

#include <memory>
#include <optional>
#include <string>
#include <thread>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "objects/read/bitmapped_packs.h"
#include "protocol/fetch/table_ledger.h"
#include "storage/base/sync.h"

namespace repotxn::protocol {

class BitmapMemo {
 public:
  struct Demand {
    // Keeps the store and the repository's files during a load in the background.
    std::shared_ptr<const void> files;
    std::shared_ptr<objects::ObjectLookup> lookup;
    TableLedger::Kind kind = 0;
    bool is_whole_clone = false;
  };
  struct Found {
    std::shared_ptr<const objects::BitmappedPacks> packs;  // Null unless it is loaded.
    bool has_bitmap = false;                               // Git can use it in any case.
  };

  Found Get(const Demand& demand) ABSL_LOCKS_EXCLUDED(mutex_);
  // A request that the table would have served has cost so much without it.
  void Charge(const Demand& demand, absl::Duration cost) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  struct Slot {
    std::string name;  // Of the bitmap. It contains the checksum of the index.
    std::optional<objects::BitmappedPacks::Cost> cost = std::nullopt;
    std::shared_ptr<const objects::BitmappedPacks> packs = nullptr;
    TableLedger ledger = {};
    bool is_unusable = false;
  };

  Slot& SlotOf(const storage::StorePath& bitmap) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Drops tables so that one of this standing fits. False, and drops none, if they earn too much.
  bool MakeRoom(const TableStanding& candidate) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::shared_ptr<const objects::BitmappedPacks> Load(const storage::StorePath& bitmap,
                                                      const objects::ObjectLookup& lookup,
                                                      const storage::CancellationToken& stop)
      ABSL_LOCKS_EXCLUDED(mutex_);

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  absl::flat_hash_map<storage::StorePath, Slot> slots_ ABSL_GUARDED_BY(mutex_);  // By directory.
  // One is loaded at a time, which bounds the memory. Other requests go to Git meanwhile.
  bool is_loading_ ABSL_GUARDED_BY(mutex_) = false;
  // It is last, so that the destructor stops and joins it first.
  std::jthread loader_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_BITMAP_MEMO_H_
