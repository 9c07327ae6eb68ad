#include "wal/replicated/log_comparison.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "storage/status_macros.h"

namespace repotxn::wal {
namespace {

absl::StatusOr<ChainChecksum> ChainAt(const ComparedLog& log, Lsn lsn) {
  if (lsn == log.end.lsn) return log.end.chain;
  if (lsn == log.behind.lsn) return log.behind.chain;
  return log.chain_at(lsn);
}

absl::StatusOr<bool> AreEqualAt(const ComparedLog& a, const ComparedLog& b, Lsn lsn) {
  REPOTXN_ASSIGN_OR_RETURN(const ChainChecksum one, ChainAt(a, lsn));
  REPOTXN_ASSIGN_OR_RETURN(const ChainChecksum other, ChainAt(b, lsn));
  return one == other;
}

absl::Status ComparePair(const ComparedLog& a, const ComparedLog& b) {
  const Lsn oldest = std::max(a.behind.lsn, b.behind.lsn);
  const Lsn newest = std::min(a.end.lsn, b.end.lsn);
  if (newest < oldest) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const bool are_equal, AreEqualAt(a, b, newest));
  if (are_equal) return absl::OkStatus();
  // Equal up to somewhere before `low`, different from `high` on.
  uint64_t low = oldest.value();
  uint64_t high = newest.value();
  while (low < high) {
    const uint64_t middle = low + (high - low) / 2;
    REPOTXN_ASSIGN_OR_RETURN(const bool is_equal, AreEqualAt(a, b, Lsn(middle)));
    if (is_equal) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return absl::DataLossError(absl::StrCat(a.name, " and ", b.name, " hold different entries at LSN ", high,
                                          high == oldest.value() ? " or before it" : ""));
}

}  // namespace

absl::Status CompareLogs(const std::vector<ComparedLog>& logs) {
  for (size_t i = 0; i < logs.size(); ++i) {
    for (size_t j = i + 1; j < logs.size(); ++j) REPOTXN_RETURN_IF_ERROR(ComparePair(logs[i], logs[j]));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::wal
