// Fork networks on a real disk, judged by stock Git.
#include "txn/fork_network.h"

#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/runner/labels.h"
#include "tests/support/prune_all.h"
#include "tests/txn/repack_world.h"
#include "txn/quota.h"
#include "txn/read_only.h"
#include "txn/ref_history.h"
#include "txn/verify.h"

REPOTXN_LABEL("*/0", kNoSanitizer);

namespace repotxn::testing {
namespace fork_network_test {

using absl::StatusCode;
using ::testing::IsEmpty;
using ::testing::SizeIs;

class NetworkTest : public RepackWorld {
 protected:
  RepositoryId NetworkFork(const RepositoryId& source, const std::string& path) {
    return Made([&](txn::Transaction& txn) {
      return txn.ForkRepository(source, GitStore::Path(path), {});
    });
  }
  std::optional<RepositoryId> PoolOf(const RepositoryId& id) {
    return txn::NetworkOf(**store().Begin({}), id).value();
  }
  std::vector<txn::RepositoryInfo> Pools() {
    return store().ListRepositories(txn::kNetworkPoolPrefix, "", 100).value();
  }
  void Delete(const RepositoryId& id) {
    ASSERT_OK(world_.Do([&](txn::Transaction& txn) { return txn.DeleteRepository(id); }));
  }
  void Share(const RepositoryId& id) {
    ASSERT_OK(world_.Do([&](txn::Transaction& txn) { return txn::SetSharing(txn, id, true); }));
  }
  void Housekeep(const std::string& path, const txn::HousekeepingRun& run = {.all = true}) {
    ASSERT_OK_AND_ASSIGN(const auto results, store().RunHousekeeping(GitStore::Path(path), run));
    for (const txn::TaskResult& result : results) EXPECT_OK(result.status);
  }
  void ExpectSound(const std::vector<RepositoryId>& ids) {
    ASSERT_OK_AND_ASSIGN(const txn::VerifyReport report, store().Verify({}));
    EXPECT_THAT(report.findings, IsEmpty());
    world_.Close();
    for (const RepositoryId& id : ids) EXPECT_EQ(world_.Fsck(id), "");
    world_.Open();
  }
};

TEST_P(NetworkTest, AnyMemberCanBeForkedAndDeleted) {
  std::vector<RepositoryId> forks = {NetworkFork(id_, "f0")};
  for (int n = 1; n <= 5; ++n) {
    Push(2 + n, "refs/heads/main", 1 + n, absl::StrCat("f", n - 1));
    forks.push_back(Fork(forks.back(), absl::StrCat("f", n)));
  }
  EXPECT_THAT(Pools(), SizeIs(1));
  EXPECT_EQ(PoolOf(forks.back()), PoolOf(id_));

  Delete(id_);
  for (size_t n = 0; n + 1 < forks.size(); ++n) {
    Delete(forks[n]);
    ASSERT_OK(store().PurgeRepository(forks[n]));
  }
  ASSERT_OK(world_.Do(
      [&](txn::Transaction& txn) { return txn.UndeleteRepository(id_, GitStore::Path("r")); }));

  EXPECT_TRUE(Exists(7, "f5"));
  ExpectSound({id_, forks.back()});
}

TEST_P(NetworkTest, AConvertedForkGetsNoLaterCommitThatThePoolHasToo) {
  const RepositoryId team = Fork(id_, "team");
  git().Run("cd work && git checkout -q " + commits_[2] + " && git commit -q --allow-empty -m own");
  ASSERT_OK(world_.Push("work", "HEAD", "team", "refs/heads/main", "^" + commits_[2]));
  const RepositoryId fork = Fork(team, "fork");
  Push(3, "refs/heads/secret", 2, "team");
  ASSERT_OK(world_.Do([&](auto& txn) { return txn.MergePacks(team, {.all = true}).status(); }));
  Push(3, "refs/heads/secret", 2);
  const RepositoryId pool = Made([&](auto& txn) { return txn.JoinNetwork(id_); });
  for (const RepositoryId& id : {fork, team}) Made([&](auto& txn) { return txn.JoinNetwork(id); });
  for (const RepositoryId& id : {id_, team})
    ASSERT_OK(SetRef(id, "refs/heads/secret", refs::RefValue::Absent()));
  ASSERT_OK(TryRepack(pool));
  ASSERT_FALSE(Exists(3));

  EXPECT_FALSE(Exists(3, "fork"));
  ExpectSound({team, fork});
}

TEST_P(NetworkTest, AConvertedForkLinksAPackWhoseOtherObjectsItReaches) {
  const RepositoryId team = Fork(id_, "team");
  // Like the base of a delta, c2 comes along although the root has it.
  Push(4, "refs/heads/main", 1, "team");
  const RepositoryId fork = Fork(team, "fork");
  for (const RepositoryId& id : {id_, fork}) Made([&](auto& txn) { return txn.JoinNetwork(id); });
  ExpectSound({team, fork});
  const auto inode = [&](const RepositoryId& id) {
    return git().Run("stat -c %i " + GitStore::Directory(id) + "/objects/pack/*.pack");
  };
  EXPECT_EQ(inode(fork), inode(team));
}

TEST_P(NetworkTest, KeepObjectsLosesToAnUnlinkFromTheBorrowerThatItReliesOn) {
  Push(4, "refs/heads/fix", 2);
  DeleteRef("refs/heads/fix");
  const RepositoryId member = Fork(id_, "member"), between = Fork(member, "between");
  Push(4, "refs/other/fix", 2, "between");
  const RepositoryId user = Fork(between, "user");
  ASSERT_OK(world_.Do([&](auto& txn) { return txn.LinkAlternate(user, member); }));
  for (const refs::RefValue& value : {refs::RefValue::Object(Oid(4)), refs::RefValue::Absent()})
    ASSERT_OK(SetRef(user, "refs/heads/fix", value));

  const auto keeper = store().Begin({}).value();
  ASSERT_OK(store().ref_history()->KeepObjects(*keeper, member));
  ASSERT_OK(world_.Do([&](auto& txn) { return txn.UnlinkAlternate(user, between); }));
  EXPECT_THAT(keeper->Extend(), StatusIs(StatusCode::kAborted));
}

// The member has c3 as its pool does, and only a loose commit names it. Its second link leads to
// the same pool.
class LooseCommitTest : public NetworkTest {
 protected:
  void SetUp() override {
    AddPackOfC3(id_, "r");
    member_ = NetworkFork(id_, "member");
    second_ = NetworkFork(id_, "second");
    pool_ = PoolOf(id_).value_or(RepositoryId());
    AddPackOfC3(member_, "member");
    ASSERT_OK(world_.Do([&](auto& txn) { return txn.LinkAlternate(member_, second_); }));
    world_.Close();
    git().Run(absl::StrCat("git --git-dir ", GitStore::Directory(member_),
                           " commit-tree -m loose -p ", commits_[3], " ", commits_[2], "^{tree}"));
    world_.Open();
  }
  // A ref would leave c3 in the ref history, which keeps the member's pack.
  void AddPackOfC3(const RepositoryId& id, const std::string& path) {
    const Pushing push = Stage(3, 2, path);
    const auto txn = store().Begin(push.begin).value();
    ASSERT_OK(txn->AddPack(id, push.staging));
    ASSERT_OK(txn->Commit().status);
  }
  RepositoryId member_, second_, pool_;
};
INSTANTIATE_TEST_SUITE_P(Formats, LooseCommitTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256));

TEST_P(LooseCommitTest, ItsParentSurvivesTwoUnlinks) {
  ASSERT_OK(world_.Do([&](txn::Transaction& txn) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(txn.UnlinkAlternate(member_, pool_));
    return txn.UnlinkAlternate(second_, pool_);
  }));
  EXPECT_TRUE(Exists(3, "member"));
}

