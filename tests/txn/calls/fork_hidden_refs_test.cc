// A fork has settings of its own, so it must not start with what its source hides.
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/txn/git_store.h"

namespace repotxn::testing {
namespace {

TEST(ForkHiddenRefsTest, LeavesOutASymbolicRefToAHiddenOne) {
  GitStore world;
  const RepositoryId source = world.Create("source");
  const std::string config = "[core]\nbare = true\n[transfer]\nhideRefs = refs/secret\n";
  const auto hide = [&](txn::Transaction& txn) { return txn.PutFile(source, "config", {config}); };
  ASSERT_OK(world.store().Run({}, hide).status);
  const refs::RefName hiding = *refs::RefName::Parse("refs/heads/hiding");
  const refs::RefName plain = *refs::RefName::Parse("refs/heads/plain");
  const auto point = [&](const refs::RefName& name, const char* target) {
    refs::RefUpdate update{.name = name,
                           .value = refs::RefValue::Symbolic(*refs::RefName::Parse(target))};
    update.no_deref = true;
    return world.store().Run({}, [&](auto& txn) { return txn.UpdateRef(source, update); }).status;
  };
  ASSERT_OK(point(hiding, "refs/secret/x"));
  ASSERT_OK(point(plain, "refs/heads/main"));

  const auto fork = [&](txn::Transaction& txn) {
    const RepositoryId id =
        txn.ForkRepository(source, *txn::RepositoryPath::Parse("fork"), {}).value();
    EXPECT_TRUE(txn.ReadRef(id, hiding).value().is_absent());
    EXPECT_TRUE(txn.ReadRef(id, plain).value().is_symbolic());
    return absl::OkStatus();
  };
  EXPECT_OK(world.store().Run({}, fork).status);
}

}  // namespace
}  // namespace repotxn::testing
