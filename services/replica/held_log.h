// The source of a store copy keeps its log, with all payload, for as long as the copy takes, and
// then supplies the entries that the sequencer has trimmed meanwhile.
//
//   copy.hold     With an empty header, begins the caller's hold at the source's checkpoint. With a
//                 position, moves the hold there.
//   copy.log      The header has the first and last LSN wanted, in 8 bytes each. The answer is a
//                 stream of rows (services/scan/copy_stream.h) as the sequencer had them.
//   copy.release  Ends the hold. So do two minutes of silence, a full disk and a restart.
#ifndef REPOTXN_SERVICES_REPLICA_HELD_LOG_H_
#define REPOTXN_SERVICES_REPLICA_HELD_LOG_H_

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "txn/retention/checkpointer.h"
#include "txn/retention/consumer_table.h"
#include "txn/state/store_root.h"
#include "wal/peer_link.h"
#include "wal/replicated/sequenced_replicator.h"
#include "wal/sequencer.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::txn {

// Answers other nodes until it is destroyed. Thread-safe. The arguments must outlive it.
class LogHolder {
 public:
  LogHolder(StoreRoot* root, ConsumerTable* positions, Checkpointer* checkpointer,
            wal::SequencedReplicator* log, wal::PeerLink* link);

  // Ends the holds of silent nodes, and all of them on a full disk. Call it now and then.
  absl::Status EndStaleHolds() ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  absl::Status Hold(const wal::PeerRequest& request) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status Release(const std::string& hold) ABSL_LOCKS_EXCLUDED(mutex_);
  // kFailedPrecondition without such a hold.
  absl::Status Hear(const std::string& hold) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status SendEntries(const wal::PeerRequest& request, const wal::ByteSink& reply);

  StoreRoot* const root_;
  ConsumerTable* const positions_;
  Checkpointer* const checkpointer_;
  wal::SequencedReplicator* const log_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::map<std::string, absl::Duration> heard_at_ ABSL_GUARDED_BY(mutex_);
  wal::ServedMethods served_;
};

// Removes the holds that an earlier process has left. Errors: those of the metadata store.
absl::Status RemoveCopyHolds(ConsumerTable* positions);

// The side of the node that copies. Errors are those of wal::PeerLink::Call(), and
// kFailedPrecondition once the hold has ended. Thread-safe.
class HeldLog {
 public:
  // Renew() has to be called about this often.
  static constexpr absl::Duration kRenewalPeriod = absl::Seconds(10);

  // The link must outlive this object.
  HeldLog(wal::PeerLink* link, wal::NodeName source) : link_(link), source_(std::move(source)) {}

  const wal::NodeName& source() const { return source_; }
  // Call it before the copy begins.
  absl::Status Begin() const;
  // Keeps the hold alive, and frees the log up to `applied`, which may be zero.
  absl::Status Renew(const wal::LogPosition& applied) const;
  absl::Status Release() const;
  // The rows from `first` on, up to `last` or about a megabyte. Empty at the end of the log.
  absl::StatusOr<std::vector<wal::SequencerRow>> Read(wal::Lsn first, wal::Lsn last) const;

 private:
  wal::PeerLink* const link_;
  const wal::NodeName source_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_REPLICA_HELD_LOG_H_
