#include "services/replica/store_copy.h"

#include <string>

#include "tests/txn/replicas.h"

namespace repotxn::testing {
namespace {

// Three nodes of one store, the log trimmed to where all stand; node 2 then needs a copy. A test fails when the copy shows anything
// else than the others, when what was acknowledged is missing from it, or when a half-made copy can be opened.
class StoreCopyTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_THAT(nodes_.Found(), IsOk());
    id_ = nodes_.Create(0, "group/r");
    Set("main", 1);
    Set("gone", 2);
    Set("main", 3);
    TrimToTheEnd();
  }

  void Set(absl::string_view branch, int n) {
    const txn::CommitResult result = nodes_.world(0).Set(id_, Branch(branch), World::At(n));
    ASSERT_TRUE(result.committed()) << result.status;
  }
  void Remove(absl::string_view branch) {
    ASSERT_TRUE(nodes_.world(0).Set(id_, Branch(branch), refs::RefValue::Absent()).committed());
  }
  void TrimToTheEnd() {
    ASSERT_THAT(nodes_.FollowAll(), IsOk());
    for (size_t i : {size_t{2}, size_t{1}, size_t{0}}) {
      ASSERT_THAT(nodes_.world(i).store().Checkpoint(), IsOk());
      ASSERT_THAT(nodes_.replica(i).ReportAndTrim(UINT64_MAX), IsOk());
    }
  }
  std::string Refs(size_t node) { return nodes_.world(node).Refs(id_); }

  Replicas nodes_{3};
  RepositoryId id_;
};

TEST_F(StoreCopyTest, GivesANodeThatLostItsDiskTheWholeStore) {
  nodes_.LoseDisk(2);
  ASSERT_OK_AND_ASSIGN(const txn::CopiedStore copied, nodes_.Copy(2, 0));
  EXPECT_GT(copied.files_sent, 0);

  ASSERT_THAT(nodes_.Open(2), IsOk());
  Set("main", 4);
  Remove("gone");
  ASSERT_THAT(nodes_.Follow(2), IsOk());

  EXPECT_EQ(Refs(2), "HEAD ref: refs/heads/main\nrefs/heads/main c4\n");
  ASSERT_THAT(nodes_.replica(0).ChangeMembers({nodes_.names()[2], Node(2)}), IsOk());
  ASSERT_THAT(nodes_.replica(2).TakeOver(), IsOk());
  EXPECT_TRUE(nodes_.world(2).Set(id_, Branch("side"), World::At(5)).committed());
  ASSERT_THAT(nodes_.FollowAll(), IsOk());
  EXPECT_EQ(Refs(0), Refs(2));
}

// The source goes on while it is read: what is copied is of several moments, and the entries behind it put that right.
TEST_F(StoreCopyTest, EndsInTheSameStateThoughTheSourceChangesUnderIt) {
  nodes_.LoseDisk(2);
  int changes = 0;
  nodes_.world(2).fs().SetMutationHook([&](int64_t, absl::string_view, const storage::StorePath& path) {
    if (!path.IsWithin(txn::layout::Repositories()) || changes >= 20) return;
    ++changes;
    Set(absl::StrCat("while", changes % 5), changes % 10);
    if (changes % 4 == 0) Remove(absl::StrCat("while", changes % 5));
    ASSERT_THAT(nodes_.world(0).store().Materialize(), IsOk());
  });
  ASSERT_OK_AND_ASSIGN(const txn::CopiedStore copied, nodes_.Copy(2, 0));
  nodes_.world(2).fs().SetMutationHook({});
  ASSERT_EQ(changes, 20);
  EXPECT_GT(copied.complete_at, copied.position.lsn);

  ASSERT_THAT(nodes_.Open(2), IsOk());
  ASSERT_THAT(nodes_.Follow(2), IsOk());

  EXPECT_GE(nodes_.world(2).store().committed_lsn(), copied.complete_at);
  EXPECT_EQ(Refs(2), Refs(0));
}

TEST_F(StoreCopyTest, SendsOnlyWhatDiffers) {
  nodes_.Crash(2);
  const int64_t before = nodes_.network().BytesPassed(nodes_.names()[0], nodes_.names()[2]);
  ASSERT_OK_AND_ASSIGN(const txn::CopiedStore copied, nodes_.Copy(2, 0));

  EXPECT_GE(copied.files_kept, 10);  // the objects
  EXPECT_EQ(copied.files_sent, 0);
  EXPECT_LT(nodes_.network().BytesPassed(nodes_.names()[0], nodes_.names()[2]) - before, 64 << 10);
}

TEST_F(StoreCopyTest, ReadsNoUnchangedRepositoryToCatchUp) {
  nodes_.Crash(2);
  nodes_.world(0).Create("new");
  ASSERT_THAT(nodes_.Follow(1), IsOk());
  ASSERT_THAT(txn::AskToCatchUp(&nodes_.world(2).fs()), IsOk());
  // Only a copy that looks into the repository would notice this file.
  const storage::StorePath mark = txn::layout::RepositoryDirectory(id_) / "mark";
  ASSERT_THAT(storage::WriteFile(nodes_.world(2).fs(), mark, "x"), IsOk());

  ASSERT_THAT(nodes_.Copy(2, 1), IsOk());

  EXPECT_THAT(nodes_.world(2).fs().Remove(mark), IsOk());
  ASSERT_THAT(nodes_.Open(2), IsOk());
  EXPECT_EQ(Refs(2), Refs(0));
  EXPECT_THAT(nodes_.world(2).Begin()->OpenRepository(Path("new")), IsOk());
}

// Wherever the copy ends: nothing opens, and the next one makes it whole.
TEST_F(StoreCopyTest, OpensNoHalfCopyAndBeginsAgain) {
  int64_t steps = 0;
  for (int64_t stop_at = 1;; stop_at += 9) {
    nodes_.LoseDisk(2);
    std::unique_ptr<MemoryFileSystem> crashed;
    MemoryFileSystem& disk = nodes_.world(2).fs();
    disk.SetMutationHook([&](int64_t index, absl::string_view, const storage::StorePath&) {
      steps = index;
      if (index == stop_at) crashed = disk.CrashClone({CrashSurvival::kRandom, static_cast<uint64_t>(stop_at)});
    });
    ASSERT_THAT(nodes_.Copy(2, 0), IsOk());
    disk.SetMutationHook({});
    if (crashed == nullptr) break;
    nodes_.UseDisk(2, std::move(crashed));
    ASSERT_OK_AND_ASSIGN(const bool wants_copy, txn::WantsCopy(&nodes_.world(2).fs()));
    ASSERT_OK_AND_ASSIGN(const bool is_store, storage::Exists(nodes_.world(2).fs(), txn::layout::StoreFile()));
    if (wants_copy) {
      ASSERT_THAT(nodes_.Open(2), StatusIs(absl::StatusCode::kFailedPrecondition));
    }
    if (wants_copy || !is_store) {
      ASSERT_THAT(nodes_.Copy(2, 1), IsOk());
    }
    ASSERT_THAT(nodes_.Open(2), IsOk()) << "step " << stop_at;
    ASSERT_THAT(nodes_.Follow(2), IsOk());
    EXPECT_EQ(Refs(2), Refs(0)) << "step " << stop_at;
  }
  EXPECT_GT(steps, 30);
}

}  // namespace
}  // namespace repotxn::testing
