#include "cluster/etcd/etcd_sequencer.h"

#include <algorithm>
#include <atomic>
#include <fstream>
#include <functional>
#include <memory>
#include <optional>
#include <sstream>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "cluster/etcd/etcd_client.h"
#include "cluster/etcd/etcd_messages.h"
#include "storage/child_process.h"
#include "storage/clock.h"
#include "tests/runner/labels.h"
#include "tests/support/etcd_cluster.h"
#include "tests/support/notification.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_directory.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::cluster {
namespace {

using ::repotxn::testing::EtcdCluster;
using ::repotxn::testing::EtcdClusterOptions;
using ::repotxn::testing::IsOkAndHolds;
using ::repotxn::testing::StatusIs;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using wal::Decision;
using wal::Proposal;
using wal::SequencerRow;

constexpr absl::Duration kPatience = absl::Seconds(20);

std::unique_ptr<EtcdSequencer> Connect(std::vector<std::string> endpoints) {
  auto sequencer = EtcdSequencer::Create({.endpoints = std::move(endpoints)});
  EXPECT_OK(sequencer);
  return *std::move(sequencer);
}

// A dense log, written as its owner does: each entry at the next number, an unknown one again until somebody tells
// whose entry is there. Notes what it heard of each entry.
class LogOwner {
 public:
  LogOwner(wal::Sequencer* sequencer, std::string prefix) : sequencer_(sequencer), prefix_(std::move(prefix)) {}

  static std::string Number(int number) { return absl::StrFormat("%08d", number); }

  Proposal Entry(int number, const std::string& value) const {
    Proposal proposal;
    proposal.expectations = {{prefix_ + "log/" + Number(number), std::nullopt},
                             {prefix_ + "head", number == 1 ? std::nullopt : std::optional(Number(number - 1))}};
    proposal.changes = {{prefix_ + "log/" + Number(number), value, ""}, {prefix_ + "head", Number(number), ""}};
    proposal.reads = {{prefix_ + "log/" + Number(number), "", 0}};
    return proposal;
  }

  // Whether `value` is the entry of this number; sends it until that is known.
  bool Append(int number, const std::string& value) {
    while (true) {
      const absl::StatusOr<Decision> decision = sequencer_->Propose(Entry(number, value), absl::Seconds(2));
      if (absl::IsUnavailable(decision.status())) continue;
      EXPECT_OK(decision);
      if (!decision.ok()) return false;
      return decision->reads.front() == std::vector<SequencerRow>{{prefix_ + "log/" + Number(number), value}};
    }
  }

  std::vector<std::string> Entries() const {
    const auto rows = sequencer_->Read({prefix_ + "log/", prefix_ + "log0", 0}, kPatience);
    EXPECT_OK(rows);
    std::vector<std::string> values;
    for (const SequencerRow& row : rows.value_or(std::vector<SequencerRow>())) values.push_back(row.value);
    return values;
  }

 private:
  wal::Sequencer* const sequencer_;
  const std::string prefix_;
};

// What happens to the sequencer when members of a real cluster die or hang. Three of them, started once.
class EtcdSequencerTest : public ::testing::Test {
 protected:
  static void TearDownTestSuite() { cluster_ = nullptr; }
  void SetUp() override {
    if (cluster_ != nullptr) return;
    auto cluster = EtcdCluster::Start({.members = 3});
    if (absl::IsNotFound(cluster.status())) GTEST_SKIP() << "there is no etcd on this machine";
    ASSERT_OK(cluster);
    cluster_ = *std::move(cluster);
  }

  // Writes a dense log, into whose middle falls `disturb`. Every entry is there once, and no longer is one waited for
  // than a few elections take.
  void ExpectDenseLog(const std::string& prefix, const std::function<void()>& disturb) {
    constexpr int kEntriesEachSide = 100;
    const std::unique_ptr<EtcdSequencer> sequencer = Connect(cluster_->endpoints());
    LogOwner owner(sequencer.get(), prefix);
    testing::Notification is_half_written;
    std::atomic<bool> is_disturbed = false;
    absl::Duration longest;
    std::vector<std::string> wanted;
    std::thread writing([&] {
      for (int after = 0; after < kEntriesEachSide; after += is_disturbed ? 1 : 0) {
        const absl::Duration start = storage::Clock::System()->Monotonic();
        wanted.push_back(absl::StrCat("entry ", wanted.size()));
        ASSERT_TRUE(owner.Append(static_cast<int>(wanted.size()), wanted.back()));
        longest = std::max(longest, storage::Clock::System()->Monotonic() - start);
        if (wanted.size() == kEntriesEachSide) is_half_written.Notify();
      }
    });
    is_half_written.WaitForNotification();
    disturb();
    is_disturbed = true;
    writing.join();

    EXPECT_EQ(owner.Entries(), wanted);
    RecordProperty("longest_wait_ms", static_cast<int>(absl::ToInt64Milliseconds(longest)));
    EXPECT_LT(longest, absl::Seconds(10));
  }

