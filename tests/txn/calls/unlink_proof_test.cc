// A transaction that drops a link or a line of `shallow` loses no object, and gains none that it
// must not have. Stock Git judges the results.
#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "objects/error_detail.h"
#include "storage/base/check.h"
#include "storage/posix_file_system.h"
#include "tests/runner/labels.h"
#include "tests/support/fault_file_system.h"
#include "tests/support/scripted_clock.h"
#include "tests/txn/repack_world.h"
#include "txn/fork_network.h"

REPOTXN_LABEL("*/0", kNoSanitizer | kSlow);

namespace repotxn::testing {
namespace unlink_proof_test {

using absl::StatusCode;
using Txn = txn::Transaction;

// The repository "r" has c0 to c2 under refs/heads/main.
class UnlinkProofTest : public RepackWorld {
 protected:
  void TearDown() override { world_.Close(); }

  RepositoryId NetworkFork(const RepositoryId& source, const std::string& path) {
    return Made([&](Txn& t) { return t.ForkRepository(source, GitStore::Path(path), {}); });
  }
  RepositoryId PoolOf(const RepositoryId& id) {
    return txn::NetworkOf(**store().Begin({}), id).value().value_or(RepositoryId());
  }
  absl::Status Unlink(const RepositoryId& member, const RepositoryId& pool) {
    return world_.Do([&](Txn& t) { return t.UnlinkAlternate(member, pool); });
  }
  absl::Status List(Txn& t, const RepositoryId& id, int n) {
    return t.PutFile(id, "shallow", {.content = Oid(n).ToHex() + "\n"});
  }
  absl::Status Point(Txn& t, const RepositoryId& id, int n) {
    return t.UpdateRef(id, {.name = refs::RefName::Literal("refs/heads/topic"),
                            .value = refs::RefValue::Object(Oid(n))});
  }
  // Lists c5 as shallow, and pushes it without its parents.
  void PushCut(const RepositoryId& id, const std::string& path) {
    ASSERT_OK(world_.Do([&](Txn& t) { return List(t, id, 5); }));
    ASSERT_OK(store().Materialize());
    git().Run("git -C work branch -f at5 " + commits_[5] +
              " && rm -rf part && git clone -q --depth=1 -b at5 --no-local file://$PWD/work part");
    ASSERT_OK(world_.Push("part", commits_[5], path, "refs/heads/cut"));
  }
  // Adds c<n> down to c<known>. A ref would leave it in the ref history.
  void AddGarbage(const RepositoryId& id, const std::string& path, int n, int known) {
    const Pushing push = Stage(n, known, path);
    const auto t = store().Begin(push.begin).value();
    ASSERT_OK(t->AddPack(id, push.staging));
    ASSERT_OK(t->Commit().status);
  }
  void Deepen(const RepositoryId& id, const std::string& path) {
    Push(4, "refs/heads/old", -1, path);
    ASSERT_OK(world_.Do([&](Txn& t) { return t.RemoveFile(id, "shallow"); }));
  }
  // Runs `script` on the directory of a repository while the store is closed.
  void AtRest(const RepositoryId& id, const std::string& script) {
    world_.Close();
    git().Run(absl::StrCat("export GIT_DIR=$PWD/", GitStore::Directory(id), "\n", script));
    world_.Open();
  }
  void ExpectLossIsRefused(const absl::Status& status) {
    EXPECT_THAT(status, StatusIs(StatusCode::kFailedPrecondition));
    EXPECT_EQ(ProbeCount("txn.proof_found_a_loss"), ++losses_);
    EXPECT_NE(objects::ErrorDetail(status, "oid"), "");
  }
  // Opens the store again, and runs `work` before the first opening of a file that ends in
  // `suffix` once `is_armed_` is set.
  void Interrupt(const std::string& suffix, const std::function<void()>& work,
                 storage::Clock* clock = nullptr) {
    world_.Close();
    disk_ = storage::OpenPosixFileSystem(git().path() + "/store").value();
    watched_ = std::make_unique<FaultFileSystem>(disk_.get());
    watched_->SetReadWatcher([=, this](FileOperation operation, const storage::StorePath& path) {
      if (operation != FileOperation::kOpenForRead || !absl::EndsWith(path.text(), suffix)) return;
      if (is_armed_.exchange(false)) std::thread(work).join();
    });
    world_.OpenOn(watched_.get(), clock, GitStore::WithoutHistoryObjects());
  }

