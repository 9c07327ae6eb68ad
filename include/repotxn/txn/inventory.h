// The inventory of a repository is what the log says that it holds: its packs, its ordinary files
// and a digest of its refs. A repository whose directory disagrees with it is blocked: its reads
// and commits fail with kDataLoss, which names the file. See docs/server/housekeeping.md.
//
// Value types; thread-compatible.
#ifndef REPOTXN_TXN_INVENTORY_H_
#define REPOTXN_TXN_INVENTORY_H_

#include <cstdint>

#include "../wal/lsn.h"

namespace repotxn::txn {

// The same on every node that has applied the same entries. Borrowed objects do not count.
struct InventorySummary {
  wal::Lsn lsn;      // The last entry that changed the inventory or a derived file.
  int64_t refs = 0;  // HEAD is one of them.
  int64_t packs = 0;
  int64_t pack_bytes = 0;  // With the index and the reverse index of each pack.
  int64_t files = 0;       // Ordinary files, such as `config` and hooks.
  int64_t file_bytes = 0;

  friend bool operator==(const InventorySummary&, const InventorySummary&) = default;
};

// What Store::AcceptDamage() takes from the disk. The rest of the inventory stays.
enum class Accepted : uint8_t { kRefs, kRefsAndFiles, kEverything };

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_INVENTORY_H_
