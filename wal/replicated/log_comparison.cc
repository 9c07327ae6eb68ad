#include "wal/replicated/log_comparison.h"

#include <algorithm>
#include <optional>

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

LogRelation DivergedAt(const ComparedLog& a, const ComparedLog& b, Lsn lsn, bool may_be_earlier) {
  return {LogRelation::Kind::kDiverged, absl::StrCat(a.name, " and ", b.name, " hold different entries at LSN ", lsn.value(),
                                                     may_be_earlier ? " or before it" : "")};
}

// The log `old` ends before `recent` begins.
absl::StatusOr<LogRelation> RelateByHistory(const ComparedLog& old, const ComparedLog& recent) {
  const Lsn end = old.end.lsn;
  if (end == Lsn::Zero()) return LogRelation();
  const LogRelation unknown{LogRelation::Kind::kUnknown, absl::StrCat("the log of ", old.name, " ends at LSN ", end.value(),
                                                                      " and cannot be compared with that of ", recent.name)};
  const EpochStart* const own = old.history.StartOf(end);
  const EpochStart* const other = recent.history.StartOf(end);
  if (other == nullptr) return unknown;
  const Lsn first = other->first.lsn;
  std::optional<ChainChecksum> chain;
  if (own != nullptr && own->first.lsn == first) {
    chain = own->first.chain;
  } else if (first >= old.behind.lsn) {
    REPOTXN_ASSIGN_OR_RETURN(chain, ChainAt(old, first));
  }
  if (chain && *chain != other->first.chain) return DivergedAt(old, recent, first, /*may_be_earlier=*/true);
  if (chain && (first == end || (own != nullptr && own->first.lsn <= first))) return LogRelation();
  if (own == nullptr) return unknown;
  // One of them changes its epoch at a place where the other does not.
  const bool changes_alone = own->first.lsn > first ? old.history.IsExact(own) : recent.history.IsExact(other);
  const bool has_other_epoch = own->epoch != 0 && other->epoch != 0 && own->epoch != other->epoch;
  return changes_alone || has_other_epoch ? DivergedAt(old, recent, end, /*may_be_earlier=*/true) : unknown;
}

}  // namespace

absl::StatusOr<LogRelation> RelateLogs(const ComparedLog& a, const ComparedLog& b) {
  const Lsn oldest = std::max(a.behind.lsn, b.behind.lsn);
  const Lsn newest = std::min(a.end.lsn, b.end.lsn);
  if (newest < oldest) return a.end.lsn < b.end.lsn ? RelateByHistory(a, b) : RelateByHistory(b, a);
  REPOTXN_ASSIGN_OR_RETURN(const bool are_equal, AreEqualAt(a, b, newest));
  if (are_equal) return LogRelation();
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
  return DivergedAt(a, b, Lsn(high), /*may_be_earlier=*/high == oldest.value());
}

absl::Status CompareLogs(const std::vector<ComparedLog>& logs) {
  // Each log but the longest needs a longer one that contains it. Of two equal ones, the later counts as longer.
  std::vector<bool> is_contained(logs.size());
  std::vector<std::string> doubts(logs.size());
  for (size_t i = 0; i < logs.size(); ++i) {
    for (size_t j = i + 1; j < logs.size(); ++j) {
      REPOTXN_ASSIGN_OR_RETURN(const LogRelation relation, RelateLogs(logs[i], logs[j]));
      if (relation.kind == LogRelation::Kind::kDiverged) return absl::DataLossError(relation.reason);
      const size_t shorter = logs[j].end.lsn < logs[i].end.lsn ? j : i;
      if (relation.kind == LogRelation::Kind::kPrefix) is_contained[shorter] = true;
      if (relation.kind == LogRelation::Kind::kUnknown) doubts[shorter] = relation.reason;
    }
  }
  for (size_t i = 0; i < logs.size(); ++i) {
    if (!is_contained[i] && !doubts[i].empty()) return absl::DataLossError(doubts[i]);
  }
  return absl::OkStatus();
}

}  // namespace repotxn::wal