  int64_t losses_ = ProbeCount("txn.proof_found_a_loss");
  std::atomic<bool> is_armed_ = false;
  ScriptedClock clock_;
  std::unique_ptr<storage::FileSystem> disk_;
  std::unique_ptr<FaultFileSystem> watched_;
};
INSTANTIATE_TEST_SUITE_P(Formats, UnlinkProofTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256));

// "r" has c3 in a pack of its own, and only its plain fork uses that. A sibling gives c3 to the
// pool while the unlink reads that fork.
class SharingRaceTest : public UnlinkProofTest {
 protected:
  absl::Status UnlinkBesideSharing() {
    dev_ = Fork(id_, "dev");
    const RepositoryId sibling = NetworkFork(id_, "sibling");
    const RepositoryId pool = PoolOf(id_);
    EXPECT_OK(world_.Do([&](Txn& t) { return txn::SetSharing(t, sibling, true); }));
    Push(3, "refs/heads/topic", 2, "sibling");
    AddGarbage(id_, "r", 3, 2);
    Push(4, "refs/heads/topic", 3, "dev");
    const std::string index = git().Line(
        absl::StrCat("cd ", GitStore::Directory(dev_), "/objects/pack && ls *.idx | head -1"));
    Interrupt(index, [this, sibling] {
      EXPECT_OK(world_.Do([&](Txn& t) { return t.SharePacks(sibling).status(); }));
    });
    const auto unlink = store().Begin({}).value();
    is_armed_ = true;
    REPOTXN_RETURN_IF_ERROR(unlink->UnlinkAlternate(id_, pool));
    EXPECT_FALSE(is_armed_);
    return unlink->Commit().status;
  }
  RepositoryId dev_;
};
INSTANTIATE_TEST_SUITE_P(Formats, SharingRaceTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256));

TEST_P(SharingRaceTest, TheForkKeepsItsHistory) {
  ASSERT_OK(UnlinkBesideSharing());
  ExpectSoundAtRest({dev_});
}

TEST_P(SharingRaceTest, TheProofAloneStopsTheLoss) {
  const PlantedBug bug("txn.unlink_lists_pool_twice");
  ExpectLossIsRefused(UnlinkBesideSharing());
  ExpectSoundAtRest({dev_});
}

TEST_P(SharingRaceTest, WithoutBothTheForkIsDamaged) {
  const PlantedBug bug("txn.unlink_lists_pool_twice"), unproved("txn.drop_without_proof");
  ASSERT_OK(UnlinkBesideSharing());
  EXPECT_FALSE(Exists(3, "dev"));
}

TEST_P(UnlinkProofTest, AForkOfAMemberDoesNotGetAStagedDeepening) {
  const RepositoryId member = NetworkFork(id_, "member");
  const RepositoryId whole = world_.Create("whole");
  Push(5, "refs/heads/main", -1, "whole");
  PushCut(member, "member");
  const auto deepen_and_fork = [&](Txn& t) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(t.LinkAlternate(member, whole));
    REPOTXN_RETURN_IF_ERROR(t.RemoveFile(member, "shallow"));
    return t.ForkRepository(member, GitStore::Path("fork"), {.network = false}).status();
  };
  EXPECT_THAT(world_.Do(deepen_and_fork), StatusIs(StatusCode::kFailedPrecondition));
  EXPECT_EQ(ProbeCount("txn.proof_found_a_loss"), losses_);
  ExpectSoundAtRest({member});
}

TEST_P(UnlinkProofTest, AForkOfAMemberGetsACommittedDeepening) {
  const RepositoryId member = NetworkFork(id_, "member");
  PushCut(member, "member");
  Push(4, "refs/heads/old", 2, "member");
  const RepositoryId fork = Made([&](Txn& t) -> absl::StatusOr<RepositoryId> {
    REPOTXN_RETURN_IF_ERROR(t.RemoveFile(member, "shallow"));
    return t.ForkRepository(member, GitStore::Path("fork"), {.network = false});
  });
  ExpectSoundAtRest({member, fork});
}

