// Names of the calls between nodes that more than one service makes.
#ifndef REPOTXN_SERVICES_SHARED_PEER_METHODS_H_
#define REPOTXN_SERVICES_SHARED_PEER_METHODS_H_

#include "absl/strings/string_view.h"

namespace repotxn::txn {

// Asks for a node's wal::ReplicaView. Every release answers it, so it also shows that a node is up.
inline constexpr absl::string_view kLogViewMethod = "log.view";
// Asks for a node's wal::LogHistory.
inline constexpr absl::string_view kLogHistoryMethod = "log.history";

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_SHARED_PEER_METHODS_H_
