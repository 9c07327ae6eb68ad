// The sizes at which housekeeping switches to other code. Ordinary tests are too small to get
// there, so AgedNetworkTest scales them down, and fails unless it has been on both sides of each.
//
// Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_FORMAT_SIZE_THRESHOLDS_H_
#define REPOTXN_OBJECTS_FORMAT_SIZE_THRESHOLDS_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>

namespace repotxn::objects {

// Each comment says what happens from that size on.
enum class Threshold : uint8_t {
  // A pushed pack keeps its deltas, as with Git's default for receive.unpackLimit.
  kWholePackObjects,
  // A merge counts as long, and in a flood such packs are merged by tiers.
  kTieredPackBytes,
  // Searched packs are costly to merge, so a routine merge leaves fewer to the next repack.
  kMergedSearchedPacks,
  // Joined packs may make a clone noticeably larger, so a merge may search them early.
  kBloatingBytes,
  // A routine merge is streamed, and leaves the search for deltas to a repack.
  kStreamedMergeObjects,
  // An incremental repack may keep a pack, or make it a cruft pack without copying it.
  kKeptPackBytes,
  // A search has saved enough to be worth a new pack, which every node and backup has to fetch.
  kSearchGainBytes,
  // A search for deltas is worth taking several cores from pushes and fetches.
  kThreadedSearchObjects,
  // The packs of a pool are cheaper to verify than the objects left to it, one by one.
  kUnhashedCopies,
  // A member of a network may get a bitmap. A clone walks fewer objects while Git starts.
  kOutgrowingObjects,
  // A table of recent ids pays for its set-up when a pool's repack reads a borrower.
  kLargeBorrowerObjects,
  // Git reads that borrower, because a PackTable would take too much memory.
  kHugeBorrowerObjects,
  // A multi-pack-index may be kept. A smaller one costs next to nothing to rewrite.
  kKeptIndexObjects,
  // It is not kept, because the packs of a kept index are not merged.
  kRewrittenIndexPacks,
  // A PackTable does not read an object, so Git takes over the walk or the check.
  kHugeObjectBytes,
  // Git takes over the walk of a tree. Only damage can make the nesting endless.
  kDeepTreeLevels,
  kCount,
};

struct ThresholdSizes {
  int64_t real = 0;
  int64_t scaled = 0;
};

constexpr ThresholdSizes SizesOf(Threshold threshold) {
  switch (threshold) {
    using enum Threshold;
    case kWholePackObjects:
      return {100, 20};
    case kTieredPackBytes:
      return {4 << 20, 8 << 10};
    case kMergedSearchedPacks:
      return {9, 2};
    case kBloatingBytes:
      return {512 << 10, 2 << 10};
    case kStreamedMergeObjects:
      return {250'001, 80};
    case kKeptPackBytes:
      return {4 << 20, 16 << 10};
    case kSearchGainBytes:
      return {2 << 10, 64};
    case kThreadedSearchObjects:
      return {50'000, 100};
    case kUnhashedCopies:
      return {10'001, 8};
    case kOutgrowingObjects:
      return {1000, 60};
    case kLargeBorrowerObjects:
      return {101, 20};
    case kHugeBorrowerObjects:
      return {250'001, 150};
    case kKeptIndexObjects:
      return {1000, 100};
    case kRewrittenIndexPacks:
      return {17, 3};
    case kHugeObjectBytes:
      return {(64 << 20) + 1, 16 << 10};
    case kDeepTreeLevels:
      return {256, 5};
    case kCount:
      break;
  }
  return {};
}

#ifdef REPOTXN_TESTING
struct ThresholdTrial {
  std::atomic<bool> is_scaled{false};
  // For each threshold, whether a size has been below it, and whether one has reached it.
  std::array<std::array<std::atomic<bool>, 2>, static_cast<size_t>(Threshold::kCount)> sides{};
};
inline ThresholdTrial threshold_trial;
#endif

inline int64_t SizeAt(Threshold threshold) {
#ifdef REPOTXN_TESTING
  if (threshold_trial.is_scaled) return SizesOf(threshold).scaled;
#endif
  return SizesOf(threshold).real;
}

inline bool Reaches(int64_t size, Threshold threshold) {
  const bool reaches = size >= SizeAt(threshold);
#ifdef REPOTXN_TESTING
  if (threshold_trial.is_scaled)
    threshold_trial.sides[static_cast<size_t>(threshold)][reaches ? 1 : 0] = true;
#endif
  return reaches;
}

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_FORMAT_SIZE_THRESHOLDS_H_
