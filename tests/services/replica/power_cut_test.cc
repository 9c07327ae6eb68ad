// Cuts the power of all nodes at once, before each change to any of their disks, under small
// pushes.
#include <array>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "services/replica/level_agreement.h"
#include "storage/base/check.h"
#include "tests/support/sampling.h"
#include "tests/txn/replicas.h"
#include "txn/repository_objects.h"

namespace repotxn::testing {
namespace {

class PushedCluster {
 public:
  // It has the level of the journal, and no higher one. If it `is_old`, a push has to raise it.
  explicit PushedCluster(bool is_old = false) {
    nodes.TakeNoCompactFormat();
    if (is_old) nodes.KeepNoInventories();
    EXPECT_OK(nodes.Found());
    id_ = nodes.world(0).Create("r");
    if (!is_old) return;
    nodes.world(0).Drop();
    nodes.KeepInventories();
    EXPECT_OK(nodes.Open(0));
    EXPECT_OK(nodes.replica(0).TakeOver());
  }

  // Commits a pack with one blob, and a tag for it.
  bool Push() {
    const std::string name = absl::StrCat("push-", ++pushes_);
    const auto result = nodes.world(0).store().Run({}, [&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId blob, txn.Objects(id_).value()->WriteBlob(name));
      return txn.UpdateRef(
          id_, {.name = Ref("refs/tags/" + name), .value = refs::RefValue::Object(blob)});
    });
    if (result.committed()) acknowledged_.push_back(name);
    return result.committed();
  }

  // The node gets no help from the others, so its own disk must have all that it has acknowledged.
  absl::Status CheckAlone(size_t node) {
    REPOTXN_RETURN_IF_ERROR(nodes.Open(node));
    absl::Status checked = nodes.Follow(node);
    if (checked.ok()) checked = ReadPushes(node);
    nodes.Crash(node);
    return checked;
  }

  bool HasJournal(size_t node) {
    return nodes.world(node).fs().Stat(txn::layout::Payload() / "journal-1").ok();
  }

  Replicas nodes{3};

 private:
  absl::Status ReadPushes(size_t node) {
    const auto txn = nodes.world(node).Begin();
    REPOTXN_ASSIGN_OR_RETURN(auto* const objects, txn->Objects(id_));
    for (const std::string& name : acknowledged_) {
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId blob, objects->Resolve(name));
      REPOTXN_ASSIGN_OR_RETURN(const std::string content, objects->ReadBlob(blob));
      if (content != name) return absl::DataLossError(name);
    }
    return absl::OkStatus();
  }

  RepositoryId id_;
  int pushes_ = 0;
  std::vector<std::string> acknowledged_;
};

// Returns false if the pushes end before `step`. The power is then cut after them.
bool CutPowerAt(uint64_t step) {
  PushedCluster cluster;
  Replicas& nodes = cluster.nodes;
  EXPECT_TRUE(cluster.Push());  // It begins the journals.
  std::array<std::unique_ptr<MemoryFileSystem>, 3> disks;
  const auto cut = [&] {
    for (size_t i = 0; i < disks.size(); ++i) {
      const bool keeps_some = (step + i) % 3 != 0;
      disks[i] = nodes.world(i).fs().CrashClone(
          {keeps_some ? CrashSurvival::kRandom : CrashSurvival::kNothing, step});
      // This thread may hold a mutex that ranks with the engine's.
      std::thread([&] { nodes.engine().CutOff(Node(i).text()); }).join();
    }
  };
  uint64_t steps = 0;
  for (size_t i = 0; i < disks.size(); ++i) {
    nodes.world(i).fs().SetMutationHook(
        [&](int64_t, absl::string_view, const storage::StorePath& path) {
          if (!path.IsWithin(txn::layout::Metadata()) && steps++ == step) cut();
        });
  }
  // Node 1 applies the entries, and node 2 takes a checkpoint without having heard of them.
  const bool has_run =
      cluster.Push() && nodes.Follow(1).ok() && nodes.world(2).store().Checkpoint().ok() &&
      nodes.world(0).store().RunBackgroundWork().ok() && cluster.Push() && nodes.Follow(1).ok();
  const bool was_cut = steps > step;
  EXPECT_TRUE(was_cut || (has_run && cluster.HasJournal(0) && cluster.HasJournal(1) &&
                          !cluster.HasJournal(2)));
  if (!was_cut) cut();
  for (size_t i = 0; i < disks.size(); ++i) {
    nodes.world(i).fs().SetMutationHook(nullptr);
    nodes.UseDisk(i, std::move(disks[i]));
  }
  for (size_t i = 0; i < disks.size(); ++i)
    EXPECT_OK(cluster.CheckAlone(i)) << "step " << step << ", node " << i;
  return was_cut;
}

