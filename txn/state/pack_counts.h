// The counters of one repository that tell when to merge its packs and when to pack its refs.
//
// Thread-safe, without a lock. The counters are independent of each other and order nothing.
#ifndef REPOTXN_TXN_STATE_PACK_COUNTS_H_
#define REPOTXN_TXN_STATE_PACK_COUNTS_H_

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>

namespace repotxn::txn {

class PackCounts {
 public:
  // Packs that were linked into the live object directory since a merge last looked at all packs.
  int packs_added() const { return packs_added_.load(std::memory_order_relaxed); }
  void CountAddedPack() { packs_added_.fetch_add(1, std::memory_order_relaxed); }
  void NotePacksMerged() { packs_added_.store(0, std::memory_order_relaxed); }
  // Packs that were there before the store was opened are not among packs_added(). This says
  // whether somebody has counted all packs since.
  bool were_packs_counted() const { return were_packs_counted_.load(std::memory_order_relaxed); }
  void NotePacksCounted() { were_packs_counted_.store(true, std::memory_order_relaxed); }

  // How many loose refs the background may leave for a later packing. A packing rewrites all of
  // packed-refs, so the number grows with that file. It is `loose_max` until the refs are loaded.
  int LooseRefsTolerated(int loose_max) const {
    return HaveLinksCostARewrite() ? loose_max : std::max(loose_max, RefsWorthARewrite(loose_max));
  }
  // Each snapshot directory links all loose refs. Once that has cost as much as a packing, they are
  // no longer tolerated.
  void NoteRefsLinked(int64_t count) { refs_linked_.fetch_add(count, std::memory_order_relaxed); }
  bool HaveLinksCostARewrite() const {
    const int64_t mib = packed_bytes_.load(std::memory_order_relaxed) >> 20;
    return mib > 0 && refs_linked_.load(std::memory_order_relaxed) >= mib * kLinksPerMib;
  }

  // Whether refs are being packed here, and more than `loose_max` changed refs await the next
  // batch. That batch then rewrites packed-refs anyway, so further refs can go straight there.
  // A ref that just misses the batch causes a second rewrite, so the changes must be worth two.
  bool IsCrowded(int loose_max) const {
    return were_refs_packed_.load(std::memory_order_relaxed) &&
           dirty_refs_.load(std::memory_order_relaxed) >
               std::max(loose_max, 2 * RefsWorthARewrite(loose_max));
  }
  void NoteRefsPacked() {
    were_refs_packed_.store(true, std::memory_order_relaxed);
    refs_linked_.store(0, std::memory_order_relaxed);
  }

 protected:
  PackCounts(int added, bool were_counted)
      : packs_added_(added), were_packs_counted_(were_counted) {}
  ~PackCounts() = default;
  void SetDirtyRefs(int64_t count) { dirty_refs_.store(count, std::memory_order_relaxed); }
  void SetPackedBytes(size_t bytes) {
    packed_bytes_.store(static_cast<int64_t>(bytes), std::memory_order_relaxed);
  }

 private:
  // Each ref then costs 64 KiB of a rewrite. More of them would slow down snapshot directories.
  static constexpr int kLooseRefsPerMibMax = 16;
  // Making and removing a link takes about as long as rewriting 4 KiB.
  static constexpr int kLinksPerMib = 256;

  int RefsWorthARewrite(int loose_max) const {
    const int per_mib = std::min(loose_max, kLooseRefsPerMibMax);
    return static_cast<int>((per_mib * packed_bytes_.load(std::memory_order_relaxed)) >> 20);
  }

  std::atomic<int> packs_added_;
  std::atomic<bool> were_packs_counted_;
  std::atomic<bool> were_refs_packed_{false};
  std::atomic<int64_t> dirty_refs_{0};
  std::atomic<int64_t> packed_bytes_{0};
  std::atomic<int64_t> refs_linked_{0};
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STATE_PACK_COUNTS_H_
