// Compares the payload of a log entry with its digests before recovery uses it. Private to txn/.
//
// The entry may have been applied before the crash, so the repository may hold a second copy.
// Not thread-safe. The arguments of the constructor must outlive the object.
#ifndef REPOTXN_TXN_PAYLOAD_RECOVERY_H_
#define REPOTXN_TXN_PAYLOAD_RECOVERY_H_

#include <string>
#include <vector>

#include "storage/file_system.h"
#include "txn/format/entry_effects.h"
#include "txn/packs/store_packs.h"
#include "wal/format/entry_codec.h"

namespace repotxn::txn {

class PayloadRecovery {
 public:
  PayloadRecovery(storage::FileSystem* fs, const TransactionId& id) : fs_(fs), id_(id) {}

  // Reads a large file from an intact copy; kDataLoss if there is none. Changes nothing.
  absl::StatusOr<std::shared_ptr<const std::string>> ReadContent(const wal::PutFile& put);

  // Makes the directory work of `effects` safe. Damaged payload never replaces a file of the
  // repository. Damaged derived indexes are dropped, since housekeeping writes them again. A pack
  // without an intact copy is added to `damage`; it concerns its repository alone.
  absl::Status Repair(EntryEffects* effects, StorePacks* packs, std::vector<std::string>* damage);

 private:
  storage::StorePath PathOf(const wal::PayloadFile& file) const;
  absl::StatusOr<bool> IsIntact(const storage::StorePath& path, const wal::PayloadFile& file);
  // Returns false if neither copy is intact.
  absl::StatusOr<bool> RepairFile(const wal::PayloadFile& file, const storage::StorePath& target);

  storage::FileSystem* const fs_;
  const TransactionId id_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_PAYLOAD_RECOVERY_H_
