#include "services/intake/ref_budget.h"

#include <string>

#include "services/intake/unpacked_repository.h"
#include "tests/txn/world.h"
#include "txn/staging/manifest_builder.h"
#include "wal/format/manifest_codec.h"

namespace repotxn::testing {
namespace {

refs::RefName NumberedRef(int number, size_t padding) {
  std::string name = "refs/changes/";
  for (; padding >= 200; padding -= 200) name += std::string(199, 'x') + "/";
  return *refs::RefName::Parse(absl::StrCat(name, std::string(padding, 'x'), 1'000'000 + number));
}

TEST(RefBudgetTest, IsJustBelowWhatTheStagedRefsTake) {
  World world;
  ASSERT_OK(world.Open());
  const RepositoryId id = world.Create("r");
  for (const auto& [count, padding] : {std::pair(1, 0U), {100, 0U}, {100, 1000U}, {4097, 90U}}) {
    const auto transaction = world.Begin();
    txn::RefBudget budget;
    for (int number = 0; number < count; ++number) {
      const refs::RefUpdate update{.name = NumberedRef(number, padding), .value = World::At(1)};
      ASSERT_OK(transaction->UpdateRef(id, update));
      budget.Add(update.name.view(), update.value);
    }
    ASSERT_OK_AND_ASSIGN(const wal::Manifest manifest,
                         txn::BuildManifest(txn::ActiveTransaction::Of(*transaction), nullptr));

    EXPECT_LE(budget.Bytes(), wal::EncodedManifestBytes(manifest)) << count;
    EXPECT_GE(budget.Bytes(), wal::EncodedManifestBytes(manifest) - 256) << count;
  }
}

TEST(RefBudgetTest, RefusesTheFirstRefBeyondOneEntry) {
  const refs::RefName name = NumberedRef(0, 1000);
  txn::RefBudget budget;
  // One at a time only near the limit, since each count is slow.
  while (budget.Bytes() < wal::kManifestBytesMax - (1 << 20)) {
    for (int i = 0; i < 400; ++i) budget.Add(name.view(), World::At(1));
  }
  while (budget.Bytes() <= wal::kManifestBytesMax) {
    ASSERT_OK(budget.Check());
    budget.Add(name.view(), World::At(1));
  }
  EXPECT_THAT(budget.Check(), StatusIs(absl::StatusCode::kOutOfRange));
}

TEST(RefBudgetTest, KeepsRefsThatDoNotFitFromBeingLoaded) {
  MemoryFileSystem fs;
  txn::UnpackedRepository source(&fs, storage::StorePath() / "import", {});
  ASSERT_OK(source.LoadFormats());
  std::string packed;
  for (int number = 0; number < 600; ++number) {
    absl::StrAppend(&packed, World::At(1).oid().ToHex(), " ", NumberedRef(number, 1000).text(),
                    "\n");
  }
  ASSERT_OK(storage::WriteFile(fs, source.directory() / "packed-refs", packed));
  ASSERT_OK(storage::WriteFile(fs, source.directory() / "HEAD", "ref: refs/heads/main\n"));
  // These refs take 1.2 MiB of an entry, so they fit once.
  const refs::RefName name = NumberedRef(0, 1000);
  txn::RefBudget budget;
  while (budget.Bytes() < wal::kManifestBytesMax - (2 << 20)) {
    for (int i = 0; i < 100; ++i) budget.Add(name.view(), World::At(1));
  }

  EXPECT_OK(source.LoadRefs(&budget));
  EXPECT_EQ(source.refs().size(), 601U);
  EXPECT_THAT(source.LoadRefs(&budget), StatusIs(absl::StatusCode::kOutOfRange));
  EXPECT_TRUE(source.refs().empty());
}

}  // namespace
}  // namespace repotxn::testing
