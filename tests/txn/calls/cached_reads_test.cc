// A transaction reads through the store's cache, which never decides what a repository has and
// hides no damage from those who look for it.
#include <memory>
#include <string>

#include "gmock/gmock.h"
#include "services/expunge.h"
#include "tests/support/fault_file_system.h"
#include "tests/support/intact_store.h"
#include "tests/txn/repack_world.h"
#include "txn/repository_objects.h"

namespace repotxn::testing {
namespace {

class CachedReadsTest : public RepackWorld {
 protected:
  absl::StatusOr<std::string> ReadFileOf(int commit, const RepositoryId& id) {
    const auto reader = store().Begin({}).value();
    return reader->Objects(id).value()->ReadPath(Oid(commit), absl::StrCat("d", commit, "/f"));
  }
  void ExpectReadable(int commit, const RepositoryId& id) {
    EXPECT_THAT(ReadFileOf(commit, id), IsOkAndHolds(absl::StrCat("content ", commit, "\n")));
  }
  ObjectId Named(int commit, const std::string& suffix) {
    return git().Oid(absl::StrCat("git -C work rev-parse ", Oid(commit).ToHex(), suffix));
  }
  // Tries the commit, its tree and its own file.
  void ExpectAbsent(int commit, const RepositoryId& id) {
    const auto reader = store().Begin({}).value();
    txn::RepositoryObjects& odb = *reader->Objects(id).value();
    for (const ObjectId& oid :
         {Oid(commit), Named(commit, ":"), Named(commit, absl::StrCat(":d", commit, "/f"))}) {
      EXPECT_THAT(odb.Info(oid), StatusIs(absl::StatusCode::kNotFound));
      EXPECT_THAT(odb.Read(oid), StatusIs(absl::StatusCode::kNotFound));
    }
  }
};

TEST_P(CachedReadsTest, APrunedObjectIsGoneExceptForOlderSnapshots) {
  LeaveBehind();
  ExpectReadable(4, id_);
  auto older = store().Begin({}).value();
  RepackNow();
  EXPECT_OK(older->Objects(id_).value()->ReadPath(Oid(4), "d4/f"));
  ExpectAbsent(4, id_);
  older.reset();
  ASSERT_OK(store().RunBackgroundWork());
  ExpectAbsent(4, id_);
  ExpectReadable(2, id_);
}

TEST_P(CachedReadsTest, AnExpungedObjectIsGone) {
  LeaveBehind();
  ExpectReadable(4, id_);
  ASSERT_OK_AND_ASSIGN(
      const txn::ExpungeReport report,
      store().expunger()->Expunge(Path("r"), {Named(4, ":d4/f")}, {.wait = absl::ZeroDuration()}));
  EXPECT_TRUE(report.is_gone);
  ExpectAbsent(4, id_);
}

TEST_P(CachedReadsTest, AnObjectOfAnotherRepositoryIsAbsent) {
  const RepositoryId fork = Fork(id_, "fork");
  Push(4, "refs/heads/topic", 2);
  Push(5, "refs/heads/own", 4, "fork");
  ExpectReadable(5, fork);
  ExpectAbsent(5, id_);
  ExpectAbsent(5, world_.Create("stranger"));
}

TEST_P(CachedReadsTest, AnObjectOfAFormerPoolIsAbsent) {
  const RepositoryId fork = Fork(id_, "fork");
  Push(4, "refs/heads/topic", 2);
  ExpectReadable(4, fork);
  ASSERT_OK(world_.Do([&](txn::Transaction& txn) { return txn.UnlinkAlternate(fork, id_); }));
  ExpectAbsent(4, fork);
}

INSTANTIATE_TEST_SUITE_P(Formats, CachedReadsTest, ::testing::Values(ObjectFormat::kSha256));

// The disk returns a wrong byte in a file that the store has read before.
class CachedDamageTest : public CachedReadsTest {
 protected:
  void SetUp() override {
    Push(4, "refs/heads/main", 2);
    world_.Close();
    fs_.HideChangeTimes();
    world_.OpenOn(&fs_);
    ExpectReadable(4, id_);
    git().Run(absl::StrCat("blob=", Named(4, ":d4/f").ToHex(), "; cd ", GitStore::Directory(id_),
                           R"sh(
        for index in objects/pack/*.idx; do
          for at in $(git show-index <$index | sed -n "s/ $blob.*//p"); do
            chmod u+w ${index%idx}pack
            printf xyz | dd of=${index%idx}pack bs=1 seek=$((at + 6)) conv=notrunc status=none
          done
        done)sh"));
    ExpectReadable(4, id_);
  }
  void TearDown() override { world_.Close(); }

  const std::unique_ptr<storage::FileSystem> disk_ =
      storage::OpenPosixFileSystem(git().path() + "/store").value();
  FaultFileSystem fs_{disk_.get()};
};

TEST_P(CachedDamageTest, VerifyFindsIt) {
  ASSERT_OK_AND_ASSIGN(const txn::VerifyReport report, store().Verify({}));
  EXPECT_FALSE(report.is_healthy());
}

TEST_P(CachedDamageTest, TheScrubberFindsIt) {
  EXPECT_THAT(CheckScrubFindsNothing(store()), StatusIs(absl::StatusCode::kDataLoss));
}

TEST_P(CachedDamageTest, ARepackAndAMergeFindIt) {
  EXPECT_THAT(TryRepack(id_), StatusIs(absl::StatusCode::kDataLoss));
  const auto merge = [&](txn::Transaction& t) { return t.MergePacks(id_, {.all = true}).status(); };
  EXPECT_THAT(world_.Do(merge).ToString(), ::testing::HasSubstr("pack has bad object"));
}

INSTANTIATE_TEST_SUITE_P(Formats, CachedDamageTest, ::testing::Values(ObjectFormat::kSha1));

}  // namespace
}  // namespace repotxn::testing
