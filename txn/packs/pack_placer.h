// Decides whether the pack of a durable entry goes to the disk or waits in memory
// (txn/packs/pack_keeper.h), and puts it there. Private to txn/.
//
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_PACKS_PACK_PLACER_H_
#define REPOTXN_TXN_PACKS_PACK_PLACER_H_

#include <memory>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "storage/clock.h"
#include "txn/packs/pack_keeper.h"
#include "txn/packs/store_packs.h"

namespace repotxn::txn {

class PackPlacer {
 public:
  struct Entry {
    TransactionId id;
    absl::Time created_at;
    wal::Lsn lsn;
    const EntryEffects* effects;  // Null if it removes no packs.
    absl::FunctionRef<absl::Status()> write_files;
  };

  PackPlacer(storage::FileSystem* fs, storage::Clock* clock, PackKeeper* keeper,
             const StorePacks* packs, bool is_replica)
      : fs_(fs), clock_(clock), keeper_(keeper), packs_(packs), is_replica_(is_replica) {}

  // For an entry that is about to be published. Only a pack that `is_new` to its repository waits.
  // `claim` is the one that a local commit has made, or null.
  absl::Status Place(const wal::AddPack& pack, const Entry& entry, bool is_new,
                     const PackKeeper::Claim& claim);
  // Call it once all packs of such an entry are placed.
  absl::Status Finish(const EntryEffects& effects);
  // For recovery and deferred work. The pack waits only if the disk has no room for it just now.
  absl::Status Redo(const wal::AddPack& pack, const Entry& entry);

 private:
  // On a replica, the files are in payload/. False if the pack cannot wait.
  bool KeepFromPayload(const wal::AddPack& pack, const Entry& entry);
  // Has the contents that are in the entry.
  std::shared_ptr<WaitingPack> AsWaiting(const wal::AddPack& pack, const Entry& entry) const;
  // WaitingPack::first and `last`.
  std::pair<wal::Lsn, wal::Lsn> AgeOf(const wal::AddPack& pack, const Entry& entry) const;
  // False if a Git process may know a pack that the entry removes. When it misses that pack, it
  // looks for the objects again, so the replacement has to be on the disk.
  bool RemovesOnlyFromMemory(const EntryEffects* effects) const;
  absl::Status Write(const wal::AddPack& pack, const Entry& entry);

  storage::FileSystem* const fs_;
  storage::Clock* const clock_;
  PackKeeper* const keeper_;
  const StorePacks* const packs_;
  const bool is_replica_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_PACKS_PACK_PLACER_H_
