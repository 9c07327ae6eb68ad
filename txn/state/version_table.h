// Committed versions of named things (refs, files, rows) that are newer than the disk or needed by an older snapshot.
//
// A name has a chain of versions in ascending LSN order. A read at S takes the newest version at or below S; when there
// is none the disk answers. Before the disk is overwritten while a snapshot older than every version is open, the
// value on disk is captured as the chain's *base* (LSN zero or the LSN it was written at), so that a read at any open S finds
// its answer either in the chain or, unchanged, on disk [hard case A13].
//
// Invariants
//   I1  LSNs of a chain ascend strictly.
//   I2  A name is dirty exactly while its newest version is not on disk.
//   I3  A version is dropped only when a newer one, or the disk, answers every open snapshot.
//
// Externally synchronised by the owner's mutex.
#ifndef REPOTXN_TXN_VERSION_TABLE_H_
#define REPOTXN_TXN_VERSION_TABLE_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_set.h"
#include "absl/container/inlined_vector.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"
#include "storage/base/check.h"
#include "wal/lsn.h"

namespace repotxn::txn {

// Work on many names calls this before each one. It may release the owner's mutex for a moment, in which others may read,
// publish and trim. Nobody else may call Materialized() while DirtyAt() runs.
using BeforeName = absl::FunctionRef<void()>;
inline void KeepMutex() {}

template <typename State>
class VersionTable {
 public:
  struct Version {
    wal::Lsn lsn;
    State state;
  };
  class Chain : public absl::InlinedVector<Version, 1> {
    friend class VersionTable;
    size_t dirty_at_ = kClean;  // index in dirty_
  };
  struct NameLess {
    using is_transparent = void;
    bool operator()(absl::string_view a, absl::string_view b) const { return a < b; }
  };
  // Its nodes do not move, so dirty_ can point to them.
  using Map = std::map<std::string, Chain, NameLess>;

  VersionTable() = default;
  VersionTable(const VersionTable&) = delete;
  VersionTable& operator=(const VersionTable&) = delete;

  // Adds a committed version. LSNs arrive in order (I1).
  template <typename Name>
  void Publish(Name&& name, wal::Lsn lsn, State state) {
    Publish(std::forward<Name>(name), lsn, std::move(state), [](const State&, State*) {});
  }
  // The same, but first calls `follow(newest, &state)` if the name has a version already.
  template <typename Name, typename Follow>
  void Publish(Name&& name, wal::Lsn lsn, State state, const Follow& follow) {
    const auto it = chains_.try_emplace(std::forward<Name>(name)).first;
    Chain& chain = it->second;
    if (!chain.empty()) follow(chain.back().state, &state);
    if (!chain.empty() && chain.back().lsn == lsn) {
      // An entry that names a thing twice: its last word counts.
      bytes_ += StateBytes(state) - StateBytes(chain.back().state);
      chain.back().state = std::move(state);
    } else {
      REPOTXN_DCHECK(chain.empty() || chain.back().lsn < lsn);
      bytes_ += Cost(it->first, state);
      chain.push_back(Version{lsn, std::move(state)});
    }
    if (chain.dirty_at_ != kClean) return;
    chain.dirty_at_ = dirty_.size();
    dirty_.push_back(it);
  }

  // The newest version at or below `at`, or nullptr: the disk answers.
  const Version* FindAt(absl::string_view name, wal::Lsn at) const {
    const auto it = chains_.find(name);
    return it == chains_.end() ? nullptr : NewestAt(it->second, at);
  }
  static const Version* NewestAt(const Chain& chain, wal::Lsn at) {
    for (auto it = chain.rbegin(); it != chain.rend(); ++it) {
      if (it->lsn <= at) return &*it;
    }
    return nullptr;
  }

  // Whether a read at `oldest` would miss in the chain, so that the value on disk must be captured before it changes.
  bool NeedsBase(absl::string_view name, wal::Lsn oldest) const {
    const auto it = chains_.find(name);
    return it != chains_.end() && it->second.front().lsn > oldest;
  }
  void CaptureBase(const std::string& name, wal::Lsn lsn, State state) {
    Chain& chain = chains_[name];
    REPOTXN_DCHECK(chain.empty() || lsn < chain.front().lsn);
    bytes_ += Cost(name, state);
    chain.insert(chain.begin(), Version{lsn, std::move(state)});
  }

