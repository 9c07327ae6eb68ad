// An error names the repository, file or option that it is about.
#include "tests/txn/world.h"

namespace repotxn::testing {
namespace {

TEST(ErrorSubjectTest, RepeatsOnlyTheNameThatWasAskedFor) {
  World world;
  ASSERT_THAT(world.Open(), IsOk());
  const RepositoryId id = world.Create("secret");
  const auto transaction = world.Begin();
  EXPECT_EQ(transaction->OpenRepository(Path("team/app")).status(),
            absl::NotFoundError("repository does not exist: team/app"));
  EXPECT_EQ(transaction->RemoveFile(id, "d/f"),
            absl::NotFoundError("file does not exist: d/f in repository " + id.ToHex()));
  ASSERT_THAT(transaction->DeleteRepository(id), IsOk());
  EXPECT_EQ(transaction->RemoveFile(id, "d/f"),
            absl::NotFoundError("repository does not exist: id " + id.ToHex()));
}

TEST(ErrorSubjectTest, NamesTheOptionWithItsValueAndRange) {
  txn::StoreOptions options = World::Options();
  options.housekeeping_concurrency = 65;
  EXPECT_EQ(World().Open(options).message(),
            "a store option is out of range: housekeeping_concurrency is 65, expected 1 to 64");
  options.bucket.grace = absl::Seconds(-1);
  EXPECT_EQ(World().Open(options).message(),
            "a bucket option is out of range: grace is -1s, expected at least 0");
}

}  // namespace
}  // namespace repotxn::testing
