// What differs between a store on one node and a replica. Implementations are thread-safe.
#ifndef REPOTXN_TXN_STATE_NODE_ROLE_H_
#define REPOTXN_TXN_STATE_NODE_ROLE_H_

#include <utility>

#include "absl/status/status.h"
#include "storage/kv/metadata_store.h"
#include "wal/format/entry_codec.h"
#include "wal/format/format_level.h"

namespace repotxn::txn {

class NodeRole {
 public:
  virtual ~NodeRole() = default;

  // Whether this node replicates the log with others, as owner or follower.
  virtual bool is_replica() const = 0;
  // Not OK if the directory belongs to a cluster but was opened without it. It is read-only then.
  virtual absl::Status CheckNotOutsideCluster() const = 0;
  // Whether no other node has this store.
  bool is_only_copy() const { return !is_replica() && CheckNotOutsideCluster().ok(); }

  // The newest entry known to be in the replicated log; zero if there is no such log.
  virtual wal::Lsn LogHead() const = 0;
  // The LSN up to which no node needs this node's payload files.
  virtual wal::Lsn PayloadMark(wal::Lsn applied) const = 0;
  // Writes committed entries that the local log still lacks.
  virtual absl::Status FlushLog() = 0;
  // Fetches missing or damaged payload files of `entry` from other nodes.
  virtual absl::Status FetchPayload(const wal::DecodedEntry& entry) = 0;
  // OK if every other member reads entries of `level`. May wait for them.
  virtual absl::Status AgreeOnFormatLevel(wal::FormatLevel level) = 0;
  // Adds what the node has to remember of the entries that a checkpoint lets go.
  virtual void AddCheckpointRows(storage::MetadataBatch* /*rows*/) {}
  // AgreeOnFormatLevel() for a level that no commit needs, which also waits for old readers.
  virtual absl::Status AgreeOnOptionalLevel(wal::FormatLevel level) {
    return AgreeOnFormatLevel(level);
  }
};

class SingleNodeRole final : public NodeRole {
 public:
  explicit SingleNodeRole(absl::Status outside_cluster)
      : outside_cluster_(std::move(outside_cluster)) {}

  bool is_replica() const override { return false; }
  absl::Status CheckNotOutsideCluster() const override { return outside_cluster_; }
  wal::Lsn LogHead() const override { return wal::Lsn::Zero(); }
  wal::Lsn PayloadMark(wal::Lsn applied) const override {
    return outside_cluster_.ok() ? applied : wal::Lsn::Zero();
  }
  absl::Status FlushLog() override { return absl::OkStatus(); }
  absl::Status FetchPayload(const wal::DecodedEntry&) override { return absl::OkStatus(); }
  absl::Status AgreeOnFormatLevel(wal::FormatLevel) override { return absl::OkStatus(); }

 private:
  const absl::Status outside_cluster_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STATE_NODE_ROLE_H_