TEST_P(UnlinkProofTest, RefusesToLoseWhatABorrowerNames) {
  world_.ReopenWithoutHistoryObjects();
  Push(4, "refs/heads/topic", 2);
  DeleteRef("refs/heads/topic");
  const RepositoryId member = Fork(id_, "member");
  const RepositoryId borrower = Fork(member, "borrower");
  const PlantedBug bug("check.borrower_needs");
  ASSERT_OK(world_.Do([&](Txn& t) { return Point(t, borrower, 3); }));
  ExpectLossIsRefused(Unlink(member, id_));

  // An unreachable commit counts too, and so does a deleted borrower.
  Push(5, "refs/heads/topic", 4, "borrower");
  ASSERT_OK(SetRef(borrower, "refs/heads/topic", refs::RefValue::Absent()));
  ASSERT_OK(world_.Do([&](Txn& t) { return t.DeleteRepository(borrower); }));
  ExpectLossIsRefused(Unlink(member, id_));
}

TEST_P(UnlinkProofTest, RefusesToLoseWhatALooseObjectNames) {
  LeaveBehind();
  const RepositoryId member = Fork(id_, "member");
  const RepositoryId borrower = Fork(member, "borrower");
  AtRest(borrower,
         absl::StrCat("git commit-tree -m loose -p ", commits_[4], " ", commits_[2], "^{tree}"));
  {
    const PlantedBug bug("check.borrower_needs");
    ExpectLossIsRefused(Unlink(member, id_));
  }
  ASSERT_OK(Unlink(member, id_));
  ExpectSoundAtRest({member, borrower});
}

TEST_P(UnlinkProofTest, RefusesToLoseWhatAStagedRefNames) {
  LeaveBehind();
  const RepositoryId member = Fork(id_, "member");
  const PlantedBug bug("check.unlink_staged_uses");
  ExpectLossIsRefused(world_.Do([&](Txn& t) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(Point(t, member, 4));
    return t.UnlinkAlternate(member, id_);
  }));
}

TEST_P(UnlinkProofTest, AFounderThatBorrowedIsProvedByTheChecksumsOfItsPacks) {
  const RepositoryId founder = Fork(id_, "founder");
  Push(3, "refs/heads/main", 2, "founder");
  const RepositoryId borrower = Fork(founder, "borrower");
  Push(4, "refs/heads/main", 3, "borrower");
  const int64_t read = ProbeCount("txn.proof_read_a_pack");
  const auto join = store().Begin({}).value();
  ASSERT_OK(join->JoinNetwork(founder));
  Push(6, "refs/heads/main", 2);
  ASSERT_OK(join->Commit().status);
  EXPECT_EQ(ProbeCount("txn.proof_read_a_pack"), read);
  ExpectSoundAtRest({founder, borrower});
}

TEST_P(UnlinkProofTest, AFounderIsReadOnceItsSourceHasMergedPacks) {
  Push(3, "refs/heads/main", 2);
  const RepositoryId founder = Fork(id_, "founder");
  const int64_t read = ProbeCount("txn.proof_read_a_pack");
  const auto join = store().Begin({}).value();
  ASSERT_OK(join->JoinNetwork(founder));
  ASSERT_OK(world_.Do([&](Txn& t) { return t.MergePacks(id_, {.all = true}).status(); }));
  ASSERT_OK(join->Commit().status);
  EXPECT_GT(ProbeCount("txn.proof_read_a_pack"), read);
  ExpectSoundAtRest({founder});
}

TEST_P(UnlinkProofTest, RefusesAJoinThatLosesWhatTheMemberNames) {
  NetworkFork(id_, "other");
  const RepositoryId source = Fork(id_, "source");
  const RepositoryId middle = world_.Create("middle");
  ASSERT_OK(world_.Do([&](Txn& t) { return t.LinkAlternate(middle, source); }));
  AddGarbage(middle, "middle", 4, 2);
  const RepositoryId member = Fork(middle, "member");
  AddGarbage(member, "member", 5, 4);
  const PlantedBug bug("check.borrower_needs");
  ExpectLossIsRefused(world_.Do([&](Txn& t) { return t.JoinNetwork(member).status(); }));
}

