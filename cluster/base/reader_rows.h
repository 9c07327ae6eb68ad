// How etcd tells a reader from a node that is joining. A reader makes a second announcement with
// the same addresses, which outlasts the first. Its position row stays for as long as either does.
//
// Thread-safe.
#ifndef REPOTXN_CLUSTER_BASE_READER_ROWS_H_
#define REPOTXN_CLUSTER_BASE_READER_ROWS_H_

#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "wal/node_name.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::cluster {

// No name has a slash, so earlier releases skip the row.
inline constexpr absl::string_view kReaderKeySuffix = "/reader";

inline std::string ReaderKey(const wal::ReplicaKeys& keys, const wal::NodeName& node) {
  return absl::StrCat(keys.node(node), kReaderKeySuffix);
}

// How long the cluster waits for a reader that is silent or lags.
inline absl::Duration ReaderPatience(absl::Duration lease) { return 20 * lease; }

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_BASE_READER_ROWS_H_
