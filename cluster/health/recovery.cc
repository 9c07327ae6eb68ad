#include "cluster/health/recovery.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cluster/base/timeouts.h"
#include "services/store_copy.h"
#include "storage/status_macros.h"
#include "wal/replicated/replica_view.h"

namespace repotxn::cluster {
namespace {

constexpr absl::string_view kCopyMethod = "node.copy";
constexpr absl::Duration kRecoveryTimeout = absl::Seconds(10);
// Newest entries whose payload is looked for.
constexpr uint64_t kShownEntries = 20;

}  // namespace

std::optional<wal::ReplicaView> AskForView(wal::PeerLink* link, const wal::NodeName& node) {
  const auto told = link->Call(node, txn::kLogViewMethod, "", {}, {}, kRoundTripTimeout);
  if (!told.ok()) return std::nullopt;
  auto view = wal::DecodeReplicaView(*told);
  return view.ok() ? std::optional(*std::move(view)) : std::nullopt;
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

Recovery::Recovery(txn::Replica* replica, const Members* members, wal::PeerLink* link, storage::FileSystem* file_system,
                   std::vector<wal::NodeName> configured, std::function<void()> begin_again)
    : replica_(replica),
      members_(members),
      link_(link),
      file_system_(file_system),
      configured_(std::move(configured)),
      begin_again_(std::move(begin_again)),
      restore_(replica, link) {
  link_->Serve(kCopyMethod, [this](const wal::PeerRequest& request, const wal::ByteSource&,
                                   const wal::ByteSink&) -> absl::StatusOr<std::string> {
    wal::NodeName from;
    if (!request.header.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(from, wal::NodeName::Parse(request.header));
    }
    REPOTXN_RETURN_IF_ERROR(Repair(replica_->log()->self(), from));
    return std::string();
  });
}

Recovery::~Recovery() { link_->Serve(kCopyMethod, nullptr); }

std::vector<wal::NodeName> Recovery::Nodes() const {
  const auto record = replica_->View().record;
  return record ? record->replicas : configured_;
}

std::vector<wal::NodeName> Recovery::NodesAndOthers() const {
  std::vector<wal::NodeName> nodes = Nodes();
  for (const wal::NodeName& node : members_->Announced()) {
    if (std::find(nodes.begin(), nodes.end(), node) == nodes.end()) nodes.push_back(node);
  }
  return nodes;
}

absl::StatusOr<wal::NodeName> Recovery::Find(absl::string_view name) const {
  for (const wal::NodeName& node : NodesAndOthers()) {
    if (node.text() == name || node.plain().text() == name) return node;
  }
  return absl::NotFoundError(absl::StrCat("no such node; the nodes are ", PlainNames(NodesAndOthers())));
}

wal::ReplicaViews Recovery::Views(std::vector<wal::NodeName> nodes, size_t wanted, const wal::NodeName& last) {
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

absl::Status Recovery::CheckMayOwn(const wal::ReplicaRecord& record, const std::vector<wal::NodeName>& responsive) {
  std::vector<wal::NodeName> nodes = responsive;
  nodes.insert(nodes.end(), record.replicas.begin(), record.replicas.end());
  const wal::ReplicaViews views = Views(std::move(nodes), record.majority(), record.owner);
  REPOTXN_ASSIGN_OR_RETURN(const wal::DecidingRows rows, replica_->log()->ReadRows());
  return wal::CheckMayOwn(rows, views);
}

absl::Status Recovery::CheckMayFound() {
  const wal::ReplicaViews views = Views(configured_, configured_.size(), wal::NodeName());
  if (views.size() <= configured_.size() / 2) {
    return absl::UnavailableError("node cannot reach a majority of the cluster");
  }
  return wal::CheckMayFound(replica_->log()->self(), views);
}

absl::Status Recovery::CheckStillOwns() {
  const wal::ReplicaView known = replica_->View();
  REPOTXN_ASSIGN_OR_RETURN(const wal::DecidingRows rows, replica_->log()->ReadRows());
  if (!wal::IsAheadOf(rows, known)) return absl::OkStatus();
  replica_->Hold();
  return wal::CheckMayOwn(rows, {{replica_->log()->self(), known}});
}

absl::StatusOr<Survey> Recovery::Look() {
  Survey survey;
  const std::vector<wal::NodeName> nodes = NodesAndOthers();
  survey.views = Views(nodes, nodes.size() + 1, wal::NodeName());
  REPOTXN_ASSIGN_OR_RETURN(survey.rows, replica_->log()->ReadRows());
  if (!survey.rows.record) return survey;
  const uint64_t newest = replica_->View().committed.lsn.value();
  const wal::Lsn first(newest - std::min(newest, kShownEntries) + 1);
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<wal::LogRow> entries, replica_->log()->ReadEntries(first, 0));
  std::vector<PayloadRow> rows;
  for (const wal::LogRow& entry : entries) {
    REPOTXN_ASSIGN_OR_RETURN(const wal::EntryHeader header, wal::HeaderOfRow(entry));
    if (!entry.holders.empty()) rows.push_back({header.lsn, entry.holders});
  }
  survey.payload_copies_min = LeastPayloadCopies(*survey.rows.record, survey.views, rows);
  return survey;
}

absl::Status Recovery::Repair(const wal::NodeName& node, const wal::NodeName& from) {
  if (node == from) return absl::InvalidArgumentError("a node cannot copy its own store");
  if (node != replica_->log()->self()) return link_->Call(node, kCopyMethod, from.text(), {}, {}, kRecoveryTimeout).status();
  if (replica_->log()->is_owner()) return absl::FailedPreconditionError("node owns the log: transfer ownership first");
  // A node that has begun opens no store before it has the whole copy.
  const std::vector<wal::NodeName> sources = from.IsNone() ? Nodes() : std::vector{from};
  if (Views(sources, /*wanted=*/2, {}).size() < 2) return absl::UnavailableError("no reachable node can provide a copy of the store");
  REPOTXN_RETURN_IF_ERROR(txn::AskForCopy(file_system_, from));
  begin_again_();
  return absl::OkStatus();
}

}  // namespace repotxn::cluster
