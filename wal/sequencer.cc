#include "wal/sequencer.h"

#include <utility>

#include "storage/status_macros.h"

namespace repotxn::wal {

absl::StatusOr<std::vector<std::vector<SequencerRow>>> Sequencer::ReadMany(
    const std::vector<KeyRange>& ranges, absl::Duration timeout) {
  std::vector<std::vector<SequencerRow>> reads;
  for (const KeyRange& range : ranges) {
    REPOTXN_ASSIGN_OR_RETURN(reads.emplace_back(), Read(range, timeout));
  }
  return reads;
}

absl::StatusOr<std::vector<std::vector<SequencerRow>>> Sequencer::ReadCurrent(
    const std::vector<KeyRange>& ranges, absl::Duration timeout) {
  absl::StatusOr<Decision> decision = Propose({{}, {}, ranges}, timeout);
  if (!decision.ok()) return absl::UnavailableError(decision.status().message());
  return std::move(decision->reads);
}

}  // namespace repotxn::wal