TEST_P(UnlinkProofTest, OldDamageDoesNotBlockTheCommit) {
  const RepositoryId member = Fork(id_, "member");
  const RepositoryId borrower = Fork(member, "borrower");
  const RepositoryId other = world_.Create("other");
  Push(0, "refs/heads/main", -1, "other");
  ASSERT_OK(world_.Do([&](Txn& t) { return t.LinkAlternate(borrower, other); }));
  // The parent of this commit exists nowhere.
  AtRest(borrower, absl::StrCat("git --git-dir work/.git cat-file commit ", commits_[7],
                                " | git hash-object -w -t commit --stdin"));
  AtRest(other, "chmod u+w $GIT_DIR/objects/pack/*.idx; truncate -s 9 $GIT_DIR/objects/pack/*.idx");
  ASSERT_OK(Unlink(member, id_));
  EXPECT_TRUE(Exists(0, "member"));
}

TEST_P(UnlinkProofTest, TheProofEndsAtTheDeadline) {
  const RepositoryId member = Fork(id_, "member");
  Interrupt(
      ".pack", [this] { clock_.Advance(absl::Hours(2)); }, &clock_);
  txn::BeginOptions limited;
  limited.deadline = clock_.Now() + absl::Hours(1);
  const auto unlink = store().Begin(limited).value();
  ASSERT_OK(unlink->UnlinkAlternate(member, id_));
  const int64_t proofs = ProbeCount("txn.proof_ended");
  is_armed_ = true;
  EXPECT_THAT(unlink->Commit().status, StatusIs(StatusCode::kDeadlineExceeded));
  EXPECT_EQ(ProbeCount("txn.proof_ended"), proofs);
}

// "s" was shallow at c5 when "fork" was made of it, and has got c0 to c4 since.
class HistoryBehindACutTest : public UnlinkProofTest {
 protected:
  void SetUp() override {
    source_ = world_.Create("s");
    PushCut(source_, "s");
    fork_ = Fork(source_, "fork");
  }
  RepositoryId source_, fork_;
};
INSTANTIATE_TEST_SUITE_P(Formats, HistoryBehindACutTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256));

TEST_P(HistoryBehindACutTest, AnUnlinkLeavesItBehind) {
  const RepositoryId borrower = Fork(fork_, "borrower");
  ASSERT_OK(store().Materialize());
  // Both have the shallow commit in a pack of their own too.
  for (const char* path : {"fork", "borrower"})
    ASSERT_OK(world_.Push("part", commits_[5], path, "refs/heads/own"));
  Deepen(source_, "s");
  ASSERT_OK(Unlink(fork_, source_));
  EXPECT_FALSE(Exists(4, "fork"));
  ExpectSoundAtRest({fork_, borrower});
}

TEST_P(HistoryBehindACutTest, ADeepenedBorrowerNeedsNoCopy) {
  const RepositoryId borrower = Fork(fork_, "borrower");
  Deepen(borrower, "borrower");
  Deepen(source_, "s");
  ASSERT_OK(Unlink(fork_, source_));
  EXPECT_FALSE(Exists(4, "fork"));
  ExpectSoundAtRest({fork_, borrower});
}

TEST_P(HistoryBehindACutTest, NorDoesADeepenedBorrowerOfABorrower) {
  const RepositoryId member = Fork(id_, "member");
  const RepositoryId near = Fork(member, "near");
  PushCut(near, "near");
  const RepositoryId far = Fork(near, "far");
  Deepen(far, "far");
  Push(4, "refs/heads/secret", 2);
  ASSERT_OK(Unlink(member, id_));
  EXPECT_FALSE(Exists(4, "member"));
  ExpectSoundAtRest({member, near, far});
}

TEST_P(HistoryBehindACutTest, AMemberKeepsTheParentsThatItHoldsForAnotherPool) {
  Push(4, "refs/heads/topic", 2);
  DeleteRef("refs/heads/topic");
  const RepositoryId member = NetworkFork(id_, "member");
  AddGarbage(member, "member", 4, 2);
  ASSERT_OK(world_.Do([&](Txn& t) { return t.LinkAlternate(member, source_); }));
  ASSERT_OK(Unlink(member, PoolOf(member)));
  EXPECT_TRUE(Exists(4, "member"));
  ExpectSoundAtRest({member});
}

