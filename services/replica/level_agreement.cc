#include "services/replica/level_agreement.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/replica/other_nodes.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

// Levels travel as decimal text.
constexpr absl::string_view kRaiseLevelMethod = "format.raise_level";
constexpr absl::Duration kLevelQueryTimeout = absl::Seconds(2);
constexpr absl::Duration kLevelRaiseTimeout = absl::Seconds(10);

absl::Status LevelNotConfirmed(const wal::NodeName& node, wal::FormatLevel level,
                               const absl::Status& why) {
  return absl::UnavailableError(
      absl::StrCat("the change needs format level ", level, ", which node ", node.plain().text(),
                   " has not confirmed (", why.message(), "): start or remove that node"));
}

absl::Status CheckNodeReads(wal::PeerLink& link, const wal::NodeName& node,
                            wal::FormatLevel level) {
  const auto answer = link.Call(node, kNewestLevelMethod, "", {}, {}, kLevelQueryTimeout);
  if (!answer.ok()) return LevelNotConfirmed(node, level, answer.status());
  wal::FormatLevel newest = 0;
  if (!absl::SimpleAtoi(*answer, &newest))
    return LevelNotConfirmed(node, level, absl::DataLossError("its answer is not a number"));
  if (newest >= level) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("the change needs format level ", level, ", but node ", node.plain().text(),
                   " reads only level ", newest, ": upgrade that node"));
}

}  // namespace

LevelAgreement::LevelAgreement(StoreRoot* root, const Replication& replication,
                               wal::SequencedReplicator* log)
    : root_(root),
      sequencer_(replication.sequencer),
      link_(replication.link),
      log_(log),
      key_(wal::ReplicaKeys(replication.store).format_level()) {}

void LevelAgreement::Serve() {
  served_.AddPlain(kNewestLevelMethod,
                   [](const std::string&) { return absl::StrCat(wal::kNewestFormatLevel); });
  const auto raise_level = [this](const std::string& header) -> absl::StatusOr<std::string> {
    wal::FormatLevel level = 0;
    if (!absl::SimpleAtoi(header, &level) || level > wal::kNewestFormatLevel) {
      return absl::InvalidArgumentError(
          absl::StrCat("invalid format level: expected at most ", wal::kNewestFormatLevel));
    }
    REPOTXN_RETURN_IF_ERROR(root_->RaiseFormatLevel(level));
    return std::string();
  };
  served_.AddPlain(kRaiseLevelMethod, raise_level);
}

absl::Status LevelAgreement::RaiseNodes(std::vector<wal::NodeName> nodes, wal::FormatLevel level) {
  if (level == wal::kBaseFormatLevel) return absl::OkStatus();
  std::erase(nodes, log_->self());
  for (const wal::NodeName& node : nodes)
    REPOTXN_RETURN_IF_ERROR(CheckNodeReads(*link_, node, level));
  for (const wal::NodeName& node : nodes) {
    const auto raised =
        link_->Call(node, kRaiseLevelMethod, absl::StrCat(level), {}, {}, kLevelRaiseTimeout);
    if (!raised.ok()) return LevelNotConfirmed(node, level, raised.status());
  }
  return root_->RaiseFormatLevel(level);
}

absl::StatusOr<bool> LevelAgreement::IsNoted(wal::FormatLevel level) {
  // A row that is ahead of this member's STORE is left over from an earlier cluster.
  if (root_->format_level() < level) return false;
  REPOTXN_ASSIGN_OR_RETURN(const auto rows, sequencer_->Read({key_, "", 0}, kLevelQueryTimeout));
  wal::FormatLevel noted = 0;
  return !rows.empty() && absl::SimpleAtoi(rows.front().value, &noted) && noted >= level;
}

absl::Status LevelAgreement::RaiseMembers(wal::FormatLevel level) {
  const auto record = log_->record();
  if (!record) return absl::UnavailableError("this node does not own the store");
  REPOTXN_RETURN_IF_ERROR(RaiseNodes(record->replicas, level));
  const absl::Status fenced =
      log_->ChangeRecord([&](const wal::ReplicaRecord& own, const wal::LogHead&,
                             const wal::LogPosition&) -> absl::StatusOr<wal::ReplicaRecord> {
        if (own.replicas == record->replicas) return own;
        return absl::AbortedError("the members changed while the format level was raised");
      });
  REPOTXN_RETURN_IF_ERROR(fenced);
  return Note(level);
}

absl::Status LevelAgreement::Found(const std::vector<wal::NodeName>& members) {
  const wal::FormatLevel level = root_->format_level();
  if (level == wal::kBaseFormatLevel) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(RaiseNodes(members, level));
  // A store that is founded already may have other members.
  return Note(level, {{log_->keys().record(), std::nullopt}});
}

absl::Status LevelAgreement::RaiseNewCluster(const std::vector<wal::NodeName>& members) {
  const wal::FormatLevel level = root_->optional_level();
  if (level <= root_->format_level()) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(RaiseNodes(members, level));
  return Note(level);
}

absl::Status LevelAgreement::Restore(const std::vector<wal::NodeName>& members) {
  for (wal::FormatLevel level = root_->format_level(); level > wal::kBaseFormatLevel; --level) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_noted, IsNoted(level));
    if (is_noted) break;
    const absl::Status raised = RaiseNodes(members, level);
    // An agreement that was interrupted may have raised this node alone.
    if (!absl::IsFailedPrecondition(raised)) return raised.ok() ? Note(level) : raised;
  }
  return absl::OkStatus();
}

absl::Status LevelAgreement::Note(wal::FormatLevel level, std::vector<wal::Expectation> expected) {
  wal::Proposal note;
  note.expectations = std::move(expected);
  note.changes = {{key_, absl::StrCat(level), ""}};
  return sequencer_->Propose(note, kLevelQueryTimeout).status();
}

absl::Status LevelAgreement::Agree(wal::FormatLevel level) {
  if (level <= agreed_.load()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const bool is_noted, IsNoted(level));
  if (!is_noted) REPOTXN_RETURN_IF_ERROR(RaiseMembers(level));
  // If a race stores the lower of two levels, the higher one is merely agreed again.
  agreed_.store(level);
  return absl::OkStatus();
}

absl::Status LevelAgreement::AgreeOnOptional(wal::FormatLevel level) {
  REPOTXN_ASSIGN_OR_RETURN(const bool is_noted, IsNoted(level));
  if (is_noted) return Agree(level);
  // An old reader could not copy the store afterwards.
  REPOTXN_ASSIGN_OR_RETURN(const auto nodes, ReadOtherNodes(*log_));
  for (const wal::NodeName& node : nodes)
    REPOTXN_RETURN_IF_ERROR(CheckNodeReads(*link_, node, level));
  REPOTXN_RETURN_IF_ERROR(Agree(level));
  // Agree() raises only members, and no entry brings this level to the other nodes.
  return RaiseNodes({nodes.begin(), nodes.end()}, level);
}

}  // namespace repotxn::txn
