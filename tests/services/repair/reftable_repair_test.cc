// Nodes compare refs by content, and repair them as a whole, in either ref format.
#include <random>
#include <set>

#include "refs/ref_backend.h"
#include "services/replica/replica_comparison.h"
#include "services/scan/copy_stream.h"
#include "services/scan/disputes.h"
#include "storage/base/checksum.h"
#include "tests/support/current_git.h"
#include "tests/txn/reftable_harm.h"
#include "tests/txn/replicas.h"
#include "wal/format/byte_order.h"

namespace repotxn::testing {
namespace {

// Three nodes in memory, with a repository "r" that has two tables.
class ReftableRepairTest : public ::testing::Test {
 protected:
  void SetUp() override {
    if (!git_.ok()) GTEST_SKIP() << CurrentGit::kMissing;
    ASSERT_OK(nodes_.Found());
    id_ = nodes_.Create(0, "r");
    const LooseObject tag = MakeLooseObject(
        "tag", absl::StrCat("object ", MakeCommit(1).oid.ToHex(),
                            "\ntype commit\ntag v1\ntagger A <a@example.org> 1 +0000\n\nv1\n"));
    for (size_t node = 0; node < 3; ++node) nodes_.world(node).PutObject(id_, tag);
    tag_ = refs::RefValue::Object(tag.oid, MakeCommit(1).oid);
    ASSERT_OK(MigrateTo(store(0), id_, RefFormat::kReftable));
    ASSERT_OK(AddManyBranches(store(0), id_, World::At(0)));
    for (int i = 0; i < 12; ++i) model_[absl::StrCat("refs/heads/many/", i)] = World::At(0);
    Set("refs/tags/v1", tag_);
    Set("refs/alias", refs::RefValue::Symbolic(Branch("main")));
    Settle();
    Set("refs/heads/main", World::At(1));
    Settle();
  }

  txn::Store& store(size_t node) { return nodes_.world(node).store(); }
  MemoryFileSystem& fs(size_t node) { return nodes_.world(node).fs(); }
  RepositoryOnDisk disk(size_t node) { return {fs(node), id_}; }

  void Set(const std::string& name, const refs::RefValue& value) {
    const auto body = [&](txn::Transaction& txn) {
      return txn.UpdateRef(id_, {.name = Ref(name), .value = value, .no_deref = true});
    };
    ASSERT_OK(store(owner_).Run({}, body).status);
    model_.erase(name);
    if (!value.is_absent()) model_[name] = value;
  }
  void Settle() {
    ASSERT_OK(nodes_.FollowAll());
    for (size_t node = 0; node < 3; ++node) ASSERT_OK(store(node).Checkpoint());
  }
  // The node forgets the refs that it has loaded.
  void Restart(size_t node) {
    ASSERT_OK(fs(node).SyncAll());
    nodes_.Crash(node);
    ASSERT_OK(nodes_.Open(node));
    if (node == owner_) {
      ASSERT_OK(nodes_.replica(node).TakeOver());
    }
  }
  // Gives the node a sound stack in which `main` has another value.
  void PlantWrongRef(size_t node) {
    World other;
    ASSERT_OK(other.Open());
    const RepositoryId id = other.Create("r");
    other.PutObject(
        id,
        {tag_.oid(), disk(node).Read(absl::StrCat("objects/", tag_.oid().ToHex().insert(2, "/")))});
    ASSERT_OK(MigrateTo(other.store(), id, RefFormat::kReftable));
    for (const auto& [name, value] : model_) {
      if (name == "HEAD") continue;
      ASSERT_OK(other.Set(id, Ref(name), name == "refs/heads/main" ? World::At(9) : value).status);
    }
    ASSERT_OK(other.store().Materialize());
    for (const auto& [name, content] : RepositoryOnDisk(other.fs(), id).Files()) {
      disk(node).Write(name, content);
    }
  }

