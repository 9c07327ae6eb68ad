// Adds faults, options and calls of the store to a scenario. The same seed gives the same result.
// Without `with_git`, they add nothing that needs a Git process.
#ifndef REPOTXN_FUZZ_SCENARIO_STORE_STORE_GENERATOR_H_
#define REPOTXN_FUZZ_SCENARIO_STORE_STORE_GENERATOR_H_

#include <cstdint>

#include "fuzz/scenario/language.h"

namespace repotxn::scenario {

// Makes file-system calls fail, mostly just before a step that writes to the disk.
Scenario WithFaults(Scenario scenario, uint64_t seed);
// Restarts the store while a fault keeps committed changes out of the repositories' directories.
Scenario WithUnwrittenChanges(Scenario scenario, uint64_t seed);
// Turns one or two options on or off, and adds the steps that they are about.
Scenario WithOptions(Scenario scenario, uint64_t seed, bool with_git);
// Adds purges, the read-only switch, the ref history, a consumer, limits or an early close.
Scenario WithStoreCalls(Scenario scenario, uint64_t seed, bool with_git);
// Adds Git commands, merges, copies between repositories, and quotas.
Scenario WithHostCalls(Scenario scenario, uint64_t seed, bool with_git);
// Founds a fork network, and adds calls on its members and its pool.
Scenario WithNetworks(Scenario scenario, uint64_t seed, bool with_git);
// Turns the bucket on, and adds uploads, evictions, deletions and what may get in their way.
Scenario WithBucket(Scenario scenario, uint64_t seed, bool with_git);
// Adds tasks of housekeeping that overlap with pushes and ref updates in the same repositories.
Scenario WithHousekeeping(Scenario scenario, uint64_t seed, bool with_git);
// Adds a stream that outlives merges, prunes and deletions, and then reads at its snapshot.
Scenario WithSlowStream(Scenario scenario, uint64_t seed, bool with_git);
// Adds small packs and merges of them, among the steps that must find them or write them out.
Scenario WithWaitingPacks(Scenario scenario, uint64_t seed, bool with_git);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_STORE_STORE_GENERATOR_H_
