// Moves a store's keys from /repotxn/, where wal/ puts them, to a configured prefix and back. Keys
// outside /repotxn/ stay as they are.
//
// Immutable and thread-safe.
#ifndef REPOTXN_CLUSTER_ETCD_PREFIX_H_
#define REPOTXN_CLUSTER_ETCD_PREFIX_H_

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "cluster/base/row_watch.h"
#include "wal/sequencer.h"

namespace repotxn::cluster {

class EtcdPrefix {
 public:
  // `text` has passed CheckEtcdPrefix().
  explicit EtcdPrefix(std::string text) : text_(std::move(text)) {}

  const std::string& text() const { return text_; }

  std::string Apply(const std::string& key) const;
  wal::KeyRange Apply(const wal::KeyRange& range) const;
  wal::Proposal Apply(wal::Proposal proposal) const;
  // Restores the keys of rows that were read from Apply(range).
  void Remove(const wal::KeyRange& range, std::vector<wal::SequencerRow>* rows) const;
  // The same for the rows of a watch on Apply(range). The result must not outlive this object.
  std::unique_ptr<RowWatch> Remove(const wal::KeyRange& range,
                                   std::unique_ptr<RowWatch> watch) const;

 private:
  const std::string text_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_ETCD_PREFIX_H_
