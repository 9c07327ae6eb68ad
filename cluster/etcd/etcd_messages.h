// Proposals and rows as messages of etcd, and back. Pure.
//
// Thread-safe.
#ifndef REPOTXN_CLUSTER_ETCD_MESSAGES_H_
#define REPOTXN_CLUSTER_ETCD_MESSAGES_H_

#include <vector>

#include "absl/status/statusor.h"
#include "cluster/etcd.pb.h"
#include "wal/sequencer.h"

namespace repotxn::cluster {

// A transaction with the proposal's meaning. It always holds a write, also when nothing changes: etcd puts only those
// into its log, in one order with all others; the rest it answers as a read.
etcdserverpb::TxnRequest EncodeProposal(const wal::Proposal& proposal);

// The answer to EncodeProposal(proposal). kUnavailable when it is not the answer to that: nobody knows what was
// applied.
absl::StatusOr<wal::Decision> DecodeDecision(const wal::Proposal& proposal, etcdserverpb::TxnResponse response);

// A linearizable read.
etcdserverpb::RangeRequest EncodeRange(const wal::KeyRange& range);
std::vector<wal::SequencerRow> DecodeRows(etcdserverpb::RangeResponse response);

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_ETCD_MESSAGES_H_
