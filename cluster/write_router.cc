#include "cluster/write_router.h"

#include <algorithm>
#include <optional>

#include "absl/cleanup/cleanup.h"
#include "storage/clock.h"
#include "storage/status_macros.h"
#include "wal/replicated/replica_proposals.h"

namespace repotxn::cluster {
namespace {

constexpr absl::Duration kReconnectPause = absl::Milliseconds(100);

std::optional<NodeAddresses> LookUpAddresses(Members& members, const wal::NodeName& node) {
  std::optional<NodeAddresses> known = members.AddressesOf(node);
  if (!known && members.Learn().ok()) known = members.AddressesOf(node);
  return known;
}

}  // namespace

absl::Status WriteRouter::Write(Serve serve, Forward forward) {
  if (!node_->is_member()) {
    return absl::FailedPreconditionError("this node is not a cluster member; use another node");
  }
  gate_.Enter();
  storage::Clock* const clock = storage::Clock::System();
  const absl::Duration entered = clock->Monotonic();
  const auto leave = absl::MakeCleanup([&] { gate_.Leave(clock->Monotonic() - entered); });
  return RunOnOwner(serve, forward);
}

absl::Status WriteRouter::RunOnOwner(Serve serve, Forward forward) {
  storage::Clock* const clock = storage::Clock::System();
  const absl::Duration deadline = clock->Monotonic() + node_->FailOverTime();
  while (true) {
    const absl::Duration left = deadline - clock->Monotonic();
    const wal::NodeName owner = node_->AwaitOwner(left);
    if (owner.IsNone()) break;
    if (owner == node_->members()->self()) {
      serve();
      return absl::OkStatus();
    }
    const std::optional<NodeAddresses> addresses = LookUpAddresses(*node_->members(), owner);
    if (!addresses) break;
    const ForwardResult result = forward({owner, addresses->url});
    if (result == ForwardResult::kSent) return absl::OkStatus();
    if (result == ForwardResult::kGiveUp || left <= absl::ZeroDuration()) break;
    // Keep the wait short, since the same owner may come back.
    node_->AwaitOtherOwner(owner, std::min(left, kReconnectPause));
  }
  return absl::UnavailableError("the cluster has no reachable owner; try again");
}

absl::StatusOr<Handover> WriteRouter::HandOver(const wal::NodeName& to,
                                               absl::Duration drain_timeout) {
  if (!node_->is_owner()) {
    return absl::UnavailableError("cannot hand over: this node is not the owner");
  }
  wal::NodeName member;
  if (!to.IsNone()) {
    REPOTXN_ASSIGN_OR_RETURN(member, node_->members()->Find(to));
  }
  REPOTXN_ASSIGN_OR_RETURN(const wal::NodeName successor, node_->AwaitSuccessor(member));
  if (!gate_.Close(drain_timeout)) {
    return absl::UnavailableError(
        "cannot hand over: a write, such as a large upload, or another handover is still under "
        "way; try again later");
  }
  const absl::Status transferred = node_->Transfer(successor);
  const absl::Duration pause = gate_.Open();
  REPOTXN_RETURN_IF_ERROR(transferred);
  return Handover{successor, pause};
}

absl::Status WriteRouter::HandOverToDepart(Departure departure) {
  std::optional<wal::ReplicaRecord> record = node_->store()->replica()->log()->record();
  if (!record) return absl::UnavailableError("ownership has just changed");
  // Check the change as the next owner will see it.
  record->owner = {};
  const wal::NodeName& self = node_->members()->self();
  absl::Status allowed = departure == Departure::kDrain
                             ? wal::DrainedRecord(*record, self, true).status()
                             : wal::ChangedRecord(*record, {{}, self}).status();
  if (!allowed.ok() && !absl::IsAlreadyExists(allowed)) return allowed;
  return HandOver().status();
}

absl::Status WriteRouter::HandOverToStop(absl::Duration drain_timeout) {
  if (!node_->is_owner()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const wal::NodeName successor, node_->AwaitSuccessor(wal::NodeName()));
  const bool is_closed = gate_.Close(drain_timeout);
  absl::Status transferred = node_->Transfer(successor);
  if (is_closed) gate_.Open();
  return transferred;
}

}  // namespace repotxn::cluster
