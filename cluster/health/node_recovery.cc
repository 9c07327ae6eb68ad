#include "cluster/health/node_recovery.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "cluster/base/timeouts.h"
#include "cluster/health/etcd_binding.h"
#include "services/replica/store_copy.h"
#include "storage/base/unknown_outcome.h"
#include "storage/status_macros.h"
#include "wal/format/era.h"
#include "wal/replicated/replica_view.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::cluster {
namespace {

constexpr absl::string_view kCopyMethod = "node.copy";
constexpr absl::string_view kCopyWithLossMethod = "node.copy_with_loss";
constexpr absl::Duration kRecoveryTimeout = absl::Seconds(10);

absl::Status AskToRepair(wal::PeerLink* link, const wal::NodeName& node, absl::string_view method, const wal::NodeName& from) {
  // The link reports a lost answer like a node that is down, and only the second has surely done nothing.
  absl::Status reached = link->Call(node, txn::kLogViewMethod, "", {}, {}, kRecoveryTimeout).status();
  if (absl::IsUnavailable(reached)) return reached;
  const absl::Status asked = link->Call(node, method, from.text(), {}, {}, kRecoveryTimeout).status();
  if (absl::IsAborted(asked)) return absl::UnavailableError(asked.message());
  return absl::IsUnavailable(asked) && !wal::IsStartingOrStopping(asked) ? storage::WithUnknownOutcome(asked) : asked;
}

}  // namespace

std::optional<wal::ReplicaView> AskForView(wal::PeerLink* link, const wal::NodeName& node) {
  return AskForView(link, node, kRoundTripTimeout);
}

std::optional<wal::ReplicaView> AskForView(wal::PeerLink* link, const wal::NodeName& node, absl::Duration timeout) {
  const auto told = link->Call(node, txn::kLogViewMethod, "", {}, {}, timeout);
  if (!told.ok()) return std::nullopt;
  auto view = wal::DecodeReplicaView(*told);
  return view.ok() ? std::optional(*std::move(view)) : std::nullopt;
}

wal::NodeName AskForDisk(wal::PeerLink* link, const wal::NodeName& node) {
  const auto disk = wal::NodeName::Parse(link->Call(node, kLinkHelloMethod, "", {}, {}, kRoundTripTimeout).value_or(""));
  return disk.ok() && disk->plain() == node.plain() ? *disk : node;
}

absl::StatusOr<std::vector<wal::NodeName>> CopySources(storage::FileSystem* file_system, wal::PeerLink* link,
                                                       const std::vector<wal::NodeName>& others) {
  REPOTXN_ASSIGN_OR_RETURN(const wal::NodeName wanted, txn::WantedSource(file_system));
  std::vector<std::pair<wal::Lsn, wal::NodeName>> ranked;
  for (const wal::NodeName& node : others) {
    const auto view = AskForView(link, node);
    ranked.emplace_back(node == wanted ? wal::Lsn::Max() : view ? view->committed.lsn : wal::Lsn::Zero(), node);
  }
  std::stable_sort(ranked.begin(), ranked.end(), [](const auto& a, const auto& b) { return a.first > b.first; });
  std::vector<wal::NodeName> sources;
  for (auto& [lsn, node] : ranked) sources.push_back(std::move(node));
  return sources;
}

std::set<std::string> RecoveryMethods() {
  std::set<std::string> methods = txn::LogRestore::Methods();
  for (const absl::string_view method : {kCopyMethod, kCopyWithLossMethod, kEtcdBindingMethod, kLinkHelloMethod}) methods.emplace(method);
  return methods;
}

NodeRecovery::NodeRecovery(txn::ReplicaEngine* replica, const MemberDirectory* members, wal::PeerLink* link, storage::FileSystem* file_system,
                   std::vector<wal::NodeName> configured, std::function<void()> begin_again, EtcdBinding* binding)
    : replica_(replica),
      members_(members),
      link_(link),
      file_system_(file_system),
      configured_(std::move(configured)),
      begin_again_(std::move(begin_again)),
      binding_(binding),
      restore_(replica, link) {
  const auto repair = [this](const wal::PeerRequest& request, const wal::ByteSource&,
                             const wal::ByteSink&) -> absl::StatusOr<std::string> {
    wal::NodeName from;
    if (!request.header.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(from, wal::NodeName::Parse(request.header));
    }
    const absl::Status begun = RepairHere(from, /*accepts_loss=*/request.method == kCopyWithLossMethod);
    // AskToRepair() would take this code for a lost answer, and restores it.
    if (absl::IsUnavailable(begun)) return absl::AbortedError(begun.message());
    REPOTXN_RETURN_IF_ERROR(begun);
    return std::string();
  };
  served_.Add({kCopyMethod, kCopyWithLossMethod}, repair);
}

