// The copies that other nodes have of one repository, as listed for one attempt to repair it
// (services/repair/peer_repair.h), and the transfers from them.
//
// Errors: those of the link, the pacer and the file system; kDataLoss for a malformed answer. Not
// thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_SERVICES_REPAIR_PEER_COPIES_H_
#define REPOTXN_SERVICES_REPAIR_PEER_COPIES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "objects/read/file_check.h"
#include "services/repair/directory_vote.h"
#include "services/scan/damage_scan.h"
#include "txn/state/repository_state.h"
#include "wal/log_state.h"
#include "wal/peer_link.h"

namespace repotxn::txn {

inline constexpr absl::Duration kScrubDigestTimeout = absl::Seconds(3);

absl::StatusOr<DirectoryNames> AskForDirectories(wal::PeerLink* link, const wal::NodeName& node,
                                                 const RepositoryId& id);

struct PeerListing {
  wal::NodeName node;
  Inventory files;  // It always has kRefsItem.
  absl::StatusOr<DirectoryNames> directories;
  bool is_undamaged = false;
};

class PeerCopies {
 public:
  PeerCopies(storage::FileSystem* fs, wal::PeerLink* link, RepositoryState* state,
             const objects::ReadPacer& pacer)
      : fs_(fs), link_(link), state_(state), pacer_(pacer) {}

  // Lists the copy of `node` at `lsn` or later, and keeps it if `check` accepts that position.
  absl::Status Add(const wal::NodeName& node, wal::Lsn lsn,
                   absl::FunctionRef<absl::Status(const wal::LogPosition&)> check);
  std::vector<PeerListing>& all() { return peers_; }
  int64_t CountWith(const std::string& name) const;

  // Writes a verified, synced copy of the peer's file to `to`. kAborted if it has changed there.
  absl::Status Fetch(const PeerListing& peer, const std::string& name,
                     const storage::StorePath& to);
  // The same from any peer that lists it, with `digest` if that is set. kUnavailable if none does.
  absl::Status FetchFromAny(const std::string& name, const std::optional<std::string>& digest,
                            const storage::StorePath& to);
  // The peer's refs as they are now, which may differ from its listing.
  absl::StatusOr<std::string> FetchRefs(const PeerListing& peer);

 private:
  storage::FileSystem* const fs_;
  wal::PeerLink* const link_;
  RepositoryState* const state_;
  const objects::ReadPacer& pacer_;
  std::vector<PeerListing> peers_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_REPAIR_PEER_COPIES_H_
