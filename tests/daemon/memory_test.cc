// What the daemon remembers between requests: recent changes and pinned snapshots; and its counters.
#include <memory>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "protocol/fetch/pinned_snapshots.h"
#include "protocol/push/recent_changes.h"
#include "server/daemon/base/metrics.h"
#include "storage/base/time_histogram.h"
#include "tests/support/scripted_clock.h"

namespace repotxn::daemon {
namespace {

using protocol::PinnedSnapshots;
using protocol::RecentChanges;

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Not;

ObjectId Oid(char digit) { return *ObjectId::FromHex(std::string(40, digit)); }
RepositoryId Repository(char digit) { return *RepositoryId::FromHex(std::string(32, digit)); }
TransactionId Txn(char digit) { return *TransactionId::FromHex(std::string(32, digit)); }

// Goal: a loser is told who gave the ref the value it found, or nothing; never somebody else.
TEST(RecentChangesTest, NamesTheTransactionThatMadeTheValue) {
  RecentChanges changes;
  changes.Note(Repository('a'), "refs/heads/x", Oid('1'), {Txn('1'), wal::Lsn(5)});
  changes.Note(Repository('a'), "refs/heads/x", Oid('2'), {Txn('2'), wal::Lsn(6)});

  EXPECT_EQ(changes.Find(Repository('a'), "refs/heads/x", Oid('1'))->transaction_id, Txn('1'));
  EXPECT_EQ(changes.Find(Repository('a'), "refs/heads/x", Oid('2'))->lsn, wal::Lsn(6));
  EXPECT_FALSE(changes.Find(Repository('b'), "refs/heads/x", Oid('1')).has_value());
  EXPECT_FALSE(changes.Find(Repository('a'), "refs/heads/y", Oid('1')).has_value());
  EXPECT_FALSE(changes.Find(Repository('a'), "refs/heads/x", Oid('3')).has_value());
}

TEST(RecentChangesTest, KeepsTheNewerOfTwoAndForgetsTheOldestBeyondItsBound) {
  RecentChanges changes(/*entries_max=*/2);
  changes.Note(Repository('a'), "x", Oid('1'), {Txn('1'), wal::Lsn(5)});
  changes.Note(Repository('a'), "x", Oid('1'), {Txn('2'), wal::Lsn(0)});
  EXPECT_EQ(changes.Find(Repository('a'), "x", Oid('1'))->transaction_id, Txn('1'));

  changes.Note(Repository('a'), "x", Oid('2'), {Txn('3'), wal::Lsn(6)});
  changes.Note(Repository('a'), "x", Oid('3'), {Txn('4'), wal::Lsn(7)});
  EXPECT_FALSE(changes.Find(Repository('a'), "x", Oid('1')).has_value());
  EXPECT_TRUE(changes.Find(Repository('a'), "x", Oid('3')).has_value());
}

class FakeSnapshot final : public txn::SnapshotDirectory {
 public:
  const std::string& absolute_path() const override { return path_; }
  const storage::StorePath& path() const override { return store_path_; }
  wal::Lsn lsn() const override { return wal::Lsn(1); }
  ObjectFormat format() const override { return ObjectFormat::kSha1; }
  std::vector<std::string> GitSettings() const override { return {}; }