TEST_P(LooseCommitTest, ItsParentSurvivesAnUnlinkBesideAPrune) {
  const auto unlink = store().Begin({}).value();
  ASSERT_OK(unlink->UnlinkAlternate(member_, pool_));
  ASSERT_OK(TryRepack(pool_));
  ASSERT_OK(unlink->Commit().status);
  EXPECT_TRUE(Exists(3, "member"));
}

TEST_P(NetworkTest, AMemberCopiesNothingThatItsBorrowersHaveAmongThemselves) {
  const RepositoryId source = Fork(id_, "source");
  Push(4, "refs/heads/fix", 2, "source");
  ASSERT_OK(SetRef(source, "refs/heads/fix", refs::RefValue::Absent()));
  std::vector<RepositoryId> all;
  const auto with_borrowers = [&](const std::string& path) {
    all.push_back(Fork(source, path));
    all.push_back(Fork(all.back(), path + "-fork"));
    // The fork brings its own c3 and c4, which its history and its own fork then name.
    Push(4, "refs/heads/fix", 2, path + "-fork");
    all.push_back(Fork(all.back(), path + "-forks-fork"));
    return all[all.size() - 3];
  };
  const RepositoryId unlinked = with_borrowers("unlinked"), joined = with_borrowers("joined");
  ASSERT_OK(world_.Do([&](txn::Transaction& txn) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(store().ref_history()->KeepObjects(txn, unlinked));
    return txn.UnlinkAlternate(unlinked, source);
  }));
  for (const RepositoryId& id : {id_, joined}) Made([&](auto& txn) { return txn.JoinNetwork(id); });

  EXPECT_FALSE(Exists(4, "unlinked"));
  EXPECT_FALSE(Exists(4, "joined"));
  ExpectSound(all);
}

