// Brings the shared rows, and the log that consumers have yet to read, into a copy of the store
// (services/replica/store_copy.h).
//
// Both calls answer with a stream of rows (services/scan/copy_stream.h):
//
//   shared.rows     the node's shared rows
//   shared.backlog  The request is the LSN before the first entry, the LSN of the last one, and the
//                   LSN after which large files are wanted, of 8 bytes each. An entry has the key
//                   "entry". Its payload files follow in pieces, whose key is the file's index.
#ifndef REPOTXN_TXN_REPLICATION_CONSUMER_BACKLOG_H_
#define REPOTXN_TXN_REPLICATION_CONSUMER_BACKLOG_H_

#include <vector>

#include "absl/status/statusor.h"
#include "services/shared/shared_row.h"
#include "services/shared/shared_table.h"
#include "storage/file_system.h"
#include "storage/random.h"
#include "txn/state/store_root.h"
#include "txn/store.h"
#include "wal/log/payload_store.h"
#include "wal/replicated/sequenced_replicator.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::txn {

// Answers other nodes until it is destroyed. Thread-safe. The arguments must outlive it.
class BacklogSource {
 public:
  BacklogSource(SharedTable* table, wal::SequencedReplicator* log, wal::PayloadStore* payloads,
                wal::PeerLink* link);

 private:
  absl::Status SendEntries(absl::string_view request, const wal::ByteSink& reply);

  wal::SequencedReplicator* const log_;
  wal::PayloadStore* const payloads_;
  wal::ServedMethods served_;
};

struct ConsumerBacklog {
  SharedRows rows;
  wal::Lsn log_start;  // The new log begins after this entry.
};

// Makes a log in `directory` that ends at `end`, and adds its large manifests and files to
// payload/, not synced. It goes back to the slowest consumer whose entries one of `nodes` has.
// Errors are those of the local file system.
absl::StatusOr<ConsumerBacklog> CopyConsumerBacklog(storage::FileSystem* fs,
                                                    storage::Random* random,
                                                    const Replication& replication,
                                                    const std::vector<wal::NodeName>& nodes,
                                                    const wal::LogPosition& end,
                                                    const storage::StorePath& directory);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REPLICATION_CONSUMER_BACKLOG_H_
