// Checks a store in memory against the serial model. See docs/internals/fuzzing.md.
#include "fuzz/scenario/fuzz_target.h"

// NOLINTNEXTLINE(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): ASan's name for it.
extern "C" const char* __asan_default_options() { return repotxn::scenario::kAsanOptions; }

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  repotxn::scenario::InitializeFuzzer(argc, argv);
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  repotxn::scenario::FuzzOneInput(data, size, /*with_git=*/false);
  return 0;
}

extern "C" size_t LLVMFuzzerCustomMutator(uint8_t* data, size_t size, size_t capacity,
                                          unsigned seed) {
  return repotxn::scenario::MutateInput(data, size, capacity, seed, /*with_git=*/false);
}

extern "C" size_t LLVMFuzzerCustomCrossOver(const uint8_t* data, size_t size, const uint8_t* other,
                                            size_t other_size, uint8_t* out, size_t capacity,
                                            unsigned seed) {
  return repotxn::scenario::CrossInputs({data, size}, {other, other_size}, {out, capacity}, seed,
                                        /*with_git=*/false);
}
