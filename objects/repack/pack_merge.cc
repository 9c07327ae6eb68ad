#include "objects/repack/pack_merge.h"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

#include "storage/base/check.h"

namespace repotxn::objects {

std::vector<std::string> PacksToMerge(std::vector<PackSize> packs, int64_t factor) {
  std::sort(packs.begin(), packs.end(), [](const PackSize& a, const PackSize& b) {
    return std::tie(a.objects, a.name) < std::tie(b.objects, b.name);
  });
  // Everything below the largest pack that breaks the rule goes into the merged one.
  size_t merged = 0;
  int64_t below = 0;
  for (size_t i = 0; i < packs.size(); ++i) {
    if (packs[i].objects < factor * below) merged = i + 1;
    below += packs[i].objects;
  }
  std::vector<std::string> names;
  for (size_t i = 0; i < merged; ++i) names.push_back(packs[i].name);
  return names;
}

std::vector<std::string> PacksToMergeInFlood(std::vector<PackSize> packs, int64_t factor, int64_t large, int64_t fan_in) {
  REPOTXN_DCHECK(large > 0 && fan_in >= 2);
  std::vector<PackSize> small;
  std::map<int, std::vector<std::string>> tiers;
  for (PackSize& pack : packs) {
    int tier = 0;
    for (int64_t rest = pack.objects / large; rest > 0; rest /= fan_in) ++tier;
    if (tier == 0) {
      small.push_back(std::move(pack));
    } else {
      tiers[tier].push_back(std::move(pack.name));
    }
  }
  std::vector<std::string> names = PacksToMerge(std::move(small), factor);
  const auto full = std::find_if(tiers.begin(), tiers.end(), [&](const auto& tier) { return std::ssize(tier.second) >= fan_in; });
  if (full != tiers.end()) names.insert(names.end(), full->second.begin(), full->second.end());
  return names;
}

}  // namespace repotxn::objects
