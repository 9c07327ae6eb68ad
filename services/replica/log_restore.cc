#include "services/replica/log_restore.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "services/replica/take_restored_log.h"
#include "storage/base/unknown_outcome.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "wal/format/byte_order.h"
#include "wal/replicated/log_comparison.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kChainMethod = "log.chain";
constexpr absl::string_view kRestoreMethod = "log.restore";

// A node that is held waits for what it has at the sequencer, and for payload on its way.
constexpr absl::Duration kAnswerTimeout = absl::Seconds(30);
// For a node that may be left out.
constexpr absl::Duration kOptionalAnswerTimeout = absl::Seconds(2);
constexpr absl::Duration kRestoreTimeout = absl::Minutes(10);

std::string EncodeNodes(const std::vector<wal::NodeName>& nodes) {
  return absl::StrJoin(nodes, ",", [](std::string* out, const wal::NodeName& node) { out->append(node.text()); });
}

absl::StatusOr<std::vector<wal::NodeName>> DecodeNodes(const std::string& text) {
  std::vector<wal::NodeName> nodes;
  for (const absl::string_view name : absl::StrSplit(text, ',')) {
    REPOTXN_ASSIGN_OR_RETURN(nodes.emplace_back(), wal::NodeName::Parse(name));
  }
  return nodes;
}

}  // namespace

LogRestore::LogRestore(ReplicaEngine* replica, wal::PeerLink* link) : replica_(replica), link_(link) {
  served_.AddPlain(kLogViewMethod, [this](const std::string&) { return wal::EncodeReplicaView(replica_->View()); });
  served_.AddPlain(kLogHoldMethod, [this](const std::string&) { return wal::EncodeReplicaView(replica_->Hold()); });
  served_.AddPlain(kLogHistoryMethod, [this](const std::string&) { return replica_->log()->history().Encode(); });
  served_.AddPlain(kChainMethod, [this](const std::string& header) -> absl::StatusOr<std::string> {
    if (header.size() != 8) return absl::InvalidArgumentError("invalid request: expected an LSN");
    REPOTXN_ASSIGN_OR_RETURN(const wal::ChainChecksum chain, replica_->log()->ChainAt(wal::Lsn(wal::Load64(header, 0))));
    return std::string(chain.view().data(), chain.view().size());
  });
  served_.AddPlain(kRestoreMethod, [this](const std::string& header) -> absl::StatusOr<std::string> {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<wal::NodeName> nodes, DecodeNodes(header));
    REPOTXN_ASSIGN_OR_RETURN(const RestoredLog restored, RunHere(nodes));
    std::string reply;
    wal::Append64(restored.before.value(), &reply);
    wal::Append64(restored.head.value(), &reply);
    reply.push_back(restored.owner.IsNone() ? 0 : 1);
    return reply;
  });
}

std::set<std::string> LogRestore::Methods() {
  std::set<std::string> methods;
  for (const absl::string_view method : {kLogViewMethod, kLogHoldMethod, kChainMethod, kLogHistoryMethod, kRestoreMethod}) {
    methods.emplace(method);
  }
  return methods;
}

absl::StatusOr<wal::ReplicaViews> LogRestore::Ask(absl::string_view method, const std::vector<wal::NodeName>& nodes) {
  wal::ReplicaViews views;
  for (const wal::NodeName& node : nodes) {
    if (node == replica_->log()->self()) {
      views[node] = method == kLogHoldMethod ? replica_->Hold() : replica_->View();
      continue;
    }
    const auto told = link_->Call(node, method, "", {}, {}, kAnswerTimeout);
    if (!told.ok()) {
      return absl::UnavailableError(absl::StrCat(
          "node ", node.text(), " is unreachable and may have entries that no other node has: ",
          told.status().message()));
    }
    REPOTXN_ASSIGN_OR_RETURN(views[node], wal::DecodeReplicaView(*told));
  }
  return views;
}

absl::StatusOr<wal::ChainChecksum> LogRestore::ChainAt(const wal::NodeName& node, wal::Lsn lsn) {
  if (node == replica_->log()->self()) return replica_->log()->ChainAt(lsn);
  std::string header;
  wal::Append64(lsn.value(), &header);
  REPOTXN_ASSIGN_OR_RETURN(const std::string chain, link_->Call(node, kChainMethod, header, {}, {}, kAnswerTimeout));
  return wal::ChainChecksum::FromBytes(chain);
}

