#include "services/cache/cache_peers.h"

#include <algorithm>
#include <optional>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "services/replica/other_nodes.h"
#include "services/scan/copy_stream.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/base/worker.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/state/file_hold.h"
#include "wal/format/byte_order.h"

namespace repotxn::txn::cache {
namespace {

constexpr absl::string_view kReadBundleMethod = "bucket.read";
constexpr absl::string_view kSuspectMethod = "bucket.suspect";
constexpr absl::string_view kUnusedMethod = "bucket.unused";
constexpr absl::string_view kFillMethod = "bucket.fill";
constexpr absl::string_view kGrantMethod = "bucket.grant";
constexpr absl::string_view kCacheMethods[] = {kReadBundleMethod, kSuspectMethod, kUnusedMethod,
                                               kFillMethod, kGrantMethod};
constexpr absl::Duration kCachePeerTimeout = absl::Seconds(5);
// A silent member must not hold up the others, or the end of this node.
constexpr absl::Duration kGrantTimeout = absl::Seconds(1);

}  // namespace

void CachePeers::Start() {
  if (link_ == nullptr) return;
  const auto answer = [this](const wal::PeerRequest& request, const wal::ByteSource&,
                             const wal::ByteSink& reply) { return Answer(request, reply); };
  served_.emplace(link_).Add(kCacheMethods, answer);
}

absl::StatusOr<std::set<wal::NodeName>> CachePeers::Others() {
  if (replica_ == nullptr) return std::set<wal::NodeName>();
  return ReadOtherNodes(*replica_->log());
}

absl::StatusOr<std::string> CachePeers::Ask(const wal::NodeName& node, absl::string_view method,
                                            absl::string_view header, const wal::ByteSink& reply) {
  auto answer =
      link_->Call(node, method, absl::StrCat(records_->root().incarnation().bytes(), header), {},
                  reply, kCachePeerTimeout);
  if (answer.ok() || absl::IsCancelled(answer.status())) return answer;
  return absl::Status(absl::IsDataLoss(answer.status()) ? absl::StatusCode::kDataLoss
                                                        : absl::StatusCode::kUnavailable,
                      absl::StrCat("node ", node.plain().text(), ": ", answer.status().message()));
}

absl::StatusOr<std::vector<Source>> CachePeers::Disks(const RepositoryId& id,
                                                      const storage::CancellationToken& cancel) {
  REPOTXN_ASSIGN_OR_RETURN(const auto nodes, Others());
  std::vector<Source> sources;
  sources.reserve(nodes.size());
  for (const wal::NodeName& node : nodes) {
    sources.emplace_back([this, node, id, cancel](const Bundle& bundle, Sink sink) {
      const auto take = [&](absl::string_view bytes) {
        return cancel.stop_requested() ? absl::CancelledError("cancelled") : sink(bytes);
      };
      return Ask(node, kReadBundleMethod, absl::StrCat(id.bytes(), Encode(bundle)), take).status();
    });
  }
  return sources;
}

void CachePeers::Suspect(const RepositoryId& id) {
  const auto record = replica_ != nullptr ? replica_->log()->record() : std::nullopt;
  if (!record || record->owner.IsNone() || record->owner == replica_->log()->self())
    return hooks_.suspect(id);
  // After a failure, the next use or scrub finds the damage again.
  if (const auto told = Ask(record->owner, kSuspectMethod, id.bytes(), {}); !told.ok())
    storage::LogWarning(absl::StrCat("cannot tell the owner of a bad object in the bucket: ",
                                     told.status().message()));
}

void CachePeers::GrantToMembers(const storage::CancellationToken& cancel) {
  if (replica_ == nullptr) return;
  auto record = replica_->log()->record();
  if (!record) record = replica_->log()->ReadRecord().value_or(std::nullopt);
  if (!record) return;
  for (const wal::NodeName& node : record->replicas) {
    if (node == replica_->log()->self() || cancel.stop_requested()) continue;
    // A member that is down is told again in the next round.
    link_->Call(node, kGrantMethod, records_->root().incarnation().bytes(), {}, {}, kGrantTimeout)
        .IgnoreError();
  }
}

absl::StatusOr<bool> CachePeers::IsUnusedHere(absl::string_view row) {
  const auto key = SplitBucketRow(row);
  if (!key) return absl::InvalidArgumentError("invalid request: expected a retired object");
  const auto& [id, object] = *key;
  CommittedState& state = records_->state();
  REPOTXN_ASSIGN_OR_RETURN(const auto retired,
                           state.rows()->Get(row, ScopedSnapshot(state.registry()).lsn()));
  // A crash can take this node back to its checkpoint.
  if (!retired || checkpointer_->applied_lsn() < retired->version) return false;
  if (REPOTXN_PLANT("cache.delete_under_reader")) return true;
  // Transactions, snapshot directories, backups and copies of the store all count.
  if (state.registry()->HolderOf(state.DeletionOfPack(id, retired->version))) return false;
  // The records should leave nothing to find here, but a lost one must not cost a pack.
  REPOTXN_ASSIGN_OR_RETURN(const Holdings holdings, records_->ReadHoldings(id));
  for (const auto& [stem, local] : holdings.local) {
    if (!local.is_evicted || !holdings.Awaits(stem)) continue;
    const absl::StatusOr<Bundle> marker = records_->files().ReadMarker(id, stem);
    if (!marker.ok() || marker->object == object) return false;
  }
  return true;
}

absl::StatusOr<std::vector<Row>> CachePeers::Unused(std::vector<Row> retired) {
  std::vector<Row> unused;
  for (Row& row : retired) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_unused, IsUnusedHere(row.key));
    if (is_unused) unused.push_back(std::move(row));
  }
  if (unused.empty() || REPOTXN_PLANT("cache.delete_unasked")) return unused;
  // A node that is not listed yet copies from one that is, whose answer then covers it.
  REPOTXN_ASSIGN_OR_RETURN(const auto nodes, Others());
  for (const wal::NodeName& node : nodes) {
    std::string request;
    for (const Row& row : unused) AppendCopiedRow(row.key, "", &request);
    REPOTXN_ASSIGN_OR_RETURN(const std::string answer, Ask(node, kUnusedMethod, request, {}));
    if (answer.size() != unused.size())
      return absl::DataLossError("invalid response: expected a flag for each object");
    retired = std::exchange(unused, {});
    for (size_t i = 0; i < answer.size(); ++i) {
      if (answer[i] == '1') unused.push_back(std::move(retired[i]));
    }
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto nodes_after, Others());
  if (nodes_after != nodes) unused.clear();
  return unused;
}

