// Whether several logs that should be one hold the same entries.
//
// The chain of an entry vouches for every entry before it (wal/format/entry_codec.h). So two logs are compared at the newest place
// that both have, and only when they differ there is looked for the first entry that does. Logs that do not overlap are compared by
// their histories (wal/replicated/log_history.h).
//
// Pure, but for what it reads of the logs. Single-threaded.
#ifndef REPOTXN_WAL_LOG_COMPARISON_H_
#define REPOTXN_WAL_LOG_COMPARISON_H_

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "wal/format/entry_codec.h"
#include "wal/lsn.h"
#include "wal/replicated/log_history.h"

namespace repotxn::wal {

// A log that holds the entries behind `behind`, up to `end`.
struct ComparedLog {
  std::string name;  // for people
  LogPosition behind;
  LogPosition end;
  std::function<absl::StatusOr<ChainChecksum>(Lsn)> chain_at;  // of an entry that it holds
  LogHistory history = {};
};

struct LogRelation {
  enum class Kind : uint8_t {
    kPrefix,    // The longer log contains the shorter one.
    kDiverged,  // They have different entries at some LSN.
    kUnknown,   // They do not overlap, and their histories do not tell.
  };
  Kind kind = Kind::kPrefix;
  std::string reason = {};  // Names both logs. Empty for kPrefix.
};

// Errors: those of chain_at.
absl::StatusOr<LogRelation> RelateLogs(const ComparedLog& a, const ComparedLog& b);

// OK: each is shown to be a prefix of the longest, directly or through a third.
//
// Errors: kDataLoss two differ, or cannot be compared. The message names both and the first LSN that differs, or the oldest
// that both have when they differ from there on. Those of chain_at.
absl::Status CompareLogs(const std::vector<ComparedLog>& logs);

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_LOG_COMPARISON_H_