TEST_P(HistoryBehindACutTest, ARefusedChangeOfShallowKeepsNothing) {
  Deepen(source_, "s");
  ASSERT_OK(world_.Do([&](Txn& t) {
    // The old line could go, but a tree cannot be listed.
    const std::string tree = git().Line("git -C work rev-parse " + commits_[5] + "^{tree}");
    EXPECT_THAT(t.PutFile(fork_, "shallow", {.content = tree + "\n"}),
                StatusIs(StatusCode::kFailedPrecondition));
    return t.UnlinkAlternate(fork_, source_);
  }));
  EXPECT_FALSE(Exists(4, "fork"));
}

TEST_P(HistoryBehindACutTest, ADroppedLineBringsItAlong) {
  Deepen(source_, "s");
  ASSERT_OK(world_.Do([&](Txn& t) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(t.RemoveFile(fork_, "shallow"));
    return t.UnlinkAlternate(fork_, source_);
  }));
  EXPECT_TRUE(Exists(0, "fork"));
  ExpectSoundAtRest({fork_});
}

TEST_P(HistoryBehindACutTest, AJoinLeavesItBehind) {
  const RepositoryId borrower = Fork(fork_, "borrower");
  ASSERT_OK(world_.Do([&](Txn& t) { return t.JoinNetwork(source_).status(); }));
  Push(4, "refs/heads/old", -1, "s");
  ASSERT_OK(world_.Do([&](Txn& t) { return t.JoinNetwork(fork_).status(); }));
  EXPECT_FALSE(Exists(4, "fork"));
  ExpectSoundAtRest({fork_, borrower});
}

TEST_P(UnlinkProofTest, AStagedCutEndsTheCopy) {
  Push(5, "refs/heads/topic", 2);
  DeleteRef("refs/heads/topic");
  const RepositoryId member = Fork(id_, "member");
  Pushing push = Stage(5, 4, "member");
  ASSERT_OK(Begin(&push, 5, "refs/heads/topic", "member"));
  ASSERT_OK(List(*push.transaction, member, 5));
  ASSERT_OK(push.transaction->UnlinkAlternate(member, id_));
  ASSERT_OK(push.transaction->Commit().status);
  push = {};
  EXPECT_FALSE(Exists(4, "member"));
  ExpectSoundAtRest({member});
}

TEST_P(UnlinkProofTest, ABorrowerThatListsNoCutKeepsTheHistoryBehindIt) {
  const RepositoryId member = Fork(id_, "member");
  const RepositoryId borrower = Fork(member, "borrower");
  ASSERT_OK(world_.Do([&](Txn& t) { return List(t, member, 2); }));
  ASSERT_OK(Unlink(member, id_));
  EXPECT_TRUE(Exists(0, "borrower"));
  ExpectSoundAtRest({member, borrower});
}

TEST_P(UnlinkProofTest, ABorrowerGetsOnlyTheParentOfAMergeThatItLacks) {
  const std::string tree = commits_[2] + "^{tree}";
  const std::string side = git().Line("git -C work commit-tree -m side " + tree);
  const std::string merge = git().Line(
      absl::StrCat("git -C work commit-tree -m merge -p ", commits_[4], " -p ", side, " ", tree));
  ASSERT_OK(world_.Push("work", merge, "r", "refs/heads/merge"));
  const RepositoryId member = Fork(id_, "member");
  const RepositoryId borrower = Fork(member, "borrower");
  Push(4, "refs/heads/own", -1, "borrower");
  // The line is only staged, which must have the same effect.
  ASSERT_OK(world_.Do([&](Txn& t) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(t.PutFile(member, "shallow", {.content = merge + "\n"}));
    return t.UnlinkAlternate(member, id_);
  }));
  EXPECT_FALSE(Exists(4, "member"));
  ExpectSoundAtRest({member, borrower});
}

TEST_P(UnlinkProofTest, ABorrowersCutKeepsItsParentsForTheNextBorrower) {
  LeaveBehind();
  const RepositoryId member = Fork(id_, "member");
  const RepositoryId near = Fork(member, "near");
  const RepositoryId far = Fork(near, "far");
  Push(5, "refs/heads/topic", 4, "near");
  ASSERT_OK(world_.Do([&](Txn& t) { return List(t, near, 5); }));
  ASSERT_OK(Unlink(member, id_));
  EXPECT_TRUE(Exists(4, "far"));
  ExpectSoundAtRest({member, near, far});
}

