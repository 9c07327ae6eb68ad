#include "fuzz/scenario/fuzz_target.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <iostream>
#include <map>
#include <random>

#include "fuzz/scenario/run/runner.h"
#include "fuzz/scenario/search/mutator.h"
#include "fuzz/scenario/search/pause_guide.h"
#include "fuzz/scenario/search/race_features.h"
#include "tests/support/memory_file_system.h"

// Only libFuzzer, and engines that take its flags, define this.
extern "C" [[gnu::weak]] int LLVMFuzzerRunDriver(int*, char***, int (*)(const uint8_t*, size_t));

namespace repotxn::scenario {
namespace {

// libFuzzer clears this section before each run, and takes each byte that is set for a feature.
[[gnu::used, gnu::section("__libfuzzer_extra_counters")]] alignas(
    64) std::array<uint8_t, 1 << 17> race_counters;

struct Guidance {
  const bool ignores_corpus = std::getenv("REPOTXN_IGNORE_CORPUS") != nullptr;
  std::map<std::string, size_t> counter_of_race;
  PauseGuide pauses;
};

Guidance& TheGuidance() {
  static auto* const guidance = new Guidance;
  return *guidance;
}

void PrintGuidance() {
  const Guidance& guidance = TheGuidance();
  std::cerr << "stat::kinds_of_race: " << guidance.counter_of_race.size()
            << "\nstat::pauses: " << guidance.pauses.pauses()
            << "\nstat::pauses_reached: " << guidance.pauses.pauses_reached() << "\n";
}

Scenario ParseInput(absl::Span<const uint8_t> data, bool with_git) {
  auto scenario = Parse(absl::string_view(reinterpret_cast<const char*>(data.data()), data.size()));
  return scenario.ok() && (with_git || !NeedsGit(*scenario)) ? *std::move(scenario) : Scenario();
}

}  // namespace

void InitializeFuzzer(int* argc, char*** argv) {
  InitializeProcess();
  testing::MemoryFileSystem::OmitPathsFromErrors();
  if (std::atexit(PrintGuidance) != 0 || LLVMFuzzerRunDriver == nullptr) return;
  // One scenario has tens of thousands of features. The entropic schedule would spend nine tenths
  // of the time on them, and hit counts would reward scenarios for being long. Leaks are reported
  // at exit. After many mutations in a row, little of the input would be left. Flags on the command
  // line come later and win.
  static std::array<std::string, 5> defaults = {"-entropic=0", "-use_counters=0", "-print_funcs=0",
                                                "-detect_leaks=0", "-mutate_depth=2"};
  static std::vector<char*> arguments(*argv, *argv + *argc + 1);
  for (std::string& flag : defaults) arguments.insert(arguments.begin() + 1, flag.data());
  *argc += static_cast<int>(defaults.size());
  *argv = arguments.data();
}

void FuzzOneInput(const uint8_t* data, size_t size, bool with_git) {
  const Scenario scenario = ParseInput({data, size}, with_git);
  const RunResult result = RunScenario(scenario);
  if (result.finding) {
    std::cerr << "FINDING " << Format(*result.finding)
              << "\n`repotxn-scenario report FILE` shrinks the input that is saved below.\n";
    std::abort();
  }
  TheGuidance().pauses.Learn(scenario, result);
  // The other target covers these many times as fast.
  if (with_git && !NeedsGit(scenario)) return;
  auto& counters = TheGuidance().counter_of_race;
  for (const std::string& race : RaceFeatures(scenario, result))
    race_counters[counters.try_emplace(race, counters.size()).first->second %
                  race_counters.size()] = 1;
}

size_t MutateInput(uint8_t* data, size_t size, size_t capacity, unsigned seed, bool with_git) {
  return CrossInputs({data, size}, {}, {data, capacity}, seed, with_git);
}

size_t CrossInputs(absl::Span<const uint8_t> data, absl::Span<const uint8_t> other,
                   absl::Span<uint8_t> out, unsigned seed, bool with_git) {
  std::mt19937_64 random(seed);
  Scenario scenario = ParseInput(data, with_git);
  // With Git there is time for few runs, so the corpus stays small and new scenarios find more.
  if (TheGuidance().ignores_corpus || NeedsGit(scenario) != with_git ||
      random() % (with_git ? 3 : 5) == 0) {
    scenario = NewScenario(random(), with_git);
  } else if (!other.empty() && random() % 3 == 0) {
    scenario = CrossOver(std::move(scenario), ParseInput(other, with_git), random());
  } else {
    scenario = Mutate(std::move(scenario), random(), with_git);
  }
  TheGuidance().pauses.Fit(random(), &scenario);
  std::string text = Format(scenario);
  if (text.size() > out.size()) text.resize(text.substr(0, out.size()).rfind('\n') + 1);
  std::copy(text.begin(), text.end(), out.begin());
  return text.size();
}

}  // namespace repotxn::scenario

// Replaces libFuzzer's hook, which collects compared strings that the custom mutator never uses.
// NOLINTNEXTLINE(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's name.
extern "C" void __wrap___sanitizer_weak_hook_memcmp(void*, const void*, const void*, size_t, int) {}
