// Adds up the packs of the entries that a node has yet to apply. A replay needs room for all of
// them, but a copy of the store only for those that no later entry removes.
//
// It does no I/O. Thread-compatible.
#ifndef REPOTXN_CLUSTER_HEALTH_PACKS_AHEAD_H_
#define REPOTXN_CLUSTER_HEALTH_PACKS_AHEAD_H_

#include <cstdint>
#include <map>
#include <string>

#include "storage/id128.h"
#include "wal/operation.h"

namespace repotxn::cluster {

class PacksAhead {
 public:
  // Call it for each entry, in order.
  void Note(const wal::Manifest& manifest);

  // A pack that forks share counts once.
  int64_t AllBytes() const { return SumOf(all_); }
  int64_t LastingBytes() const;

 private:
  using Sizes = std::map<std::string, int64_t>;  // By the name of the pack.

  static int64_t SumOf(const Sizes& sizes);

  Sizes all_;
  std::map<RepositoryId, Sizes> lasting_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_HEALTH_PACKS_AHEAD_H_
