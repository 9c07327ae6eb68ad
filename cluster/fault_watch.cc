#include "cluster/fault_watch.h"

#include <algorithm>
#include <future>
#include <map>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "storage/log.h"
#include "txn/replica.h"

namespace repotxn::cluster {
namespace {

constexpr absl::string_view kFaultMethod = "node.fault";
constexpr absl::Duration kFaultAnswerTimeout = absl::Seconds(1);
constexpr int kFaultChecksPerLease = 4;
constexpr int kLeasesBetweenHandOvers = 10;

}  // namespace

FaultWatch::FaultWatch(txn::Store* store, wal::PeerLink* link, storage::Clock* clock,
                       absl::Duration lease)
    : store_(store), link_(link), clock_(clock), lease_(lease) {
  link_->Serve(
      kFaultMethod,
      [this](const wal::PeerRequest&, const wal::ByteSource&,
             const wal::ByteSink&) -> absl::StatusOr<std::string> { return LocalFault(); });
}

FaultWatch::~FaultWatch() { link_->Serve(kFaultMethod, nullptr); }

std::string FaultWatch::LocalFault() {
  if (const absl::Status ready = store_->Readiness(); !ready.ok())
    return absl::StrCat("cannot write: ", ready.message());
  if (store_->replica()->is_stalled()) return "cannot apply a committed entry";
  const int64_t set_aside = store_->Metrics().repositories_set_aside;
  return set_aside == 0 ? "" : absl::StrCat("has set aside ", set_aside, " of its repositories");
}

absl::StatusOr<std::string> FaultWatch::FaultOf(const wal::NodeName& node) {
  if (node == store_->replica()->log()->self()) return LocalFault();
  return link_->Call(node, kFaultMethod, "", {}, {}, kFaultAnswerTimeout);
}

std::vector<wal::NodeName> FaultWatch::Successors() {
  const absl::Duration now = clock_->Monotonic();
  if (now < next_check_) return {};
  next_check_ = now + lease_ / kFaultChecksPerLease;
  wal::SequencedReplicator* const log = store_->replica()->log();
  const auto record = log->record();
  const std::string fault = log->is_owner() ? LocalFault() : "";
  faulty_since_ = fault.empty() ? absl::InfiniteDuration() : std::min(faulty_since_, now);
  if (!record || now < faulty_since_ + lease_) return {};

  std::vector<wal::NodeName> successors;
  for (const wal::NodeName& node : record->replicas) {
    if (node == log->self() || record->IsDrained(node)) continue;
    if (const auto theirs = FaultOf(node); theirs.ok() && theirs->empty())
      successors.push_back(node);
  }
  if (!successors.empty()) {
    storage::LogWarning(
        absl::StrCat("handing the log over because this node ", absl::CHexEscape(fault)));
  }
  return successors;
}

void FaultWatch::NoteHandOver() {
  faulty_since_ = absl::InfiniteDuration();
  next_check_ = clock_->Monotonic() + kLeasesBetweenHandOvers * lease_;
}

std::vector<std::string> FaultWatch::Risks() {
  const auto record = store_->replica()->log()->record();
  if (!record) return {};
  std::map<wal::NodeName, std::future<std::string>> answers;
  for (const wal::NodeName& node : record->replicas) {
    answers[node] =
        std::async(std::launch::async, [this, node] { return FaultOf(node).value_or(""); });
  }
  std::vector<std::string> risks;
  for (auto& [node, answer] : answers) {
    const std::string fault = answer.get();
    if (!fault.empty())
      risks.push_back(absl::StrCat("node ", node.text(), " ", absl::CHexEscape(fault)));
  }
  return risks;
}

}  // namespace repotxn::cluster