  // Names whose newest version at or below `target` is to be written, with it.
  std::vector<std::pair<std::string, Version>> DirtyAt(wal::Lsn target, BeforeName before_name = KeepMutex) const {
    std::vector<std::pair<std::string, Version>> found;
    found.reserve(dirty_.size());
    // Names that become dirty meanwhile are appended, and are newer than a committed `target`.
    for (size_t i = 0, count = dirty_.size(); i < count; ++i) {
      before_name();
      REPOTXN_DCHECK(count <= dirty_.size());
      const auto it = dirty_[i];
      const Version* version = NewestAt(it->second, target);
      if (version != nullptr) found.emplace_back(it->first, *version);
    }
    return found;
  }

  // The disk now shows `name` as of `target`; drops what no snapshot at or above `oldest` needs.
  void Materialized(const std::string& name, wal::Lsn target, wal::Lsn oldest) {
    const auto it = chains_.find(name);
    if (it == chains_.end()) return;
    if (it->second.back().lsn <= target) MarkClean(&it->second);  // I2
    Trim(it, oldest);
  }
  // Drops what snapshots kept and no longer need. Visits only the chains that have such a version.
  void TrimClean(wal::Lsn oldest, BeforeName before_name = KeepMutex) {
    const auto is_due = [&] { return !trim_at_.empty() && trim_at_.begin()->first <= oldest; };
    while (is_due()) {
      before_name();
      if (!is_due()) break;
      const auto it = chains_.find(trim_at_.begin()->second);
      trim_at_.erase(trim_at_.begin());
      if (it != chains_.end()) Trim(it, oldest);
    }
    if (dirty_.capacity() > 4096 + 16 * dirty_.size()) dirty_.shrink_to_fit();
  }
  // Keeps only the newest version of each dirty name. Nobody may read an older one later. Returns the bytes freed.
  int64_t DropReplaced() {
    const int64_t before = bytes_;
    for (const auto& it : dirty_) Trim(it, wal::Lsn::Max());
    return before - bytes_;
  }
  // TrimClean() has nothing to do for an `oldest` below this.
  wal::Lsn next_trim() const { return trim_at_.empty() ? wal::Lsn::Max() : trim_at_.begin()->first; }

  // The entries of chains() that are dirty.
  const std::vector<typename Map::iterator>& dirty() const { return dirty_; }
  const Map& chains() const { return chains_; }
  bool has_dirty() const { return !dirty_.empty(); }
  bool empty() const { return chains_.empty(); }
  int64_t bytes() const { return bytes_; }
  // Of them, the newest versions that are not on disk yet: kept whoever reads. A walk over what is dirty.
  int64_t dirty_bytes() const {
    int64_t bytes = 0;
    for (const auto& it : dirty_) bytes += Cost(it->first, it->second.back().state);
    return bytes;
  }

 private:
  static constexpr size_t kClean = SIZE_MAX;

  void MarkClean(Chain* chain) {
    if (chain->dirty_at_ == kClean) return;
    dirty_[chain->dirty_at_] = dirty_.back();
    dirty_.back()->second.dirty_at_ = chain->dirty_at_;
    dirty_.pop_back();
    chain->dirty_at_ = kClean;
  }
  // Bytes held for one version; StateBytes() of the state's type is found beside it.
  static int64_t Cost(const std::string& name, const State& state) {
    return static_cast<int64_t>(name.size() + sizeof(Version) + 64) + StateBytes(state);
  }
  void Trim(typename Map::iterator it, wal::Lsn oldest) {
    Chain& chain = it->second;
    size_t first = 0;
    while (first + 1 < chain.size() && chain[first + 1].lsn <= oldest) ++first;
    for (size_t i = 0; i < first; ++i) bytes_ -= Cost(it->first, chain[i].state);
    chain.erase(chain.begin(), chain.begin() + static_cast<std::ptrdiff_t>(first));
    if (chain.size() == 1 && chain.front().lsn <= oldest && chain.dirty_at_ == kClean) {
      bytes_ -= Cost(it->first, chain.front().state);  // the disk shows it to everyone (I3)
      chains_.erase(it);
      return;
    }
    // If `next` has passed, one dirty version is left, and Materialized() comes back to it.
    const wal::Lsn next = chain[chain.size() > 1 ? 1 : 0].lsn;
    if (next > oldest) trim_at_.emplace(next, it->first);
  }

  Map chains_;
  std::vector<typename Map::iterator> dirty_;  // I2
  // Chains kept for older snapshots, by the oldest snapshot that lets their first version go.
  absl::btree_set<std::pair<wal::Lsn, std::string>> trim_at_;
  int64_t bytes_ = 0;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_VERSION_TABLE_H_
