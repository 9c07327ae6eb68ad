// Payload files while they arrive from another node.
//
//   payload/<transaction id>/<index>.part<slot>   arriving: counts for nothing
//   payload/<transaction id>/<index>              whole
//
// Protocol of one file, and what a crash leaves
//   1. The part is made, or one that was left behind is taken up at the offset from which the rest is sent.
//        Die here, or lose the connection: a part. The next arrival goes on with it.
//   2. Bytes are appended and hashed.
//        Die here: a part, of which any sectors may be missing. Whoever goes on with it finds that out at the end.
//   3. With the last byte digest and size are compared, and the part is synced. A part that was taken up is read again
//      past the page cache for that. A wrong digest, a failed sync or a full disk removes it.
//        Die here: a part.
//   4. The part is renamed to <index>. Its bytes are durable before its name can be, so that wherever the name <index>
//      survives, it names a whole file: there is no state in which half a file could be taken for one.
//        Die here: a part or a whole file.
//   5. After the last file, its directory and payload/ are synced. Only now may anybody be told.
//
// Small payload that is new here skips all this while the store has a journal: its files get their names at once, and
// wal/log/payload_journal.h makes them durable. A crash may leave half of such a file, which Held() does not count.
//
// Who goes on with a part while another still writes it would make one file of two streams. So each arrival under way
// has a slot of its own for its parts, with one exception: a sender that comes again has given up on its last call.
// That one is called off, and changes nothing any more, though it may not know yet.
//
// PayloadArrivals: Thread-safe. PayloadArrival: Externally synchronised by its owner.
#ifndef REPOTXN_WAL_PAYLOAD_ARRIVAL_H_
#define REPOTXN_WAL_PAYLOAD_ARRIVAL_H_

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "storage/base/checksum.h"
#include "storage/base/sync.h"
#include "storage/file_system.h"
#include "storage/id128.h"
#include "wal/log/payload_store.h"
#include "wal/transfer/payload_message.h"

namespace repotxn::wal {

class PayloadArrivals;

// Files of one transaction that arrive as one stream (wal/transfer/payload_reader.h). Dropped at any time, it leaves parts.
class PayloadArrival {
 public:
  ~PayloadArrival();
  PayloadArrival(const PayloadArrival&) = delete;
  PayloadArrival& operator=(const PayloadArrival&) = delete;

  // How many bytes of each file are there, or kHeldWhole. Whole ones are durable, with their names. Cost: reads and
  // syncs a file of which this process does not know that yet.
  absl::StatusOr<std::vector<int64_t>> Held(absl::Span<const PayloadFile> files);

  // What the stream brings. kResourceExhausted: there is no room for it; nothing was written.
  absl::Status Expect(std::vector<PayloadRest> rests);
  // The next bytes. kDataLoss: a file has another digest or ends too late, or its part is shorter than the offset, and
  // begins anew; kResourceExhausted: the disk is full; kAborted: called off. None of them takes back files that came
  // before.
  absl::Status Take(absl::string_view bytes);
  // Expect() and Take() for whole files that are in memory, with the errors of both.
  absl::Status TakeWhole(std::vector<PayloadRest> rests, absl::string_view content);
  // Durability: on OK everything that was expected is whole and survives a power failure. kDataLoss: the stream was too
  // short.
  absl::Status Finish();

  // What Take() still waits for.
  std::vector<PayloadRest> missing() const { return {rests_.begin(), rests_.end()}; }

 private:
  friend class PayloadArrivals;
  PayloadArrival(PayloadArrivals* arrivals, const TransactionId& id, std::string source, size_t slot,
                 std::function<void()> on_read)
      : arrivals_(arrivals), id_(id), source_(std::move(source)), slot_(slot), on_read_(std::move(on_read)) {}

