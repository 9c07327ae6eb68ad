#include "server/daemon/cluster/hook_agreement.h"

#include <algorithm>
#include <future>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cluster/base/node_report.h"
#include "cluster/base/timeouts.h"
#include "cluster/peers/grpc_peer_link.h"
#include "cluster/peers/member_directory.h"
#include "services/replica/replica_engine.h"
#include "storage/base/thread.h"
#include "storage/log.h"
#include "storage/os/host_paths.h"

namespace repotxn::daemon {
namespace {

constexpr absl::Duration kHooksPeriod = absl::Milliseconds(500);

// A member that is down keeps its vote. If it has not answered since this node started, and its
// vote would decide, pushes are refused until it answers or the others agree.
size_t MajorityOf(const HookVotes& votes) {
  return (votes.digests.size() + votes.unknown + votes.abstaining) / 2 + 1;
}

bool HasHeardMajority(const HookVotes& votes) {
  return votes.digests.size() + votes.abstaining >= MajorityOf(votes);
}

}  // namespace

std::vector<wal::NodeName> OutvotedBy(const HookVotes& votes, const std::string& own) {
  std::map<std::string, std::vector<wal::NodeName>> holders;
  for (const auto& [node, digest] : votes.digests) holders[digest].push_back(node);
  const size_t majority = MajorityOf(votes);
  if (holders[own].size() >= majority) return {};
  holders.erase(own);
  for (const auto& [digest, nodes] : holders) {
    const size_t most = nodes.size() + (digest.empty() ? 0 : votes.unknown);
    if (own.empty() || most >= majority) return nodes;
  }
  return {};
}

HookAgreement::HookAgreement(cluster::Node* node, const std::string& directory)
    : node_(node),
      digest_(directory.empty() ? "" : storage::AbsoluteHostPath(directory).value_or(directory),
              storage::Clock::System()) {
  node_->link()->Serve(
      kHooksMethod, [this](const wal::PeerRequest&, const wal::ByteSource&, const wal::ByteSink&) {
        return absl::StatusOr<std::string>(digest_.Get());
      });
  worker_.StartAtOpening([this] {
    std::string declared;
    do {
      std::string fault = Judge();
      if (fault == declared) continue;
      fault.empty() ? storage::LogInfo("this node takes pushes again: its hooks agree")
                    : storage::LogWarning(absl::StrCat("this node ", fault));
      declared = fault;
      node_->DeclareFault(std::move(fault));
    } while (worker_.Wait(kHooksPeriod));
  });
}

HookAgreement::~HookAgreement() { Stop(); }

void HookAgreement::Stop() {
  worker_.Stop();
  node_->link()->Serve(kHooksMethod, nullptr);
}

absl::Status HookAgreement::Check() {
  const std::string own = digest_.Get();
  const HookVotes votes = Count(own);
  if (HasHeardMajority(votes) && OutvotedBy(votes, own).empty()) return absl::OkStatus();
  std::string fault = Judge();
  if (fault.empty() && HasHeardMajority(Count(own))) return absl::OkStatus();
  if (fault.empty()) fault = "takes no pushes until a majority of the members has told its hooks";
  worker_.Wake();
  return absl::UnavailableError(absl::StrCat("node ", node_->options().self.text(), " ", fault));
}

std::vector<wal::NodeName> HookAgreement::Members() const {
  const auto record = txn::ReplicaEngine::Of(node_->store())->log()->record();
  return record ? record->replicas : node_->options().names();
}

void HookAgreement::AskOthers() {
  std::map<wal::NodeName, std::future<absl::StatusOr<std::string>>> calls;
  for (const wal::NodeName& member : Members()) {
    if (member.plain() == node_->options().self) continue;
    calls[member.plain()] = storage::StartOrDefer([this, member] {
      return node_->link()->Call(member, kHooksMethod, "", {}, {}, cluster::kRoundTripTimeout);
    });
  }
  for (auto& [member, call] : calls) {
    const absl::StatusOr<std::string> answer = call.get();
    const storage::MutexLock lock(&mutex_);
    if (answer.ok()) {
      answers_[member] = *answer;
    } else if (absl::IsUnimplemented(answer.status())) {
      answers_[member] = std::nullopt;
    } else if (!answers_[member]) {
      // A node that is down or starting keeps its digest. One that had none may come back with any.
      answers_.erase(member);
    }
  }
}

HookVotes HookAgreement::Count(const std::string& own) {
  const std::vector<wal::NodeName> members = Members();
  HookVotes votes;
  const storage::MutexLock lock(&mutex_);
  answers_[node_->options().self] = own;
  for (const wal::NodeName& member : members) {
    const auto answer = answers_.find(member.plain());
    if (answer == answers_.end()) {
      ++votes.unknown;
    } else if (!answer->second) {
      ++votes.abstaining;
    } else {
      votes.digests[member.plain()] = *answer->second;
    }
  }
  return votes;
}

std::string HookAgreement::Judge() {
  AskOthers();
  const std::string own = digest_.Get();
  node_->DeclareSetting("hooks", absl::StrCat(cluster::kHiddenSetting, own));
  const std::vector<wal::NodeName> others = OutvotedBy(Count(own), own);
  if (others.empty()) return "";
  return absl::StrCat("takes no pushes, because its hooks differ from those of ",
                      cluster::PlainNames(others),
                      ": give every member a --hooks-directory with the same hooks");
}

}  // namespace repotxn::daemon
