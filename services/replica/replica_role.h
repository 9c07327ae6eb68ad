// The NodeRole of a node in a cluster. Thread-safe after Replicate().
#ifndef REPOTXN_TXN_REPLICATION_REPLICA_ROLE_H_
#define REPOTXN_TXN_REPLICATION_REPLICA_ROLE_H_

#include <algorithm>
#include <atomic>
#include <memory>
#include <optional>

#include "services/replica/level_agreement.h"
#include "services/replica/memory_rows.h"
#include "services/scan/twin_packs.h"
#include "txn/apply/payload_manager.h"
#include "txn/state/committed_state.h"
#include "txn/state/node_role.h"
#include "txn/state/store_root.h"
#include "wal/replicated/sequenced_replicator.h"
#include "wal/transfer/payload_copies.h"

namespace repotxn::txn {

class ReplicaRole final : public NodeRole {
 public:
  // Returns the replicated log over `local`, and starts to serve payload files to other nodes. Call
  // it once, first. The arguments must outlive this object, and the result must outlive all calls.
  // Errors are those of the metadata store.
  absl::StatusOr<std::unique_ptr<wal::Replicator>> Replicate(
      StoreRoot& root, const Replication& replication, storage::MetadataStore* metadata,
      PayloadManager* payloads, std::unique_ptr<wal::LocalReplicator> local);

  bool is_replica() const override { return true; }
  absl::Status CheckNotOutsideCluster() const override { return absl::OkStatus(); }
  wal::Lsn LogHead() const override { return log_->head().position.lsn; }
  wal::Lsn PayloadMark(wal::Lsn applied) const override;
  absl::Status FlushLog() override { return log_->WriteWaiting(); }
  absl::Status FetchPayload(const wal::DecodedEntry& entry) override {
    return log_->BringPayload(entry);
  }
  absl::Status AgreeOnFormatLevel(wal::FormatLevel level) override { return levels_->Agree(level); }
  absl::Status AgreeOnOptionalLevel(wal::FormatLevel level) override {
    return levels_->AgreeOnOptional(level);
  }
  void AddCheckpointRows(storage::MetadataBatch* rows) override {
    memory_->AddHistory(log_->history(), rows);
  }

  // Links the payload of a followed entry to equal packs that this node has lately received for
  // related repositories. A failure only costs space, and is logged. One call at a time.
  void SharePacks(CommittedState& state, const wal::Manifest& manifest);

  // Makes what the node knows of its cluster durable. Does no I/O unless that has changed.
  absl::Status SaveMemory() {
    return memory_->SaveMemory([this] { return log_->memory(); });
  }

  // The newest entry known to be gone from the sequencer.
  wal::Lsn trimmed_lsn() const { return wal::Lsn(trimmed_lsn_.load()); }
  void set_trimmed_lsn(wal::Lsn lsn) { trimmed_lsn_.store(lsn.value()); }
  wal::SequencedReplicator* log() { return log_; }
  LevelAgreement* levels() { return levels_.get(); }
  const wal::PayloadCopies& payload_copies() const { return *payload_copies_; }

 private:
  std::unique_ptr<wal::PayloadCopies> payload_copies_;
  wal::SequencedReplicator* log_ = nullptr;
  std::unique_ptr<LevelAgreement> levels_;
  std::unique_ptr<MemoryRows> memory_;
  std::optional<TwinPacks> twins_;
  bool is_reader_ = false;
  uint64_t packs_followed_ = 0;
  std::atomic<uint64_t> trimmed_lsn_{0};
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REPLICATION_REPLICA_ROLE_H_
