#include "tests/runner/labels.h"
#include "tests/txn/world.h"
#include "txn/read_only.h"
#include "txn/read_only.h"

REPOTXN_LABEL("RunOnceTest.*", kAlsoWithoutIntentQueue);

namespace repotxn::testing {
namespace {

using txn::CommitResult;
using txn::Transaction;

// Steps of a body that reach outside: each is taken once, however often the body is played.
class RunOnceTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_THAT(world_.Open(), IsOk());
    id_ = world_.Create("r");
  }
  // A write of the same ref by somebody else: the body that is under way will lose.
  void Disturb(int n) { ASSERT_TRUE(world_.Set(id_, Branch("main"), World::At(n)).committed()); }
  absl::Status Stage(Transaction& txn, int n) {
    return txn.UpdateRef(id_, {.name = Branch("main"), .expected = {}, .value = World::At(n)});
  }

  World world_;
  RepositoryId id_;
};

// B23
TEST_F(RunOnceTest, TakesAStepOnceHoweverOftenTheBodyIsPlayed) {
  int played = 0, asked = 0;
  const CommitResult result = world_.store().Run({}, [&](Transaction& txn) -> absl::Status {
    ++played;
    const auto answer = txn.RunOnce("policy", [&]() -> absl::StatusOr<int> { return 5 + asked++; });
    EXPECT_EQ(*answer, 5);
    if (played < 3) Disturb(played);
    return Stage(txn, *answer);
  });

  EXPECT_TRUE(result.committed()) << result.status;
  EXPECT_EQ(played, 3);
  EXPECT_EQ(asked, 1);
  EXPECT_EQ(World::Name(world_.Read(id_, Branch("main"))), "c5");
}

// B23
TEST_F(RunOnceTest, RemembersAnErrorLikeAnyOtherResult) {
  int asked = 0;
  std::vector<std::string> seen;
  const CommitResult result = world_.store().Run({}, [&](Transaction& txn) -> absl::Status {
    const absl::Status answer =
        txn.RunOnce("hook", [&] { return absl::PermissionDeniedError(absl::StrCat("no ", ++asked)); });
    seen.emplace_back(answer.message());
    if (seen.size() == 1) {
      Disturb(1);
      return Stage(txn, 2);
    }
    return answer;
  });

  EXPECT_THAT(result.status, StatusIs(absl::StatusCode::kPermissionDenied));
  EXPECT_EQ(seen, (std::vector<std::string>{"no 1", "no 1"}));
}

TEST_F(RunOnceTest, KeepsStepsApartByNameAndCallsApartByRun) {
  int asked = 0;
  const auto ask = [&] { return absl::StatusOr<int>(++asked); };
  for (int call = 0; call < 2; ++call) {
    const CommitResult result = world_.store().Run({}, [&](Transaction& txn) -> absl::Status {
      EXPECT_EQ(*txn.RunOnce("a", ask), 2 * call + 1);
      EXPECT_EQ(*txn.RunOnce("b", ask), 2 * call + 2);
      EXPECT_EQ(*txn.RunOnce("a", ask), 2 * call + 1);
      return absl::OkStatus();
    });
    EXPECT_TRUE(result.committed());
  }
}

TEST_F(RunOnceTest, TakesStepsWithinSteps) {
  auto txn = world_.Begin();
  const auto outer = txn->RunOnce("outer", [&]() -> absl::StatusOr<std::string> {
    const auto inner = txn->RunOnce("inner", [] { return absl::StatusOr<std::string>("in"); });
    return absl::StrCat("out of ", *inner);
  });

  EXPECT_EQ(*outer, "out of in");
  EXPECT_EQ(*txn->RunOnce("inner", [] { return absl::StatusOr<std::string>("again"); }), "in");
}

