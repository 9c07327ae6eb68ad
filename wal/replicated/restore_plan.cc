#include "wal/replicated/restore_plan.h"

#include <algorithm>
#include <string>
#include <tuple>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "wal/format/era.h"

namespace repotxn::wal {
namespace {

// Whoever could not be asked may have heard of some more.
constexpr uint64_t kEpochLeap = 1000;

// The newest replicas that are known.
ReplicaRecord NewestRecord(const DecidingRows& rows, const ReplicaViews& views, std::vector<NodeName> configured) {
  std::optional<ReplicaRecord> newest = rows.record;
  for (const auto& [node, view] : views) {
    if (view.record && (!newest || view.record->configuration > newest->configuration)) newest = view.record;
  }
  if (newest) return *std::move(newest);
  ReplicaRecord record;
  std::sort(configured.begin(), configured.end());
  record.replicas = std::move(configured);
  return record;
}

// Under an epoch and a configuration that nobody has seen.
ReplicaRecord NextRecord(const DecidingRows& rows, const ReplicaViews& views, ReplicaRecord newest, const NodeName& owner) {
  for (const auto& [node, view] : views) newest.epoch = std::max(newest.epoch, view.epoch);
  if (rows.record) newest.epoch = std::max(newest.epoch, rows.record->epoch);
  newest.epoch += kEpochLeap;
  if (!rows.record || rows.record->configuration < newest.configuration) ++newest.configuration;
  newest.owner = owner;
  newest.drained.clear();  // whoever is left may be needed
  return newest;
}

void MoveUpTo(const LogPosition& position, LogPosition* target) {
  if (position.lsn > target->lsn) *target = position;
}

std::optional<std::string> EncodedOrNone(const std::optional<LogPosition>& position) {
  if (!position) return std::nullopt;
  return EncodeReplicaPosition(*position);
}

}  // namespace

bool IsAheadOf(const DecidingRows& rows, const ReplicaView& view) {
  const Lsn head = rows.head ? rows.head->position.lsn : Lsn::Zero();
  const uint64_t epoch = rows.record ? rows.record->epoch : 0;
  const uint64_t configuration = rows.record ? rows.record->configuration : 0;
  return view.committed.lsn > head || view.epoch > epoch ||
         (view.record && view.record->configuration > configuration);
}

absl::Status CheckMayOwn(const DecidingRows& rows, const ReplicaViews& views) {
  for (const auto& [node, view] : views) {
    if (!IsAheadOf(rows, view)) continue;
    return absl::FailedPreconditionError(
        absl::StrCat("the etcd sequencer was restored from a backup: it ends at LSN ", rows.head ? rows.head->position.lsn.value() : 0,
                     " in epoch ", rows.record ? rows.record->epoch : 0, ", node ", node.text(), " has entries up to ",
                     view.committed.lsn.value(), " and knows epoch ", view.epoch, "; run `cluster restore` or call Recovery::Restore()"));
  }
  const Lsn trim = rows.trim ? rows.trim->lsn : Lsn::Zero();
  const auto has_state = [&](const auto& view) { return rows.record->HasReplica(view.first) && view.second.committed.lsn >= trim; };
  if (rows.record && static_cast<size_t>(std::count_if(views.begin(), views.end(), has_state)) < rows.record->majority()) {
    return absl::UnavailableError(
        "too few nodes have the entries trimmed from the log; the others must copy the store "
        "first");
  }
  return absl::OkStatus();
}

absl::Status CheckMayFound(const NodeName& self, const ReplicaViews& views) {
  for (const auto& [node, view] : views) {
    const bool has_log = node != self && view.committed.lsn > Lsn::Zero();
    if (!has_log && !view.record) continue;
    return absl::FailedPreconditionError(absl::StrCat("the etcd sequencer is empty, but node ", node.text(), " has entries up to ",
                                                      view.committed.lsn.value(), "; run `cluster restore` or call Recovery::Restore()"));
  }
  return absl::OkStatus();
}

absl::StatusOr<NodeName> NewestReplica(const DecidingRows& rows, const ReplicaViews& views,
                                       std::vector<NodeName> configured) {
  const ReplicaRecord record = NewestRecord(rows, views, std::move(configured));
  const auto knows_less = [&](const auto& a, const auto& b) {
    const auto rank = [&](const auto& told) {
      return std::make_tuple(told.second.committed.lsn, record.HasReplica(told.first), ~told.second.behind.lsn.value());
    };
    return rank(a) < rank(b);
  };
  const auto newest = std::max_element(views.begin(), views.end(), knows_less);
  if (newest == views.end()) return absl::UnavailableError("no node is reachable");
  if (record.HasReplica(newest->first)) return newest->first;
  return absl::FailedPreconditionError(absl::StrCat("node ", newest->first.text(), " has newer entries than every replica (LSN ",
                                                    newest->second.committed.lsn.value(),
                                                    ") but is not a known replica"));
}

absl::StatusOr<RestorePlan> PlanRestore(const DecidingRows& rows, const ReplicaViews& views, const NodeName& self,
                                        std::vector<NodeName> configured) {
  const ReplicaView& own = views.at(self);
  if (std::none_of(views.begin(), views.end(), [&](const auto& view) { return IsAheadOf(rows, view.second); })) {
    return absl::FailedPreconditionError("nothing to restore: the sequencer is up to date with the nodes (the sequencer is etcd)");
  }
  RestorePlan plan;
  plan.record = NextRecord(rows, views, NewestRecord(rows, views, std::move(configured)), self);
  for (const auto& [node, view] : views) {
    REPOTXN_DCHECK(view.committed.lsn <= own.committed.lsn);
    plan.positions.push_back({node, view.applied});
  }
  plan.trim = rows.trim.value_or(LogPosition());
  const auto is_known = [&](const NodeName& node) { return views.contains(node); };
  const auto known = std::count_if(plan.record.replicas.begin(), plan.record.replicas.end(), is_known);
  // A replica that was left out may have later entries, whose LSNs will be used again.
  if (known < std::ssize(plan.record.replicas)) plan.record.epoch = EpochOfNextEra(plan.record.epoch, own.committed);
  // Too few are left to tell what a majority has: this node keeps the payload of what it has not checkpointed.
  const bool has_majority = static_cast<size_t>(known) >= plan.record.majority();
  MoveUpTo(has_majority ? TrimTarget(plan.record, plan.positions, /*force=*/true) : own.applied, &plan.trim);
  plan.head = rows.head.value_or(LogHead());
  // What is neither in the backup nor in this node's log any more is in its state.
  if (plan.head.position.lsn < own.behind.lsn) MoveUpTo(own.behind, &plan.trim);
  if (plan.head.position.lsn < plan.trim.lsn) plan.head = LogHead{plan.trim, 0};
  return plan;
}

RestorePlan PlanLoss(const DecidingRows& rows, const ReplicaViews& views, const NodeName& self, const std::vector<NodeName>& gone) {
  RestorePlan plan;
  plan.record = NextRecord(rows, views, *rows.record, self);
  std::erase_if(plan.record.replicas, [&](const NodeName& node) { return std::find(gone.begin(), gone.end(), node) != gone.end(); });
  ++plan.record.configuration;
  plan.record.epoch = EpochOfNextEra(plan.record.epoch, views.at(self).committed);
  plan.head = LogHead{views.at(self).committed, 0};
  plan.trim = rows.trim.value_or(LogPosition());
  if (plan.trim.lsn > plan.head.position.lsn) plan.trim = plan.head.position;
  for (const auto& [node, view] : views) plan.positions.push_back({node, view.applied});
  return plan;
}

Proposal ReopenProposal(const ReplicaKeys& keys, const DecidingRows& rows, const RestorePlan& plan) {
  Proposal proposal;
  proposal.expectations = {{keys.record(), std::nullopt}, {keys.head(), std::nullopt}, {keys.trim(), EncodedOrNone(rows.trim)}};
  if (rows.record) proposal.expectations[0].value = EncodeRecord(*rows.record);
  if (rows.head) proposal.expectations[1].value = EncodeHead(*rows.head);
  proposal.changes = {{keys.record(), EncodeRecord(plan.record), ""},
                      {keys.head(), EncodeHead(plan.head), ""},
                      {keys.trim(), EncodeReplicaPosition(plan.trim), ""},
                      {keys.log(plan.head.position.lsn.Next()), std::nullopt, keys.log(Lsn::Max())}};
  if (plan.trim.lsn > Lsn::Zero()) {
    proposal.changes.push_back({keys.log(Lsn(1)), std::nullopt, keys.log(plan.trim.lsn.Next())});
  }
  for (const ReplicaPosition& told : plan.positions) {
    proposal.changes.push_back({keys.position(told.node), EncodeReplicaPosition(told.position), ""});
  }
  proposal.reads = {{keys.record(), "", 0}, {keys.head(), "", 0}};
  return proposal;
}

}  // namespace repotxn::wal
