#include "cluster/node/surveyor.h"

#include <algorithm>
#include <future>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "cluster/peers/owner_watch.h"
#include "cluster/peers/release_check.h"
#include "storage/base/thread.h"
#include "storage/clock.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {
namespace {

// Of one call. Both are extended for a long lease (cluster/base/timeouts.h).
constexpr absl::Duration kSurveyTimeout = absl::Milliseconds(1500);
// A node that is asked to probe waits for its own calls first.
constexpr absl::Duration kProbeTimeout = absl::Milliseconds(2250);
// The newest entries, whose payload copies are counted.
constexpr uint64_t kSurveyedEntries = 20;

// Nothing if the row is absent.
template <typename Row>
absl::StatusOr<std::optional<Row>> DecodeIfPresent(
    const absl::StatusOr<std::vector<wal::SequencerRow>>& rows,
    absl::StatusOr<Row> (*decode)(absl::string_view)) {
  REPOTXN_RETURN_IF_ERROR(rows.status());
  if (rows->empty()) return std::optional<Row>();
  REPOTXN_ASSIGN_OR_RETURN(Row row, decode(rows->front().value));
  return std::optional<Row>(std::move(row));
}

wal::DecidingRows RememberedRows(const wal::ReplicaViews& views) {
  const auto age = [](const wal::ReplicaRecord& record) {
    return std::pair(record.configuration, record.epoch);
  };
  wal::DecidingRows rows;
  for (const auto& [node, view] : views) {
    if (view.record && (!rows.record || age(*rows.record) < age(*view.record))) {
      rows.record = view.record;
    }
    if (!rows.head || rows.head->position.lsn < view.committed.lsn) {
      rows.head = wal::LogHead{view.committed, view.epoch};
    }
  }
  return rows;
}

}  // namespace

Surveyor::Surveyor(txn::ReplicaEngine* replica, MemberDirectory* members,
                   const NodeRecovery* recovery, FaultWatch* faults, wal::Sequencer* sequencer,
                   wal::PeerLink* link, absl::Duration lease,
                   std::function<void(NodeReport*)> describe)
    : replica_(replica),
      members_(members),
      recovery_(recovery),
      faults_(faults),
      sequencer_(sequencer),
      link_(link),
      lease_(lease),
      describe_(std::move(describe)) {
  link_->Serve(kProbeMethod,
               [this](const wal::PeerRequest&, const wal::ByteSource&, const wal::ByteSink&) {
                 return absl::StatusOr<std::string>(EncodeNodeReport(Probe()));
               });
}

void Surveyor::StopServing() { link_->Serve(kProbeMethod, nullptr); }

absl::StatusOr<ClusterStatus> Surveyor::ReadStatus() {
  const wal::ReplicaKeys& keys = replica_->log()->keys();
  const auto read = [this](const std::string& key) {
    return storage::StartOrDefer([this, key] {
      return sequencer_->Read({key, "", 0}, kSurveyTimeout);
    });
  };
  auto record = read(keys.record());
  auto head = read(keys.head());
  auto trim = read(keys.trim());
  auto positions =
      storage::StartOrDefer([this] { return members_->ReadPositions(kSurveyTimeout); });
  REPOTXN_RETURN_IF_ERROR(members_->Learn(kSurveyTimeout));
  ClusterStatus status;
  REPOTXN_ASSIGN_OR_RETURN(status.record, DecodeIfPresent(record.get(), wal::DecodeRecord));
  REPOTXN_ASSIGN_OR_RETURN(status.head, DecodeIfPresent(head.get(), wal::DecodeHead));
  REPOTXN_ASSIGN_OR_RETURN(status.trim, DecodeIfPresent(trim.get(), wal::DecodeReplicaPosition));
  REPOTXN_ASSIGN_OR_RETURN(const MemberDirectory::Positions applied, positions.get());
  status.members = members_->Describe(status.record, applied);
  return status;
}

absl::StatusOr<std::vector<PayloadRow>> Surveyor::ReadNewestPayload() {
  const wal::ReplicaKeys& keys = replica_->log()->keys();
  const uint64_t newest = replica_->View().committed.lsn.value();
  const wal::Lsn first(newest - std::min(newest, kSurveyedEntries) + 1);
  // A node that lags must not take the link to etcd from its own catching up.
  const wal::KeyRange range{keys.log(first),
                            keys.log(wal::Lsn(first.value() + 2 * kSurveyedEntries)), 0};
  REPOTXN_ASSIGN_OR_RETURN(const auto rows, sequencer_->Read(range, kSurveyTimeout));
  std::vector<PayloadRow> payload;
  for (const wal::SequencerRow& row : rows) {
    REPOTXN_ASSIGN_OR_RETURN(const wal::LogRow entry, wal::DecodeLogRow(row.value));
    REPOTXN_ASSIGN_OR_RETURN(const wal::EntryHeader header, wal::HeaderOfRow(entry));
    if (!entry.holders.empty()) payload.push_back({header.lsn, entry.holders});
  }
  return payload;
}