TEST_P(NetworkTest, SiblingsSeeNothingOfAMemberThatDoesNotShare) {
  const RepositoryId secretive = NetworkFork(id_, "private");
  Push(3, "refs/heads/main", 2, "private");
  Fork(secretive, "child");
  Push(4, "refs/heads/main", 3, "private");
  Housekeep("private");

  EXPECT_TRUE(Exists(3, "child"));
  EXPECT_FALSE(Exists(4, "child"));
  EXPECT_FALSE(Exists(3, "r"));
}

TEST_P(NetworkTest, TheLinkedPacksOfAForkAreReservedFromItsQuota) {
  const RepositoryId source = NetworkFork(id_, "private");
  const auto fork_with_quota = [&](const std::string& path) {
    txn::QuotaReservation reservation(&store());
    return world_.Do([&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(const RepositoryId fork,
                               txn.ForkRepository(source, GitStore::Path(path), {}));
      REPOTXN_RETURN_IF_ERROR(txn::SetQuota(txn, fork, 1));
      return reservation.ReserveStaged(txn, fork);
    });
  };
  EXPECT_OK(fork_with_quota("borrows-all"));
  Push(3, "refs/heads/main", 2, "private");
  EXPECT_TRUE(txn::IsOverQuota(fork_with_quota("links-a-pack")));
}

TEST_P(NetworkTest, HousekeepingMovesTheObjectsOfASharingMemberOnly) {
  const RepositoryId fork = NetworkFork(id_, "fork");
  Push(3, "refs/heads/main", 2);
  Housekeep("r");
  EXPECT_FALSE(Exists(3, "fork"));

  Share(id_);
  Housekeep("r");
  EXPECT_TRUE(Exists(3, "fork"));
  EXPECT_EQ(store().Inventory(GitStore::Path("r"))->packs, 0);

  Push(4, "refs/heads/main", 3);
  const RepositoryId second = Fork(id_, "second");
  EXPECT_EQ(store().Inventory(GitStore::Path("second"))->packs, 0);
  Housekeep(Pools().at(0).path);
  EXPECT_EQ(Files("multi-pack-index-*.bitmap", *PoolOf(id_)), "1\n");
  ExpectSound({id_, fork, second});
}

TEST_P(NetworkTest, AReadOnlyMemberCanStopSharingButNotBegin) {
  Share(id_);
  ASSERT_OK(world_.Do([&](txn::Transaction& txn) { return SetReadOnly(txn, id_, true); }));

  EXPECT_OK(world_.Do([&](txn::Transaction& txn) { return SetSharing(txn, id_, false); }));
  EXPECT_THAT(world_.Do([&](txn::Transaction& txn) { return SetSharing(txn, id_, true); }),
              StatusIs(StatusCode::kPermissionDenied));
}

TEST_P(NetworkTest, ThePoolKeepsWhatAnyMemberUsesAndPrunesTheRest) {
  Push(4, "refs/heads/topic", 2);
  const RepositoryId fork = NetworkFork(id_, "fork");
  const RepositoryId pool = *PoolOf(id_);
  DeleteRef("refs/heads/topic");
  Delete(fork);
  EXPECT_EQ(TryRepack(pool)->removed, 0);

  ASSERT_OK(store().PurgeRepository(fork));
  EXPECT_GT(TryRepack(pool)->removed, 0);

  EXPECT_FALSE(Exists(3));
  ExpectSound({id_});
}

