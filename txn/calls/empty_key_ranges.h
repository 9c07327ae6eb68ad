// The ranges in which a transaction's scans have found no key.
//
// A loop that scans from the start and deletes what it finds would otherwise pass over all its
// earlier deletions in each round. Each range is among the transaction's reads, so it stays empty
// when the snapshot moves. Thread-compatible.
#ifndef REPOTXN_TXN_CALLS_EMPTY_KEY_RANGES_H_
#define REPOTXN_TXN_CALLS_EMPTY_KEY_RANGES_H_

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "storage/base/check.h"
#include "wal/operation.h"

namespace repotxn::txn {

class EmptyKeyRanges {
 public:
  using Key = std::pair<wal::PartitionId, std::string>;

  // Returns the lowest key from `key` on that may exist.
  const Key& Skip(const Key& key) const {
    const auto range = ranges_.upper_bound(key);
    return range != ranges_.end() && range->second <= key ? range->first : key;
  }

  // No key k with first <= k < end exists.
  void Add(Key first, Key end) {
    REPOTXN_DCHECK(first.first == end.first);
    if (first >= end) return;
    auto range = ranges_.lower_bound(first);
    for (; range != ranges_.end() && range->second <= end; range = ranges_.erase(range)) {
      first = std::min(first, range->second);
      end = std::max(end, range->first);
    }
    ranges_.emplace(std::move(end), std::move(first));
  }

  // The transaction has written `key`.
  void Remove(const Key& key) {
    const auto range = ranges_.upper_bound(key);
    if (range == ranges_.end() || range->second > key) return;
    const auto split = ranges_.extract(range);
    Add(split.mapped(), key);
    Add({key.first, key.second + '\0'}, split.key());
  }

 private:
  std::map<Key, Key> ranges_;  // From the end of each to its first key. No two touch.
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CALLS_EMPTY_KEY_RANGES_H_