std::vector<wal::NodeName> NodeRecovery::Nodes() const {
  const auto record = replica_->View().record;
  return record ? record->replicas : configured_;
}

std::vector<wal::NodeName> NodeRecovery::NodesAndOthers() const {
  std::vector<wal::NodeName> nodes = Nodes();
  for (const wal::NodeName& node : members_->Announced()) {
    if (std::find(nodes.begin(), nodes.end(), node) == nodes.end()) nodes.push_back(node);
  }
  return nodes;
}

absl::StatusOr<wal::NodeName> NodeRecovery::Find(absl::string_view name) const {
  for (const wal::NodeName& node : NodesAndOthers()) {
    if (node.text() == name || node.plain().text() == name) return node;
  }
  return absl::NotFoundError(absl::StrCat("no such node; the nodes are ", PlainNames(NodesAndOthers())));
}

wal::ReplicaViews NodeRecovery::Views(std::vector<wal::NodeName> nodes, size_t wanted, const wal::NodeName& last) {
  const wal::NodeName& self = replica_->log()->self();
  std::stable_partition(nodes.begin(), nodes.end(), [&last](const wal::NodeName& node) { return node != last; });
  wal::ReplicaViews views = {{self, replica_->View()}};
  for (const wal::NodeName& node : nodes) {
    if (views.size() >= wanted) break;
    if (views.contains(node)) continue;
    if (auto view = AskForView(link_, node)) views.emplace(node, *std::move(view));
  }
  return views;
}

absl::Status NodeRecovery::CheckMayOwn(const wal::ReplicaRecord& record, const std::vector<wal::NodeName>& responsive) {
  std::vector<wal::NodeName> nodes = responsive;
  nodes.insert(nodes.end(), record.replicas.begin(), record.replicas.end());
  const wal::ReplicaViews views = Views(std::move(nodes), record.majority(), record.owner);
  REPOTXN_ASSIGN_OR_RETURN(const wal::DecidingRows rows, replica_->log()->ReadRows());
  return wal::CheckMayOwn(rows, views);
}

absl::Status NodeRecovery::CheckMayFound() {
  const wal::ReplicaViews views = Views(configured_, configured_.size(), wal::NodeName());
  if (views.size() <= configured_.size() / 2) {
    return absl::UnavailableError("node cannot reach a majority of the cluster");
  }
  return wal::CheckMayFound(replica_->log()->self(), views);
}

absl::Status NodeRecovery::CheckStillOwns() {
  const wal::ReplicaView known = replica_->View();
  REPOTXN_ASSIGN_OR_RETURN(const wal::DecidingRows rows, replica_->log()->ReadRows());
  if (!wal::IsAheadOf(rows, known)) return absl::OkStatus();
  replica_->Hold();
  return wal::CheckMayOwn(rows, {{replica_->log()->self(), known}});
}

std::pair<std::vector<wal::NodeName>, wal::ReplicaViews> NodeRecovery::FindMembers() {
  std::optional<wal::ReplicaRecord> newest = replica_->View().record;
  std::vector<wal::NodeName> nodes = Nodes();
  std::set<wal::NodeName> asked;
  // This node may have missed a change of members, or know none, so each name is asked for the disk that it has now.
  std::map<wal::NodeName, wal::NodeName> disks = {{replica_->log()->self().plain(), replica_->log()->self()}};
  wal::ReplicaViews views = {{replica_->log()->self(), replica_->View()}};
  for (std::vector<wal::NodeName> unasked = nodes; !unasked.empty();) {
    const wal::NodeName node = unasked.back();
    unasked.pop_back();
    if (disks.contains(node.plain()) || !asked.insert(node).second) continue;
    const wal::NodeName disk = AskForDisk(link_, node);
    const auto view = AskForView(link_, disk);
    if (!view) continue;
    disks[node.plain()] = disk;
    views[disk] = *view;
    if (!view->record || (newest && newest->configuration >= view->record->configuration)) continue;
    newest = view->record;
    unasked.insert(unasked.end(), newest->replicas.begin(), newest->replicas.end());
  }
  if (newest) nodes = newest->replicas;
  for (wal::NodeName& node : nodes) {
    if (!newest && disks.contains(node)) node = disks.at(node);
  }
  std::erase_if(views, [&](const auto& view) { return !absl::c_linear_search(nodes, view.first); });
  return {std::move(nodes), std::move(views)};
}