TEST(PowerCutTest, LosesNoAcknowledgedPush) {
  uint64_t step = 0;
  while (CutPowerAt(step) && !HasFailure()) step += static_cast<uint64_t>(SampleStride());
  EXPECT_GT(step, 50U);
}

TEST(PowerCutTest, NoticesAJournalThatIsNotSynced) {
  PushedCluster cluster;
  ASSERT_TRUE(cluster.Push());
  {
    const PlantedBug bug("wal.acknowledge_payload_before_sync");
    ASSERT_TRUE(cluster.Push());
  }
  for (size_t i = 0; i < 3; ++i) cluster.nodes.Crash(i);

  for (size_t i = 0; i < 3; ++i) EXPECT_FALSE(cluster.CheckAlone(i).ok());
}

TEST(PowerCutTest, RefusesAPushThatTheOwnerOrAMajorityFailsToSync) {
  PushedCluster cluster;
  ASSERT_TRUE(cluster.Push());
  for (const auto& failing : std::vector<std::vector<size_t>>{{0}, {1, 2}}) {
    for (const size_t node : failing) {
      cluster.nodes.faulty(node).AddRule({.operation = FileOperation::kSync,
                                          .path_prefix = "payload/journal",
                                          .status = absl::UnavailableError("injected"),
                                          .later_syncs_lie = true});
    }
    EXPECT_FALSE(cluster.Push());
    EXPECT_TRUE(cluster.Push());
  }
  for (size_t i = 0; i < 3; ++i) cluster.nodes.Crash(i);

  for (size_t i = 0; i < 3; ++i) EXPECT_OK(cluster.CheckAlone(i));
}

TEST(PowerCutTest, NoNodeHasAJournalUntilAllReadOne) {
  PushedCluster cluster(/*is_old=*/true);
  for (const std::string level : {"5", "6"}) {
    cluster.nodes.link(2)->Serve(txn::kNewestLevelMethod,
                                 [level](const auto&, const auto&, const auto&) {
                                   return absl::StatusOr<std::string>(level);
                                 });
    cluster.nodes.world(0).clock().Advance(absl::Minutes(1));

    ASSERT_TRUE(cluster.Push());
    ASSERT_TRUE(cluster.Push());

    for (size_t i = 0; i < 3; ++i) EXPECT_EQ(cluster.HasJournal(i), level == "6");
  }
}

TEST(PowerCutTest, NoNodeHasAJournalWhileAListedReaderIsAway) {
  PushedCluster cluster(/*is_old=*/true);
  Replicas& nodes = cluster.nodes;
  const size_t reader = nodes.Grow();
  ASSERT_OK(nodes.Open(reader));
  ASSERT_OK(nodes.replica(reader).log()->ReportPosition({}));
  nodes.Crash(reader);

  for (const bool is_back : {false, true}) {
    if (is_back) {
      ASSERT_OK(nodes.Open(reader));
    }
    nodes.world(0).clock().Advance(absl::Minutes(1));

    ASSERT_TRUE(cluster.Push());
    ASSERT_TRUE(cluster.Push());

    for (size_t i = 0; i < 3; ++i) EXPECT_EQ(cluster.HasJournal(i), is_back);
  }
}

}  // namespace
}  // namespace repotxn::testing