TEST_P(NetworkTest, APruneOfThePoolHasTheSameLocksHoweverManyMembersThereAre) {
  LeaveBehind();
  const RepositoryId fork = NetworkFork(id_, "f");
  const RepositoryId pool = *PoolOf(id_);
  const auto stage = [&] {
    auto txn = store().Begin({}).value();
    txn::RepackOptions options = PruneAll();
    options.honors_prune_expire = true;
    EXPECT_OK(txn->RepackObjects(pool, options));
    return txn;
  };
  const size_t locks = stage()->DescribeLocks()->size();
  for (int n = 0; n < 5; ++n) Delete(Fork(id_, absl::StrCat("f", n)));
  const auto prune = stage();
  EXPECT_THAT(*prune->DescribeLocks(), SizeIs(locks));

  // The settings of the members count although they are not locked.
  ASSERT_OK(world_.Do([&](txn::Transaction& txn) {
    const std::string config = txn.ReadFile(fork, "config")->content;
    return txn.PutFile(fork, "config", {config + "[gc]\n\tpruneExpire = never\n"});
  }));
  EXPECT_THAT(prune->Commit().status, StatusIs(StatusCode::kAborted));
  EXPECT_TRUE(Exists(4));
}

TEST_P(NetworkTest, ThePoolGoesWithItsLastMember) {
  const RepositoryId fork = NetworkFork(id_, "fork");
  const RepositoryId pool = *PoolOf(id_);
  Delete(id_);
  Delete(fork);
  ASSERT_OK(store().PurgeRepository(id_));
  ASSERT_OK(store().RunBackgroundWork());
  EXPECT_THAT(Pools(), SizeIs(1));

  ASSERT_OK(store().PurgeRepository(fork));

  EXPECT_THAT(Pools(), IsEmpty());
  EXPECT_THAT(*store().ListDeletedRepositories(), IsEmpty());
  EXPECT_EQ(git().Run("test -e " + GitStore::Directory(pool) + " || echo gone"), "gone\n");
}

TEST_P(NetworkTest, ThePoolGoesWhenItsLastMemberIsUnlinked) {
  const RepositoryId pool = Made([&](txn::Transaction& txn) { return txn.JoinNetwork(id_); });
  ASSERT_OK(store().RunBackgroundWork());
  ASSERT_OK(world_.Do([&](txn::Transaction& txn) { return txn.UnlinkAlternate(id_, pool); }));

  ASSERT_OK(store().RunBackgroundWork());

  EXPECT_THAT(Pools(), IsEmpty());
  ExpectSound({id_});
}

TEST_P(NetworkTest, APoolThatAReaderHeldGoesAfterARestart) {
  const RepositoryId pool = Made([&](txn::Transaction& txn) { return txn.JoinNetwork(id_); });
  auto reader = store().Begin({}).value();
  ASSERT_OK(world_.Do([&](txn::Transaction& txn) { return txn.UnlinkAlternate(id_, pool); }));
  ASSERT_OK(store().RunBackgroundWork());
  ASSERT_THAT(*store().ListDeletedRepositories(), SizeIs(1));
  reader.reset();
  Delete(id_);
  world_.Close();
  world_.Open();

  ASSERT_OK(store().RunBackgroundWork());

  ASSERT_THAT(*store().ListDeletedRepositories(), SizeIs(1));
  EXPECT_EQ(store().ListDeletedRepositories()->at(0).id, id_);
}

TEST_P(NetworkTest, ThePoolIsHiddenAndCannotBeChanged) {
  NetworkFork(id_, "fork");
  const txn::RepositoryInfo pool = Pools().at(0);
  const auto elsewhere = GitStore::Path("elsewhere");
  const auto txn = store().Begin({}).value();

  EXPECT_THAT(*store().ListRepositories("", "", 2), SizeIs(2));
  EXPECT_EQ(store().ListRepositories("", "", 1)->at(0).path, "fork");
  EXPECT_THAT(*txn->ListGroup(""), SizeIs(2));
  EXPECT_THAT(txn->OpenRepository(GitStore::Path(pool.path)), StatusIs(StatusCode::kNotFound));
  for (const absl::Status& refused :
       {txn->DeleteRepository(pool.id), txn->MoveRepository(pool.id, elsewhere),
        txn->ForkRepository(pool.id, elsewhere, {.network = false}).status(),
        txn->JoinNetwork(pool.id).status(), txn::SetReadOnly(*txn, pool.id, false)}) {
    EXPECT_THAT(refused, StatusIs(StatusCode::kFailedPrecondition));
  }
  EXPECT_THAT(txn->MoveRepository(id_, GitStore::Path(pool.path + "0")),
              StatusIs(StatusCode::kInvalidArgument));
  EXPECT_THAT(SetRef(pool.id, "refs/heads/x", refs::RefValue::Object(Oid(1))),
              StatusIs(StatusCode::kPermissionDenied));
}