absl::StatusOr<txn::RestoredLog> NodeRecovery::Restore(const std::vector<wal::NodeName>& without) {
  const auto [nodes, views] = FindMembers();
  std::vector<wal::NodeName> left_out;
  for (const wal::NodeName& node : nodes) {
    const auto is_it = [&node](const wal::NodeName& named) { return named.plain() == node.plain(); };
    if (absl::c_any_of(without, is_it)) left_out.push_back(node);
  }
  // No node is moved unless the restore can follow. It names the node that is missing.
  const auto is_accounted_for = [&, &answered = views](const wal::NodeName& node) {
    return answered.contains(node) || absl::c_linear_search(left_out, node);
  };
  bool has_moved = false;
  if (binding_ != nullptr && absl::c_all_of(nodes, is_accounted_for)) {
    REPOTXN_ASSIGN_OR_RETURN(has_moved, binding_->BindAll(views));
  }
  absl::StatusOr<txn::RestoredLog> restored = restore_.Run(nodes, left_out);
  if (!has_moved || restored.ok() || absl::IsDataLoss(restored.status())) return restored;
  if (!absl::IsFailedPrecondition(restored.status())) return storage::WithUnknownOutcome(restored.status());
  // The etcd that they now belong to may lack nothing. It is read last, because commits may go on.
  const wal::ReplicaViews moved = Views(nodes, nodes.size() + 1, {});
  const absl::StatusOr<wal::DecidingRows> read = replica_->log()->ReadRows();
  if (!read.ok()) return storage::WithUnknownOutcome(read.status());
  const wal::DecidingRows& rows = *read;
  const auto is_ahead = [&rows](const auto& view) { return wal::IsAheadOf(rows, view.second); };
  if (!rows.record || !rows.head || absl::c_any_of(moved, is_ahead)) {
    return storage::WithUnknownOutcome(absl::AbortedError(restored.status().message()));
  }
  return txn::RestoredLog{rows.record->owner, rows.head->position.lsn, rows.head->position.lsn};
}

bool NodeRecovery::WasGivenUp() {
  const wal::ReplicaMemory memory = replica_->log()->memory();
  return memory.record && !memory.record->HasReplica(replica_->log()->self()) && wal::EraOfEpoch(memory.record->epoch) > memory.era;
}

absl::Status NodeRecovery::Repair(const wal::NodeName& node, const wal::NodeName& from) {
  if (node == replica_->log()->self()) return RepairHere(from, /*accepts_loss=*/false);
  if (node == from) return absl::InvalidArgumentError("a node cannot copy its own store");
  return AskToRepair(link_, node, kCopyMethod, from);
}

absl::Status NodeRecovery::RepairAcceptingLoss(const wal::NodeName& node, const wal::NodeName& from) {
  if (node == replica_->log()->self()) return RepairHere(from, /*accepts_loss=*/true);
  return AskToRepair(link_, node, kCopyWithLossMethod, from);
}

absl::Status NodeRecovery::RepairHere(const wal::NodeName& from, bool accepts_loss) {
  const wal::NodeName& self = replica_->log()->self();
  if (self == from) return absl::InvalidArgumentError("a node cannot copy its own store");
  if (replica_->log()->is_owner()) return absl::FailedPreconditionError("node owns the log: transfer ownership first");
  // A node that has begun opens no store before it has the whole copy.
  const std::vector<wal::NodeName> sources = from.IsNone() ? Nodes() : std::vector{from};
  if (Views(sources, /*wanted=*/2, {}).size() < 2) return absl::UnavailableError("no reachable node can provide a copy of the store");
  REPOTXN_ASSIGN_OR_RETURN(const wal::LogRelation relation, restore_.RelateOwnLog(Nodes(), wal::Lsn::Zero()));
  const bool may_lose = relation.kind != wal::LogRelation::Kind::kPrefix && !WasGivenUp();
  if (may_lose && !accepts_loss) {
    return absl::FailedPreconditionError(
        absl::StrCat("a repair could discard acknowledged entries: ", relation.reason, "; if etcd has lost them, run `cluster restore` or call Recovery::Restore(), ",
                     "or give them up with `cluster repair ", self.plain().text(), " --accept-loss`"));
  }
  REPOTXN_RETURN_IF_ERROR(may_lose ? txn::AskForCopyKeepingLog(file_system_, from) : txn::AskForCopy(file_system_, from));
  begin_again_();
  return absl::OkStatus();
}

absl::Status NodeRecovery::AskToCatchUp() {
  if (WasGivenUp()) return txn::AskForCopy(file_system_);
  // Another node that lags may have the same lost entries.
  REPOTXN_ASSIGN_OR_RETURN(const wal::LogPosition trim, replica_->log()->ReadTrim());
  REPOTXN_ASSIGN_OR_RETURN(const wal::LogRelation relation, restore_.RelateOwnLog(Nodes(), trim.lsn));
  if (relation.kind == wal::LogRelation::Kind::kPrefix) return txn::AskToCatchUp(file_system_);
  // One of the two had an earlier release. Nothing is discarded, so the node need not wait for an operator.
  if (relation.kind == wal::LogRelation::Kind::kUnknown) return txn::AskForCopyKeepingLog(file_system_, {});
  return absl::DataLossError(absl::StrCat("this node's log has diverged from the sequencer (etcd): ", relation.reason));
}

}  // namespace repotxn::cluster
