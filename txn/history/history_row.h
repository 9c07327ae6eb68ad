// The rows of the ref history in the metadata store. Release 0.1.0 ignores and preserves them.
//
//   key                                    value
//   h/c                                    version, since LSN (8), since time (8), through LSN (8)
//   h/r/<repository id><~lsn (8)><end (4)> version, records from oldest to newest
//
//   record  size of the rest (4), LSN (8), kind (1), time (8), first (4), count (4), actor, origin,
//           and `count` changes
//   change  name, old value, new value
//   value   kind of wal::LoggedRefValue (1), bytes
//
// The version is one byte and is 1. Times are microseconds since 1970. A string follows its size
// (2). Integers are big-endian in keys and little-endian in values.
//
// The history is read newest first, and within an LSN by index. A record holds the changes `first`
// to `first + count` of one entry in one repository. A row's key is the place just after its oldest
// record in reading order, so a scan from any place starts with the row that holds it. A marker is
// a record without changes that follows all changes of its LSN and ends the history.
//
// Pure functions. Decoders return kDataLoss for malformed input, and views into their argument.
#ifndef REPOTXN_TXN_HISTORY_HISTORY_ROW_H_
#define REPOTXN_TXN_HISTORY_HISTORY_ROW_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "storage/id128.h"
#include "txn/ref_history.h"
#include "wal/lsn.h"
#include "wal/operation.h"

namespace repotxn::txn {

inline constexpr absl::string_view kHistoryCoverageKey = "h/c";
inline constexpr absl::string_view kHistoryRowPrefix = "h/r/";
// No row is larger, apart from the one change by which a record may exceed it.
inline constexpr size_t kHistoryRowBytes = 32 << 10;

// The rows hold the changes of every entry in (since, through].
struct HistoryCoverage {
  wal::Lsn since;
  absl::Time since_time;  // No entry up to `since` is later.
  wal::Lsn through;
};
std::string EncodeHistoryCoverage(const HistoryCoverage& coverage);
absl::StatusOr<HistoryCoverage> DecodeHistoryCoverage(absl::string_view value);

struct HistoryValue {
  wal::LoggedRefValue::Kind kind = wal::LoggedRefValue::Kind::kAbsent;
  absl::string_view bytes;
};
struct HistoryChange {
  absl::string_view name;
  HistoryValue old_value, new_value;
};
struct HistoryRecord {
  enum class Kind : uint8_t { kChanges = 0, kCreated = 1, kExpired = 2 };
  Kind kind = Kind::kChanges;
  wal::Lsn lsn;
  absl::Time time;
  uint32_t first = 0;
  uint32_t count = 0;
  absl::string_view actor, origin;
  absl::string_view changes;

  bool is_marker() const { return kind != Kind::kChanges; }
};

std::string HistoryPrefixOf(const RepositoryId& id);
std::string HistoryKeyAt(const RepositoryId& id, const RefLogCursor& place);
absl::StatusOr<RepositoryId> RepositoryOfHistoryKey(absl::string_view key);

// The records of an entry, without its LSN, which is not known yet. Empty if it has none.
std::string EncodeEntryHistory(const wal::Manifest& manifest);
// Calls `visit` with each record in the result of EncodeEntryHistory(), oldest first.
void SplitEntryHistory(absl::string_view encoded,
                       absl::FunctionRef<void(const RepositoryId&, absl::string_view)> visit);

struct HistoryRow {
  std::string key, value;

  // Adds a record from SplitEntryHistory() that is newer than those in the row.
  void Append(const RepositoryId& id, wal::Lsn lsn, absl::string_view record);
};
// A row that stands for the expired changes up to `lsn`.
HistoryRow ExpiredHistoryRow(const RepositoryId& id, wal::Lsn lsn, absl::Time time);

// Returns at least one record, in reading order.
absl::StatusOr<std::vector<HistoryRecord>> DecodeHistoryRow(absl::string_view value);
absl::StatusOr<std::vector<HistoryChange>> DecodeHistoryChanges(const HistoryRecord& record);
absl::StatusOr<RefTransition> ParseHistoryChange(const HistoryChange& change);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_HISTORY_HISTORY_ROW_H_