TEST_P(NetworkTest, APlainForkJoinsANetworkOnlyWhereItsChainWouldBeTooLong) {
  std::vector<RepositoryId> forks = {id_};
  for (int n = 1; n <= 4; ++n) {
    forks.push_back(Fork(forks.back(), absl::StrCat("f", n)));
    Push(2 + n, "refs/heads/main", 1 + n, absl::StrCat("f", n));
  }
  EXPECT_THAT(Pools(), IsEmpty());
  ASSERT_OK(world_.Do([&](txn::Transaction& txn) { return SetReadOnly(txn, forks[4], true); }));

  forks.push_back(Fork(forks[4], "f5"));

  EXPECT_EQ(PoolOf(forks[3]), std::nullopt);
  EXPECT_EQ(PoolOf(forks[4]), Pools().at(0).id);
  Delete(forks[3]);
  ASSERT_OK(store().PurgeRepository(forks[3]));
  ExpectSound({forks[4], forks[5]});
}

TEST_P(NetworkTest, DeletedForksOfFullDepthComeBackAfterTheRootFoundsANetwork) {
  std::vector<RepositoryId> forks = {id_};
  for (int n = 1; n <= 4; ++n) {
    forks.push_back(Fork(forks.back(), absl::StrCat("f", n)));
    Push(2 + n, "refs/heads/main", 1 + n, absl::StrCat("f", n));
  }
  for (size_t n = 4; n > 0; --n) Delete(forks[n]);
  NetworkFork(id_, "other");
  Housekeep(Pools().at(0).path);

  for (size_t n = 1; n <= 4; ++n) {
    ASSERT_OK(world_.Do([&](txn::Transaction& txn) {
      return txn.UndeleteRepository(forks[n], GitStore::Path(absl::StrCat("f", n)));
    }));
  }

  EXPECT_TRUE(Exists(1, "f4"));
  ExpectSound({forks[3], forks[4]});
}

TEST_P(NetworkTest, ConvertsATreeOfForksOfFullDepth) {
  std::vector<RepositoryId> forks = {id_};
  for (int n = 1; n <= 4; ++n) {
    forks.push_back(Fork(forks.back(), absl::StrCat("f", n)));
    Push(2 + n, "refs/heads/main", 1 + n, absl::StrCat("f", n));
  }
  const RepositoryId sibling = Fork(id_, "sibling");

  ASSERT_OK_AND_ASSIGN(const auto converted, ConvertForksToNetwork(store(), GitStore::Path("f2")));

  EXPECT_EQ(converted.joined, 6);
  EXPECT_EQ(ConvertForksToNetwork(store(), GitStore::Path("r"))->joined, 0);
  EXPECT_THAT(*store().Begin({}).value()->Members(converted.pool), SizeIs(6));
  EXPECT_FALSE(Exists(3, "sibling"));
  for (size_t n = 0; n < 4; ++n) {
    Delete(forks[n]);
    ASSERT_OK(store().PurgeRepository(forks[n]));
  }
  ASSERT_OK(TryRepack(converted.pool));
  ExpectSound({forks[4], sibling});
}

TEST_P(NetworkTest, AJoinAndAPushThatNamesAFormerAlternateMeet) {
  const RepositoryId fork = Fork(id_, "fork");
  const auto join = store().Begin({}).value();
  ASSERT_OK(join->JoinNetwork(fork));
  Push(3, "refs/heads/main", 2);
  Push(4, "refs/heads/main", 3, "fork");

  EXPECT_THAT(join->Commit().status, StatusIs(StatusCode::kAborted));

  EXPECT_THAT(Pools(), IsEmpty());
}

