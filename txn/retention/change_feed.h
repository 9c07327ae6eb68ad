// Delivers log entries to consumers. The contracts are in txn/store.h and txn/consumers.h.
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_RETENTION_CHANGE_FEED_H_
#define REPOTXN_TXN_RETENTION_CHANGE_FEED_H_

#include <memory>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "txn/apply/payload_manager.h"
#include "txn/consumers.h"
#include "txn/retention/consumer_table.h"
#include "txn/state/committed_state.h"
#include "txn/state/store_root.h"

namespace repotxn::txn {

class ChangeFeed {
 public:
  ChangeFeed(StoreRoot* root, CommittedState* state, PayloadManager* payloads, wal::Replicator* log,
             wal::Positions positions)
      : root_(root),
        state_(state),
        payloads_(payloads),
        log_(log),
        consumers_(std::make_unique<ConsumerTable>(state->metadata(), std::move(positions))) {}

  absl::Status CreateConsumer(absl::string_view name, const ConsumerStart& start);
  // What a consumer that starts now has acknowledged. Errors: those of `start.from`.
  absl::StatusOr<wal::LogPosition> StartPosition(const ConsumerStart& start);
  // Whether a consumer that starts at the end could not be `created` only because a checkpoint has
  // passed `position` since.
  bool WasOvertaken(const ConsumerStart& start, const wal::LogPosition& position,
                    const absl::Status& created) const;
  std::vector<ConsumerInfo> ListConsumers();
  absl::StatusOr<std::vector<ConsumedEntry>> NextEntries(absl::string_view name,
                                                         const NextOptions& options);
  absl::Status AcknowledgeEntries(absl::string_view name, wal::Lsn lsn);
  absl::Status DropConsumer(absl::string_view name);
  absl::Status InterruptConsumer(absl::string_view name);

  // Whether it retains more than StoreOptions::consumer_bytes_max.
  bool IsConsumerLagging(const wal::ConsumerPosition& consumer, bool large_files) const;
  ConsumerTable* table() { return consumers_.get(); }

 private:
  // The position of the entry before `from`. kOutOfRange if the log no longer has it.
  absl::StatusOr<wal::LogPosition> PositionBefore(wal::Lsn from);
  // Waits until `lsn` is committed. Returns false after `wait`.
  absl::StatusOr<bool> AwaitEntry(absl::string_view name, ConsumerReader* reader, wal::Lsn lsn,
                                  absl::Duration wait);
  absl::StatusOr<std::vector<ConsumedEntry>> ReadEntries(absl::string_view name,
                                                         ConsumerReader* reader, wal::Lsn from,
                                                         const NextOptions& options,
                                                         std::vector<wal::LogPosition>* delivered);
  absl::StatusOr<ConsumedEntry> Consume(const wal::DecodedEntry& entry, bool large_files);
  int64_t BytesHeldBy(wal::Lsn acknowledged, bool large_files) const;

  StoreRoot* const root_;
  CommittedState* const state_;
  PayloadManager* const payloads_;
  wal::Replicator* const log_;
  const std::unique_ptr<ConsumerTable> consumers_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_RETENTION_CHANGE_FEED_H_
