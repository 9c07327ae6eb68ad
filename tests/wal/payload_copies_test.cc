// Goal: what a node has acknowledged is there after any crash, and nothing else is ever taken for whole; copies cost no
// more bytes than are missing. Real code on both sides, over a network and disks in memory that fail where the test
// says.
#include "wal/transfer/payload_copies.h"

#include <atomic>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "storage/base/check.h"
#include "tests/support/memory_peer_link.h"
#include "tests/support/notification.h"
#include "tests/support/staged_payload.h"
#include "tests/wal/wal_fixtures.h"
#include "wal/log/payload_journal.h"

namespace repotxn::wal {
namespace {

using storage::StorePath;
using testing::MemoryNetwork;
using testing::Notification;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

NodeName NodeOf(const std::string& text) { return *NodeName::Parse(text); }

// A node that may be started again on what its disk kept.
class Node {
 public:
  Node(MemoryNetwork* network, const std::string& name, std::unique_ptr<MemoryFileSystem> disk,
       PayloadCopies::Options options = {})
      : name_(NodeOf(name)), memory_(std::move(disk)), fs_(memory_.get()), store_(&fs_), link_(network->Connect(name_)) {
    EXPECT_OK(store_.Initialize());
    options.unasked_bytes_max = 64 << 10;
    options.on_refusal = [this](const NodeName& node, const absl::Status& status) {
      const storage::MutexLock lock(&mutex_);
      refusals_[node] = status;
    };
    copies_ = std::make_unique<PayloadCopies>(link_.get(), &fs_, &store_, std::move(options));
  }

  void UseJournal() { store_.set_journal(std::make_shared<PayloadJournal>(&fs_, store_.root(), [] { return true; })); }

  const NodeName& name() const { return name_; }
  MemoryFileSystem& memory() { return *memory_; }
  FaultFileSystem& fs() { return fs_; }
  PayloadStore& store() { return store_; }
  PayloadCopies& copies() { return *copies_; }
  PeerLink& link() { return *link_; }
  absl::Status RefusalOf(const NodeName& node) {
    const storage::MutexLock lock(&mutex_);
    return refusals_[node];
  }

 private:
  const NodeName name_;
  const std::unique_ptr<MemoryFileSystem> memory_;
  FaultFileSystem fs_;
  PayloadStore store_;
  const std::unique_ptr<PeerLink> link_;
  storage::Mutex mutex_{storage::MutexRank::kInnermost};
  std::map<NodeName, absl::Status> refusals_ ABSL_GUARDED_BY(mutex_);
  std::unique_ptr<PayloadCopies> copies_;
};

PayloadCopies::Options Inline() {
  PayloadCopies::Options options;
  options.calls.threads = 0;
  return options;
}

// Content that differs from byte to byte, so that a wrong offset is noticed.
std::string Content(size_t bytes, uint32_t seed) {
  std::string content(bytes, '\0');
  for (size_t i = 0; i < bytes; ++i) content[i] = static_cast<char>((i * 2654435761u + seed) >> 13);
  return content;
}

constexpr size_t kChunkBytes = 10'000;

class PayloadCopiesTest : public ::testing::Test {
 protected:
  std::unique_ptr<Node> Start(const std::string& name, std::unique_ptr<MemoryFileSystem> disk = nullptr) {
    if (disk == nullptr) disk = std::make_unique<MemoryFileSystem>();
    return std::make_unique<Node>(&network_, name, std::move(disk), Inline());
  }

  // Payload of the owner: small files go out at once, larger ones are asked for first.
  std::vector<PayloadFile> Stage(Node& node, const std::vector<size_t>& sizes) {
    auto staged = ::repotxn::testing::CreatePayload(node.store(), id_);
    EXPECT_OK(staged);
    for (const size_t bytes : sizes) EXPECT_OK((*staged)->AddBytes(Content(bytes, static_cast<uint32_t>(bytes))));
    EXPECT_OK((*staged)->Seal());
    return (*staged)->files();
  }