  static std::unique_ptr<EtcdCluster> cluster_;
};

std::unique_ptr<EtcdCluster> EtcdSequencerTest::cluster_;

TEST_F(EtcdSequencerTest, AWatchDeliversLaterPutsInItsRangeInOrder) {
  const std::unique_ptr<EtcdSequencer> sequencer = Connect(cluster_->endpoints());
  const auto change = [&](std::vector<wal::SequencerChange> changes) {
    ASSERT_OK(sequencer->Propose({{}, std::move(changes), {}}, kPatience));
  };
  change({{"/watch/a", "earlier", ""}});
  auto watch = sequencer->Watch({"/watch/", "/watch0", 0}, kPatience);
  ASSERT_OK(watch);
  EXPECT_THAT((*watch)->Next(absl::Milliseconds(1)), IsOkAndHolds(IsEmpty()));

  change({{"/watch/a", std::nullopt, ""}, {"/watch0", "outside", ""}});
  change({{"/watch/b", "1", ""}, {"/watch/c", "2", ""}});
  EXPECT_THAT((*watch)->Next(kPatience),
              IsOkAndHolds(ElementsAre(SequencerRow{"/watch/b", "1"}, SequencerRow{"/watch/c", "2"})));
  // The watch is destroyed with a read outstanding.
  EXPECT_THAT((*watch)->Next(absl::Milliseconds(1)), IsOkAndHolds(IsEmpty()));
}

TEST_F(EtcdSequencerTest, APrefixMovesEveryKeyAndHidesItsNeighbours) {
  const std::unique_ptr<EtcdSequencer> plain = Connect(cluster_->endpoints());
  ASSERT_OK_AND_ASSIGN(const auto moved, EtcdSequencer::Create({.endpoints = cluster_->endpoints(), .prefix = "/p/"}));
  const wal::KeyRange all = {"/repotxn/", "/repotxn0", 0};
  const SequencerRow row = {"/repotxn/s/a", "1"};
  ASSERT_OK(plain->Propose({{}, {{row.key, "other", ""}, {"/p0", "other", ""}}, {}}, kPatience));
  ASSERT_OK_AND_ASSIGN(const auto watch, moved->Watch(all, kPatience));

  ASSERT_OK_AND_ASSIGN(const Decision put, moved->Propose({{{row.key, std::nullopt}}, {{row.key, row.value, ""}}, {all}}, kPatience));

  EXPECT_THAT(put.reads, ElementsAre(ElementsAre(row)));
  EXPECT_THAT(watch->Next(kPatience), IsOkAndHolds(ElementsAre(row)));
  EXPECT_THAT(moved->ReadMany({{"/repotxn/s/b", "", 0}, all}, kPatience), IsOkAndHolds(ElementsAre(IsEmpty(), ElementsAre(row))));
  ASSERT_OK(moved->Announce("/repotxn/s/b", "2", kPatience));
  ASSERT_OK(moved->Propose({{}, {{row.key, std::nullopt, "/repotxn/s/b"}}, {}}, kPatience));
  EXPECT_THAT(plain->Read({"/p/", "/p1", 0}, kPatience),
              IsOkAndHolds(ElementsAre(SequencerRow{"/p/s/b", "2"}, SequencerRow{"/p0", "other"})));
  EXPECT_THAT(plain->Read(all, kPatience), IsOkAndHolds(ElementsAre(SequencerRow{row.key, "other"})));
}

TEST_F(EtcdSequencerTest, TheLocationIsThatOfTheClusterAndThePrefix) {
  const auto connect = [](const std::string& prefix) {
    auto sequencer = EtcdSequencer::Create({.endpoints = cluster_->endpoints(), .prefix = prefix}).value();
    EXPECT_OK(sequencer->Propose({{}, {{"/repotxn/located", "1", ""}}, {}}, kPatience));
    return sequencer;
  };
  const auto sequencer = connect("/here/");
  const std::string location = sequencer->Location();

  EXPECT_EQ(connect("/here/")->Location(), location);
  EXPECT_NE(connect("/there/")->Location(), location);
  sequencer->identity()->Bind(sequencer->identity()->seen());
  EXPECT_EQ(sequencer->Location(), location);
  sequencer->identity()->Bind(sequencer->identity()->seen() + 1);
  EXPECT_NE(sequencer->Location(), location);
}

TEST_F(EtcdSequencerTest, ADenseLogSurvivesTheDeathOfTheLeader) {
  const size_t leader = cluster_->Leader();

  ExpectDenseLog("/killed/", [leader] { cluster_->Kill(leader); });

  ASSERT_OK(cluster_->Restart(leader));
  ASSERT_OK(cluster_->AwaitHealth());
}

// What the old leader had taken and not answered comes out when it goes on.
TEST_F(EtcdSequencerTest, ADenseLogSurvivesALeaderThatHangsAndComesBack) {
  const size_t leader = cluster_->Leader();

  ExpectDenseLog("/hung/", [leader] { cluster_->Pause(leader); });
  ExpectDenseLog("/resumed/", [leader] { cluster_->Resume(leader); });

  ASSERT_OK(cluster_->AwaitHealth());
}

TEST_F(EtcdSequencerTest, GoesOnByItselfWhenAClusterThatWasGoneIsBack) {
  const std::unique_ptr<EtcdSequencer> sequencer = Connect(cluster_->endpoints());
  const Proposal proposal = {{}, {{"/gone", "1", ""}}, {}};
  ASSERT_OK(sequencer->Propose(proposal, kPatience));
  const auto expect_unavailable = [&] {
    const absl::Duration start = storage::Clock::System()->Monotonic();
    const absl::Duration timeout = absl::Milliseconds(300);
    EXPECT_THAT(sequencer->Propose(proposal, timeout), StatusIs(absl::StatusCode::kUnavailable));
    EXPECT_THAT(sequencer->Read({"/gone", "", 0}, timeout), StatusIs(absl::StatusCode::kUnavailable));
    EXPECT_THAT(sequencer->AwaitChange("/gone", "1", timeout), StatusIs(absl::StatusCode::kUnavailable));
    EXPECT_LT(storage::Clock::System()->Monotonic() - start, absl::Seconds(5));
  };

  // They hang: connections are there, nobody answers.
  for (size_t i = 0; i < 3; ++i) cluster_->Pause(i);
  expect_unavailable();
  for (size_t i = 0; i < 3; ++i) cluster_->Resume(i);
  EXPECT_OK(sequencer->Propose(proposal, kPatience));

  for (size_t i = 0; i < 3; ++i) cluster_->Kill(i);
  expect_unavailable();
  EXPECT_THAT(sequencer->Space(), StatusIs(absl::StatusCode::kUnavailable));
  for (size_t i = 0; i < 3; ++i) ASSERT_OK(cluster_->Restart(i));
  EXPECT_OK(sequencer->Propose(proposal, kPatience));
  ASSERT_OK(cluster_->AwaitHealth());
}

// The announcer reaches one member only, and that one hangs; the rest of the cluster sees the row lapse, and come back.
TEST_F(EtcdSequencerTest, AnAnnouncementLapsesWithItsConnectionAndComesBackByItself) {
  const size_t lonely = (cluster_->Leader() + 1) % 3;
  const std::vector<std::string> endpoints = cluster_->endpoints();
  const std::unique_ptr<EtcdSequencer> announcer = Connect({endpoints[lonely]});
  const std::unique_ptr<EtcdSequencer> other = Connect({endpoints[(lonely + 1) % 3], endpoints[(lonely + 2) % 3]});
  ASSERT_OK(announcer->Announce("/here", "1", absl::Seconds(1)));
  // Longer than its life: somebody renews it.
  ASSERT_OK(other->AwaitChange("/here", "1", absl::Seconds(2)));
  EXPECT_THAT(other->Read({"/here", "", 0}, kPatience), IsOkAndHolds(ElementsAre(SequencerRow{"/here", "1"})));

  cluster_->Pause(lonely);
  ASSERT_OK(other->AwaitChange("/here", "1", kPatience));
  EXPECT_THAT(other->Read({"/here", "", 0}, kPatience), IsOkAndHolds(IsEmpty()));

  cluster_->Resume(lonely);
  ASSERT_OK(other->AwaitChange("/here", std::nullopt, kPatience));
  EXPECT_THAT(other->Read({"/here", "", 0}, kPatience), IsOkAndHolds(ElementsAre(SequencerRow{"/here", "1"})));
}

TEST_F(EtcdSequencerTest, CompactionKeepsTheNewestRevisionsAndEveryNewestValue) {
  const std::unique_ptr<EtcdSequencer> sequencer = Connect(cluster_->endpoints());
  EtcdClient client({.endpoints = cluster_->endpoints()});
  for (int i = 0; i < 20; ++i) {
    ASSERT_OK(sequencer->Propose({{}, {{"/old", absl::StrCat(i), ""}}, {}}, kPatience));
  }
  etcdserverpb::RangeRequest past = EncodeRange({"/old", "", 0});
  ASSERT_OK_AND_ASSIGN(const auto now, client.Range(past, kPatience));
  const int64_t revision = now.header().revision();

  ASSERT_OK(sequencer->CompactBehind(10));
  ASSERT_OK(sequencer->CompactBehind(15));
  ASSERT_OK(sequencer->CompactBehind(revision + 1000));

  past.set_revision(revision - 11);
  EXPECT_THAT(client.Range(past, kPatience), StatusIs(absl::StatusCode::kOutOfRange));
  past.set_revision(revision - 9);
  EXPECT_OK(client.Range(past, kPatience));
  EXPECT_THAT(sequencer->Read({"/old", "", 0}, kPatience), IsOkAndHolds(ElementsAre(SequencerRow{"/old", "19"})));
}

TEST(EtcdVersions, KnowsWhichVersionsOfEtcdReadStaleData) {
  for (const char* fixed : {"3.4.42", "3.5.28", "3.6.9", "3.6.10", "3.7.0", "4.0.0"}) {
    EXPECT_TRUE(HasEtcdStaleReadFix(fixed)) << fixed;
  }
  for (const char* old :
       {"3.3.50", "3.4.41", "3.5.27", "3.6.8", "3.7.0-alpha.0", "3.6", "unknown"}) {
    EXPECT_FALSE(HasEtcdStaleReadFix(old)) << old;
  }
}

// What a member applies from etcd's log cannot be old, whoever was paused meanwhile.
TEST(EtcdVersions, ACurrentReadGoesThroughTheLogUnlessTheFixIsKnownToBeThere) {
  auto cluster = EtcdCluster::Start({.members = 1});
  if (absl::IsNotFound(cluster.status())) GTEST_SKIP() << "there is no etcd on this machine";
  ASSERT_OK(cluster);
  const std::unique_ptr<EtcdSequencer> sequencer = Connect((*cluster)->endpoints());
  ASSERT_OK(sequencer->Propose({{}, {{"/head", "1", ""}}, {}}, kPatience));
  EtcdClient observer({.endpoints = (*cluster)->endpoints(), .patience = kPatience});
  const auto is_logged = [&] {
    const etcdserverpb::StatusResponse before = observer.AskMembers().at(0);
    EXPECT_THAT(sequencer->ReadCurrent({{"/head", "", 0}, {"/none", "", 0}}, kPatience),
                IsOkAndHolds(ElementsAre(ElementsAre(SequencerRow{"/head", "1"}), IsEmpty())));
    const etcdserverpb::StatusResponse after = observer.AskMembers().at(0);
    EXPECT_EQ(after.header().revision(), before.header().revision());
    return after.raftindex() > before.raftindex();
  };

  EXPECT_TRUE(is_logged());
  ASSERT_OK(sequencer->Space());
  EXPECT_NE(is_logged(), HasEtcdStaleReadFix(observer.AskMembers().at(0).version()));
}

// etcd also says "no space" of transactions that it has applied, when they made it pass its quota. Several writers fill
// a small one; what each of them was told is what is in its log.
TEST(EtcdSpace, WhoIsToldThatThereIsNoSpaceHasNothingInTheLog) {
  auto cluster = EtcdCluster::Start({.members = 1, .quota_bytes = 24 << 20});
  if (absl::IsNotFound(cluster.status())) GTEST_SKIP() << "there is no etcd on this machine";
  ASSERT_OK(cluster);
  const std::unique_ptr<EtcdSequencer> sequencer = Connect((*cluster)->endpoints());
  ASSERT_OK_AND_ASSIGN(const SpaceUse before, sequencer->Space());
  EXPECT_FALSE(before.is_full);

  std::vector<std::thread> writers;
  for (int writer = 0; writer < 6; ++writer) {
    writers.emplace_back([&, writer] {
      const LogOwner owner(sequencer.get(), absl::StrCat("/full/", writer, "/"));
      const std::string value(200'000, 'v');
      std::vector<std::string> applied;
      absl::StatusOr<Decision> decision;
      do {
        decision = sequencer->Propose(owner.Entry(static_cast<int>(applied.size()) + 1, value), kPatience);
        // Nobody else writes here: also what was "not applied" is there, from a sending before.
        if (decision.ok()) applied.push_back(decision->reads.front().front().value);
      } while (decision.ok() || absl::IsUnavailable(decision.status()));
      EXPECT_THAT(decision, StatusIs(absl::StatusCode::kResourceExhausted));
      EXPECT_EQ(owner.Entries(), applied);
    });
  }
  for (std::thread& writer : writers) writer.join();

  EXPECT_THAT(sequencer->Propose({{}, {{"/new", "1", ""}}, {}}, kPatience),
              StatusIs(absl::StatusCode::kResourceExhausted));
  EXPECT_OK(sequencer->Read({"/new", "", 0}, kPatience));
  EXPECT_OK(sequencer->ReadMany({{"/new", "", 0}}, kPatience));
  EXPECT_OK(sequencer->ReadCurrent({{"/new", "", 0}}, kPatience));
  ASSERT_OK_AND_ASSIGN(const SpaceUse after, sequencer->Space());
  EXPECT_TRUE(after.is_full);
  EXPECT_GT(after.file_bytes, before.file_bytes);
  EXPECT_LE(after.used_bytes, after.file_bytes);
}

std::string Contents(const std::string& path) {
  std::ostringstream contents;
  contents << std::ifstream(path).rdbuf();
  return contents.str();
}

// One certificate is everybody's and its own authority: what counts here is that both sides ask for it.
TEST(EtcdCertificates, BothSidesProveWhoTheyAre) {
  const testing::TempDirectory directory;
  const EtcdClusterOptions options = {.members = 1, .ca_path = directory.path() + "/certificate",
                                      .certificate_path = directory.path() + "/certificate",
                                      .key_path = directory.path() + "/key"};
  storage::ChildOptions openssl;
  openssl.environment = {"PATH=/usr/bin:/bin"};
  openssl.argv = {"openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
                  "-days", "2", "-subj", "/CN=test", "-addext", "subjectAltName=IP:127.0.0.1",
                  "-keyout", options.key_path, "-out", options.certificate_path};
  ASSERT_OK_AND_ASSIGN(const auto child, storage::ChildProcess::Start(openssl));
  ASSERT_OK(child->Wait(kPatience));
  auto cluster = EtcdCluster::Start(options);
  if (absl::IsNotFound(cluster.status())) GTEST_SKIP() << "there is no etcd on this machine";
  ASSERT_OK(cluster);
  const std::string certificate = Contents(options.certificate_path);
  const EtcdOptions secure = {.endpoints = (*cluster)->endpoints(), .ca_certificates = certificate,
                              .certificate = certificate, .private_key = Contents(options.key_path)};
  const Proposal proposal = {{}, {{"/secure", "1", ""}}, {}};

  ASSERT_OK_AND_ASSIGN(const auto sequencer, EtcdSequencer::Create(secure));
  EXPECT_OK(sequencer->Propose(proposal, kPatience));
  EXPECT_THAT(Connect((*cluster)->endpoints())->Propose(proposal, absl::Milliseconds(300)),
              StatusIs(absl::StatusCode::kUnavailable));

  EtcdOptions incomplete = secure;
  incomplete.private_key.clear();
  EXPECT_THAT(EtcdSequencer::Create(incomplete), StatusIs(absl::StatusCode::kInvalidArgument));
  EXPECT_THAT(EtcdSequencer::Create({}), StatusIs(absl::StatusCode::kInvalidArgument));
}

}  // namespace
}  // namespace repotxn::cluster