absl::StatusOr<wal::ComparedLog> LogRestore::LogOf(const wal::NodeName& node, const wal::ReplicaView& view) {
  wal::ComparedLog log{absl::StrCat("node ", node.text()), view.behind, view.committed,
                       [this, node](wal::Lsn lsn) { return ChainAt(node, lsn); }};
  if (node == replica_->log()->self()) {
    log.history = replica_->log()->history();
    return log;
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::string told, link_->Call(node, kLogHistoryMethod, "", {}, {}, kAnswerTimeout));
  REPOTXN_ASSIGN_OR_RETURN(log.history, wal::LogHistory::Decode(told));
  return log;
}

absl::Status LogRestore::Compare(const wal::DecidingRows& rows, const wal::ReplicaViews& views) {
  const wal::ComparedLog sequencer = replica_->log()->RowsAsLog(rows);
  std::vector<wal::ComparedLog> logs;
  for (const auto& [node, view] : views) {
    REPOTXN_ASSIGN_OR_RETURN(logs.emplace_back(), LogOf(node, view));
    // The sequencer has no history, so an old backup of it cannot always be compared. That is no reason to stop: it never had an
    // acknowledged entry that the owner of the time lacks, and the nodes are compared with each other.
    REPOTXN_ASSIGN_OR_RETURN(const wal::LogRelation relation, wal::RelateLogs(sequencer, logs.back()));
    if (relation.kind == wal::LogRelation::Kind::kDiverged) return absl::DataLossError(relation.reason);
  }
  return wal::CompareLogs(logs);
}

absl::StatusOr<wal::LogRelation> LogRestore::RelateOwnLog(const std::vector<wal::NodeName>& nodes, wal::Lsn end_min) {
  using Kind = wal::LogRelation::Kind;
  const wal::NodeName& self = replica_->log()->self();
  REPOTXN_ASSIGN_OR_RETURN(const wal::ComparedLog own, LogOf(self, replica_->View()));
  // The entries of a node that follows are all in the sequencer, which need not answer otherwise.
  if (const auto rows = replica_->log()->ReadRows(); rows.ok() && rows->head && rows->head->position.lsn >= own.end.lsn) {
    const auto relation = wal::RelateLogs(own, replica_->log()->RowsAsLog(*rows));
    if (relation.ok() && relation->kind == Kind::kPrefix) return relation;
  }
  std::optional<wal::LogRelation> worst;
  for (const wal::NodeName& node : nodes) {
    if (node == self) continue;
    const auto told = link_->Call(node, kLogViewMethod, "", {}, {}, kOptionalAnswerTimeout);
    const auto view = told.ok() ? wal::DecodeReplicaView(*told) : told.status();
    if (!view.ok() || view->committed.lsn < end_min) continue;
    const auto other = LogOf(node, *view);
    auto relation = other.ok() ? wal::RelateLogs(own, *other) : other.status();
    if (!relation.ok()) continue;
    if (view->committed.lsn < own.end.lsn && relation->kind != Kind::kDiverged) {
      relation = wal::LogRelation{Kind::kDiverged, absl::StrCat(own.name, " has entries up to LSN ", own.end.lsn.value(), ", and ",
                                                                other->name, " only up to ", view->committed.lsn.value())};
    }
    if (relation->kind == Kind::kPrefix) return relation;
    if (!worst || relation->kind == Kind::kDiverged) worst = *std::move(relation);
  }
  if (worst) return *worst;
  return absl::UnavailableError("no reachable node can provide a copy of the store");
}