  storage::StorePath Part(const PayloadFile& file) const;
  // kAlreadyExists: something of the transaction is here, which must not be replaced by files that are not synced.
  absl::Status WriteJournaled(absl::Span<const PayloadFile> files, absl::string_view content);
  // Step 5 for synced files, whatever the journal had under their names.
  absl::Status MakeNamesDurable(absl::Span<const PayloadFile> files);
  // Completes files that lack nothing and opens the first one that does.
  absl::Status Advance();
  absl::Status OpenPart();
  absl::Status Append(absl::string_view bytes);
  // Step 3 and 4.
  absl::Status CompleteFile();
  absl::Status Prove(const storage::StorePath& part, const PayloadFile& file);
  // The first file begins anew, without its part. Returns `reason`.
  absl::Status BeginAnew(absl::Status reason);
  // Does something to parts or names, unless called off.
  absl::Status Change(absl::FunctionRef<absl::Status()> change) ABSL_LOCKS_EXCLUDED(mutex_);
  // Returns when no change is under way.
  void CallOff() ABSL_LOCKS_EXCLUDED(mutex_);

  PayloadArrivals* const arrivals_;
  const TransactionId id_;
  const std::string source_;
  const size_t slot_;
  const std::function<void()> on_read_;

  std::deque<PayloadRest> rests_;
  std::vector<PayloadFile> completed_;
  std::shared_ptr<JournalGroup> group_;  // that makes completed_ durable, if any
  std::atomic<int64_t> bytes_taken_{0};
  // Of the first of rests_. No digest: the part was taken up.
  std::unique_ptr<storage::WritableFile> part_;
  std::optional<storage::Sha256Stream> digest_;
  int64_t unsynced_bytes_ = 0;

  // Held while a part is written, cut, renamed or removed; never while it is synced.
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  bool is_called_off_ ABSL_GUARDED_BY(mutex_) = false;
};

// Lifetime: `file_system` and `store` must outlive it, and it every arrival.
class PayloadArrivals {
 public:
  PayloadArrivals(storage::FileSystem* file_system, PayloadStore* store) : file_system_(file_system), store_(store) {}

  // Calls off what `source` has under way for this transaction. `on_read` is called again and again while the arrival
  // reads what it found on disk: that may take long, and somebody may want to know that we are alive.
  std::unique_ptr<PayloadArrival> Begin(const TransactionId& id, absl::string_view source,
                                        std::function<void()> on_read = [] {}) ABSL_LOCKS_EXCLUDED(mutex_);
  // Removes what is here of a transaction and calls off what is arriving.
  absl::Status Remove(const TransactionId& id) ABSL_LOCKS_EXCLUDED(mutex_);
  // Waits until nothing of the transaction is arriving. False: it gave up, after `silence_max` without a byte.
  bool AwaitEnd(const TransactionId& id, absl::Duration silence_max) ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether all these files have lately arrived. Does not look at the disk.
  bool HaveArrived(const TransactionId& id, absl::Span<const PayloadFile> files) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  friend class PayloadArrival;
  using FileKey = std::pair<TransactionId, uint32_t>;

  void End(PayloadArrival* arrival) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status SyncNames(const TransactionId& id) ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether the file is whole and durable, as this process has seen itself and a look at its size confirms.
  bool IsKnownWhole(const TransactionId& id, const PayloadFile& file) ABSL_LOCKS_EXCLUDED(mutex_);
  void ForgetWhole(const TransactionId& id, absl::Span<const PayloadFile> files) ABSL_LOCKS_EXCLUDED(mutex_);
  void NoteWhole(const TransactionId& id, absl::Span<const PayloadFile> files) ABSL_LOCKS_EXCLUDED(mutex_);

  storage::FileSystem* const file_system_;
  PayloadStore* const store_;

  storage::Mutex mutex_{storage::MutexRank::kRegistry};
  storage::CondVar ended_;
  // By slot; none: the slot is free.
  std::map<TransactionId, std::vector<PayloadArrival*>> under_way_ ABSL_GUARDED_BY(mutex_);
  // Digests of files that need not be read again.
  std::map<FileKey, std::string> whole_ ABSL_GUARDED_BY(mutex_);
  std::deque<FileKey> whole_order_ ABSL_GUARDED_BY(mutex_);  // oldest first
  // First failed sync of a directory; sticky. What the next one says is worth nothing, and a directory cannot be begun
  // anew like a part: this process acknowledges nothing any more.
  absl::Status poison_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_PAYLOAD_ARRIVAL_H_