 private:
  std::string path_;
  storage::StorePath store_path_;
};

// Goal: what was shown stays as long as promised, and not longer. Fails when a pin outlives its
// time or its bound (disk that never comes free), or goes early (a fetch that fails).
class PinnedSnapshotsTest : public ::testing::Test {
 protected:
  testing::ScriptedClock clock_;
  std::shared_ptr<FakeSnapshot> first_ = std::make_shared<FakeSnapshot>();
  std::shared_ptr<FakeSnapshot> second_ = std::make_shared<FakeSnapshot>();
  std::shared_ptr<FakeSnapshot> third_ = std::make_shared<FakeSnapshot>();
};

TEST_F(PinnedSnapshotsTest, GivesTheYoungestOfARepositoryFirstUntilTheirTimeIsOver) {
  PinnedSnapshots pins(&clock_, absl::Seconds(60), 10);
  pins.Pin("a", first_);
  clock_.Advance(absl::Seconds(30));
  pins.Pin("a", second_);
  pins.Pin("b", third_);
  EXPECT_THAT(pins.Of("a"), ElementsAre(second_, first_));

  clock_.Advance(absl::Seconds(30));
  EXPECT_THAT(pins.Of("a"), ElementsAre(second_));
  EXPECT_EQ(first_.use_count(), 1);

  pins.Clear();
  EXPECT_EQ(third_.use_count(), 1);
}

TEST_F(PinnedSnapshotsTest, ExpiresWithoutAnotherFetch) {
  PinnedSnapshots pins(&clock_, absl::Seconds(60), 10);
  pins.StartExpiry(absl::Milliseconds(1));
  pins.Pin("a", first_);
  clock_.Advance(absl::Seconds(30));
  pins.Pin("a", second_);
  clock_.Advance(absl::Seconds(30));
  while (first_.use_count() > 1) std::this_thread::yield();
  EXPECT_EQ(second_.use_count(), 2);
}

TEST_F(PinnedSnapshotsTest, ShowingASnapshotAgainKeepsItLonger) {
  PinnedSnapshots pins(&clock_, absl::Seconds(60), 10);
  pins.Pin("a", first_);
  clock_.Advance(absl::Seconds(59));
  pins.Pin("a", first_);
  clock_.Advance(absl::Seconds(59));
  EXPECT_EQ(pins.size(), 1u);
}

TEST_F(PinnedSnapshotsTest, LetsTheOldestGoBeyondTheBound) {
  PinnedSnapshots pins(&clock_, absl::Seconds(60), 2);
  pins.Pin("a", first_);
  pins.Pin("a", second_);
  pins.Pin("a", third_);
  EXPECT_THAT(pins.Of("a"), ElementsAre(third_, second_));
  EXPECT_EQ(first_.use_count(), 1);
}

// Goal: a scraper reads what happened. Fails when a number is cut, or a bucket is not cumulative.
TEST(MetricsTest, CountsRequestsByKindClassAndTime) {
  RequestMetrics metrics;
  for (const double seconds : {0.0005, 0.02, 1000.0}) {
    metrics.Begin();
    metrics.End(RequestKind::kPush, 200, absl::Seconds(seconds));
  }
  metrics.Begin();
  metrics.End(RequestKind::kFetch, 503, absl::Milliseconds(1));
  std::string text;
  metrics.AppendText(&text);

  EXPECT_THAT(text, HasSubstr("repotxn_requests_total{kind=\"push\",class=\"2xx\"} 3\n"));
  EXPECT_THAT(text, HasSubstr("repotxn_requests_total{kind=\"fetch\",class=\"5xx\"} 1\n"));
  EXPECT_THAT(text, HasSubstr("repotxn_request_seconds_bucket{kind=\"push\",le=\"0.001\"} 1\n"));
  EXPECT_THAT(text, HasSubstr("repotxn_request_seconds_bucket{kind=\"push\",le=\"0.05\"} 2\n"));
  EXPECT_THAT(text, HasSubstr("repotxn_request_seconds_bucket{kind=\"push\",le=\"300\"} 2\n"));
  EXPECT_THAT(text, HasSubstr("repotxn_request_seconds_bucket{kind=\"push\",le=\"+Inf\"} 3\n"));
  EXPECT_THAT(text, HasSubstr("repotxn_requests_in_flight 0\n"));
}

TEST(MetricsTest, CountsStatusReasonsByCodeAndSeverity) {
  std::string text;
  AppendStatusMetrics({{"damage", "a"}, {"task_limit", "b", true}, {"damage", "c"}}, &text);
  EXPECT_THAT(text, ::testing::EndsWith(
                        " gauge\nrepotxn_status_reasons{code=\"damage\",severity=\"error\"} 2\n"
                        "repotxn_status_reasons{code=\"task_limit\",severity=\"warning\"} 1\n"));
}

TEST(MetricsTest, WritesLargeLsnsInFull) {
  txn::StoreMetrics store;
  store.committed_lsn = 123'456'789'012;
  store.poisoned = true;
  std::string text;
  AppendStoreMetrics(store, &text);
  EXPECT_THAT(text, HasSubstr("\nrepotxn_store_committed_lsn 123456789012\n"));
  EXPECT_THAT(text, HasSubstr("\nrepotxn_store_poisoned 1\n"));
  EXPECT_THAT(text, Not(HasSubstr("e+")));
}

TEST(MetricsTest, CountsHousekeepingByTaskAndOutcome) {
  txn::StoreMetrics store;
  store.housekeeping_results[static_cast<size_t>(txn::HousekeepingTask::kRepack)]
                            [static_cast<size_t>(txn::TaskOutcome::kStoodInTheWay)] = 3;
  store.repositories_needing_housekeeping = 2;
  store.housekeeping_oldest_need = absl::Hours(1);
  store.condemned_bytes = 12'345'678'901;
  std::string text;
  AppendStoreMetrics(store, &text);
  EXPECT_THAT(text, HasSubstr("\nrepotxn_housekeeping_tasks_total{task=\"repack\",outcome=\"stood in the way\"} 3\n"));
  EXPECT_THAT(text, HasSubstr("\nrepotxn_housekeeping_tasks_total{task=\"indexes\",outcome=\"done\"} 0\n"));
  EXPECT_THAT(text, HasSubstr("\nrepotxn_housekeeping_repositories_waiting 2\n"));
  EXPECT_THAT(text, HasSubstr("\nrepotxn_housekeeping_oldest_need_seconds 3600\n"));
  EXPECT_THAT(text, HasSubstr("\nrepotxn_condemned_bytes 12345678901\n"));
}

TEST(MetricsTest, ShowsTheCriticalSectionAsAHistogram) {
  storage::TimeHistogram times;
  times.Add(absl::Nanoseconds(800));
  times.Add(absl::Microseconds(2));
  times.Add(absl::Seconds(5));
  txn::StoreMetrics store;
  store.critical_section = times.counts();
  std::string text;
  AppendStoreMetrics(store, &text);
  EXPECT_THAT(text, HasSubstr("\n# TYPE repotxn_critical_section_seconds histogram\n"
                              "repotxn_critical_section_seconds_bucket{le=\"2.5e-07\"} 0\n"
                              "repotxn_critical_section_seconds_bucket{le=\"5e-07\"} 0\n"
                              "repotxn_critical_section_seconds_bucket{le=\"1e-06\"} 1\n"
                              "repotxn_critical_section_seconds_bucket{le=\"2e-06\"} 2\n"));
  EXPECT_THAT(text, HasSubstr("{le=\"4.1943\"} 2\n"
                              "repotxn_critical_section_seconds_bucket{le=\"+Inf\"} 3\n"
                              "repotxn_critical_section_seconds_sum 5.000002800\n"
                              "repotxn_critical_section_seconds_count 3\n"));
}

TEST(MetricsTest, ShowsWhereACommitSpendsItsTime) {
  storage::TimeHistogram times;
  times.Add(absl::Milliseconds(3));
  txn::StoreMetrics store;
  store.group_appended = times.counts();
  std::string text;
  AppendStoreMetrics(store, &text);
  EXPECT_THAT(text, HasSubstr("\nrepotxn_commit_stage_seconds_sum{stage=\"log\"} 0.003000000\n"
                              "repotxn_commit_stage_seconds_count{stage=\"log\"} 1\n"));
  for (const char* other : {"payload", "wait", "publish"}) {
    EXPECT_THAT(text, HasSubstr(absl::StrCat("\nrepotxn_commit_stage_seconds_count{stage=\"", other, "\"} 0\n")));
  }
}

TEST(MetricsTest, ShowsANodesPartInItsCluster) {
  ClusterMetrics cluster;
  cluster.is_owner = true;
  cluster.epoch = 7;
  cluster.forwarded_writes = 3;
  cluster.replica.taken_over = 2;
  cluster.replica.lost = 1;
  cluster.replica.behind = absl::Milliseconds(250);
  cluster.replica.payload_bytes_sent = 12'345'678'901;
  std::string text;
  AppendClusterMetrics(cluster, &text);
  for (const char* line : {"cluster_owner 1", "cluster_follows 0", "cluster_epoch 7", "forwarded_writes_total 3",
                           "cluster_taken_over_total 2", "cluster_lost_total 1", "cluster_behind_seconds 0.25",
                           "cluster_payload_sent_bytes_total 12345678901"}) {
    EXPECT_THAT(text, HasSubstr(absl::StrCat("\nrepotxn_", line, "\n")));
  }
}

}  // namespace
}  // namespace repotxn::daemon
