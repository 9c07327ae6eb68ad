// The workloads that two releases run in turns, with the work that their stores defer.
// Single-threaded.
#ifndef REPOTXN_BENCH_RELEASE_TURNS_H_
#define REPOTXN_BENCH_RELEASE_TURNS_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "bench/libgit2/rows.h"
#include "bench/support/committers.h"

namespace repotxn::bench {

struct TurnCost {
  int64_t done = 0;
  absl::Duration elapsed = {};
  absl::Duration cpu = {};  // It includes the children.
};

// One release's side of one row. Its store stays open between the turns, as it would in a server.
class Turns {
 public:
  virtual ~Turns() = default;

  // Creates the store in `root` and warms it up, neither of which counts.
  virtual absl::Status Open(const std::string& root) = 0;
  virtual absl::StatusOr<TurnCost> Take(absl::Duration duration) = 0;
  // Closes the store, and returns the cost of what the turns have left.
  virtual absl::StatusOr<TurnCost> Finish() = 0;
};

std::unique_ptr<Turns> NewHostTurns(const HostRow& row);

// Each request is the first one after the store has opened. Only its own time counts.
std::unique_ptr<Turns> NewFirstRequestTurns(const HostRow& row);

// `history` must outlive the result.
std::unique_ptr<Turns> NewRefTurns(const History* history, const StoreCommitters::Shape& shape);

// Each turn recovers a fresh copy of a store whose log has `entries` requests of the row. It takes
// as long as that needs.
std::unique_ptr<Turns> NewRecoveryTurns(const HostRow& row, int64_t entries);

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_RELEASE_TURNS_H_
