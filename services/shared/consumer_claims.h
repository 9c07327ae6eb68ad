// Chooses the one node that reads a replicated consumer: Store::ClaimConsumer().
//
// The consumer's row names the node that claimed it last. The other candidates ask that node
// directly whether it is still at work, so an idle consumer causes no writes to the sequencer. They
// take over at once if it says no or its process is gone, and after a lease if it is silent or has
// stopped following the log. A node says no if its reader hangs. A node that has been asked stops
// reading once it has not seen the row for a lease. A claim only avoids duplicates; no entry is
// lost if two nodes read.
//
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_REPLICATION_CONSUMER_CLAIMS_H_
#define REPOTXN_TXN_REPLICATION_CONSUMER_CLAIMS_H_

#include <map>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "services/shared/reader_pace.h"
#include "services/shared/shared_state.h"
#include "storage/base/sync.h"
#include "txn/state/store_root.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::txn {

class ConsumerClaims {
 public:
  // Answers other nodes until it is destroyed.
  ConsumerClaims(SharedState* shared, CommittedState* state, storage::Clock* clock,
                 const Replication& replication);

  absl::Status Claim(absl::string_view name, absl::Duration lease) ABSL_LOCKS_EXCLUDED(mutex_);
  void Release(absl::string_view name) ABSL_LOCKS_EXCLUDED(mutex_);
  // Tells what the reader of a consumer does between its claims.
  void Note(absl::string_view name, ReaderPace::Event event) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  struct Candidacy {
    bool is_wanted = false;
    bool is_contended = false;
    absl::Duration lease;
    ReaderPace pace;
    // The reader that is being watched, its committed LSN, and when it last kept up.
    wal::NodeName watched;
    wal::Lsn watched_lsn;
    absl::Duration heard_at;
  };

  bool IsVacant(const std::string& key, const SharedRow& row, absl::Duration lease)
      ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status TakeOver(const std::string& key, const SharedRow& judged);
  std::string Answer(const std::string& key) ABSL_LOCKS_EXCLUDED(mutex_);

  SharedState* const shared_;
  CommittedState* const state_;
  storage::Clock* const clock_;
  wal::PeerLink* const link_;
  const wal::NodeName self_;

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::map<std::string, Candidacy> candidacies_ ABSL_GUARDED_BY(mutex_);  // By the row's key.
  wal::ServedMethods served_{link_};
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REPLICATION_CONSUMER_CLAIMS_H_
