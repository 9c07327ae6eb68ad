// Ids of transactions that live, were given up (fenced), or whose outcome nobody knows.
//
// OutcomeOf() fences an id here while it looks for the outcome and makes it durable, so that no transaction begins under the
// id in between.
//
// Thread-safe. Mutex: rank kRegistry.
#ifndef REPOTXN_TXN_LIVE_TRANSACTIONS_H_
#define REPOTXN_TXN_LIVE_TRANSACTIONS_H_

#include <memory>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/base/sync.h"
#include "storage/id128.h"
#include "txn/state/transaction_record.h"

namespace repotxn::txn {

class LiveTransactions {
 public:
  using Record = std::shared_ptr<TransactionRecord>;

  // Until it is entered, the id counts as live for as long as `record` exists and is open.
  void Announce(const TransactionId& id, const Record& record) ABSL_LOCKS_EXCLUDED(mutex_);
  // Keeps `*record` while the id lives, or replaces it by the one that the id was announced with.
  // kFailedPrecondition: the id lives already or was fenced. kCancelled: it was announced and aborted. kUnavailable: closing.
  absl::Status Enter(const TransactionId& id, absl::string_view request_id, Record* record = nullptr)
      ABSL_LOCKS_EXCLUDED(mutex_);
  void Leave(const TransactionId& id, bool outcome_unknown) ABSL_LOCKS_EXCLUDED(mutex_);

  // The transaction was ended from outside: the id is fenced until it expires, so that nobody commits under it. A read-only
  // one could not commit anyway, and leaves nothing.
  void GiveUp(const TransactionId& id) ABSL_LOCKS_EXCLUDED(mutex_);
  // Lets a transaction be listed and aborted after GiveUp(), for as long as `record` lives. That may be null.
  void KeepListed(const TransactionId& id, const Record& record) ABSL_LOCKS_EXCLUDED(mutex_);
  // Aborts the record of the id, and fences the id. The errors are those of Activity::Abort().
  absl::StatusOr<Record> Abort(const TransactionId& id, const absl::Status& why) ABSL_LOCKS_EXCLUDED(mutex_);
  // The same for work that its own caller has called off, which leaves nothing if it only reads.
  absl::StatusOr<Record> Cancel(const TransactionId& id, const absl::Status& why) ABSL_LOCKS_EXCLUDED(mutex_);
  // Of the ids that live or are announced.
  absl::flat_hash_map<TransactionId, Record> Records() const ABSL_LOCKS_EXCLUDED(mutex_);

  enum class State : uint8_t { kLive, kUnknown, kFenced };
  // kFenced stands for any id that neither lives nor is unknown.
  State StateOf(const TransactionId& id) const ABSL_LOCKS_EXCLUDED(mutex_);
  // Fences the id unless it lives or is unknown. Each kFenced is undone by one Unfence().
  State Fence(const TransactionId& id) ABSL_LOCKS_EXCLUDED(mutex_);
  void Unfence(const TransactionId& id) ABSL_LOCKS_EXCLUDED(mutex_);
  // Forgets the ids drawn before `oldest` that were given up.
  void Expire(absl::Time oldest) ABSL_LOCKS_EXCLUDED(mutex_);
  bool HasRequest(absl::string_view request_id) const ABSL_LOCKS_EXCLUDED(mutex_);

  // Whether they were committed is known now: those of unknown outcome are fenced like any other.
  void SettleUnknown() ABSL_LOCKS_EXCLUDED(mutex_);

  // Refuses every later Enter().
  void Close() ABSL_LOCKS_EXCLUDED(mutex_);
  size_t count() const ABSL_LOCKS_EXCLUDED(mutex_);
  // For tests: the ids that are fenced, and those that live, are announced, asked about or unknown.
  size_t fenced_count() const ABSL_LOCKS_EXCLUDED(mutex_);
  size_t unsettled_count() const ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  struct Live {
    std::string request_id;
    Record record;
  };
  struct Announced {
    std::weak_ptr<TransactionRecord> record;
    bool was_entered = false;
  };

  absl::StatusOr<Record> Stop(const TransactionId& id, const absl::Status& why, bool fences_reader) ABSL_LOCKS_EXCLUDED(mutex_);
  // Null unless the id is announced and its work has not ended.
  Record FindAnnounced(const TransactionId& id) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Announced& AddAnnounced(const TransactionId& id, const Record& record) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  mutable storage::Mutex mutex_{storage::MutexRank::kRegistry};
  bool is_closed_ ABSL_GUARDED_BY(mutex_) = false;
  absl::flat_hash_map<TransactionId, Live> live_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_map<TransactionId, Announced> announced_ ABSL_GUARDED_BY(mutex_);
  size_t sweep_size_ ABSL_GUARDED_BY(mutex_) = 0;  // at which ended work is removed from announced_
  absl::btree_set<TransactionId> fenced_ ABSL_GUARDED_BY(mutex_);  // ids sort by DrawnAt()
  absl::flat_hash_map<TransactionId, int> askers_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_set<TransactionId> unknown_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_LIVE_TRANSACTIONS_H_