  void ExpectDiskHoldsModel(size_t node, RefFormat format) {
    ASSERT_OK(store(node).Materialize());
    ASSERT_OK_AND_ASSIGN(
        const auto image,
        refs::LoadRefImage(fs(node), txn::layout::RepositoryDirectory(id_), ObjectFormat::kSha1));
    EXPECT_EQ(image->backend().format(), format);
    EXPECT_TRUE(image->faults().empty());
    std::map<std::string, refs::RefValue> found;
    image->Walk("", "", [&](absl::string_view name, const refs::RefValue& value) {
      // A loose ref has no peeled id.
      const bool is_loose_tag = value.SameAs(tag_) && image->singles().contains(std::string(name));
      found.emplace(name, is_loose_tag ? tag_ : value);
      return true;
    });
    EXPECT_EQ(found, model_);
    EXPECT_EQ(nodes_.world(node).Refs(id_), nodes_.world((node + 1) % 3).Refs(id_));
  }
  void ExpectNoDifference() {
    for (size_t node = 0; node < 3; ++node) {
      const txn::ScrubReport report = store(node).Scrub({}).value();
      EXPECT_THAT(report.damaged, ::testing::IsEmpty()) << node << ScrubFindings(store(node));
      EXPECT_EQ(report.files_repaired, 0) << node;
    }
    ASSERT_OK_AND_ASSIGN(const auto compared, nodes_.replica(owner_).Compare(nodes_.names()));
    EXPECT_EQ(compared.nodes.size(), 3u);
    EXPECT_FALSE(compared.difference.has_value()) << compared.difference->item;
  }
  void ExpectRepair(size_t node, RefFormat format) {
    nodes_.world(node).clock().Advance(absl::Seconds(1));  // Backups are named after the time.
    const txn::ScrubReport bystander = store(1).Scrub({}).value();
    EXPECT_TRUE(bystander.damaged.empty() && bystander.files_repaired == 0);
    EXPECT_GT(store(node).Scrub({})->files_repaired, 0);
    ASSERT_EQ(ScrubFindings(store(node)), "");
    ExpectDiskHoldsModel(node, format);
  }

