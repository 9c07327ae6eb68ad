// Decides which tables of packs are worth having in memory. Private to protocol/.
//
// A table earns what the requests that it answers would cost without it. It is loaded only after
// requests of one kind have cost as much as the load, and have come again. Loading so at most
// doubles the cost of a repository's requests, however many repositories take turns. Earnings fade
// with time, so that an idle table gives way.
//
// It does no I/O and reads no clock. Thread-compatible.
#ifndef REPOTXN_PROTOCOL_FETCH_TABLE_LEDGER_H_
#define REPOTXN_PROTOCOL_FETCH_TABLE_LEDGER_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "absl/time/time.h"
#include "absl/types/span.h"

namespace repotxn::protocol {

class TableLedger {
 public:
  // Requests of one kind, such as clones of depth 1, cost about the same.
  using Kind = uint64_t;
  enum class Load : uint8_t {
    kNotYet,
    kInBackground,  // The request is cheaper than the load, and must not wait for it.
    kAtOnce,
  };

  // The least that a request costs if Git answers it.
  static constexpr absl::Duration kGitCostMin = absl::Milliseconds(5);

  // A request was answered without the table, or with it. Times are monotonic.
  void NoteMiss(Kind kind, absl::Duration cost, absl::Duration now);
  void NoteHit(Kind kind, absl::Duration now);

  Load Decide(Kind kind, absl::Duration load_cost, absl::Duration now) const;
  absl::Duration Earnings(absl::Duration now) const;

 private:
  struct Account {
    absl::Duration earned;
    absl::Duration last_cost = kGitCostMin;
  };

  // The share of `earned` that still counts.
  double Fading(absl::Duration now) const;

  std::map<Kind, Account> accounts_;
  absl::Duration settled_at_;
};

struct TableStanding {
  int64_t bytes = 0;
  absl::Duration earnings;
};

// Returns the positions of the tables in `loaded` that have to go for `candidate` to fit, or
// nothing if it has not earned their room.
std::optional<std::vector<size_t>> ChooseTablesToDrop(absl::Span<const TableStanding> loaded,
                                                      const TableStanding& candidate,
                                                      int64_t bytes_max);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_TABLE_LEDGER_H_
