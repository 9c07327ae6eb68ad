#include "fuzz/scenario/fuzz_target.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <iostream>

#include "fuzz/scenario/generator.h"
#include "fuzz/scenario/runner.h"
#include "tests/support/memory_file_system.h"

namespace repotxn::scenario {
namespace {

Scenario ParseInput(const uint8_t* data, size_t size, bool with_git) {
  auto scenario = Parse(absl::string_view(reinterpret_cast<const char*>(data), size));
  return scenario.ok() && (with_git || !NeedsGit(*scenario)) ? *std::move(scenario) : Scenario();
}

}  // namespace

void InitializeFuzzer(int* argc, char*** argv) {
  InitializeProcess();
  testing::MemoryFileSystem::OmitPathsFromErrors();
  // One scenario has tens of thousands of features. The entropic schedule would spend nine tenths
  // of the time on them, and hit counts would reward scenarios for being long. Leaks are reported
  // at exit. Flags on the command line come later and win.
  static std::array<std::string, 4> defaults = {"-entropic=0", "-use_counters=0", "-print_funcs=0",
                                                "-detect_leaks=0"};
  static std::vector<char*> arguments(*argv, *argv + *argc + 1);
  for (std::string& flag : defaults) arguments.insert(arguments.begin() + 1, flag.data());
  *argc += static_cast<int>(defaults.size());
  *argv = arguments.data();
}

void FuzzOneInput(const uint8_t* data, size_t size, bool with_git) {
  if (const auto finding = RunScenario(ParseInput(data, size, with_git)).finding) {
    std::cerr << "FINDING " << Format(*finding) << "\n";
    std::abort();
  }
}

size_t MutateInput(uint8_t* data, size_t size, size_t capacity, unsigned seed, bool with_git) {
  std::string text = Format(Mutate(ParseInput(data, size, with_git), seed, with_git));
  if (text.size() > capacity) text.resize(text.substr(0, capacity).rfind('\n') + 1);
  std::copy(text.begin(), text.end(), data);
  return text.size();
}

}  // namespace repotxn::scenario

// Replaces libFuzzer's hook, which collects compared strings that the custom mutator never uses.
// NOLINTNEXTLINE(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's name.
extern "C" void __wrap___sanitizer_weak_hook_memcmp(void*, const void*, const void*, size_t, int) {}
