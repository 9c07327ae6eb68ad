// The packs that the tail of the log holds in its entries, and removes again. The store may have
// deleted them before it crashed, so a replay that wrote them all could need far more room than the
// store ever did. Readers of the log take them from the entries. Private to txn/.
//
// Thread-compatible.
#ifndef REPOTXN_TXN_APPLY_SHORT_LIVED_PACKS_H_
#define REPOTXN_TXN_APPLY_SHORT_LIVED_PACKS_H_

#include <map>
#include <string>

#include "storage/id128.h"
#include "wal/format/entry_codec.h"

namespace repotxn::txn {

class ShortLivedPacks {
 public:
  // Call it for each entry of the tail, in order, before the replay.
  void Note(const wal::DecodedEntry& entry);
  // Whether the pack, which the entry `lsn` adds, is one of them.
  bool Contains(const wal::AddPack& pack, wal::Lsn lsn) const;
  // If it is, marks the files that the entry holds as absent. The directory work then removes
  // whatever the crash has left of them.
  void LeaveOut(wal::AddPack* pack, wal::Lsn lsn) const;

 private:
  struct Removals {
    wal::Lsn purge;                         // Zero if there is none.
    std::map<std::string, wal::Lsn> packs;  // The last removal of each.
  };

  std::map<RepositoryId, Removals> removals_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_APPLY_SHORT_LIVED_PACKS_H_
