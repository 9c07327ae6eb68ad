#include "cluster/write_router.h"

#include <algorithm>
#include <atomic>
#include <optional>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/cord.h"
#include "cluster/node/node_parts.h"
#include "cluster/node/write_drain.h"
#include "cluster/node/write_gate.h"
#include "services/replica/replica_engine.h"
#include "storage/base/unknown_outcome.h"
#include "storage/clock.h"
#include "storage/status_macros.h"
#include "wal/replicated/replica_proposals.h"

namespace repotxn::cluster {
namespace {

constexpr absl::Duration kReconnectPause = absl::Milliseconds(100);
// How long the gate is tried at a time: short writes drain within it.
constexpr absl::Duration kGatePatience = absl::Milliseconds(1250);
constexpr absl::string_view kFailedTransferMark = "repotxn/failed_transfer";

absl::Status NotTheOwner() {
  return absl::UnavailableError("cannot hand over: this node is not the owner");
}

// A KeepWaiting that gives up after `timeout`.
auto WaitAtMost(absl::Duration timeout) {
  storage::Clock* const clock = storage::Clock::System();
  return [clock, deadline = clock->Monotonic() + timeout] {
    if (clock->Monotonic() < deadline) return absl::OkStatus();
    return absl::UnavailableError(
        "cannot hand over: a write, such as a large upload, or another handover is still under "
        "way; try again later");
  };
}

std::optional<NodeAddresses> LookUpAddresses(MemberDirectory& members, const wal::NodeName& node) {
  std::optional<NodeAddresses> known = members.AddressesOf(node);
  if (!known && members.Learn().ok()) known = members.AddressesOf(node);
  return known;
}

}  // namespace

struct WriteRouter::Writes {
  WriteDrain drain;
  WriteGate gate;
  std::atomic<bool> is_stopping{false};
};

WriteRouter::WriteRouter(Node* node) : node_(node), writes_(std::make_unique<Writes>()) {}

WriteRouter::~WriteRouter() = default;

bool WriteRouter::is_handing_over() const { return writes_->drain.is_running(); }

absl::Status WriteRouter::Write(Serve serve, Forward forward) { return Write("", serve, forward); }

absl::Status WriteRouter::Write(absl::string_view key, Serve serve, Forward forward) {
  if (!node_->is_member() && !node_->is_reader()) {
    return absl::FailedPreconditionError("this node is not a cluster member; use another node");
  }
  const uint64_t ticket = writes_->drain.Enter(key);
  writes_->gate.Enter();
  storage::Clock* const clock = storage::Clock::System();
  const absl::Duration entered = clock->Monotonic();
  const auto leave = absl::MakeCleanup([&] {
    writes_->drain.Leave(ticket);
    writes_->gate.Leave(clock->Monotonic() - entered);
  });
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
    const std::optional<NodeAddresses> addresses = LookUpAddresses(*DirectoryOf(node_), owner);
    if (!addresses) break;
    const ForwardResult result = forward({owner, addresses->url});
    if (result == ForwardResult::kSent) return absl::OkStatus();
    if (result == ForwardResult::kGiveUp || left <= absl::ZeroDuration()) break;
    // Keep the wait short, since the same owner may come back.
    node_->AwaitOtherOwner(owner, std::min(left, kReconnectPause));
  }
  return absl::UnavailableError("the cluster has no reachable owner; try again");
}

absl::StatusOr<wal::NodeName> WriteRouter::ChooseSuccessor(const wal::NodeName& to) {
  if (to.IsNone()) return node_->AwaitSuccessor(to);
  REPOTXN_ASSIGN_OR_RETURN(const wal::NodeName member, node_->members()->Find(to));
  const auto record = txn::ReplicaEngine::Of(node_->store())->log()->record();
  if (record && record->IsDrained(member)) {
    return absl::FailedPreconditionError("target replica is drained");
  }
  return node_->AwaitSuccessor(member);
}

