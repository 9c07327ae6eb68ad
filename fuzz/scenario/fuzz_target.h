// What the two libFuzzer targets for conflict scenarios share.
#ifndef REPOTXN_FUZZ_SCENARIO_FUZZ_TARGET_H_
#define REPOTXN_FUZZ_SCENARIO_FUZZ_TARGET_H_

#include <cstddef>
#include <cstdint>

#include "absl/types/span.h"

namespace repotxn::scenario {

// Allocation stacks and a large quarantine halve the rate. ASAN_OPTIONS overrides these.
inline constexpr const char* kAsanOptions =
    "malloc_context_size=0:quarantine_size_mb=1:thread_local_quarantine_size_kb=64";

// With REPOTXN_IGNORE_CORPUS in the environment every input is new, which shows what the corpus is
// worth.
void InitializeFuzzer(int* argc, char*** argv);
// Runs the scenario in `data` and aborts on a finding. Other input is ignored.
void FuzzOneInput(const uint8_t* data, size_t size, bool with_git);
// Replaces `data` with a mutated scenario of at most `capacity` bytes and returns its size.
size_t MutateInput(uint8_t* data, size_t size, size_t capacity, unsigned seed, bool with_git);
// Writes a scenario that descends from `data`, and sometimes from `other` too, to `out`.
size_t CrossInputs(absl::Span<const uint8_t> data, absl::Span<const uint8_t> other,
                   absl::Span<uint8_t> out, unsigned seed, bool with_git);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_FUZZ_TARGET_H_
