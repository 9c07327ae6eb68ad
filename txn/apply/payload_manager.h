// Keeps the payload files of transactions and log entries for as long as they are needed.
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_APPLY_PAYLOAD_MANAGER_H_
#define REPOTXN_TXN_APPLY_PAYLOAD_MANAGER_H_

#include <functional>
#include <memory>
#include <utility>

#include "absl/status/statusor.h"
#include "txn/apply/payload_retention.h"
#include "txn/apply/transaction_payload.h"
#include "txn/format/layout.h"
#include "txn/outcome.h"
#include "txn/state/row_space.h"
#include "wal/log/replicator.h"

namespace repotxn::txn {

class PayloadManager {
 public:
  // `on_discarded` is called when the payload of an uncommitted transaction has been removed.
  PayloadManager(storage::FileSystem* fs, int64_t inline_bytes_max,
                 std::function<void(const TransactionId&)> on_discarded,
                 Leftovers* leftovers = nullptr)
      : store_(fs, layout::Payload(), inline_bytes_max),
        transactions_(&store_, std::move(on_discarded), leftovers) {}

  std::shared_ptr<TransactionPayload> Of(const TransactionId& id) { return transactions_.Of(id); }
  bool IsNeeded(const TransactionId& id) { return retention_.Has(id) || transactions_.IsHeld(id); }
  // Whether a result of Of() is still in use.
  bool IsHeld(const TransactionId& id) { return transactions_.IsHeld(id); }

  // Keeps the payload of a local commit that is, or may be, in the log. `is_in_place`: its
  // directory work is done, and need not be repeated from the payload.
  void KeepPayload(const CommitResult& result, TransactionPayload* payload, const TransactionId& id,
                   int64_t manifest_bytes, int64_t file_bytes, bool is_in_place = true);
  // Keeps the payload of a committed entry that was fetched from another node.
  void KeepPayload(const wal::DecodedEntry& entry);
  // Removes the payload of entries up to `mark`, except what consumers behind the other marks have
  // yet to read.
  absl::Status RemoveUpTo(wal::Lsn mark, wal::Lsn low_water_mark, wal::Lsn files_mark);

  // During recovery: writes the files that the directory work needs and whose content is in the
  // entry.
  absl::Status RestoreInlineFiles(const wal::DecodedEntry& entry);
  // Undoes that after the directory work, unless the entry has other payload.
  void RemoveIfAllInline(const wal::DecodedEntry& entry);
  // After recovery on a replica: keeps the payload of applied entries, for other nodes and
  // consumers.
  absl::Status KeepCommittedPayload(RowSpace& rows, wal::Lsn committed, wal::Replicator& log,
                                    wal::Lsn low_water_mark);
  // After recovery on a single node: removes the payload of transactions that are not in the log.
  // `mark` is the low-water mark.
  absl::Status RemoveDeadPayload(wal::Replicator& log, wal::Lsn mark);

  wal::PayloadStore* store() { return &store_; }
  TransactionPayloads* transactions() { return &transactions_; }
  PayloadRetention* retention() { return &retention_; }

 private:
  // Keeps an applied entry's payload if it holds a manifest or a file that a consumer may read.
  absl::StatusOr<bool> KeepForConsumers(wal::Replicator& log, const TransactionId& id,
                                        wal::Lsn low_water_mark);

  wal::PayloadStore store_;
  TransactionPayloads transactions_;
  PayloadRetention retention_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_APPLY_PAYLOAD_MANAGER_H_
