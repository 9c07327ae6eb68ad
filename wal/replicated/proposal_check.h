// The limits of a proposal (wal/sequencer.h): what every engine takes.
//
// Checked before anything is sent, so that a fake refuses what a real engine would, and an engine that is configured as
// it comes never refuses what was checked. The numbers are those of etcd, less what the encoding adds: 128 operations
// in one branch of a transaction, 1.5 MiB a request.
#ifndef REPOTXN_WAL_PROPOSAL_CHECK_H_
#define REPOTXN_WAL_PROPOSAL_CHECK_H_

#include <algorithm>
#include <cstddef>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "wal/sequencer.h"

namespace repotxn::wal {

inline constexpr size_t kProposalExpectationsMax = 120;
inline constexpr size_t kProposalChangesMax = 120;
inline constexpr size_t kProposalReadsMax = 8;
// Of all keys and values in it together.
inline constexpr size_t kProposalBytesMax = 1280 << 10;

namespace internal {

inline bool HasEmptyKey(const Proposal& proposal) {
  const auto is_empty = [](const auto& item) { return item.key.empty(); };
  const auto begins_empty = [](const KeyRange& read) { return read.begin.empty(); };
  return std::any_of(proposal.expectations.begin(), proposal.expectations.end(), is_empty) ||
         std::any_of(proposal.changes.begin(), proposal.changes.end(), is_empty) ||
         std::any_of(proposal.reads.begin(), proposal.reads.end(), begins_empty);
}

// Whether a key that is put is put or deleted by another change too.
inline bool ChangesMeet(const std::vector<SequencerChange>& changes) {
  std::vector<absl::string_view> puts;
  for (const SequencerChange& change : changes) {
    if (change.value.has_value()) puts.push_back(change.key);
  }
  std::sort(puts.begin(), puts.end());
  if (std::adjacent_find(puts.begin(), puts.end()) != puts.end()) return true;
  return std::any_of(changes.begin(), changes.end(), [&puts](const SequencerChange& change) {
    if (change.value.has_value()) return false;
    const auto next = std::lower_bound(puts.begin(), puts.end(), absl::string_view(change.key));
    return next != puts.end() && (change.end.empty() ? *next == change.key : *next < change.end);
  });
}

inline size_t BytesOf(const Proposal& proposal) {
  size_t bytes = 0;
  for (const Expectation& expected : proposal.expectations) {
    bytes += expected.key.size() + (expected.value.has_value() ? expected.value->size() : 0);
  }
  for (const SequencerChange& change : proposal.changes) {
    bytes += change.key.size() + change.end.size() + (change.value.has_value() ? change.value->size() : 0);
  }
  for (const KeyRange& read : proposal.reads) bytes += read.begin.size() + read.end.size();
  return bytes;
}

}  // namespace internal

// kInvalidArgument when `proposal` is beyond a limit.
inline absl::Status CheckProposal(const Proposal& proposal) {
  if (proposal.expectations.size() > kProposalExpectationsMax || proposal.changes.size() > kProposalChangesMax ||
      proposal.reads.size() > kProposalReadsMax) {
    return absl::InvalidArgumentError("a proposal has too many expectations, changes or reads");
  }
  if (internal::BytesOf(proposal) > kProposalBytesMax) {
    return absl::InvalidArgumentError("proposal exceeds the size limit");
  }
  if (internal::HasEmptyKey(proposal)) return absl::InvalidArgumentError("a proposal has an empty key");
  if (internal::ChangesMeet(proposal.changes)) return absl::InvalidArgumentError("a proposal changes a key twice");
  return absl::OkStatus();
}

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_PROPOSAL_CHECK_H_
