// Which packs of a repository are worth being merged into one: a pure decision from their sizes.
//
// Rule (as `git repack --geometric`, whose documentation explains it): with the packs in the order
// of their numbers of objects, each that stays holds at least `factor` times as many objects as all
// that are smaller together. So there are O(log objects) packs, and an object is copied O(log
// objects) times in its life.
//
// Thread-safe (pure).
#ifndef REPOTXN_OBJECTS_PACK_MERGE_H_
#define REPOTXN_OBJECTS_PACK_MERGE_H_

#include <cstdint>
#include <string>
#include <vector>

namespace repotxn::objects {

struct PackSize {
  std::string name;  // "pack-<hex>"
  int64_t objects = 0;
};

// The smallest packs that have to become one so that the rule holds; fewer than two: none. `factor` is at least 1.
std::vector<std::string> PacksToMerge(std::vector<PackSize> packs, int64_t factor);

// The same for a flood of pushes, which wait while a large merge runs. The rule applies only to packs smaller than `large`. The
// others form tiers of sizes that differ by a factor of `fan_in`, and the lowest tier that has `fan_in` packs is merged too. So
// an object is copied once for each tier. `large` is positive and `fan_in` at least 2.
std::vector<std::string> PacksToMergeInFlood(std::vector<PackSize> packs, int64_t factor, int64_t large, int64_t fan_in);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_PACK_MERGE_H_
