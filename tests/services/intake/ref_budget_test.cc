#include "services/intake/ref_budget.h"

#include <string>

#include "tests/txn/world.h"
#include "txn/calls/transaction_manager.h"
#include "txn/calls/transaction_parts.h"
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
      budget.Add(update.name, update.value);
    }
    ASSERT_OK_AND_ASSIGN(const auto parts, txn::TransactionParts::Of(*transaction, id));
    ASSERT_OK_AND_ASSIGN(const wal::Manifest manifest,
                         txn::BuildManifest(parts.state->root(), *parts.changes, nullptr));

    EXPECT_LE(budget.Bytes(), wal::EncodedManifestBytes(manifest)) << count;
    EXPECT_GE(budget.Bytes(), wal::EncodedManifestBytes(manifest) - 256) << count;
  }
}

TEST(RefBudgetTest, RefusesTheFirstRefBeyondOneEntry) {
  const refs::RefName name = NumberedRef(0, 1000);
  txn::RefBudget budget;
  // One at a time only near the limit, since each count is slow.
  while (budget.Bytes() < wal::kManifestBytesMax - (1 << 20)) {
    for (int i = 0; i < 400; ++i) budget.Add(name, World::At(1));
  }
  while (budget.Bytes() <= wal::kManifestBytesMax) {
    ASSERT_OK(budget.Check());
    budget.Add(name, World::At(1));
  }
  EXPECT_THAT(budget.Check(), StatusIs(absl::StatusCode::kOutOfRange));
}

}  // namespace
}  // namespace repotxn::testing
