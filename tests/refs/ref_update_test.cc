#include "refs/ref_update.h"

#include <map>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "refs/ref_error.h"
#include "refs/ref_staging.h"
#include "tests/refs/ref_test_util.h"
#include "tests/support/status_matchers.h"

namespace repotxn::refs {
namespace {

using ::repotxn::testing::HexOfNumber;
using ::repotxn::testing::OidOf;
using ::repotxn::testing::RepositoryIdOf;
using ::repotxn::testing::StatusIs;
using ::repotxn::testing::SymbolicTo;
using ::repotxn::testing::ValueOf;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

constexpr char kMain[] = "refs/heads/main";

RefName RefNamed(absl::string_view text) { return RefName::Literal(text); }

// Goal: the merging rules of ref_staging.h, one by one, over a snapshot that is a map.
class RefStagingTest : public ::testing::Test {
 protected:
  absl::Status Stage(const RefUpdate& update) {
    const RefValue current = staging_.Staged(update.name).value_or(snapshot_[update.name.text()]);
    return staging_.StageAt(update.name, current, update.expected, update.value);
  }
  // "name: old -> new" of every change.
  std::vector<std::string> Changes() const {
    std::vector<std::string> lines;
    for (const wal::RefChange& change : staging_.Changes(RepositoryIdOf(1))) {
      EXPECT_EQ(change.id, RepositoryIdOf(1));
      lines.push_back(change.name + ": " + RefValue::FromLogged(change.old_value)->ToString() +
                      " -> " + RefValue::FromLogged(change.new_value)->ToString());
    }
    return lines;
  }
  static void ExpectMismatch(const absl::Status& status, const RefMismatch& mismatch) {
    EXPECT_THAT(status, StatusIs(absl::StatusCode::kFailedPrecondition));
    EXPECT_EQ(RefMismatchDetail(status), mismatch);
  }