absl::StatusOr<RestoredLog> LogRestore::Run(const std::vector<wal::NodeName>& nodes,
                                            const std::vector<wal::NodeName>& without) {
  std::vector<wal::NodeName> asked = nodes;
  // One that answers is not left out, because that would discard what only it has.
  std::erase_if(asked, [&](const wal::NodeName& node) {
    if (!std::ranges::contains(without, node) || node == replica_->log()->self()) return false;
    const absl::Status answer = link_->Call(node, kLogViewMethod, "", {}, {}, kOptionalAnswerTimeout).status();
    return !answer.ok() && !wal::IsOfRunningNode(answer);
  });
  // Nobody is held for nothing.
  REPOTXN_ASSIGN_OR_RETURN(const wal::ReplicaViews views, Ask(kLogViewMethod, asked));
  REPOTXN_ASSIGN_OR_RETURN(const wal::DecidingRows rows, replica_->log()->ReadRows());
  REPOTXN_ASSIGN_OR_RETURN(const wal::NodeName newest, wal::NewestReplica(rows, views, nodes));
  REPOTXN_RETURN_IF_ERROR(wal::PlanRestore(rows, views, newest, nodes).status());
  const auto with_present_owner = [this](absl::StatusOr<RestoredLog> restored) {
    if (!restored.ok() || restored->owner.IsNone()) return restored;
    if (const auto record = replica_->log()->ReadRecord(); record.ok() && *record && !(*record)->owner.IsNone()) {
      restored->owner = (*record)->owner;
    }
    return restored;
  };
  if (newest == replica_->log()->self()) return with_present_owner(RunHere(asked));
  const absl::StatusOr<std::string> told = link_->Call(newest, kRestoreMethod, EncodeNodes(asked), {}, {}, kRestoreTimeout);
  if (absl::IsFailedPrecondition(told.status()) || absl::IsDataLoss(told.status())) return told.status();
  // The link carries only a code and a message, and may have lost the answer.
  if (!told.ok()) return storage::WithUnknownOutcome(told.status());
  const std::string& reply = *told;
  if (reply.size() != 17) return absl::DataLossError("malformed response from a node");
  return with_present_owner(
      RestoredLog{reply[16] != 0 ? newest : wal::NodeName(), wal::Lsn(wal::Load64(reply, 0)), wal::Lsn(wal::Load64(reply, 8))});
}

absl::StatusOr<RestoredLog> LogRestore::RunHere(const std::vector<wal::NodeName>& nodes) {
  const wal::NodeName& self = replica_->log()->self();
  REPOTXN_ASSIGN_OR_RETURN(const wal::ReplicaViews views, Ask(kLogHoldMethod, nodes));  // 1
  REPOTXN_ASSIGN_OR_RETURN(const wal::DecidingRows rows, replica_->log()->ReadRows());
  REPOTXN_RETURN_IF_ERROR(Compare(rows, views));  // 2
  REPOTXN_ASSIGN_OR_RETURN(const wal::NodeName newest, wal::NewestReplica(rows, views, nodes));
  if (newest != self) return absl::AbortedError("another node now has newer entries");
  REPOTXN_ASSIGN_OR_RETURN(const wal::RestorePlan plan, wal::PlanRestore(rows, views, self, nodes));
  // A replica that is left out may have delivered later entries, whose LSNs will be used again.
  const auto was_asked = [&](const wal::NodeName& node) { return views.contains(node); };
  if (!std::all_of(plan.record.replicas.begin(), plan.record.replicas.end(), was_asked)) {
    REPOTXN_RETURN_IF_ERROR(replica_->PrepareCut(views.at(self).committed));
  }
  REPOTXN_RETURN_IF_ERROR(replica_->Restore(rows, plan));  // 3
  const wal::Lsn before = rows.head ? rows.head->position.lsn : wal::Lsn::Zero();
  storage::LogInfo(absl::StrCat("etcd: restored the sequencer from LSN ", before.value(), " to LSN ",
                                views.at(self).committed.lsn.value()));
  // The rows are not read again, because that could fail a restore that is done.
  const wal::LogPosition& own = views.at(self).committed;
  const wal::LogHead head = own.lsn > plan.head.position.lsn ? wal::LogHead{own, plan.record.epoch} : plan.head;
  bool has_owner = false;
  if (wal::CheckMayOwn({plan.record, head, plan.trim}, views).ok()) {
    REPOTXN_ASSIGN_OR_RETURN(has_owner, TakeRestoredLog(*replica_, plan.record.epoch));  // 4
  }
  return RestoredLog{has_owner ? self : wal::NodeName(), before, head.position.lsn};
}

}  // namespace repotxn::txn
