#include "cluster/health/damage_reports.h"

#include <future>
#include <map>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "cluster/base/timeouts.h"
#include "services/replica.h"
#include "services/scan/copy_stream.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {
namespace {

// The answer is a list of rows (services/scan/copy_stream.h) with the keys below. Other keys are
// ignored.
constexpr absl::string_view kDamageMethod = "node.damage";
constexpr absl::string_view kFindingKey = "finding";
constexpr absl::string_view kMetadataKey = "metadata";
constexpr absl::string_view kFullyReadKey = "read";

constexpr absl::Duration kDamageReadTime = absl::Seconds(10);
constexpr size_t kDamageAnswerBytesMax = 32 << 10;

}  // namespace

DamageReports::DamageReports(txn::Store* store, wal::PeerLink* link) : store_(store), link_(link) {
  link_->Serve(kDamageMethod,
               [this](const wal::PeerRequest& request, const wal::ByteSource&,
                      const wal::ByteSink&) -> absl::StatusOr<std::string> {
                 return Answer(request.header.empty() ? Depth::kKnown : Depth::kRead);
               });
}

DamageReports::~DamageReports() { link_->Serve(kDamageMethod, nullptr); }

std::string DamageReports::Answer(Depth depth) {
  std::string answer;
  std::map<RepositoryId, txn::RepositoryScrub> damaged;
  if (depth == Depth::kRead) {
    const auto report = store_->Scrub(
        {.repair = false, .deadline = storage::Clock::System()->Now() + kDamageReadTime});
    if (report.ok()) {
      if (report->is_complete) txn::AppendCopiedRow(kFullyReadKey, "", &answer);
      // The background may repair these before the status is read.
      for (const txn::RepositoryScrub& one : report->damaged) damaged.emplace(one.id, one);
    }
  }
  const txn::ScrubOverview overview = store_->ScrubStatus();
  for (const txn::RepositoryScrub& one : overview.damaged) damaged.emplace(one.id, one);
  if (!overview.metadata.ok()) {
    txn::AppendCopiedRow(kMetadataKey, "", &answer);
    txn::AppendCopiedRow(kFindingKey, absl::StrCat("meta/: ", overview.metadata.message()),
                         &answer);
  }
  int64_t left = overview.repositories_damaged;
  for (const auto& [id, one] : damaged) {
    if (answer.size() > kDamageAnswerBytesMax) break;
    --left;
    for (const txn::FileDamage& damage : one.damage) {
      txn::AppendCopiedRow(
          kFindingKey,
          absl::StrCat("repository ", one.path, ", ", damage.file, ": ", damage.problem), &answer);
    }
  }
  if (left > 0)
    txn::AppendCopiedRow(kFindingKey, absl::StrCat(left, " more repositories"), &answer);
  return answer;
}

absl::StatusOr<NodeDamage> DamageReports::Ask(const wal::NodeName& node, Depth depth) {
  const bool reads = depth == Depth::kRead;
  REPOTXN_ASSIGN_OR_RETURN(const std::string answer,
                           node == store_->replica()->log()->self()
                               ? Answer(depth)
                               : link_->Call(node, kDamageMethod, reads ? "read" : "", {}, {},
                                             reads ? 2 * kDamageReadTime : kRoundTripTimeout));
  NodeDamage damage;
  damage.node = node;
  auto reader = txn::CopyStreamReader::OfRows([&](absl::string_view key, absl::string_view value) {
    if (key == kFindingKey) damage.findings.push_back(absl::CHexEscape(value));
    if (key == kMetadataKey) damage.is_metadata_damaged = true;
    if (key == kFullyReadKey) damage.was_fully_read = true;
    return absl::OkStatus();
  });
  REPOTXN_RETURN_IF_ERROR(reader.Feed(answer));
  REPOTXN_RETURN_IF_ERROR(reader.Finish());
  return damage;
}

std::vector<NodeDamage> DamageReports::Collect(const std::vector<wal::NodeName>& nodes,
                                               Depth depth) {
  std::vector<std::future<absl::StatusOr<NodeDamage>>> answers;
  answers.reserve(nodes.size());
  for (const wal::NodeName& node : nodes) {
    answers.push_back(
        std::async(std::launch::async, [this, node, depth] { return Ask(node, depth); }));
  }
  std::vector<NodeDamage> reports;
  for (auto& answer : answers) {
    if (auto report = answer.get(); report.ok()) reports.push_back(*std::move(report));
  }
  return reports;
}

}  // namespace repotxn::cluster
