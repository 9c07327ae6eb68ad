// Adds reftable repositories and migrations to a scenario. The same seed gives the same result.
#ifndef REPOTXN_FUZZ_SCENARIO_FORMAT_GENERATOR_H_
#define REPOTXN_FUZZ_SCENARIO_FORMAT_GENERATOR_H_

#include <cstdint>
#include <string>

#include "fuzz/scenario/language.h"

namespace repotxn::scenario {

// Gives repositories either format, and inserts migrations, calls that compete with them, and
// events. It adds no operation that needs a Git process.
Scenario WithRefFormats(Scenario scenario, uint64_t seed);

// Turns create, ensure and fork into the operation that names `format`. Other steps are unchanged.
void NameFormat(const std::string& format, Step* step);
std::string OtherFormat(const std::string& format);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_FORMAT_GENERATOR_H_