TEST_P(UnlinkProofTest, ACutInAnotherPoolKeepsItsParentsForABorrower) {
  Push(5, "refs/heads/topic", 2);
  DeleteRef("refs/heads/topic");
  const RepositoryId member = Fork(id_, "member");
  Fork(member, "borrower");
  const RepositoryId other = world_.Create("other");
  PushCut(other, "other");
  ASSERT_OK(world_.Do([&](Txn& t) { return List(t, member, 5); }));
  ASSERT_OK(world_.Do([&](Txn& t) { return t.LinkAlternate(member, other); }));
  ASSERT_OK(Unlink(member, id_));
  EXPECT_TRUE(Exists(4, "borrower"));
}

TEST_P(UnlinkProofTest, ACutThatNobodyReachesBringsNothingAlong) {
  Push(5, "refs/heads/topic", 2);
  DeleteRef("refs/heads/topic");
  const RepositoryId member = Fork(id_, "member");
  const RepositoryId borrower = Fork(member, "borrower");
  ASSERT_OK(world_.Do([&](Txn& t) { return List(t, member, 5); }));
  ASSERT_OK(Unlink(member, id_));
  EXPECT_FALSE(Exists(4, "member"));
  ExpectSoundAtRest({member, borrower});
}

// The last of four plain forks, which all were deleted before "r" got a chain of its own.
class DeepUndeleteTest : public UnlinkProofTest {
 protected:
  void SetUp() override {
    forks_ = {id_};
    for (int n = 1; n <= 4; ++n) forks_.push_back(Fork(forks_.back(), absl::StrCat("f", n)));
    // These packs repeat no object of a pool. A repack would give that up, and has to be alone
    // then.
    for (const char* name : {"a", "b"}) {
      const std::string commit =
          git().Line(absl::StrCat("git -C work commit-tree -m ", name, " -p main~5 main~5^{tree}"));
      ASSERT_OK(world_.Push("work", commit, "f4", absl::StrCat("refs/heads/", name), "^main~5"));
    }
  }
  void Delete(size_t n) {
    ASSERT_OK(world_.Do([&](Txn& t) { return t.DeleteRepository(forks_[n]); }));
  }
  absl::Status Undelete(Txn& t, size_t n) {
    return t.UndeleteRepository(forks_[n], GitStore::Path(absl::StrCat("f", n)));
  }
  std::vector<RepositoryId> forks_;
};
INSTANTIATE_TEST_SUITE_P(Formats, DeepUndeleteTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256));

TEST_P(DeepUndeleteTest, AForkOfFiveLinksCanBeRepackedAtOnce) {
  Delete(4);
  NetworkFork(id_, "other");
  ASSERT_OK(world_.Do([&](Txn& t) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(Undelete(t, 4));
    return t.RepackObjects(forks_[4], {}).status();
  }));
  ExpectSoundAtRest(forks_);
}

TEST_P(DeepUndeleteTest, AForkOfSixLinksReportsNoDamage) {
  for (size_t n = 4; n > 0; --n) Delete(n);
  const RepositoryId near = Pool(id_, "near");
  const RepositoryId far = Pool(near, "far");
  for (const RepositoryId& id : {id_, near}) ASSERT_OK(TryRepack(id));
  const auto t = store().Begin({}).value();
  ASSERT_OK(t->UnlinkAlternate(id_, near));
  for (size_t n = 1; n <= 4; ++n) ASSERT_OK(Undelete(*t, n));
  for (const absl::Status& status :
       {t->RepackObjects(forks_[4], {}).status(), t->WriteDerivedIndexes(forks_[4]).status(),
        t->MergePacks(forks_[4], {.all = true}).status()}) {
    EXPECT_TRUE(status.ok() || absl::IsFailedPrecondition(status)) << status;
  }
  ASSERT_OK(t->Commit().status);
  ExpectSoundAtRest({forks_[4], far});
}

}  // namespace unlink_proof_test
}  // namespace repotxn::testing
