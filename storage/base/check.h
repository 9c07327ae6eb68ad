// Assertions, probes and planted bugs.
//
//   REPOTXN_DCHECK(cond)    hot-path check: aborts in debug, test and fuzz builds, nothing in release.
//   REPOTXN_ALWAYS(cond)    evaluates to cond; aborts in test builds when it is false.
//   REPOTXN_NEVER(cond)     evaluates to cond; aborts in test builds when it is true.
//   REPOTXN_STOP_IF(cond)   as REPOTXN_NEVER, where no answer is safe: the open stores of the process commit nothing more.
//   REPOTXN_PROBE("name")   counts a rare situation that the tests must have met (test builds only).
//   REPOTXN_PLANT("name")   true when a test has switched the planted bug `name` on; constant false in release, so
//                           that neither the branch nor the name is in the binary.
//
// The library runs inside somebody's daemon, so a release build never ends the process. There a broken invariant is
// logged, and counted for `status`. The caller of REPOTXN_ALWAYS or REPOTXN_NEVER must then take the safe side.
//
// Thread-safe.
#ifndef REPOTXN_STORAGE_CHECK_H_
#define REPOTXN_STORAGE_CHECK_H_

#include <cstdint>

#include "absl/strings/string_view.h"

namespace repotxn::internal {

[[noreturn]] void CheckFailed(const char* condition, const char* file, int line);
// In a test build it aborts, unless a SurvivedInvariants exists.
void InvariantBroke(const char* condition, const char* file, int line, bool stops_commits);
// Whether planted bug `name` is on. See PlantedBug.
bool IsPlanted(absl::string_view name);
void CountProbe(absl::string_view name);

}  // namespace repotxn::internal

namespace repotxn {

// How often an invariant has broken in this process, and how often that was a REPOTXN_STOP_IF.
int64_t BrokenInvariants();
int64_t StoppingInvariants();

// Makes a test build go on after a broken invariant, as a release build does. Its end resets the counts.
class SurvivedInvariants {
 public:
  SurvivedInvariants();
  ~SurvivedInvariants();
  SurvivedInvariants(const SurvivedInvariants&) = delete;
  SurvivedInvariants& operator=(const SurvivedInvariants&) = delete;
};

// Number of times that REPOTXN_PROBE(name) was passed in this process; 0 in release builds.
int64_t ProbeCount(absl::string_view name);

// Switches a planted bug on for its lifetime. For tests that prove that a test would notice.
class PlantedBug {
 public:
  explicit PlantedBug(absl::string_view name);
  ~PlantedBug();
  PlantedBug(const PlantedBug&) = delete;
  PlantedBug& operator=(const PlantedBug&) = delete;
};

}  // namespace repotxn

#define REPOTXN_ALWAYS(cond) \
  ((cond) ? true : (::repotxn::internal::InvariantBroke(#cond, __FILE__, __LINE__, false), false))
#define REPOTXN_NEVER(cond) \
  ((cond) ? (::repotxn::internal::InvariantBroke("never: " #cond, __FILE__, __LINE__, false), true) : false)
#define REPOTXN_STOP_IF(cond) \
  ((cond) ? (::repotxn::internal::InvariantBroke("never: " #cond, __FILE__, __LINE__, true), true) : false)

#ifdef REPOTXN_TESTING
#define REPOTXN_DCHECK(cond)                                                \
  ((cond) ? static_cast<void>(0)                                            \
          : ::repotxn::internal::CheckFailed(#cond, __FILE__, __LINE__))
#define REPOTXN_PROBE(name) ::repotxn::internal::CountProbe(name)
#define REPOTXN_PLANT(name) ::repotxn::internal::IsPlanted(name)
#else
#define REPOTXN_DCHECK(cond) static_cast<void>(0)
#define REPOTXN_PROBE(name) static_cast<void>(0)
#define REPOTXN_PLANT(name) false
#endif

#endif  // REPOTXN_STORAGE_CHECK_H_
