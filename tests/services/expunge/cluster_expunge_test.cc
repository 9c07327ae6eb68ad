#include <string>

#include "absl/strings/match.h"
#include "services/expunge.h"
#include "tests/txn/replicas.h"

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

}  // namespace
}  // namespace repotxn::testing
