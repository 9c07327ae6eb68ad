// 64 committers for half a minute on end, each its own ref again and again: steady_group.h.
#include "bench/support/steady_group.h"

namespace repotxn::bench {
namespace {

struct SteadyGroupBench final : SteadyGroup {
  explicit SteadyGroupBench(const Options& options)
      : SteadyGroup(options, /*is_new_ref_each_time=*/false, "each its own ref") {}
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::SteadyGroupBench>(argc, argv);
}