  std::map<std::string, RefValue> snapshot_;
  RefStaging staging_;
};

// REF-03, REF-30.
TEST_F(RefStagingTest, CreatesARefThatMustNotExist) {
  EXPECT_OK(Stage({.name = RefNamed(kMain), .expected = RefValue::Absent(), .value = ValueOf(1)}));

  EXPECT_THAT(Changes(), ElementsAre("refs/heads/main: absent -> " + HexOfNumber(1)));
}

// REF-12.
TEST_F(RefStagingTest, UpdatesFromTheExpectedValue) {
  snapshot_[kMain] = ValueOf(1);

  EXPECT_OK(Stage({.name = RefNamed(kMain), .expected = ValueOf(1), .value = ValueOf(2)}));

  EXPECT_THAT(Changes(),
              ElementsAre("refs/heads/main: " + HexOfNumber(1) + " -> " + HexOfNumber(2)));
}

// REF-13, REF-14, REF-24, REF-25: by the snapshot that the other transaction's commit is in.
TEST_F(RefStagingTest, ExpectationThatDoesNotHoldStagesNothing) {
  snapshot_[kMain] = ValueOf(2);

  ExpectMismatch(Stage({.name = RefNamed(kMain), .expected = ValueOf(1), .value = ValueOf(3)}),
                 {kMain, HexOfNumber(1), HexOfNumber(2)});
  ExpectMismatch(Stage({.name = RefNamed(kMain), .expected = ValueOf(1)}),
                 {kMain, HexOfNumber(1), HexOfNumber(2)});
  ExpectMismatch(
      Stage({.name = RefNamed(kMain), .expected = RefValue::Absent(), .value = ValueOf(3)}),
      {kMain, "absent", HexOfNumber(2)});
  ExpectMismatch(
      Stage({.name = RefNamed("refs/heads/gone"), .expected = ValueOf(1), .value = ValueOf(3)}),
      {"refs/heads/gone", HexOfNumber(1), "absent"});

  EXPECT_TRUE(staging_.empty());
  EXPECT_FALSE(staging_.Staged(RefNamed(kMain)).has_value());
  EXPECT_OK(Stage({.name = RefNamed(kMain), .expected = ValueOf(2), .value = ValueOf(3)}));
}

// REF-15, REF-34, REF-35.
TEST_F(RefStagingTest, UpdateToTheValueThatIsThereIsNoChange) {
  snapshot_[kMain] = RefValue::Object(OidOf(1), OidOf(9));

  EXPECT_OK(Stage({.name = RefNamed(kMain), .expected = ValueOf(1), .value = ValueOf(1)}));

  EXPECT_THAT(Changes(), IsEmpty());
}

// REF-16, REF-26, REF-06.
TEST_F(RefStagingTest, DeletesWhatIsThereAndDropsTheDeletionOfWhatIsNot) {
  snapshot_[kMain] = ValueOf(1);

  EXPECT_OK(Stage({.name = RefNamed(kMain)}));
  EXPECT_OK(Stage({.name = RefNamed("refs/heads/never")}));
  EXPECT_OK(Stage({.name = RefNamed("refs/heads/never2"), .expected = RefValue::Absent()}));

  EXPECT_THAT(Changes(), ElementsAre("refs/heads/main: " + HexOfNumber(1) + " -> absent"));
}

// REF-27.
TEST_F(RefStagingTest, LastValueWinsAndTheOldValueIsTheSnapshots) {
  snapshot_[kMain] = ValueOf(1);

  EXPECT_OK(Stage({.name = RefNamed(kMain), .expected = ValueOf(1), .value = ValueOf(2)}));
  EXPECT_OK(Stage({.name = RefNamed(kMain), .expected = ValueOf(2), .value = ValueOf(3)}));
  EXPECT_OK(Stage({.name = RefNamed(kMain), .value = ValueOf(4)}));

  EXPECT_THAT(Changes(),
              ElementsAre("refs/heads/main: " + HexOfNumber(1) + " -> " + HexOfNumber(4)));
}

// REF-28.
TEST_F(RefStagingTest, FirstExpectationIsTheOneThatMeetsTheSnapshot) {
  snapshot_[kMain] = ValueOf(5);

  ExpectMismatch(Stage({.name = RefNamed(kMain), .expected = ValueOf(1), .value = ValueOf(2)}),
                 {kMain, HexOfNumber(1), HexOfNumber(5)});
}

TEST_F(RefStagingTest, LaterExpectationSeesTheOwnWrite) {
  snapshot_[kMain] = ValueOf(1);
  EXPECT_OK(Stage({.name = RefNamed(kMain), .value = ValueOf(2)}));

  ExpectMismatch(Stage({.name = RefNamed(kMain), .expected = ValueOf(1), .value = ValueOf(3)}),
                 {kMain, HexOfNumber(1), HexOfNumber(2)});
  EXPECT_EQ(staging_.Staged(RefNamed(kMain)), ValueOf(2));
}

TEST_F(RefStagingTest, WayThereAndBackIsNoChange) {
  snapshot_[kMain] = ValueOf(1);

  EXPECT_OK(Stage({.name = RefNamed(kMain), .value = ValueOf(2)}));
  EXPECT_OK(Stage({.name = RefNamed(kMain), .value = ValueOf(1)}));
  EXPECT_OK(Stage({.name = RefNamed("refs/heads/x"), .value = ValueOf(2)}));
  EXPECT_OK(Stage({.name = RefNamed("refs/heads/x")}));

  EXPECT_THAT(Changes(), IsEmpty());
  EXPECT_THAT(staging_.StagedNames(), ElementsAre(RefNamed(kMain), RefNamed("refs/heads/x")));
  EXPECT_EQ(staging_.Staged(RefNamed("refs/heads/x")), RefValue::Absent());
}

// REF-07.
TEST_F(RefStagingTest, ParentDeletedAndChildCreatedAreTwoChanges) {
  snapshot_["refs/heads/parent"] = ValueOf(1);

  EXPECT_OK(Stage({.name = RefNamed("refs/heads/parent")}));
  EXPECT_OK(Stage({.name = RefNamed("refs/heads/parent/child"), .value = ValueOf(2)}));

  EXPECT_THAT(Changes(), ElementsAre("refs/heads/parent: " + HexOfNumber(1) + " -> absent",
                                     "refs/heads/parent/child: absent -> " + HexOfNumber(2)));
}

// REF-22.
TEST_F(RefStagingTest, DeletingASymbolicRefItselfLeavesItsTarget) {
  snapshot_["refs/heads/sym"] = SymbolicTo(kMain);
  snapshot_[kMain] = ValueOf(1);

  EXPECT_OK(Stage({.name = RefNamed("refs/heads/sym"), .no_deref = true}));

  EXPECT_THAT(Changes(), ElementsAre("refs/heads/sym: ref: refs/heads/main -> absent"));
}

TEST_F(RefStagingTest, UpdateWithoutDereferencingReplacesTheSymbolicRef) {
  snapshot_["refs/heads/sym"] = SymbolicTo(kMain);

  EXPECT_OK(Stage({.name = RefNamed("refs/heads/sym"),
                   .expected = SymbolicTo(kMain),
                   .value = ValueOf(2),
                   .no_deref = true}));

  EXPECT_THAT(Changes(), ElementsAre("refs/heads/sym: ref: refs/heads/main -> " + HexOfNumber(2)));
}

// HEAD-01, HEAD-03.
TEST_F(RefStagingTest, HeadIsSetToABranchThatNeedNotExist) {
  snapshot_["HEAD"] = SymbolicTo(kMain);

  EXPECT_OK(Stage({.name = RefName::Head(), .value = SymbolicTo("refs/heads/none")}));

  EXPECT_THAT(Changes(), ElementsAre("HEAD: ref: refs/heads/main -> ref: refs/heads/none"));
}

TEST_F(RefStagingTest, HeadIsNotDeletedAndARefDoesNotNameItself) {
  snapshot_["HEAD"] = SymbolicTo(kMain);

  EXPECT_THAT(Stage({.name = RefName::Head(), .no_deref = true}),
              StatusIs(absl::StatusCode::kInvalidArgument));
  EXPECT_THAT(Stage({.name = RefNamed("refs/heads/a"), .value = SymbolicTo("refs/heads/a")}),
              StatusIs(absl::StatusCode::kInvalidArgument));
  EXPECT_TRUE(staging_.empty());
}

// C045: the detail of a mismatch has the full name.
TEST_F(RefStagingTest, MismatchNamesTheFullRef) {
  snapshot_["refs/heads/v1"] = ValueOf(1);
  snapshot_["refs/tags/v1"] = ValueOf(2);

  ExpectMismatch(Stage({.name = RefNamed("refs/heads/v1"), .expected = ValueOf(2)}),
                 {"refs/heads/v1", HexOfNumber(2), HexOfNumber(1)});
  EXPECT_OK(Stage({.name = RefNamed("refs/heads/v1"), .expected = ValueOf(1)}));
}

}  // namespace
}  // namespace repotxn::refs
