#include "fuzz/scenario/run/follower_run.h"

#include <array>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "fuzz/scenario/check/observer.h"
#include "fuzz/scenario/run/scheduler.h"
#include "fuzz/scenario/run/session.h"
#include "services/replica/replica_engine.h"
#include "storage/status_macros.h"
#include "tests/support/memory_peer_link.h"
#include "tests/support/memory_sequencer.h"
#include "tests/support/seeded_random.h"
#include "txn/state/store_root.h"

namespace repotxn::scenario {
namespace {

class FollowerRun {
 public:
  explicit FollowerRun(std::ostream* trace) : recorder_(trace) {}

  std::optional<Finding> Run(const Scenario& scenario, const txn::StoreOptions& options) {
    recorder_.Require(Found(NeedsGit(scenario), options), "founding the cluster", 0);
    for (const Step& step : scenario) {
      if (recorder_.finding()) break;
      recorder_.Print(step, Perform(step));
      recorder_.Require(Follow(), "following", step.line);
      for (Node& node : nodes_) {
        recorder_.Require(CheckDirectoriesAreSound(node.disk.files(), {}),
                          absl::StrCat("the directory check of the ", node.name), step.line);
      }
      follower().session->readers().CheckPacks(step.line);
    }
    std::optional<Finding> finding = recorder_.finding();
    if (finding) finding->detail += " (with a follower)";
    return finding;
  }

 private:
  struct Node {
    const char* name;
    testing::SeededRandom random;
    Disk disk = {};
    std::unique_ptr<wal::Sequencer> sequencer = nullptr;
    std::unique_ptr<wal::PeerLink> link = nullptr;
    txn::Replication replication = {};
    std::unique_ptr<txn::Store> store = nullptr;
    std::optional<Session> session = {};
  };

  Node& owner() { return nodes_[0]; }
  Node& follower() { return nodes_[1]; }

  absl::Status Found(bool for_git, const txn::StoreOptions& options) {
    for (Node& node : nodes_) {
      const wal::NodeName name = *wal::NodeName::Parse(node.name);
      REPOTXN_ASSIGN_OR_RETURN(node.disk, Disk::Make(for_git));
      node.sequencer = engine_.Connect(node.name);
      node.link = network_.Connect(name);
      node.replication = {*StoreId::FromHex(std::string(32, 'a')), name, node.sequencer.get(),
                          node.link.get()};
      txn::Environment environment{&node.disk.files(), &recorder_, &node.random, &node.replication};
      environment.open_metadata = [&node] { return node.disk.metadata().Open(); };
      REPOTXN_ASSIGN_OR_RETURN(node.store, txn::Store::Open(environment, options));
      node.session.emplace(node.store.get(), &node.disk, &recorder_, &ids_, &consumer_);
    }
    txn::ReplicaEngine& replica = *txn::ReplicaEngine::Of(owner().store.get());
    REPOTXN_RETURN_IF_ERROR(replica.Found({owner().replication.self, follower().replication.self}));
    REPOTXN_RETURN_IF_ERROR(replica.TakeOver());
    return Follow();
  }

  absl::Status Follow() {
    while (true) {
      REPOTXN_ASSIGN_OR_RETURN(const int applied,
                               txn::ReplicaEngine::Of(follower().store.get())->Follow());
      if (applied == 0) return absl::OkStatus();
    }
  }

  std::string Perform(Step step) {
    using enum Verb;
    switch (step.verb) {
      case kClock:
        if (absl::Duration time; absl::ParseDuration(step.arguments[0], &time))
          recorder_.Advance(time);
        return "ok";
      case kRelease:
        follower().session->readers().Drop(step.line);
        return "ok";
      case kBackground:
      case kMaterialize:
      case kCheckpoint:
        owner().session->Perform(step);
        recorder_.Require(Follow(), "following", step.line);
        [[fallthrough]];
      case kHold:
      case kReadSnapshot:
      case kPin:
        return follower().session->Perform(step);
      case kCommitAsync:
        step.verb = kCommit;
        [[fallthrough]];
      case kCommit:
      case kAbort:
        return owner().session->Perform(step);
      default:
        // Any call begins a transaction.
        return InfoOf(step.verb).is_call() ? owner().session->Perform(step) : kSkipped;
    }
  }

  Scheduler scheduler_;  // The steps expect one, though none of them pauses.
  Recorder recorder_;
  NamedIds ids_;
  Consumer consumer_;
  testing::MemoryEngine engine_{testing::MemoryEngine::Waiting::kNever};
  testing::MemoryNetwork network_;
  std::array<Node, 2> nodes_ = {Node{"owner", testing::SeededRandom(1)},
                                Node{"follower", testing::SeededRandom(2)}};
};

}  // namespace

std::optional<Finding> RunWithFollower(const Scenario& scenario, const txn::StoreOptions& options,
                                       std::ostream* trace) {
  if (trace != nullptr) *trace << "with a follower:\n";
  return FollowerRun(trace).Run(scenario, options);
}

}  // namespace repotxn::scenario
