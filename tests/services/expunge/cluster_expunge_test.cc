#include <string>

#include "absl/strings/match.h"
#include "services/expunge.h"
#include "tests/txn/replicas.h"
#include "txn/repository_objects.h"

namespace repotxn::testing {
namespace {

// The search of a log file cannot recognize every copy of an object, so each run has to replace the
// files that every node had when it began. A key's value stands for such a copy.
TEST(ClusterExpungeTest, RenewsTheLogOfANodeThatWasCutOffAtFirst) {
  Replicas nodes(3);
  ASSERT_OK(nodes.Found());
  nodes.Create(0, "r");
  const auto expunge = [&] {
    txn::ExpungeOptions options{.wait = absl::ZeroDuration()};
    options.progress = [&](const storage::Progress& progress) {
      if (!absl::StartsWith(progress.step, "deleting")) return;
      nodes.network().Heal(nodes.names()[0], nodes.names()[2]);
      EXPECT_OK(nodes.FollowAll());
    };
    const auto report = nodes.world(0).store().expunger()->Expunge(
        *txn::RepositoryPath::Parse("r"), {*ObjectId::FromHex(std::string(40, '7'))}, options);
    EXPECT_OK(report);
    return report.ok() && report->is_gone;
  };
  const auto log_has_value = [&] {
    storage::FileSystem& fs = nodes.world(2).fs();
    return std::ranges::any_of(fs.List(txn::layout::Log()).value(), [&](const auto& file) {
      return absl::StrContains(storage::ReadFile(fs, txn::layout::Log() / file.name).value(),
                               "a-long-secret");
    });
  };
  ASSERT_TRUE(expunge());
  const txn::CommitResult put = nodes.world(0).store().Run({}, [](txn::Transaction& txn) {
    return txn.PutKey(txn::KeySpace::OfPartition(0), "k", "a-long-secret");
  });
  ASSERT_OK(put.status);
  ASSERT_OK(nodes.FollowAll());
  // A follower writes its log in batches.
  ASSERT_OK(nodes.world(2).store().Checkpoint());
  ASSERT_TRUE(log_has_value());
  nodes.network().Cut(nodes.names()[0], nodes.names()[2]);

  EXPECT_TRUE(expunge());
  EXPECT_FALSE(log_has_value());
}

TEST(ClusterExpungeTest, DeletesTheJournalThatHasARefusedPush) {
  Replicas nodes(3);
  ASSERT_OK(nodes.Found());
  const RepositoryId id = nodes.world(0).Create("r");
  ObjectId secret;
  // The first commit of a pack lets the cluster keep journals, and the second one loses to it.
  {
    const auto first = nodes.world(0).Begin(), second = nodes.world(0).Begin();
    for (txn::Transaction* const txn : {first.get(), second.get()}) {
      ASSERT_OK_AND_ASSIGN(secret, txn->Objects(id).value()->WriteBlob(txn->id().ToHex()));
      ASSERT_OK(txn->UpdateRef(id, {.name = Ref("refs/tags/t"),
                                    .expected = refs::RefValue::Absent(),
                                    .value = refs::RefValue::Object(secret)}));
      ASSERT_EQ(txn->Commit().committed(), txn == first.get());
    }
  }
  const auto journal = [&](size_t node) {
    return storage::ReadFile(nodes.world(node).fs(), txn::layout::Payload() / "journal-1");
  };
  for (size_t i = 0; i < 3; ++i) ASSERT_TRUE(absl::StrContains(journal(i).value(), secret.bytes()));
  txn::ExpungeOptions options{.wait = absl::ZeroDuration()};
  options.progress = [&](const storage::Progress&) { EXPECT_OK(nodes.FollowAll()); };

  ASSERT_OK_AND_ASSIGN(const auto report,
                       nodes.world(0).store().expunger()->Expunge(Path("r"), {secret}, options));

  EXPECT_TRUE(report.is_gone);
  for (size_t i = 0; i < 3; ++i) EXPECT_THAT(journal(i), StatusIs(absl::StatusCode::kNotFound));
}

}  // namespace
}  // namespace repotxn::testing