NodeReport Surveyor::Probe() {
  const wal::SequencedReplicator& log = *replica_->log();
  std::map<wal::NodeName, std::future<bool>> pings;
  for (const wal::NodeName& node : log.record().value_or(wal::ReplicaRecord()).replicas) {
    if (node == log.self()) continue;
    pings[node] = storage::StartOrDefer(
        [this, node] { return link_->Call(node, kPingMethod, "", {}, {}, kSurveyTimeout).ok(); });
  }
  storage::Clock* const clock = storage::Clock::System();
  const absl::Duration begun = clock->Monotonic();
  const absl::Status read = sequencer_->Read({log.keys().head(), "", 0}, kSurveyTimeout).status();
  const absl::Duration latency = clock->Monotonic() - begun;

  NodeReport report = faults_->ReportOf(log.self(), kSurveyTimeout).value_or(NodeReport());
  describe_(&report);
  if (read.ok()) {
    report.etcd_latency_ms = absl::ToInt64Milliseconds(latency);
  } else {
    report.etcd_error = std::string(read.message());
  }
  for (auto& [node, ping] : pings) {
    if (!ping.get()) report.unreachable.push_back(node);
  }
  return report;
}

absl::StatusOr<NodeReport> Surveyor::AskForProbe(const wal::NodeName& node) {
  if (node == replica_->log()->self()) return Probe();
  REPOTXN_ASSIGN_OR_RETURN(const std::string answer,
                           link_->Call(node, kProbeMethod, "", {}, {}, kProbeTimeout));
  return DecodeNodeReport(answer);
}

Survey Surveyor::RunWith(const std::vector<wal::NodeName>& nodes) {
  const wal::NodeName& self = replica_->log()->self();
  std::map<wal::NodeName, std::future<absl::StatusOr<NodeReport>>> reports;
  std::map<wal::NodeName, std::future<std::optional<wal::ReplicaView>>> views;
  for (const wal::NodeName& node : nodes) {
    reports[node] = storage::StartOrDefer([this, node] { return AskForProbe(node); });
    if (node != self)
      views[node] = storage::StartOrDefer([this, node] { return AskForView(link_, node); });
  }
  Survey survey;
  survey.self = self;
  survey.lease = lease_;
  survey.views[self] = replica_->View();
  for (auto& [node, answer] : views) {
    if (auto view = answer.get()) survey.views[node] = *std::move(view);
  }

  // After the views, so that a view can be ahead of the rows only if etcd was restored.
  auto payload = storage::StartOrDefer([this] { return ReadNewestPayload(); });
  absl::StatusOr<ClusterStatus> status = ReadStatus();
  for (auto& [node, answer] : reports) {
    absl::StatusOr<NodeReport> report = answer.get();
    if (IsTooOld(report.status())) survey.too_old.push_back(node);
    if (report.ok()) survey.reports[node] = *std::move(report);
  }
  if (!status.ok()) {
    survey.are_rows_remembered = true;
    survey.reports[self].etcd_error = std::string(status.status().message());
    survey.rows = RememberedRows(survey.views);
    survey.members = members_->Describe(survey.rows.record, {});
    for (MemberStatus& member : survey.members)
      member.is_alive = survey.views.contains(member.name);
    return survey;
  }
  survey.rows = {status->record, status->head, status->trim};
  survey.members = std::move(status->members);
  if (const auto rows = payload.get(); rows.ok() && survey.rows.record) {
    survey.payload_copies_min = LeastPayloadCopies(*survey.rows.record, survey.views, *rows);
  }
  return survey;
}

Survey Surveyor::Run() {
  const wal::NodeName& self = replica_->log()->self();
  std::vector<wal::NodeName> nodes = recovery_->NodesAndOthers();
  if (!absl::c_linear_search(nodes, self)) nodes.push_back(self);
  for (const wal::NodeName& reader : members_->Readers()) {
    if (!absl::c_linear_search(nodes, reader)) nodes.push_back(reader);
  }
  Survey survey = RunWith(nodes);
  // Members and joining nodes that this node has only now heard of.
  const size_t asked = nodes.size();
  for (const MemberStatus& member : survey.members) {
    if (!member.is_replica && !member.is_alive && !member.is_reader) continue;
    if (!absl::c_linear_search(nodes, member.name)) nodes.push_back(member.name);
  }
  return nodes.size() == asked ? survey : RunWith(nodes);
}

}  // namespace repotxn::cluster
