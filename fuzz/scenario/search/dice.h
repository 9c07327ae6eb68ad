// Random choices that a seed decides, in the same way with every standard library.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_DICE_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_DICE_H_

#include <cstddef>
#include <cstdint>
#include <random>
#include <vector>

namespace repotxn::scenario {

class Dice {
 public:
  explicit Dice(uint64_t seed) : random_(seed) {}

  uint64_t NewSeed() { return random_(); }
  size_t Below(size_t bound) { return random_() % bound; }
  bool OneIn(size_t n) { return Below(n) == 0; }
  template <typename T>
  T Pick(const std::vector<T>& from) {
    return from[Below(from.size())];
  }

 private:
  std::mt19937_64 random_;
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_DICE_H_