absl::StatusOr<Handover> WriteRouter::Drain(
    absl::FunctionRef<absl::StatusOr<wal::NodeName>()> choose, KeepWaiting keep_waiting,
    absl::Duration patience) {
  if (!node_->is_owner()) return NotTheOwner();
  REPOTXN_ASSIGN_OR_RETURN(wal::NodeName successor, choose());
  if (successor == node_->members()->self()) {
    REPOTXN_RETURN_IF_ERROR(node_->store()->ReadBarrier().status());
    return Handover{successor, absl::ZeroDuration()};
  }

  bool has_waited = false;
  const auto may_go_on = [&]() -> absl::Status {
    has_waited = true;
    if (writes_->is_stopping.load())
      return absl::UnavailableError("cannot hand over: the node is stopping");
    return node_->is_owner() ? keep_waiting() : NotTheOwner();
  };
  absl::Status transferred;
  absl::Duration pause;
  const auto attempt = [&]() {
    if (std::exchange(has_waited, false)) {
      const absl::StatusOr<wal::NodeName> chosen = node_->is_owner() ? choose() : NotTheOwner();
      transferred = chosen.status();
      if (!chosen.ok()) return true;
      successor = *chosen;
    }
    if (!writes_->gate.Close(patience)) return false;
    transferred = NotTheOwner();
    if (node_->is_owner()) {
      transferred = node_->Transfer(successor);
      // A successor that has fallen behind is refused before the log is released.
      if (!absl::IsUnavailable(transferred) || storage::HasUnknownOutcome(transferred)) {
        transferred.SetPayload(kFailedTransferMark, absl::Cord());  // No effect on OK.
      }
    }
    pause = writes_->drain.longest_hold();
    pause += writes_->gate.Open();
    return true;
  };
  REPOTXN_RETURN_IF_ERROR(writes_->drain.Run(may_go_on, attempt));
  REPOTXN_RETURN_IF_ERROR(transferred);
  return Handover{successor, pause};
}

absl::StatusOr<Handover> WriteRouter::HandOver(const wal::NodeName& to,
                                               absl::Duration drain_timeout) {
  return Drain([&] { return ChooseSuccessor(to); }, WaitAtMost(drain_timeout), drain_timeout);
}

absl::StatusOr<Handover> WriteRouter::HandOverWhenIdle(const wal::NodeName& to,
                                                       KeepWaiting keep_waiting) {
  return Drain([&] { return ChooseSuccessor(to); }, keep_waiting, kGatePatience);
}

bool WriteRouter::IsFailedTransfer(const absl::Status& handover) {
  return handover.GetPayload(kFailedTransferMark).has_value();
}

absl::Status WriteRouter::HandOverToDepart(Departure departure) {
  return HandOverToDepart(departure, WaitAtMost(kDrainTimeout));
}

absl::Status WriteRouter::HandOverToDepart(Departure departure, KeepWaiting keep_waiting) {
  const auto choose = [&]() -> absl::StatusOr<wal::NodeName> {
    std::optional<wal::ReplicaRecord> record =
        txn::ReplicaEngine::Of(node_->store())->log()->record();
    if (!record) return absl::UnavailableError("ownership has just changed");
    // Check the change as the next owner will see it.
    record->owner = {};
    const wal::NodeName& self = node_->members()->self();
    absl::Status allowed = departure == Departure::kDrain
                               ? wal::DrainedRecord(*record, self, true).status()
                               : wal::ChangedRecord(*record, {{}, self}).status();
    if (!allowed.ok() && !absl::IsAlreadyExists(allowed)) return allowed;
    return ChooseSuccessor({});
  };
  return Drain(choose, keep_waiting, kGatePatience).status();
}

absl::Status WriteRouter::HandOverToStop(absl::Duration drain_timeout) {
  writes_->is_stopping.store(true);
  const auto end = absl::MakeCleanup([this] { writes_->is_stopping.store(false); });
  writes_->drain.Interrupt();
  if (!node_->is_owner()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const wal::NodeName successor, node_->AwaitSuccessor(wal::NodeName()));
  const bool is_closed = writes_->gate.Close(drain_timeout);
  absl::Status transferred = node_->Transfer(successor);
  if (is_closed) writes_->gate.Open();
  return transferred;
}

}  // namespace repotxn::cluster
