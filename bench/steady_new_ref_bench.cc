// 64 committers for half a minute on end, a new ref every time: steady_group.h.
#include "bench/support/steady_group.h"

namespace repotxn::bench {
namespace {

struct SteadyNewRefBench final : SteadyGroup {
  explicit SteadyNewRefBench(const Options& options)
      : SteadyGroup(options, /*is_new_ref_each_time=*/true, "a new ref each time") {}
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::SteadyNewRefBench>(argc, argv);
}
