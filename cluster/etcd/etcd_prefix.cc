#include "cluster/etcd/etcd_prefix.h"

#include "absl/strings/match.h"
#include "cluster/etcd/etcd_options.h"
#include "storage/kv/metadata_store.h"

namespace repotxn::cluster {
namespace {

class PrefixedWatch final : public RowWatch {
 public:
  PrefixedWatch(const EtcdPrefix* prefix, wal::KeyRange range, std::unique_ptr<RowWatch> watch)
      : prefix_(prefix), range_(std::move(range)), watch_(std::move(watch)) {}

  absl::StatusOr<std::vector<wal::SequencerRow>> Next(absl::Duration timeout) override {
    auto rows = watch_->Next(timeout);
    if (rows.ok()) prefix_->Remove(range_, &*rows);
    return rows;
  }

 private:
  const EtcdPrefix* const prefix_;
  const wal::KeyRange range_;
  const std::unique_ptr<RowWatch> watch_;
};

}  // namespace

std::string EtcdPrefix::Apply(const std::string& key) const {
  if (!absl::StartsWith(key, kDefaultEtcdPrefix)) return key;
  return text_ + key.substr(kDefaultEtcdPrefix.size());
}

wal::KeyRange EtcdPrefix::Apply(const wal::KeyRange& range) const {
  if (!absl::StartsWith(range.begin, kDefaultEtcdPrefix)) return range;
  if (range.end.empty()) return {Apply(range.begin), "", range.limit};
  // A range never leaves the prefix: the keys around it are another program's.
  const std::string& end = range.end <= range.begin ? range.begin : range.end;
  return {Apply(range.begin),
          absl::StartsWith(end, kDefaultEtcdPrefix) ? Apply(end) : storage::PrefixEnd(text_),
          range.limit};
}

wal::Proposal EtcdPrefix::Apply(wal::Proposal proposal) const {
  for (wal::Expectation& expected : proposal.expectations) expected.key = Apply(expected.key);
  for (wal::SequencerChange& change : proposal.changes) {
    wal::KeyRange range = Apply(wal::KeyRange{change.key, change.end, 0});
    change.key = std::move(range.begin);
    change.end = std::move(range.end);
  }
  for (wal::KeyRange& read : proposal.reads) read = Apply(read);
  return proposal;
}

void EtcdPrefix::Remove(const wal::KeyRange& range, std::vector<wal::SequencerRow>* rows) const {
  if (!absl::StartsWith(range.begin, kDefaultEtcdPrefix)) return;
  for (wal::SequencerRow& row : *rows) {
    row.key.replace(0, text_.size(), kDefaultEtcdPrefix.data(), kDefaultEtcdPrefix.size());
  }
}

std::unique_ptr<RowWatch> EtcdPrefix::Remove(const wal::KeyRange& range,
                                             std::unique_ptr<RowWatch> watch) const {
  return std::make_unique<PrefixedWatch>(this, range, std::move(watch));
}

}  // namespace repotxn::cluster