  const CurrentGit git_;
  Replicas nodes_{3};
  size_t owner_ = 0;
  RepositoryId id_;
  refs::RefValue tag_;
  std::map<std::string, refs::RefValue> model_ = {
      {"HEAD", refs::RefValue::Symbolic(Branch("main"))}};
};

// Without an inventory, a damaged repository stays in use and the nodes vote.
class ReftableVoteTest : public ReftableRepairTest {
 protected:
  ReftableVoteTest() { nodes_.KeepNoInventories(); }
};

TEST_F(ReftableRepairTest, NodesThatBatchDifferentlyNeverDiffer) {
  const char* const longer = std::getenv("REPOTXN_REPAIR_ROUNDS");
  const int rounds = longer != nullptr ? std::stoi(longer) : 10;
  std::mt19937 random(20);  // NOLINT(cert-msc32-c,cert-msc51-cpp)
  RefFormat format = RefFormat::kReftable;
  std::set<RefFormat> had_different_files;
  for (int round = 0; round < rounds; ++round) {
    for (int step = 0; step < 12; ++step) {
      if (step == 4) {
        format = format == RefFormat::kFiles ? RefFormat::kReftable : RefFormat::kFiles;
        ASSERT_OK(MigrateTo(store(owner_), id_, format));
      }
      const int n = static_cast<int>(random() % 12);
      Set(absl::StrCat("refs/tags/t", random() % 6),
          n < 10 ? World::At(n) : (n == 10 ? tag_ : refs::RefValue::Absent()));
      // Node 0 writes each commit, node 1 some, and node 2 a whole round at once.
      ASSERT_OK(nodes_.FollowAll());
      ASSERT_OK(store(0).Materialize());
      if (random() % 3 == 0) {
        ASSERT_OK(store(1).Materialize());
      }
    }
    if (round % 4 == 3) {
      owner_ = (owner_ + 1) % 3;
      ASSERT_OK(nodes_.replica(owner_).TakeOver());
      ASSERT_OK(nodes_.FollowAll());
    }
    ExpectNoDifference();
    for (size_t node = 0; node < 3; ++node) ExpectDiskHoldsModel(node, format);
    if (disk(0).Files() != disk(2).Files()) had_different_files.insert(format);
  }
  EXPECT_EQ(had_different_files.size(), 2u);
}

TEST_F(ReftableRepairTest, RepairsEachKindOfDamageOnOwnerAndFollower) {
  for (const size_t node : {size_t{0}, size_t{2}}) {
    int trial = 0;
    for (const std::string kind : {"HEAD", "refs/heads", kTableListFile, "config", "old", "new"}) {
      for (const Injury injury : kAllInjuries) {
        SCOPED_TRACE(absl::StrCat(node, " ", kind, " ", static_cast<int>(injury)));
        Set("refs/heads/main", World::At(++trial % 10));
        Settle();
        const std::vector<std::string> tables = disk(node).Tables();
        disk(node).Injure(kind == "old" ? tables.front() : (kind == "new" ? tables.back() : kind),
                          injury);
        if (trial % 3 == 0) Restart(node);
        ExpectRepair(node, RefFormat::kReftable);
      }
    }
  }
  ExpectNoDifference();
}

TEST_F(ReftableRepairTest, RestoresLostDirectoriesDurably) {
  using Names = std::vector<std::string>;
  for (const Names& lost : {Names{"reftable"}, Names{"refs"}, Names{"HEAD", "refs/heads"},
                            Names{"HEAD", "config", "refs", "reftable"}}) {
    SCOPED_TRACE(::testing::PrintToString(lost));
    for (const std::string& name : lost) disk(2).Remove(name);
    Restart(2);
    ExpectRepair(2, RefFormat::kReftable);
    nodes_.Crash(2);
    ASSERT_OK(nodes_.Open(2));
    ExpectNoDifference();
  }
}

TEST_F(ReftableVoteTest, AShortenedListIsOutvotedAndItsTablesAreKept) {
  disk(2).DropLastListedTable();
  const auto before = disk(2).Files();
  Restart(2);
  EXPECT_TRUE(nodes_.world(2).Read(id_, Branch("main")).is_absent());
  ExpectRepair(2, RefFormat::kReftable);
  ASSERT_OK_AND_ASSIGN(const auto kept, fs(2).List(txn::layout::LostFound()));
  ASSERT_EQ(kept.size(), 1u);
  for (const auto& [name, content] : before) {
    if (name == "config") continue;
    EXPECT_EQ(storage::ReadFile(fs(2), txn::layout::LostFound() / kept[0].name / name).value(),
              content);
  }
}

TEST_F(ReftableVoteTest, OneWrongRefIsFoundAndWaitsForAMajority) {
  PlantWrongRef(2);
  Restart(2);
  ASSERT_OK_AND_ASSIGN(const auto compared, nodes_.replica(0).Compare(nodes_.names()));
  ASSERT_TRUE(compared.difference.has_value());
  EXPECT_EQ(compared.difference->item, "refs/heads/main");
  nodes_.Crash(1);
  for (const size_t node : {size_t{0}, size_t{2}}) {
    EXPECT_THAT(ScrubFindings(store(node)), ::testing::StartsWith("r refs: differs from node"));
  }
  EXPECT_EQ(nodes_.world(2).Read(id_, Branch("main")), World::At(9));
  ASSERT_OK(nodes_.Open(1));
  ExpectRepair(2, RefFormat::kReftable);
  ExpectNoDifference();
}

TEST_F(ReftableVoteTest, RefsFromAMinorityGetNoSecondVote) {
  PlantWrongRef(0);
  disk(2).Injure(disk(2).Tables().front(), Injury::kFlip);
  nodes_.Crash(1);
  EXPECT_EQ(store(2).Scrub({})->files_repaired, 1);
  EXPECT_TRUE(txn::Disputes(&fs(2)).Contains(id_).value());
  ASSERT_OK(nodes_.Open(1));
  EXPECT_THAT(ScrubFindings(store(1)), ::testing::HasSubstr("there is no majority"));
  EXPECT_EQ(nodes_.world(1).Read(id_, Branch("main")), World::At(1));
}

TEST_F(ReftableRepairTest, TheOnlyGoodCopyWins) {
  disk(0).Injure(disk(0).Tables().front(), Injury::kFlip);
  disk(1).Injure(kTableListFile, Injury::kDelete);
  for (size_t node = 3; node-- > 0;) EXPECT_EQ(ScrubFindings(store(node)), "");
  ExpectNoDifference();
  for (size_t node = 0; node < 3; ++node) {
    ExpectDiskHoldsModel(node, RefFormat::kReftable);
    EXPECT_FALSE(txn::Disputes(&fs(node)).Contains(id_).value());
  }
}

TEST_F(ReftableRepairTest, AFollowerWithADamagedTableCatchesUpAfterItsRepair) {
  for (const RefFormat format : {RefFormat::kReftable, RefFormat::kFiles}) {
    disk(2).Injure(disk(2).Tables().front(), Injury::kFlip);
    Restart(2);
    ASSERT_OK_AND_ASSIGN(const auto compared, nodes_.replica(0).Compare(nodes_.names()));
    ASSERT_TRUE(compared.difference.has_value());
    EXPECT_EQ(compared.difference->path, "r");
    ASSERT_OK(MigrateTo(store(0), id_, format));
    Set("refs/heads/main", World::At(static_cast<int>(format) + 2));
    ASSERT_OK(nodes_.FollowAll());
    EXPECT_FALSE(store(2).Materialize().ok());
    ExpectRepair(2, format);
    Settle();
    ExpectNoDifference();
  }
}

TEST_F(ReftableRepairTest, RepairsAFilesRepositoryAndKeepsItsOrdinaryFiles) {
  ASSERT_OK(MigrateTo(store(0), id_, RefFormat::kFiles));
  ASSERT_OK(store(0)
                .Run({},
                     [&](txn::Transaction& txn) {
                       return txn.PutFile(id_, "reftable/notes", {.content = "ordinary"});
                     })
                .status);
  int trial = 0;
  for (const char* name : {"HEAD", "packed-refs", "refs/heads/main", "reftable/notes"}) {
    for (const Injury injury : kAllInjuries) {
      SCOPED_TRACE(absl::StrCat(name, " ", static_cast<int>(injury)));
      Set("refs/heads/main", World::At(2 + ++trial % 8));
      Settle();
      disk(2).Injure(name, injury);
      ExpectRepair(2, RefFormat::kFiles);
      EXPECT_EQ(disk(2).Read("reftable/notes"), "ordinary");
    }
  }
  // Only the peeled id of the last ref is lost.
  const std::string packed = disk(2).Read("packed-refs");
  disk(2).Write("packed-refs", packed.substr(0, packed.rfind('^')));
  ExpectRepair(2, RefFormat::kFiles);
  ExpectNoDifference();
}

TEST_F(ReftableVoteTest, RepairDoesNotUndoAConcurrentCommit) {
  disk(0).Injure("HEAD", Injury::kFlip);
  disk(0).Injure("config", Injury::kDelete);
  bool has_committed = false;
  fs(0).SetMutationHook([&](int64_t, absl::string_view, const storage::StorePath& path) {
    if (!absl::StrContains(path.text(), "staging/repair-") || std::exchange(has_committed, true))
      return;
    Set("refs/heads/main", World::At(5));
    ASSERT_OK(store(0).Materialize());
  });
  EXPECT_EQ(ScrubFindings(store(0)), "");
  fs(0).SetMutationHook({});
  EXPECT_TRUE(has_committed);
  ASSERT_OK(nodes_.FollowAll());
  ExpectDiskHoldsModel(0, RefFormat::kReftable);
}

TEST_F(ReftableRepairTest, ABatchAfterAFailedRepairStartsFromWhatIsOnDisk) {
  for (const RefFormat format : {RefFormat::kFiles, RefFormat::kReftable}) {
    SCOPED_TRACE(RefFormatName(format));
    ASSERT_OK(MigrateTo(store(0), id_, format));
    Settle();
    Set("refs/heads/main", World::At(static_cast<int>(format) + 2));
    Settle();
    disk(2).Injure("HEAD", Injury::kFlip);
    // The node runs out of descriptors when it has rewritten the refs, so it cannot load them.
    fs(2).SetMutationHook([&](int64_t, absl::string_view op, const storage::StorePath&) {
      if (op != "sync-all") return;
      nodes_.faulty(2).AddRule(
          {.operation = FileOperation::kOpenForRead,
           .path_suffix = format == RefFormat::kFiles ? "packed-refs" : ".list",
           .status = absl::ResourceExhaustedError("EMFILE"),
           .is_sticky = true});
    });
    const auto failed = store(2).Scrub({});
    EXPECT_TRUE(!failed.ok() || failed->files_repaired == 0);
    fs(2).SetMutationHook({});
    nodes_.faulty(2).ClearRules();
    Set(absl::StrCat("refs/heads/many/", static_cast<int>(format)), refs::RefValue::Absent());
    Settle();
    ExpectDiskHoldsModel(2, format);
    nodes_.world(2).clock().Advance(absl::Seconds(1));
  }
}

TEST_F(ReftableRepairTest, ALostTagObjectIsNoDifferenceInTheRefs) {
  ASSERT_OK(MigrateTo(store(0), id_, RefFormat::kFiles));
  Settle();
  Set("refs/tags/loose", tag_);
  Settle();
  const auto before = disk(2).Files();
  disk(2).Injure(absl::StrCat("objects/", tag_.oid().ToHex().insert(2, "/")), Injury::kFlip);
  const txn::ScrubReport report = store(2).Scrub({}).value();
  EXPECT_THAT(report.damaged, ::testing::IsEmpty());
  EXPECT_EQ(report.files_repaired, 1);
  EXPECT_EQ(disk(2).Files(), before);
}

TEST_F(ReftableRepairTest, AListingWithoutRefsIsRefused) {
  disk(2).Injure(disk(2).Tables().front(), Injury::kFlip);
  const auto before = disk(2).Files();
  std::string header(id_.bytes());
  wal::Append64(store(0).committed_lsn().value(), &header);
  const wal::ByteSink drop = [](absl::string_view) { return absl::OkStatus(); };
  ASSERT_OK_AND_ASSIGN(
      const std::string answer,
      nodes_.link(1)->Call(Node(0), "scrub.list3", header, {}, drop, absl::Seconds(10)));
  for (const size_t node : {size_t{0}, size_t{1}}) {
    nodes_.link(node)->Serve("scrub.list3", [answer](const wal::PeerRequest&,
                                                     const wal::ByteSource&, const wal::ByteSink&) {
      return absl::StatusOr<std::string>(answer);
    });
  }
  EXPECT_NE(ScrubFindings(store(2)), "");
  EXPECT_EQ(disk(2).Files(), before);
}

// Runs `work` on node 2, and then restarts that node from what a power failure at each step leaves.
class ReftableRepairCrashTest : public ReftableRepairTest {
 protected:
  void ForEachCrash(absl::FunctionRef<void()> work, absl::FunctionRef<void()> check) {
    const uint64_t stride = std::getenv("REPOTXN_REPAIR_ROUNDS") != nullptr ? 1 : 3;
    std::vector<std::unique_ptr<MemoryFileSystem>> clones;
    uint64_t step = 0;
    fs(2).SetMutationHook([&](int64_t, absl::string_view, const storage::StorePath&) {
      if (++step % stride == 0) clones.push_back(fs(2).CrashClone({CrashSurvival::kRandom, step}));
    });
    work();
    fs(2).SetMutationHook({});
    ASSERT_GE(clones.size(), 4u);
    for (size_t i = 0; i < clones.size() && !HasFailure(); ++i) {
      SCOPED_TRACE(i);
      nodes_.UseDisk(2, std::move(clones[i]));
      ASSERT_OK(nodes_.Open(2));
      ASSERT_OK(nodes_.Follow(2));
      check();
    }
  }
};

TEST_F(ReftableRepairCrashTest, AFollowerRestartsDuringAConversion) {
  for (const RefFormat format : {RefFormat::kFiles, RefFormat::kReftable}) {
    Set("refs/heads/before", World::At(static_cast<int>(format)));
    ASSERT_OK(MigrateTo(store(0), id_, format));
    Set("refs/heads/main", World::At(static_cast<int>(format) + 2));
    ASSERT_OK(nodes_.FollowAll());
    ForEachCrash([&] { ASSERT_OK(store(2).Materialize()); },
                 [&] {
                   ExpectDiskHoldsModel(2, format);
                   const txn::ScrubReport report = store(2).Scrub({}).value();
                   EXPECT_TRUE(report.damaged.empty() && report.files_repaired == 0);
                 });
    Settle();
  }
}

TEST_F(ReftableRepairCrashTest, AnInterruptedRepairIsFinishedByTheNextScrub) {
  for (const RefFormat format : {RefFormat::kReftable, RefFormat::kFiles}) {
    ASSERT_OK(MigrateTo(store(0), id_, format));
    Set("refs/heads/main", World::At(static_cast<int>(format) + 2));
    Settle();
    disk(2).Injure(format == RefFormat::kFiles ? "packed-refs" : disk(2).Tables().front(),
                   Injury::kFlip);
    ASSERT_OK(fs(2).SyncAll());
    ForEachCrash([&] { EXPECT_EQ(store(2).Scrub({})->files_repaired, 1); },
                 [&] {
                   nodes_.world(2).clock().Advance(absl::Seconds(1));
                   EXPECT_EQ(ScrubFindings(store(2)), "");
                   ExpectDiskHoldsModel(2, format);
                 });
  }
}

// The first release computes exactly these items, whatever other repositories the store has.
TEST_F(ReftableRepairTest, OnlyAReftableRepositoryHasItsFormatInItsDigest) {
  const RepositoryId plain = nodes_.Create(0, "plain");
  ASSERT_OK(nodes_.world(0).Set(plain, Branch("main"), World::At(1)).status);
  const auto call = [&](absl::string_view method, absl::string_view header,
                        const wal::ByteSink& sink) {
    return nodes_.link(1)->Call(Node(0), method, header, {}, sink, absl::Seconds(10)).status();
  };
  const auto items_of = [&](const RepositoryId& id) {
    std::map<std::string, std::string> items;
    auto reader =
        txn::CopyStreamReader::OfRows([&](absl::string_view name, absl::string_view digest) {
          items.emplace(name, digest);
          return absl::OkStatus();
        });
    EXPECT_OK(call("digest.items", id.bytes(),
                   [&](absl::string_view bytes) { return reader.Feed(bytes); }));
    return items;
  };
  std::string lsn;
  wal::Append64(store(0).committed_lsn().value(), &lsn);
  ASSERT_OK(call("digest.open", lsn, {}));
  std::string config;
  wal::Append32(0644, &config);
  config += RepositoryOnDisk(fs(0), plain).Read("config");
  const std::map<std::string, std::string> expected = {
      {"HEAD", storage::Sha256("ref: refs/heads/main")},
      {"config", storage::Sha256(config)},
      {"refs/heads/main", storage::Sha256(MakeCommit(1).oid.ToHex())}};
  EXPECT_EQ(items_of(plain), expected);
  EXPECT_EQ(items_of(id_)["refs"], storage::Sha256("reftable"));
  EXPECT_OK(call("digest.close", "", {}));
}

}  // namespace
}  // namespace repotxn::testing
