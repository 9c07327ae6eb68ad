// Remembers which forks have lately copied part of a former alternate. Its other forks mostly need
// the same objects, and link those packs instead of making a copy each. It is only a hint. Private
// to txn/. Thread-safe.
#ifndef REPOTXN_TXN_STAGING_RECENT_COPIES_H_
#define REPOTXN_TXN_STAGING_RECENT_COPIES_H_

#include <deque>
#include <set>
#include <utility>

#include "storage/base/sync.h"
#include "storage/id128.h"

namespace repotxn::txn {

class RecentCopies {
 public:
  void Note(const RepositoryId& source, const RepositoryId& holder) {
    // Each costs a later fork a look at its indexes.
    constexpr size_t kCopiesMax = 64;
    const storage::MutexLock lock(&mutex_);
    // The first copies of a source are the large ones, so they stay longest.
    if (copies_.size() == kCopiesMax)
      copies_.front().first == source ? copies_.pop_back() : copies_.pop_front();
    copies_.emplace_back(source, holder);
  }

  std::set<RepositoryId> HoldersOf(const RepositoryId& source) const {
    std::set<RepositoryId> holders;
    const storage::MutexLock lock(&mutex_);
    for (const auto& copy : copies_) {
      if (copy.first == source) holders.insert(copy.second);
    }
    return holders;
  }

 private:
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::deque<std::pair<RepositoryId, RepositoryId>> copies_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_RECENT_COPIES_H_