TEST_P(NetworkTest, OneTransactionFoundsANetworkAndForksTwice) {
  ASSERT_OK(world_.Do([&](txn::Transaction& txn) -> absl::Status {
    EXPECT_THAT(txn.ForkRepository(id_, GitStore::Path("r"), {}),
                StatusIs(StatusCode::kAlreadyExists));
    REPOTXN_RETURN_IF_ERROR(txn.ForkRepository(id_, GitStore::Path("a"), {}).status());
    return txn.ForkRepository(id_, GitStore::Path("b"), {.network = false}).status();
  }));

  EXPECT_THAT(Pools(), SizeIs(1));
  EXPECT_EQ(store().Inventory(GitStore::Path("b"))->packs, 0);
  EXPECT_TRUE(Exists(2, "b"));
  ExpectSound({id_});
}

TEST_P(NetworkTest, ARoutineRepackOfAMemberKeepsItsOwnHistoryAndGivesUpTheShared) {
  const RepositoryId fork = NetworkFork(id_, "fork");
  Push(5, "refs/heads/main", 1, "fork");
  Push(6, "refs/heads/topic", 5, "fork");
  ASSERT_OK(SetRef(fork, "refs/heads/topic", refs::RefValue::Absent()));

  ASSERT_OK_AND_ASSIGN(
      const auto results,
      store().RunHousekeeping(GitStore::Path("fork"), {.tasks = {txn::HousekeepingTask::kRepack}}));

  // Each commit brings two trees and a blob.
  EXPECT_EQ(results.at(0).repack.reachable, 3 * 4);
  EXPECT_EQ(results.at(0).repack.borrowed, 4);
  EXPECT_EQ(results.at(0).repack.cruft, 4);
  ExpectSound({fork});
}

TEST_P(NetworkTest, VerificationFindsAHoleInAMemberWhosePoolIsIntact) {
  const RepositoryId fork = NetworkFork(id_, "fork");
  Push(3, "refs/heads/main", 2, "fork");
  world_.WritePacks();
  const std::string directory = GitStore::Directory(fork) + "/objects/pack";
  const std::string first = git().Run("ls " + directory + " | head -1 | cut -d. -f1 | tr -d '\\n'");
  Push(4, "refs/heads/main", 3, "fork");
  world_.Close();
  git().Run(absl::StrCat("rm -f ", directory, "/", first, ".*"));
  world_.Open();
  // From here on only Git can tell, by the link from c4 to c3.
  ASSERT_OK(store().AcceptDamage(fork, txn::Accepted::kEverything));

  ASSERT_OK_AND_ASSIGN(const txn::VerifyReport report, store().Verify({}));

  ASSERT_THAT(report.findings, ::testing::Not(IsEmpty()));
  for (const txn::VerifyFinding& finding : report.findings) EXPECT_EQ(finding.subject, "fork");
}

INSTANTIATE_TEST_SUITE_P(Formats, NetworkTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256));

// Releases before 0.8.0 adopted a pack under any name.
TEST_P(NetworkTest, TwoPacksOfOneNameLoseNoObjectInAForkOrAShare) {
  world_.Close();
  git().Run("rm -r store && mkdir store");
  world_.OpenAsFirstRelease();
  const auto rename = [&](const RepositoryId& id, const std::string& name) {
    world_.Close();
    git().Run(absl::StrCat("cd ", GitStore::Directory(id),
                           "/objects/pack && for file in pack-*; do mv $file ", name,
                           ".${file#*.}; done"));
    world_.OpenAsFirstRelease();
  };
  const auto name_in = [&](const RepositoryId& id) {
    world_.WritePacks();
    return git().Line("basename " + GitStore::Directory(id) + "/objects/pack/*.pack .pack");
  };
  for (const bool is_pool_misnamed : {false, true}) {
    const std::string path = is_pool_misnamed ? "b" : "a";
    const RepositoryId founder = world_.Create(path);
    Push(2, "refs/heads/main", -1, path);
    const RepositoryId member = NetworkFork(founder, path + "-member");
    Push(3, "refs/heads/main", 2, path + "-member");
    const RepositoryId pool = PoolOf(founder).value();
    is_pool_misnamed ? rename(pool, name_in(member)) : rename(member, name_in(pool));

    const RepositoryId fork = Fork(member, path + "-fork");
    Share(member);
    ASSERT_OK(world_.Do([&](txn::Transaction& txn) { return txn.SharePacks(member).status(); }));
    world_.Close();
    for (const RepositoryId& id : {founder, member, fork}) EXPECT_EQ(world_.Fsck(id), "") << path;
    EXPECT_EQ(Files("*.pack", pool), "2\n");
    world_.OpenAsFirstRelease();
  }
}

}  // namespace fork_network_test
}  // namespace repotxn::testing
