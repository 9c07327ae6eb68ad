#include "services/replica/log_restore.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "wal/format/byte_order.h"
#include "wal/replicated/log_comparison.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kChainMethod = "log.chain";
constexpr absl::string_view kRestoreMethod = "log.restore";

// A node that is held waits for what it has at the sequencer, and for payload on its way.
constexpr absl::Duration kAnswerTimeout = absl::Seconds(30);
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

LogRestore::LogRestore(Replica* replica, wal::PeerLink* link) : replica_(replica), link_(link) {
  const auto serve = [this](absl::string_view method, auto answer) {
    link_->Serve(method, [answer](const wal::PeerRequest& request, const wal::ByteSource&, const wal::ByteSink&) {
      return absl::StatusOr<std::string>(answer(request.header));
    });
  };
  serve(kLogViewMethod, [this](const std::string&) { return wal::EncodeReplicaView(replica_->View()); });
  serve(kLogHoldMethod, [this](const std::string&) { return wal::EncodeReplicaView(replica_->Hold()); });
  serve(kChainMethod, [this](const std::string& header) -> absl::StatusOr<std::string> {
    if (header.size() != 8) return absl::InvalidArgumentError("invalid request: expected an LSN");
    REPOTXN_ASSIGN_OR_RETURN(const wal::ChainChecksum chain, replica_->log()->ChainAt(wal::Lsn(wal::Load64(header, 0))));
    return std::string(chain.view().data(), chain.view().size());
  });
  serve(kRestoreMethod, [this](const std::string& header) -> absl::StatusOr<std::string> {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<wal::NodeName> nodes, DecodeNodes(header));
    REPOTXN_ASSIGN_OR_RETURN(const RestoredLog restored, RunHere(nodes));
    std::string reply;
    wal::Append64(restored.before.value(), &reply);
    wal::Append64(restored.head.value(), &reply);
    reply.push_back(restored.owner.IsNone() ? 0 : 1);
    return reply;
  });
}

LogRestore::~LogRestore() {
  for (const absl::string_view method : {kLogViewMethod, kLogHoldMethod, kChainMethod, kRestoreMethod}) {
    link_->Serve(method, nullptr);
  }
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

absl::Status LogRestore::Compare(const wal::DecidingRows& rows, const wal::ReplicaViews& views) {
  std::vector<wal::ComparedLog> logs = {replica_->log()->RowsAsLog(rows)};
  for (const auto& [node, view] : views) {
    logs.push_back({absl::StrCat("node ", node.text()), view.behind, view.committed,
                    [this, name = node](wal::Lsn lsn) { return ChainAt(name, lsn); }});
  }
  return wal::CompareLogs(logs);
}

absl::StatusOr<RestoredLog> LogRestore::Run(const std::vector<wal::NodeName>& nodes,
                                            const std::vector<wal::NodeName>& without) {
  std::vector<wal::NodeName> asked = nodes;
  std::erase_if(asked, [&](const wal::NodeName& node) { return std::find(without.begin(), without.end(), node) != without.end(); });
  // Nobody is held for nothing.
  REPOTXN_ASSIGN_OR_RETURN(const wal::ReplicaViews views, Ask(kLogViewMethod, asked));
  REPOTXN_ASSIGN_OR_RETURN(const wal::DecidingRows rows, replica_->log()->ReadRows());
  REPOTXN_ASSIGN_OR_RETURN(const wal::NodeName newest, wal::NewestReplica(rows, views, nodes));
  REPOTXN_RETURN_IF_ERROR(wal::PlanRestore(rows, views, newest, nodes).status());
  if (newest == replica_->log()->self()) return RunHere(asked);
  REPOTXN_ASSIGN_OR_RETURN(const std::string reply, link_->Call(newest, kRestoreMethod, EncodeNodes(asked), {}, {}, kRestoreTimeout));
  if (reply.size() != 17) return absl::DataLossError("malformed response from a node");
  return RestoredLog{reply[16] != 0 ? newest : wal::NodeName(), wal::Lsn(wal::Load64(reply, 0)), wal::Lsn(wal::Load64(reply, 8))};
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
  storage::LogInfo(absl::StrCat("restored the sequencer from LSN ", before.value(), " to LSN ",
                                views.at(self).committed.lsn.value()));
  REPOTXN_ASSIGN_OR_RETURN(const wal::DecidingRows now, replica_->log()->ReadRows());
  const absl::Status may_own = wal::CheckMayOwn(now, views);
  if (may_own.ok()) REPOTXN_RETURN_IF_ERROR(replica_->TakeOver());  // 4
  return RestoredLog{may_own.ok() ? self : wal::NodeName(), before, now.head->position.lsn};
}

}  // namespace repotxn::txn
