// SequencedReplicator: payload on a majority, then one proposal a group.
#include <algorithm>
#include <utility>

#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "wal/replicated/sequenced_replicator.h"
#include "wal/replicated/sequenced_turn.h"

namespace repotxn::wal {

using storage::MutexLock;

absl::StatusOr<std::vector<NodeName>> SequencedReplicator::StageTo(const ReplicaRecord& own, const TransactionId& id) {
  Staged staged;
  {
    const MutexLock lock(&mutex_);
    const auto found = staged_.find(id);
    if (found == staged_.end()) return std::vector<NodeName>();
    staged = found->second;
  }
  const size_t there = CountHolders(own, staged.holders);
  if (there >= own.majority()) return staged.holders;
  std::vector<NodeName> others;
  for (const NodeName& node : own.replicas) {
    const bool has_it = std::find(staged.holders.begin(), staged.holders.end(), node) != staged.holders.end();
    if (!has_it) others.push_back(node);
  }
  const std::vector<NodeName> acknowledged =
      transport_->Stage(id, staged.files, own.epoch, others, own.majority() - there, options_.payload_timeout);
  staged.holders.insert(staged.holders.end(), acknowledged.begin(), acknowledged.end());
  {
    const MutexLock lock(&mutex_);
    const auto found = staged_.find(id);
    if (found != staged_.end()) found->second.holders = staged.holders;
  }
  if (CountHolders(own, staged.holders) >= own.majority()) return staged.holders;
  return absl::UnavailableError("cannot copy the payload to a majority of the replicas");
}

absl::Status SequencedReplicator::StagePayload(const TransactionId& id, absl::Span<const PayloadFile> files) {
  REPOTXN_ASSIGN_OR_RETURN(const auto own, Ownership());
  {
    const MutexLock lock(&mutex_);
    Staged& staged = staged_[id];
    if (staged.files != std::vector<PayloadFile>(files.begin(), files.end())) {
      // This node has them, durably before the entry is appended, by the contract of the call.
      staged = Staged{{files.begin(), files.end()}, {options_.self}};
    }
  }
  return StageTo(own.first, id).status();
}

void SequencedReplicator::DiscardPayload(const TransactionId& id) {
  ReplicaRecord own;
  std::vector<NodeName> holders;
  {
    const MutexLock lock(&mutex_);
    const auto found = staged_.find(id);
    if (found == staged_.end()) return;
    holders = std::move(found->second.holders);
    staged_.erase(found);
    // Only in its own epoch may an owner say that a proposal was never sent [hard case B3].
    if (!is_owner_) return;
    own = *record_;
  }
  std::erase(holders, options_.self);
  // Who has not acknowledged may have it all the same.
  for (const NodeName& node : own.replicas) {
    if (node != options_.self && std::find(holders.begin(), holders.end(), node) == holders.end()) holders.push_back(node);
  }
  transport_->Discard(id, own.epoch, holders);
}

void SequencedReplicator::RepeatDiscards() {
  ReplicaRecord own;
  {
    const MutexLock lock(&mutex_);
    if (is_owner_) own = *record_;
  }
  transport_->RepeatDiscards(own.epoch, own.replicas);
}

// A group on its way: nothing happens before somebody waits for it.
class SequencedReplicator::Pending : public PendingAppend {
 public:
  Pending(SequencedReplicator* replicator, std::vector<SealedEntry> group)
      : replicator_(replicator), group_(std::move(group)) {}
  AppendOutcome Wait(absl::Status* status) override { return replicator_->ProposeGroup(std::move(group_), status); }

 private:
  SequencedReplicator* const replicator_;
  std::vector<SealedEntry> group_;
};

std::unique_ptr<PendingAppend> SequencedReplicator::Append(std::vector<SealedEntry> group) {
  return std::make_unique<Pending>(this, std::move(group));
}

absl::StatusOr<std::vector<HeldEntry>> SequencedReplicator::HeldEntries(const ReplicaRecord& own,
                                                                        const std::vector<SealedEntry>& group) {
  std::vector<HeldEntry> held;
  held.reserve(group.size());
  for (const SealedEntry& entry : group) {
    REPOTXN_ASSIGN_OR_RETURN(std::vector<NodeName> holders, StageTo(own, entry.transaction_id));
    // Of the replicas that are compared, in one order: the same proposal has the same bytes.
    std::erase_if(holders, [&](const NodeName& node) { return !own.HasReplica(node); });
    std::sort(holders.begin(), holders.end());
    held.push_back({&entry, std::move(holders)});
  }
  return held;
}

AppendOutcome SequencedReplicator::ProposeGroup(std::vector<SealedEntry> group, absl::Status* status) {
  // The sequencer has proved what there is.
  if (group.empty() && is_owner()) return AppendOutcome::kCommitted;
  const Turn turn(this);
  auto own = Ownership();
  if (!own.ok()) {
    *status = own.status();
    return AppendOutcome::kNotCommitted;
  }
  // Once a proposal was sent without an answer, it may be applied until an answer shows that it cannot be.
  bool may_be_applied = false;
  const auto fail = [&](const absl::Status& why) {
    Lose(why);
    *status = why;
    if (!may_be_applied) return AppendOutcome::kNotCommitted;
    const MutexLock lock(&mutex_);
    for (const SealedEntry& entry : group) {
      unknown_.insert(entry.transaction_id);
      staged_.erase(entry.transaction_id);  // the payload is the log's, and never discarded
    }
    return AppendOutcome::kUnknown;
  };
  for (int attempt = 0; attempt < options_.attempts_max;) {
    auto held = HeldEntries(own->first, group);
    if (!held.ok()) return fail(held.status());
    const Proposal proposal = AppendProposal(keys_, own->first, own->second, *held);
    const auto decision = sequencer_->Propose(proposal, options_.answer_timeout);
    if (!decision.ok()) {
      may_be_applied = may_be_applied || absl::IsUnavailable(decision.status());
      if (!absl::IsUnavailable(decision.status())) return fail(decision.status());
      ++attempt;
      continue;
    }
    const auto shown = RowsShownBy(*decision);
    if (!shown.ok()) {
      may_be_applied = true;
      return fail(shown.status());
    }
    switch (JudgeAppend(own->first, group.back(), decision->is_applied, *shown)) {
      case AppendVerdict::kCommitted: {
        {
          const MutexLock lock(&mutex_);
          for (const SealedEntry& entry : group) staged_.erase(entry.transaction_id);
        }
        TakeCommitted(std::move(group), own->first.epoch);
        return AppendOutcome::kCommitted;
      }
      case AppendVerdict::kReconfigured:
        // The record that it compared is gone for good, and with it every sending until now.
        may_be_applied = false;
        REPOTXN_PROBE("wal.proposed_again_for_new_members");
        Adopt(shown->record);
        own->first = *shown->record;
        break;
      case AppendVerdict::kNotCommitted:
        may_be_applied = false;
        return fail(absl::UnavailableError("this node no longer owns the store"));
      case AppendVerdict::kUnknown:
        may_be_applied = true;
        return fail(
            absl::UnavailableError("cannot determine whether the sequencer committed the entry (the sequencer is etcd)"));
    }
  }
  return fail(absl::UnavailableError("the etcd sequencer is not responding"));
}

}  // namespace repotxn::wal
