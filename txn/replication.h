// The third argument of Store::Open(), which cluster::Node fills in.
#ifndef REPOTXN_TXN_REPLICATION_H_
#define REPOTXN_TXN_REPLICATION_H_

#include "storage/id128.h"
#include "wal/node_name.h"
#include "wal/peer_link.h"
#include "wal/sequencer.h"

namespace repotxn::txn {

// What makes a store one of several replicas. All must outlive it and its handles.
struct Replication {
  StoreId store;  // the same on every node
  wal::NodeName self;
  wal::Sequencer* sequencer = nullptr;
  wal::PeerLink* link = nullptr;
  bool is_reader = false;  // Unless it is a member after all, the node keeps no payload for others.
  bool is_new_copy =
      false;  // The directory was copied from another node, and has not been open since.
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REPLICATION_H_
