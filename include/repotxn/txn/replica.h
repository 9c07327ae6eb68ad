// This node's part in a cluster, from Store::replica(). cluster::Node drives it.
//
// Thread-safe. A Replica is valid as long as its store.
#ifndef REPOTXN_TXN_REPLICA_H_
#define REPOTXN_TXN_REPLICA_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "../storage/id128.h"
#include "../wal/log_state.h"
#include "../wal/lsn.h"
#include "../wal/node_name.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace repotxn::txn {

struct ReplicaStatus {
  bool is_owner = false;
  absl::Status refusal;                      // why this node commits nothing, or OK
  std::optional<wal::ReplicaRecord> record;  // as it was known last
  wal::Lsn committed_lsn, applied_lsn;       // here; applied: durable outside the log
};

// Counted since the store was opened.
struct ReplicaMetrics {
  int64_t taken_over = 0, lost = 0;  // how often this node became the owner, and ceased to be it
  absl::Duration behind;  // since it had everything that was committed; zero for the owner
  int64_t payload_bytes_sent = 0, payload_bytes_fetched = 0;
  int64_t copies_served = 0;  // of the whole store, begun by other nodes
};

class Replica {
 public:
  virtual ~Replica() = default;

  // Neither asks another node, and neither can fail.
  virtual ReplicaStatus Status() const = 0;
  virtual ReplicaMetrics Metrics() const = 0;
};

// The results of cluster::Recovery.

struct RestoredLog {
  wal::NodeName
      owner;  // who has put the rows, or won the log since; none: that node could not take the log
  wal::Lsn before;  // newest entry that the backup had
  wal::Lsn head;    // newest entry now
};

// What is given up when nodes are gone for good.
struct LostEntry {
  struct Change {
    enum class Kind : uint8_t { kRef, kFile, kCreation, kRemoval };

    Kind kind = Kind::kRef;
    RepositoryId repository;
    std::string name;  // Of the ref or file, or the path of a new repository.
  };

  wal::Lsn lsn;
  TransactionId transaction_id;
  std::optional<std::vector<Change>> changes;  // No value if those are unknown as well.
  int64_t payload_bytes = 0;
};
struct AcceptedLoss {
  std::vector<wal::NodeName> nodes;  // replicas that leave the store
  std::vector<LostEntry> entries;    // committed ones
  uint64_t trimmed_entries = 0;      // before those, of which nothing is known any more
  std::string why;                   // the first of them cannot be had, when there are any
  std::string digest;                // of all this: 16 hex digits
  bool is_accepted = false;
};

// Stands for the digest of a repository that disagrees with its inventory. Its items are then the
// damaged files, with this digest too.
inline constexpr absl::string_view kDamagedDigest(
    "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0", 32);

struct ReplicaDifference {
  std::optional<RepositoryId> repository;  // none: the catalogue, or keys
  std::string path;                        // the repository's, if it has one at the compared LSN
  std::string item;                        // the first that differs; bytes when it is a row's key
  // Nodes that have the same stand together; without the item: under "". Nodes whose repository
  // disagrees with its inventory stand under kDamagedDigest. `item` is then a damaged file of the
  // first of them, and the others stand under the repository's digest.
  std::map<std::string, std::vector<wal::NodeName>> nodes;
};

struct ComparedReplicas {
  wal::Lsn lsn;                      // At which they were compared.
  std::vector<wal::NodeName> nodes;  // that were compared
  // The others: how far each is, if it answers, and why it was left out.
  struct Late {
    wal::NodeName node;
    std::optional<wal::Lsn> lsn;
    absl::Status why;
  };
  std::vector<Late> late;
  std::optional<ReplicaDifference> difference;  // none: they are identical
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REPLICA_H_