  std::vector<NodeName> Send(const std::vector<PayloadFile>& files, const std::vector<NodeName>& nodes,
                             uint64_t epoch = 1) {
    return owner_->copies().Stage(id_, files, epoch, nodes, nodes.size(), absl::Seconds(10));
  }

  // How many of the files a disk has under their own names; all of these must be whole.
  size_t WholeFiles(MemoryFileSystem& disk, const std::vector<PayloadFile>& files) {
    PayloadStore store(&disk);
    size_t whole = 0;
    for (const PayloadFile& file : files) {
      if (!disk.Stat(store.path(id_, file.index)).ok()) continue;
      EXPECT_OK(store.Read(id_, file)) << disk.DumpTree();
      ++whole;
    }
    return whole;
  }

  MemoryNetwork network_{kChunkBytes};
  TransactionId id_ = IdOf<TransactionId>(7);
  std::unique_ptr<Node> owner_ = Start("owner");
  std::unique_ptr<Node> first_ = Start("first");
  std::unique_ptr<Node> second_ = Start("second");
};

const std::vector<std::vector<size_t>> kPayloads = {{100}, {20'000, 0, 512}, {70'000, 0, 30'000, 1}};

// [A8, B3]
TEST_F(PayloadCopiesTest, AcknowledgedPayloadSurvivesAPowerFailure) {
  for (const std::vector<size_t>& sizes : kPayloads) {
    const std::vector<PayloadFile> files = Stage(*owner_, sizes);

    EXPECT_THAT(Send(files, {first_->name(), second_->name()}), ElementsAre(first_->name(), second_->name()));

    for (Node* node : {first_.get(), second_.get()}) {
      EXPECT_EQ(WholeFiles(*node->memory().CrashClone({CrashSurvival::kNothing}), files), files.size());
    }
    owner_->copies().Discard(id_, 1, std::vector<NodeName>{first_->name(), second_->name()});
    ASSERT_OK(owner_->store().Remove(id_));
  }
}

TEST_F(PayloadCopiesTest, PowerFailureNoticesAnAcknowledgementBeforeTheSync) {
  const std::vector<PayloadFile> files = Stage(*owner_, {100});
  const PlantedBug bug("wal.acknowledge_payload_before_sync");

  ASSERT_THAT(Send(files, {first_->name()}), ElementsAre(first_->name()));

  EXPECT_EQ(WholeFiles(*first_->memory().CrashClone({CrashSurvival::kNothing}), files), 0u);
}

// Whatever of the unsynced changes a crash leaves at any step: nothing half has a name that counts, and the node takes
// the payload up from there.
TEST_F(PayloadCopiesTest, CrashAtAnyStepLeavesNothingHalfThatCounts) {
  for (const std::vector<size_t>& sizes : kPayloads) {
    const std::vector<PayloadFile> files = Stage(*owner_, sizes);
    std::vector<std::unique_ptr<MemoryFileSystem>> disks;
    first_->memory().SetMutationHook([&](int64_t step, absl::string_view, const StorePath&) {
      const uint64_t seed = static_cast<uint64_t>(step);
      disks.push_back(first_->memory().CrashClone({CrashSurvival::kNothing}));
      disks.push_back(first_->memory().CrashClone({CrashSurvival::kEverything}));
      disks.push_back(first_->memory().CrashClone({CrashSurvival::kRandom, seed}));
      disks.push_back(first_->memory().CrashClone({CrashSurvival::kRandom, seed + 1000}));
    });
    ASSERT_THAT(Send(files, {first_->name()}), ElementsAre(first_->name()));
    first_->memory().SetMutationHook(nullptr);
    EXPECT_GT(disks.size(), 4 * files.size());

    for (std::unique_ptr<MemoryFileSystem>& disk : disks) {
      WholeFiles(*disk, files);
      const auto restarted = Start("restarted", std::move(disk));
      ASSERT_THAT(Send(files, {restarted->name()}), ElementsAre(restarted->name()));
      EXPECT_EQ(WholeFiles(*restarted->memory().CrashClone({CrashSurvival::kNothing}), files), files.size());
    }
    id_ = IdOf<TransactionId>(files.size());
  }
}

TEST_F(PayloadCopiesTest, InterruptedStreamGoesOnWhereItStopped) {
  const std::vector<PayloadFile> files = Stage(*owner_, {70'000, 0, 30'000});
  for (int64_t cut = 0; cut <= 100'000; cut += 5'000) {
    const auto node = Start("node" + std::to_string(cut));
    network_.CutAfter(owner_->name(), node->name(), cut);

    EXPECT_THAT(Send(files, {node->name()}), IsEmpty());
    EXPECT_LT(WholeFiles(node->memory(), files), files.size());
    network_.Heal(owner_->name(), node->name());
    EXPECT_THAT(Send(files, {node->name()}), ElementsAre(node->name()));

    EXPECT_EQ(WholeFiles(*node->memory().CrashClone({CrashSurvival::kNothing}), files), files.size());
    EXPECT_EQ(network_.BytesPassed(owner_->name(), node->name()), 100'000) << cut;
  }
}

TEST_F(PayloadCopiesTest, WhatIsThereIsNotSentAgain) {
  const std::vector<PayloadFile> files = Stage(*owner_, {100'000});
  // Not that to the question.
  network_.LoseAnswer(owner_->name(), first_->name(), 1);
  EXPECT_THAT(Send(files, {first_->name()}), IsEmpty());

  for (const bool is_restarted : {false, true}) {
    if (is_restarted) {
      auto disk = first_->memory().CrashClone({CrashSurvival::kNothing});
      first_ = nullptr;
      first_ = Start("first", std::move(disk));
    }
    EXPECT_THAT(Send(files, {first_->name()}), ElementsAre(first_->name()));
  }

  // Once by the call whose answer was lost.
  EXPECT_EQ(network_.BytesPassed(owner_->name(), first_->name()), 100'000);
}

TEST_F(PayloadCopiesTest, NodeThatReadsForLongGivesSignsOfLife) {
  const std::vector<PayloadFile> files = Stage(*owner_, {40 << 20});
  ASSERT_THAT(Send(files, {first_->name()}), ElementsAre(first_->name()));
  EXPECT_EQ(network_.BytesPassed(first_->name(), owner_->name()), 0);
  auto disk = first_->memory().CrashClone({CrashSurvival::kNothing});
  first_ = nullptr;
  first_ = Start("first", std::move(disk));

  ASSERT_THAT(Send(files, {first_->name()}), ElementsAre(first_->name()));

  EXPECT_EQ(network_.BytesPassed(first_->name(), owner_->name()), 2);
}

// [B24]
TEST_F(PayloadCopiesTest, WrongBytesAreRefused) {
  for (const size_t bytes : {size_t{100}, size_t{100'000}}) {
    const std::vector<PayloadFile> files = Stage(*owner_, {bytes});
    ASSERT_OK(owner_->memory().FlipBit(owner_->store().path(id_, 0), 57, 3));

    EXPECT_THAT(Send(files, {first_->name()}), IsEmpty());

    EXPECT_THAT(owner_->RefusalOf(first_->name()), StatusIs(absl::StatusCode::kDataLoss));
    EXPECT_THAT(first_->memory().List(StorePath::Literal("payload/" + id_.ToHex())),
                testing::IsOkAndHolds(std::vector<storage::DirectoryEntry>()));
    ASSERT_OK(owner_->store().Remove(id_));
  }
}

TEST_F(PayloadCopiesTest, DamagedBeginningIsSentAgainOnce) {
  const std::vector<PayloadFile> files = Stage(*owner_, {100'000});
  network_.CutAfter(owner_->name(), first_->name(), 40'000);
  EXPECT_THAT(Send(files, {first_->name()}), IsEmpty());
  network_.Heal(owner_->name(), first_->name());
  ASSERT_OK(first_->memory().FlipBit(StorePath::Literal("payload/" + id_.ToHex() + "/0.part0"), 123, 0));

  EXPECT_THAT(Send(files, {first_->name()}), ElementsAre(first_->name()));

  EXPECT_EQ(WholeFiles(first_->memory(), files), 1u);
  EXPECT_EQ(network_.BytesPassed(owner_->name(), first_->name()), 200'000);
}

TEST_F(PayloadCopiesTest, SenderOfAnOlderEpochIsRefused) {
  const std::vector<PayloadFile> files = Stage(*owner_, {100});
  EXPECT_THAT(Send(files, {first_->name()}, 5), ElementsAre(first_->name()));
  EXPECT_THAT(Send(files, {second_->name()}, 6), ElementsAre(second_->name()));

  EXPECT_THAT(Send(files, {first_->name(), second_->name()}, 4), IsEmpty());
  EXPECT_THAT(owner_->RefusalOf(first_->name()), StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_THAT(owner_->RefusalOf(second_->name()), StatusIs(absl::StatusCode::kFailedPrecondition));
  owner_->copies().Discard(id_, 4, std::vector<NodeName>{first_->name()});

  EXPECT_EQ(WholeFiles(first_->memory(), files), 1u);
  EXPECT_THAT(Send(files, {second_->name()}, 6), ElementsAre(second_->name()));
}

TEST_F(PayloadCopiesTest, MajorityDoesNotWaitForASlowNode) {
  Node sender(&network_, "sender", std::make_unique<MemoryFileSystem>());
  const std::vector<PayloadFile> files = Stage(sender, {100'000});
  Notification released;
  second_->fs().SetWatcher([&](FileOperation, const StorePath&) { released.WaitForNotification(); });
  const std::vector<NodeName> nodes = {second_->name(), first_->name()};

  EXPECT_THAT(sender.copies().Stage(id_, files, 1, nodes, 1, absl::InfiniteDuration()), ElementsAre(first_->name()));

  // The rest went on behind the call: nothing is left to send when we ask for both.
  released.Notify();
  EXPECT_THAT(sender.copies().Stage(id_, files, 1, nodes, 2, absl::InfiniteDuration()),
              ::testing::UnorderedElementsAre(first_->name(), second_->name()));
  EXPECT_EQ(network_.BytesPassed(sender.name(), second_->name()), 100'000);
  second_->fs().SetWatcher(nullptr);
}

TEST_F(PayloadCopiesTest, DiscardedPayloadGoesUnlessItIsNeeded) {
  PayloadCopies::Options options = Inline();
  options.is_needed = [this](const TransactionId& id) { return id == id_; };
  Node careful(&network_, "careful", std::make_unique<MemoryFileSystem>(), std::move(options));
  const std::vector<PayloadFile> files = Stage(*owner_, {100});
  const std::vector<NodeName> nodes = {careful.name(), first_->name()};
  ASSERT_EQ(Send(files, nodes), nodes);

  owner_->copies().Discard(id_, 1, nodes);

  EXPECT_THAT(first_->store().List(), testing::IsOkAndHolds(std::vector<TransactionId>()));
  EXPECT_EQ(WholeFiles(careful.memory(), files), 1u);
}

TEST_F(PayloadCopiesTest, NodeWithAnUnansweredDiscardDoesNotCountForARetry) {
  Node other(&network_, "other", std::make_unique<MemoryFileSystem>(), Inline());
  const std::vector<PayloadFile> files = Stage(*owner_, {100});
  const std::vector<NodeName> nodes = {first_->name(), other.name()};
  ASSERT_EQ(Send(files, nodes), nodes);
  network_.Cut(owner_->name(), first_->name());
  owner_->copies().Discard(id_, 1, nodes);
  network_.Heal(owner_->name(), first_->name());

  EXPECT_THAT(Send(files, nodes), ElementsAre(other.name()));
  // A node that has seen a later epoch refuses the old discard.
  EXPECT_EQ(Send(files, nodes, /*epoch=*/2), nodes);
}

TEST_F(PayloadCopiesTest, RepeatsALostDiscardUnlessThePayloadIsStagedAgain) {
  const std::vector<PayloadFile> files = Stage(*owner_, {100});
  const std::vector<NodeName> nodes = {first_->name()};
  const auto lose_discard = [&](uint64_t epoch) {
    ASSERT_EQ(Send(files, nodes, epoch), nodes);
    network_.Cut(owner_->name(), first_->name());
    owner_->copies().Discard(id_, epoch, nodes);
    owner_->copies().RepeatDiscards(epoch, nodes);
    network_.Heal(owner_->name(), first_->name());
    ASSERT_THAT(first_->store().List(), testing::IsOkAndHolds(ElementsAre(id_)));
  };
  lose_discard(1);
  owner_->copies().RepeatDiscards(1, nodes);
  EXPECT_THAT(first_->store().List(), testing::IsOkAndHolds(std::vector<TransactionId>()));

  lose_discard(2);
  EXPECT_EQ(Send(files, nodes, 2), std::vector<NodeName>());
  owner_->copies().RepeatDiscards(2, nodes);
  EXPECT_THAT(first_->store().List(), testing::IsOkAndHolds(ElementsAre(id_)));

  // Only in its own epoch does an owner know that a transaction was never proposed.
  lose_discard(3);
  owner_->copies().RepeatDiscards(4, nodes);
  owner_->copies().RepeatDiscards(3, nodes);
  EXPECT_THAT(first_->store().List(), testing::IsOkAndHolds(ElementsAre(id_)));
}

TEST_F(PayloadCopiesTest, DiscardComesAfterWhatIsStillBeingSent) {
  Node sender(&network_, "sender", std::make_unique<MemoryFileSystem>());
  const std::vector<PayloadFile> files = Stage(sender, {1'000'000});
  Notification begun, released;
  first_->fs().SetWatcher([&](FileOperation, const StorePath&) {
    begun.Notify();
    released.WaitForNotification();
  });
  EXPECT_THAT(sender.copies().Stage(id_, files, 1, std::vector<NodeName>{first_->name()}, 0, absl::Seconds(1)),
              IsEmpty());
  begun.WaitForNotification();

  sender.copies().Discard(id_, 1, std::vector<NodeName>{first_->name()});
  released.Notify();
  // Behind both of them.
  EXPECT_THAT(sender.copies().Stage(id_, {}, 1, std::vector<NodeName>{first_->name()}, 1, absl::InfiniteDuration()),
              ElementsAre(first_->name()));

  EXPECT_THAT(first_->store().List(), testing::IsOkAndHolds(std::vector<TransactionId>()));
  EXPECT_LT(network_.BytesPassed(sender.name(), first_->name()), 1'000'000);
  first_->fs().SetWatcher(nullptr);
}

TEST_F(PayloadCopiesTest, FullDiskRefusesAndKeepsNothing) {
  const std::vector<PayloadFile> files = Stage(*owner_, {20'000, 100'000});
  first_->memory().SetFreeBytes(100'000);
  FaultRule rule;
  rule.operation = FileOperation::kAppend;
  rule.occurrence = 5;
  rule.status = absl::ResourceExhaustedError("no space");
  rule.partial_bytes = 10;
  second_->fs().AddRule(rule);

  EXPECT_THAT(Send(files, {first_->name(), second_->name()}), IsEmpty());

  EXPECT_THAT(owner_->RefusalOf(first_->name()), StatusIs(absl::StatusCode::kResourceExhausted));
  EXPECT_THAT(first_->store().List(), testing::IsOkAndHolds(std::vector<TransactionId>()));
  EXPECT_THAT(owner_->RefusalOf(second_->name()), StatusIs(absl::StatusCode::kResourceExhausted));
  EXPECT_EQ(WholeFiles(second_->memory(), files), 1u);
  EXPECT_THAT(second_->memory().List(StorePath::Literal("payload/" + id_.ToHex())),
              testing::IsOkAndHolds(::testing::SizeIs(1)));
}

// A sync that failed is not made good by a second one.
TEST_F(PayloadCopiesTest, FileWhoseSyncFailedIsSentAgain) {
  const std::vector<PayloadFile> files = Stage(*owner_, {100'000});
  FaultRule rule;
  rule.operation = FileOperation::kSyncFile;
  rule.status = absl::UnavailableError("injected");
  first_->fs().AddRule(rule);

  EXPECT_THAT(Send(files, {first_->name()}), IsEmpty());
  first_->fs().ClearRules();
  EXPECT_THAT(Send(files, {first_->name()}), ElementsAre(first_->name()));

  EXPECT_EQ(network_.BytesPassed(owner_->name(), first_->name()), 200'000);
  EXPECT_EQ(WholeFiles(*first_->memory().CrashClone({CrashSurvival::kNothing}), files), 1u);
}

TEST_F(PayloadCopiesTest, NodeThatCannotSyncNamesAcknowledgesNothingMore) {
  const std::vector<PayloadFile> files = Stage(*owner_, {100});
  FaultRule rule;
  rule.operation = FileOperation::kSyncDirectory;
  rule.status = absl::UnavailableError("injected");
  first_->fs().AddRule(rule);

  EXPECT_THAT(Send(files, {first_->name()}), IsEmpty());
  EXPECT_THAT(Send(files, {first_->name()}), IsEmpty());

  auto disk = first_->memory().CrashClone({CrashSurvival::kEverything});
  first_ = nullptr;
  first_ = Start("first", std::move(disk));
  EXPECT_THAT(Send(files, {first_->name()}), ElementsAre(first_->name()));
}

class PayloadFetchTest : public PayloadCopiesTest {
 protected:
  absl::Status Fetch(const std::vector<PayloadFile>& files, const std::vector<NodeName>& nodes) {
    return second_->copies().Fetch(id_, files, nodes, absl::Seconds(10));
  }
};

TEST_F(PayloadFetchTest, TakesWhatOneNodeLacksFromTheNext) {
  const std::vector<PayloadFile> files = Stage(*owner_, {100, 100'000});

  ASSERT_OK(Fetch(files, {first_->name(), owner_->name()}));

  EXPECT_EQ(WholeFiles(*second_->memory().CrashClone({CrashSurvival::kNothing}), files), 2u);
  // From now on it needs nobody.
  EXPECT_OK(Fetch(files, {}));
}

TEST_F(PayloadFetchTest, GoesOnWithWhatAStagingAndOtherNodesLeft) {
  const std::vector<PayloadFile> files = Stage(*owner_, {100'000, 100});
  ASSERT_THAT(Send(files, {first_->name()}), ElementsAre(first_->name()));
  network_.CutAfter(owner_->name(), second_->name(), 30'000);
  EXPECT_THAT(Send(files, {second_->name()}), IsEmpty());
  network_.CutAfter(owner_->name(), second_->name(), 25'000);

  ASSERT_OK(Fetch(files, {owner_->name(), first_->name()}));

  EXPECT_EQ(network_.BytesPassed(owner_->name(), second_->name()), 55'000);
  EXPECT_EQ(network_.BytesPassed(first_->name(), second_->name()), 45'100);
  EXPECT_EQ(WholeFiles(*second_->memory().CrashClone({CrashSurvival::kNothing}), files), 2u);
}

TEST_F(PayloadFetchTest, TellsLostPayloadFromUnreachableNodes) {
  const std::vector<PayloadFile> files = Stage(*owner_, {100'000});
  ASSERT_OK(owner_->memory().FlipBit(owner_->store().path(id_, 0), 57, 3));

  EXPECT_THAT(Fetch(files, {first_->name(), owner_->name()}), StatusIs(absl::StatusCode::kDataLoss));
  network_.SetDown(first_->name(), true);
  EXPECT_THAT(Fetch(files, {first_->name(), owner_->name()}), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_THAT(Fetch(files, {NodeOf("stranger")}), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_THAT(Fetch(files, {}), StatusIs(absl::StatusCode::kUnavailable));

  EXPECT_EQ(WholeFiles(second_->memory(), files), 0u);
}

// A node that is cut off from one other asks it once, not for each entry that it catches up with.
TEST_F(PayloadFetchTest, NodeThatDidNotAnswerIsAskedLast) {
  int asked = 0;
  owner_->link().Serve(kPayloadFetchMethod, [&](const PeerRequest&, const ByteSource&,
                                                const ByteSink&) -> absl::StatusOr<std::string> {
    ++asked;
    return absl::DataLossError("not here");
  });
  network_.Cut(owner_->name(), second_->name());
  for (const uint64_t number : {1U, 2U, 3U}) {
    id_ = IdOf<TransactionId>(number);
    const std::vector<PayloadFile> files = Stage(*first_, {100});
    ASSERT_OK(Fetch(files, {owner_->name(), first_->name()}));
  }
  EXPECT_EQ(asked, 1);

  // It is asked when nobody else has it, and as before once it has answered.
  network_.Heal(owner_->name(), second_->name());
  id_ = IdOf<TransactionId>(4);
  const std::vector<PayloadFile> lost = Stage(*second_, {100});
  ASSERT_OK(second_->store().Remove(id_));
  EXPECT_THAT(Fetch(lost, {owner_->name(), first_->name()}), StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_EQ(asked, 2);
  id_ = IdOf<TransactionId>(5);
  ASSERT_OK(Fetch(Stage(*first_, {100}), {owner_->name(), first_->name()}));
  EXPECT_EQ(asked, 3);
}

TEST_F(PayloadFetchTest, DamagedFileHereIsReplaced) {
  const std::vector<PayloadFile> files = Stage(*owner_, {100'000});
  ASSERT_OK(Fetch(files, {owner_->name()}));
  auto disk = second_->memory().CrashClone({CrashSurvival::kNothing});
  ASSERT_OK(disk->FlipBit(second_->store().path(id_, 0), 99'999, 7));
  second_ = nullptr;
  second_ = Start("second", std::move(disk));

  ASSERT_OK(Fetch(files, {owner_->name()}));

  EXPECT_EQ(WholeFiles(second_->memory(), files), 1u);
}

// A sender with threads, and a receiver whose disk holds up the transactions that the test names.
class PayloadLanesTest : public PayloadCopiesTest {
 protected:
  PayloadLanesTest() {
    sender_.UseJournal();
    first_->UseJournal();
  }
  void HoldUp(uint64_t last) {
    first_->fs().SetWatcher([this, last](FileOperation, const StorePath& path) {
      for (uint64_t number = 1; number <= last; ++number) {
        if (path.Name() != IdOf<TransactionId>(number).ToHex()) continue;
        if (++held_ == last) all_held_.Notify();
        released_.WaitForNotification();
      }
    });
  }
  std::vector<PayloadFile> Offer(uint64_t number, size_t bytes, size_t wanted = 0) {
    id_ = IdOf<TransactionId>(number);
    std::vector<PayloadFile> files = Stage(sender_, {bytes});
    EXPECT_GE(sender_.copies().Stage(id_, files, 1, {&first_->name(), 1}, wanted, absl::InfiniteDuration()).size(), wanted);
    return files;
  }
  // An empty payload is sent behind whatever is queued of its transaction.
  void AwaitSent(uint64_t number) {
    sender_.copies().Stage(IdOf<TransactionId>(number), {}, 1, {&first_->name(), 1}, 1, absl::InfiniteDuration());
  }
  absl::Status Fetch(const std::vector<PayloadFile>& files) {
    return first_->copies().Fetch(id_, files, {&sender_.name(), 1}, absl::Minutes(1));
  }
  size_t WholeAfterPowerCut(const std::vector<PayloadFile>& files) {
    const auto disk = first_->memory().CrashClone({CrashSurvival::kNothing});
    EXPECT_OK(ReplayPayloadJournal(*disk, first_->store().root()));
    return WholeFiles(*disk, files);
  }

  static constexpr size_t kLargeBytes = 300'000;
  std::atomic<uint64_t> held_ = 0;
  Notification all_held_, released_;
  Node sender_{&network_, "sender", std::make_unique<MemoryFileSystem>()};
};

TEST_F(PayloadLanesTest, WaitingPayloadSharesOneSyncAndFailsAlone) {
  HoldUp(1);
  const std::vector<PayloadFile> files = Offer(1, 100);
  all_held_.WaitForNotification();
  for (uint64_t number = 2; number <= 20; ++number) Offer(number, 100);
  EXPECT_OK(sender_.memory().FlipBit(sender_.store().path(IdOf<TransactionId>(5), 0), 57, 3));
  EXPECT_OK(sender_.store().Remove(IdOf<TransactionId>(6)));

  released_.Notify();
  AwaitSent(20);

  EXPECT_EQ(first_->fs().CallCount(FileOperation::kSync), 2);
  EXPECT_EQ(first_->fs().CallCount(FileOperation::kSyncFile), 0);
  for (uint64_t number = 1; number <= 20; ++number) {
    id_ = IdOf<TransactionId>(number);
    EXPECT_EQ(WholeAfterPowerCut(files), number == 5 || number == 6 ? 0u : 1u) << number;
  }
}

TEST_F(PayloadLanesTest, SmallPayloadPassesLargeAndQueuedPayloadTravelsOnce) {
  HoldUp(4);
  for (uint64_t number = 1; number <= 4; ++number) Offer(number, kLargeBytes);
  all_held_.WaitForNotification();

  Offer(5, 100, /*wanted=*/1);
  EXPECT_OK(Fetch(Offer(6, kLargeBytes)));

  released_.Notify();
  for (uint64_t number = 1; number <= 6; ++number) AwaitSent(number);
  EXPECT_THAT(sender_.RefusalOf(first_->name()), StatusIs(absl::StatusCode::kCancelled));
  EXPECT_EQ(network_.BytesPassed(sender_.name(), first_->name()), int64_t{5 * kLargeBytes});
}

TEST_F(PayloadLanesTest, NodeDoesNotFetchWhatIsOnItsWay) {
  HoldUp(1);
  Offer(1, 100);
  all_held_.WaitForNotification();
  const std::vector<PayloadFile> files = Offer(2, 100);
  const auto answer = first_->link().Call(sender_.name(), kPayloadAwaitMethod, EncodePayloadRequest({id_, 0, {}}), nullptr,
                                          nullptr, absl::Minutes(1));
  EXPECT_EQ(answer.value_or(""), kStillSending);
  sender_.link().Serve(kPayloadAwaitMethod, [&](const PeerRequest&, const ByteSource&, const ByteSink&) {
    released_.Notify();
    AwaitSent(2);
    return std::string(kStillSending);
  });

  EXPECT_OK(Fetch(files));

  released_.Notify();
  EXPECT_EQ(first_->copies().bytes_fetched(), 0);
}

TEST_F(PayloadLanesTest, FetchedPayloadTakesOneSync) {
  const std::vector<PayloadFile> files = Stage(sender_, {100, 0, 200});

  ASSERT_OK(Fetch(files));

  EXPECT_EQ(first_->fs().CallCount(FileOperation::kSync) + first_->fs().CallCount(FileOperation::kSyncFile), 1);
  EXPECT_EQ(WholeAfterPowerCut(files), 3u);
}

TEST_F(PayloadLanesTest, RecoveryKeepsTheRetryThatReplacedJournaledPayload) {
  for (const size_t bytes : {size_t{200}, kLargeBytes}) {
    Offer(bytes, 100, /*wanted=*/1);
    ASSERT_OK(sender_.store().Remove(id_));

    EXPECT_EQ(WholeAfterPowerCut(Offer(bytes, bytes, /*wanted=*/1)), 1u);
  }
}

// What another node says is input like any other.
TEST_F(PayloadCopiesTest, MalformedRequestsTouchNothing) {
  const std::string before = first_->memory().DumpTree();
  for (const absl::string_view method :
       {kPayloadHeldMethod, kPayloadStageMethod, kPayloadFetchMethod, kPayloadDiscardMethod, kPayloadBatchMethod, kPayloadAwaitMethod}) {
    const ByteSink drop = [](absl::string_view) { return absl::OkStatus(); };
    for (const std::string& header : {std::string(), std::string(25, 'x'), std::string(24 + 52, '\xff')}) {
      EXPECT_THAT(owner_->link().Call(first_->name(), method, header, nullptr, drop, absl::Seconds(1)),
                  StatusIs(absl::StatusCode::kInvalidArgument));
    }
  }
  EXPECT_EQ(first_->memory().DumpTree(), before);
}

}  // namespace
}  // namespace repotxn::wal