absl::Status CachePeers::FillAll(const CacheControl& control) {
  std::string request;
  wal::Append64(records_->state().committed_lsn().value(), &request);
  REPOTXN_RETURN_IF_ERROR(hooks_.fill(control));
  // A node that joins meanwhile has copied no uploaded pack.
  for (std::set<wal::NodeName> filled;;) {
    REPOTXN_ASSIGN_OR_RETURN(const auto nodes, Others());
    const auto next =
        std::ranges::find_if(nodes, [&](const auto& node) { return filled.insert(node).second; });
    if (next == nodes.end()) return absl::OkStatus();
    storage::ReportProgress(control.progress, {"downloading on node " + next->plain().text()});
    const auto check = [&](absl::string_view) {
      return storage::WaitLimit{.cancellation = control.cancellation}.Check();
    };
    REPOTXN_RETURN_IF_ERROR(Ask(*next, kFillMethod, request, check).status());
  }
}

absl::Status CachePeers::FillFrom(wal::Lsn lsn, const wal::ByteSink& reply) {
  // A link ends a call that is silent for long, and a failed write shows that the caller has left.
  storage::CancellationSource left;
  storage::Worker heartbeat;
  REPOTXN_RETURN_IF_ERROR(heartbeat.Start([&] {
    while (heartbeat.Sleep(absl::Seconds(1))) {
      if (!reply(".").ok()) left.request_stop();
    }
  }));
  while (records_->state().committed_lsn() < lsn) {
    REPOTXN_ASSIGN_OR_RETURN(const int applied, replica_->Follow());
    if (applied == 0 && records_->state().committed_lsn() < lsn)
      return absl::UnavailableError("it has not caught up with the log");
  }
  // After a crash the node must still know that it may not evict.
  REPOTXN_RETURN_IF_ERROR(checkpointer_->Checkpoint());
  return hooks_.fill({.cancellation = left.get_token()});
}

absl::StatusOr<std::string> CachePeers::Answer(const wal::PeerRequest& request,
                                               const wal::ByteSink& reply) {
  absl::string_view header = request.header;
  if (!absl::ConsumePrefix(&header, records_->root().incarnation().bytes()))
    return absl::UnavailableError("it has another history of the log");
  std::string answer;
  if (request.method == kGrantMethod) {
    hooks_.grant();
    return answer;
  }
  if (request.method == kUnusedMethod) {
    auto rows =
        CopyStreamReader::OfRows([&](absl::string_view row, absl::string_view) -> absl::Status {
          REPOTXN_ASSIGN_OR_RETURN(const bool is_unused, IsUnusedHere(row));
          answer += is_unused ? '1' : '0';
          return absl::OkStatus();
        });
    REPOTXN_RETURN_IF_ERROR(rows.Feed(header));
    REPOTXN_RETURN_IF_ERROR(rows.Finish());
    return answer;
  }
  if (request.method == kFillMethod) {
    if (header.size() != 8) return absl::InvalidArgumentError("invalid request: expected an LSN");
    REPOTXN_RETURN_IF_ERROR(FillFrom(wal::Lsn(wal::Load64(header, 0)), reply));
    return answer;
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto id,
                           RepositoryId::FromBytes(header.substr(0, RepositoryId::kBytes)));
  if (request.method == kSuspectMethod) {
    hooks_.suspect(id);
    return answer;
  }
  REPOTXN_ASSIGN_OR_RETURN(const Bundle bundle, DecodeBundle(header.substr(RepositoryId::kBytes)));
  const absl::Status sent = FromDisk(&records_->files(), id)(bundle, reply);
  if (IsEvicted(sent) || storage::HasVanished(sent))
    return absl::DataLossError("is not on its disk");
  REPOTXN_RETURN_IF_ERROR(sent);
  return answer;
}

}  // namespace repotxn::txn::cache
