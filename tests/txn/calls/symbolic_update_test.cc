// Which ref an update writes when it names a symbolic one.
#include <memory>

#include "tests/txn/world.h"

namespace repotxn::testing {
namespace {

class SymbolicUpdateTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_OK(world_.Open());
    id_ = world_.Create("r");
  }
  static refs::RefValue To(absl::string_view branch) {
    return refs::RefValue::Symbolic(Branch(branch));
  }

  World world_;
  RepositoryId id_;
};

// REF-23, hard case B13: every hop is read, and the target is written.
TEST_F(SymbolicUpdateTest, GoesToTheEndOfTheChain) {
  ASSERT_OK(world_.Set(id_, Branch("main"), World::At(1)).status);
  ASSERT_OK(world_.Set(id_, Branch("sym"), To("main")).status);
  ASSERT_OK(world_.Set(id_, refs::RefName::Head(), To("sym")).status);
  ASSERT_OK(world_.Set(id_, refs::RefName::Head(), World::At(2)).status);
  EXPECT_EQ(world_.Refs(id_),
            "HEAD ref: refs/heads/sym\nrefs/heads/main c2\nrefs/heads/sym ref: refs/heads/main\n");

  const auto late = world_.Begin();
  ASSERT_OK(late->UpdateRef(
      id_, {.name = refs::RefName::Head(), .expected = World::At(2), .value = World::At(3)}));
  ASSERT_OK(world_.Set(id_, Branch("sym"), To("other")).status);
  EXPECT_THAT(late->Commit().status, StatusIs(absl::StatusCode::kAborted));
}

// HEAD-02, HEAD-05.
TEST_F(SymbolicUpdateTest, FollowsTheWritesOfItsTransaction) {
  const auto t = world_.Begin();
  ASSERT_OK(t->UpdateRef(id_, {.name = Branch("dev"), .value = World::At(3)}));
  ASSERT_OK(t->UpdateRef(id_, {.name = refs::RefName::Head(), .value = To("dev")}));
  ASSERT_OK(t->UpdateRef(
      id_, {.name = refs::RefName::Head(), .expected = World::At(3), .value = World::At(4)}));
  ASSERT_OK(t->Commit().status);
  EXPECT_EQ(world_.Refs(id_), "HEAD ref: refs/heads/dev\nrefs/heads/dev c4\n");
}

TEST_F(SymbolicUpdateTest, BreaksACircleOnlyWithoutFollowingIt) {
  const auto t = world_.Begin();
  ASSERT_OK(t->UpdateRef(id_, {.name = Branch("a"), .value = To("b")}));
  ASSERT_OK(t->UpdateRef(id_, {.name = Branch("b"), .value = To("a")}));
  EXPECT_THAT(t->UpdateRef(id_, {.name = Branch("a"), .value = World::At(1)}),
              StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_OK(t->UpdateRef(id_, {.name = Branch("a"), .value = World::At(1), .no_deref = true}));
}

}  // namespace
}  // namespace repotxn::testing
