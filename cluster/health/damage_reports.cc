#include "cluster/health/damage_reports.h"

#include <future>
#include <map>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "cluster/base/timeouts.h"
#include "services/replica/replica_engine.h"
#include "services/scan/stored_damage.h"
#include "storage/base/thread.h"
#include "storage/status_macros.h"
#include "txn/format/damage.h"

namespace repotxn::cluster {
namespace {

// The answer is a txn::PeerDamage.
constexpr absl::string_view kDamageMethod = "node.damage";

constexpr absl::Duration kDamageReadTime = absl::Seconds(10);
constexpr size_t kDamageAnswerBytesMax = 32 << 10;

}  // namespace

DamageCollector::DamageCollector(txn::Store* store, wal::PeerLink* link)
    : store_(store), link_(link) {
  served_.AddPlain(kDamageMethod, [this](const std::string& header) {
    return Answer(header.empty() ? Depth::kKnown : Depth::kRead);
  });
}

std::string DamageCollector::Answer(Depth depth) {
  txn::PeerDamage answer;
  std::map<RepositoryId, txn::RepositoryScrub> damaged;
  if (depth == Depth::kRead) {
    const auto report = store_->Scrub(
        {.repair = false, .deadline = storage::Clock::System()->Now() + kDamageReadTime});
    if (report.ok()) {
      answer.was_fully_read = report->is_complete;
      // The background may repair these before the status is read.
      for (const txn::RepositoryScrub& one : report->damaged) damaged.emplace(one.id, one);
    }
  }
  const txn::ScrubOverview overview = store_->ScrubStatus();
  for (const txn::RepositoryScrub& one : overview.damaged) damaged.emplace(one.id, one);
  if (!overview.metadata.ok()) {
    answer.is_metadata_damaged = true;
    answer.lines.push_back(absl::StrCat("meta/: ", overview.metadata.message()));
  }
  size_t bytes = 0;
  int64_t left = overview.repositories_damaged;
  for (const auto& [id, one] : damaged) {
    if (bytes > kDamageAnswerBytesMax) break;
    --left;
    for (const txn::FileDamage& damage : one.damage) {
      answer.lines.push_back(absl::StrCat("repository ", one.path, ", ", txn::DamageLine(damage)));
      bytes += answer.lines.back().size();
    }
  }
  if (left > 0) answer.lines.push_back(absl::StrCat(left, " more repositories"));
  return txn::EncodePeerDamage(answer);
}

absl::StatusOr<NodeDamage> DamageCollector::Ask(const wal::NodeName& node, Depth depth) {
  const bool reads = depth == Depth::kRead;
  REPOTXN_ASSIGN_OR_RETURN(const std::string answer,
                           node == txn::ReplicaEngine::Of(store_)->log()->self()
                               ? Answer(depth)
                               : link_->Call(node, kDamageMethod, reads ? "read" : "", {}, {},
                                             reads ? 2 * kDamageReadTime : kRoundTripTimeout));
  REPOTXN_ASSIGN_OR_RETURN(txn::PeerDamage told, txn::ParsePeerDamage(answer));
  for (std::string& line : told.lines) line = absl::CHexEscape(line);
  return NodeDamage{node, std::move(told.lines), told.is_metadata_damaged, told.was_fully_read};
}

std::vector<NodeDamage> DamageCollector::Collect(const std::vector<wal::NodeName>& nodes,
                                                 Depth depth) {
  std::vector<std::future<absl::StatusOr<NodeDamage>>> answers;
  answers.reserve(nodes.size());
  for (const wal::NodeName& node : nodes) {
    answers.push_back(storage::StartOrDefer([this, node, depth] { return Ask(node, depth); }));
  }
  std::vector<NodeDamage> reports;
  for (auto& answer : answers) {
    if (auto report = answer.get(); report.ok()) reports.push_back(*std::move(report));
  }
  return reports;
}

}  // namespace repotxn::cluster