TEST_F(RunOnceTest, RefusesAResultOfAnotherTypeAndATransactionThatHasEnded) {
  auto txn = world_.Begin();
  ASSERT_EQ(*txn->RunOnce("step", [] { return absl::StatusOr<int>(1); }), 1);

  EXPECT_THAT(txn->RunOnce("step", [] { return absl::StatusOr<std::string>("1"); }),
              StatusIs(absl::StatusCode::kInvalidArgument));
  txn->Abort();
  bool was_run = false;
  EXPECT_THAT(txn->RunOnce("other",
                           [&] {
                             was_run = true;
                             return absl::OkStatus();
                           }),
              StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_FALSE(was_run);
}

TEST_F(RunOnceTest, RefusesEveryWriteInAStep) {
  const CommitResult result = world_.store().Run({}, [&](Transaction& txn) {
    return txn.RunOnce("pay", [&] {
      for (const absl::Status& write : {Stage(txn, 1), txn.PutFile(id_, "description", {"text"}), txn::SetReadOnly(txn, id_, true),
                                        txn.Objects(id_).value()->WriteBlob("blob").status(), txn.DeleteRepository(id_)}) {
        EXPECT_THAT(write, StatusIs(absl::StatusCode::kFailedPrecondition));
      }
      return txn.PutKey(txn::KeySpace::OfStore(), "receipt", "4711");
    });
  });

  EXPECT_THAT(result.status, StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_EQ(result.attempts, 1);
}

TEST_F(RunOnceTest, UsesAResultOnlyWhileWhatTheStepHasReadIsUnchanged) {
  const txn::KeySpace keys = txn::KeySpace::OfStore();
  const auto write_input = [&] {
    EXPECT_OK(world_.store().Run({}, [&](Transaction& other) { return other.PutKey(keys, "input", "new"); }).status);
  };
  // The attempt during which the input changes. Attempts 1 and 2 lose on the branch in any case.
  for (const int changed_in : {0, 1, 2, 3}) {
    int played = 0, asked = 0;
    const CommitResult result = world_.store().Run({.begin = {}, .retries_max = 9}, [&](Transaction& txn) {
      ++played;
      // Run must fail even if the body goes on without the result.
      txn.RunOnce("policy", [&] { return ++asked, txn.GetKey(keys, "input"); }).IgnoreError();
      if (played == changed_in) write_input();
      if (played < 3) Disturb(played);
      // This trims the conflict history as far as it may.
      EXPECT_OK(world_.store().RunBackgroundWork());
      return Stage(txn, 5 + changed_in);
    });

    EXPECT_EQ(asked, 1);
    EXPECT_EQ(result.status.code(), changed_in == 0 ? absl::StatusCode::kOk : absl::StatusCode::kAborted) << changed_in;
    EXPECT_EQ(played, changed_in == 0 ? 3 : changed_in + 1);
  }
}

TEST_F(RunOnceTest, AStepDependsOnAReadThatTheBodyHasMadeOrOverwrittenBefore) {
  for (const bool is_overwritten : {false, true}) {
    int played = 0;
    const CommitResult result = world_.store().Run({}, [&](Transaction& txn) -> absl::Status {
      REPOTXN_RETURN_IF_ERROR(is_overwritten ? Stage(txn, 5) : txn.ReadRef(id_, Branch("main")).status());
      REPOTXN_RETURN_IF_ERROR(txn.RunOnce("tell", [&] { return txn.ReadRef(id_, Branch("main")); }).status());
      if (++played == 1) Disturb(is_overwritten ? 1 : 2);
      return Stage(txn, 6);
    });

    EXPECT_THAT(result.status, StatusIs(absl::StatusCode::kAborted));
    EXPECT_EQ(result.attempts, 2);
  }
}

TEST_F(RunOnceTest, AStepDependsOnTheReadOnlySwitchOfARepositoryThatTheBodyHasOpened) {
  const CommitResult result = world_.store().Run({}, [&](Transaction& txn) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(txn::IsReadOnly(txn, id_).status());
    REPOTXN_RETURN_IF_ERROR(txn.RunOnce("ask", [&] { return txn::IsReadOnly(txn, id_); }).status());
    EXPECT_OK(world_.store().Run({}, [&](Transaction& other) { return txn::SetReadOnly(other, id_, true); }).status);
    return txn.PutKey(txn::KeySpace::OfStore(), "answer", "writable");
  });

  EXPECT_THAT(result.status, StatusIs(absl::StatusCode::kAborted));
}

TEST_F(RunOnceTest, ARequestThatCannotBeRetriedStillGetsTheOutcomeOfItsWinner) {
  txn::RunOptions request;
  request.begin.request_id = "q";
  const CommitResult result = world_.store().Run(request, [&](Transaction& txn) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(txn.RunOnce("sign", [&] { return txn.SetActor("ann", ""), absl::OkStatus(); }));
    EXPECT_OK(world_.store().Run(request, [&](Transaction& other) { return Stage(other, 5); }).status);
    return Stage(txn, 5);
  });

  EXPECT_TRUE(result.committed()) << result.status;
  EXPECT_TRUE(result.is_repeat);
}

TEST_F(RunOnceTest, AStepThatIsNamedAfterItsInputRunsAgainForANewOne) {
  int asked = 0;
  const CommitResult result = world_.store().Run({}, [&](Transaction& txn) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue tip, txn.ReadRef(id_, Branch("main")));
    REPOTXN_RETURN_IF_ERROR(txn.RunOnce(tip.ToString(), [&] { return ++asked, txn.ReadRef(id_, Branch("main")); }).status());
    if (asked == 1) Disturb(1);
    return Stage(txn, 2);
  });

  EXPECT_OK(result.status);
  EXPECT_EQ(asked, 2);
}

TEST_F(RunOnceTest, NoRetryFollowsAStepThatSetsTheActor) {
  const CommitResult result = world_.store().Run({}, [&](Transaction& txn) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(txn.RunOnce("login", [&] { return txn.SetActor("ann", ""), absl::OkStatus(); }));
    Disturb(1);
    return Stage(txn, 2);
  });

  EXPECT_THAT(result.status, StatusIs(absl::StatusCode::kAborted));
  EXPECT_EQ(result.attempts, 1);
}

}  // namespace
}  // namespace repotxn::testing
