// Pages of refs, wherever the refs are: on disk, committed in memory, or staged.
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "tests/support/current_git.h"
#include "tests/support/sanitizers.h"
#include "tests/txn/allocated_bytes.h"
#include "tests/txn/world.h"

namespace repotxn::testing {
namespace {

// The parameter says how the disk holds the refs.
class RefScanTest : public ::testing::TestWithParam<std::string> {
 protected:
  using Listing = std::vector<std::pair<refs::RefName, refs::RefValue>>;
  using Model = std::map<refs::RefName, refs::RefValue>;

  void SetUp() override {
    if (GetParam() == "reftable" && !git_.emplace().ok()) GTEST_SKIP() << CurrentGit::kMissing;
    txn::StoreOptions options = World::Options();
    options.loose_refs_max = GetParam() == "loose" ? 1'000'000 : 4;
    ASSERT_OK(world_.Open(options));
    UseNewRepository();
  }

  void UseNewRepository() {
    id_ = world_.Create(absl::StrCat("app", ++repositories_));
    const auto t = world_.Begin();
    ASSERT_OK(t->SetRefFormat(id_, git_ ? RefFormat::kReftable : RefFormat::kFiles));
    ASSERT_OK(t->Commit().status);
    Settle();
  }

  void Settle() {
    ASSERT_OK(world_.store().RunBackgroundWork());
    ASSERT_OK(world_.store().Materialize());
  }

  // The last letter of each name of a page.
  std::string Letters(txn::Transaction& t, const std::string& prefix, const std::string& after,
                      int limit) const {
    const Listing page = t.ScanRefs(id_, prefix, after, limit).value();
    std::string letters;
    for (const auto& [name, value] : page) letters += name.text().back();
    return letters;
  }

  int Below(unsigned bound) { return static_cast<int>((*random_)() % bound); }

  // Changes runs of neighbors, so that a page has to pass over more deletions than it has refs.
  void ChangeAtRandom(txn::Transaction& t, Model* model) {
    const char* const stems[] = {"refs/heads/", "refs/heads/\xff", "refs/heads-x/", "refs/tags/"};
    const refs::RefValue values[] = {refs::RefValue::Absent(), refs::RefValue::Absent(),
                                     World::At(Below(10)), World::At(0),
                                     refs::RefValue::Symbolic(Branch("main"))};
    for (int run = Below(5); run > 0; --run) {
      const char* const stem = stems[Below(4)];
      const refs::RefValue& value = values[Below(5)];
      const int first = Below(20);
      for (int n = first + Below(10); n >= first; --n) {
        const refs::RefName name = Ref(absl::StrCat(stem, n));
        ASSERT_OK(t.UpdateRef(id_, {.name = name, .value = value, .no_deref = true}));
        model->erase(name);
        if (!value.is_absent()) model->emplace(name, value);
      }
    }
  }

  void ExpectPagesOf(txn::Transaction& t, const Model& model) {
    for (const char* prefix : {"", "refs/heads", "refs/heads/1", "refs/heads/\xff", "refs/tags/"}) {
      Listing all;
      for (const auto& [name, value] : model) {
        if (name.text().starts_with(prefix)) all.emplace_back(name, value);
      }
      ASSERT_EQ(t.ListRefs(id_, prefix).value(), all) << prefix;
      std::string after = Below(2) == 0 ? "" : absl::StrCat("refs/heads/", Below(30));
      std::erase_if(all, [&](const auto& ref) { return ref.first.text() <= after; });
      for (auto next = all.begin();;) {
        const int limit = 1 + Below(6);
        const Listing page(next, all.end() - next < limit ? all.end() : next + limit);
        ASSERT_EQ(t.ScanRefs(id_, prefix, after, limit).value(), page) << prefix << " " << after;
        if (page.empty()) break;
        after = page.back().first.text();
        next += std::ssize(page);
      }
    }
  }

  // The bytes that a page from the middle of `count` refs allocates while they are staged, then
  // committed, and then on disk.
  [[maybe_unused]] std::vector<size_t> CostsAmong(int count) {
    UseNewRepository();
    const auto name = [](int n) { return Branch(absl::StrCat(100'000 + n)); };
    std::vector<size_t> costs;
    const auto measure = [&](txn::Transaction& t) {
      // The first call may have to load the refs.
      EXPECT_EQ(Letters(t, "", "", 1), "0");
      const size_t before = bytes_allocated_by_thread;
      EXPECT_EQ(Letters(t, "refs/heads/", name(count / 2).text(), 9), "123456789");
      costs.push_back(bytes_allocated_by_thread - before);
    };
    const auto writer = world_.Begin();
    for (int n = 0; n < count; ++n) {
      EXPECT_OK(writer->UpdateRef(id_, {.name = name(n), .value = World::At(1)}));
    }
    measure(*writer);
    EXPECT_OK(writer->Commit().status);
    measure(*world_.Begin());
    Settle();
    measure(*world_.Begin());
    return costs;
  }

  std::optional<CurrentGit> git_;
  World world_;
  RepositoryId id_;
  int repositories_ = 0;
  std::unique_ptr<std::mt19937> random_;
};

INSTANTIATE_TEST_SUITE_P(Disks, RefScanTest, ::testing::Values("loose", "packed", "reftable"),
                         [](const auto& each) { return each.param; });

TEST_P(RefScanTest, PagesEqualTheListAndAModel) {
  for (unsigned seed = 0; seed < 20; ++seed) {
    SCOPED_TRACE(seed);
    random_ = std::make_unique<std::mt19937>(seed);
    UseNewRepository();
    Model committed, seen;
    auto reader = world_.Begin();
    for (int step = 0; step < 20; ++step) {
      const auto writer = world_.Begin();
      ChangeAtRandom(*writer, &committed);
      ASSERT_NO_FATAL_FAILURE(ExpectPagesOf(*writer, committed));
      ASSERT_OK(writer->Commit().status);
      if (Below(3) == 0) {
        reader = world_.Begin();
        seen = committed;
      }
      if (Below(3) == 0) Settle();
      ASSERT_NO_FATAL_FAILURE(ExpectPagesOf(*reader, seen));
    }
  }
}

TEST_P(RefScanTest, TakesAnyCursorAndAPositiveLimit) {
  for (const char* name : {"refs/a/x", "refs/h/a", "refs/h/c", "refs/h/e", "refs/t/y"}) {
    ASSERT_OK(world_.Set(id_, Ref(name), World::At(1)).status);
  }
  Settle();
  const auto t = world_.Begin();
  EXPECT_EQ(Letters(*t, "", "", std::numeric_limits<int>::max()), "xacey");
  EXPECT_EQ(Letters(*t, "HEAD", "", 1), "");
  EXPECT_EQ(Letters(*t, "refs/h/", "", 1), "a");
  EXPECT_EQ(Letters(*t, "refs/h/", "", 3), "ace");
  EXPECT_EQ(Letters(*t, "refs/h/", "refs/a", 4), "ace");
  EXPECT_EQ(Letters(*t, "refs/h/", "refs/h/b", 4), "ce");
  EXPECT_EQ(Letters(*t, "refs/h/", std::string("refs/h/c\0", 9), 4), "e");
  EXPECT_EQ(Letters(*t, "refs/h/c", "", 4), "c");
  EXPECT_EQ(Letters(*t, "refs/h/c", "refs/h/c", 4), "");
  for (const char* past : {"refs/h/e", "refs/t", "\xff"}) {
    EXPECT_EQ(Letters(*t, "refs/h/", past, 4), "");
  }
  for (const int limit : {0, -1}) {
    EXPECT_TRUE(absl::IsInvalidArgument(t->ScanRefs(id_, "", "", limit).status()));
  }
  t->Abort();
  EXPECT_TRUE(absl::IsFailedPrecondition(t->ScanRefs(id_, "", "", 1).status()));
}

TEST_P(RefScanTest, PagesARepositoryThatIsOnlyStaged) {
  const auto t = world_.Begin();
  id_ = t->CreateRepository(Path("new"), {}).value();
  EXPECT_EQ(Letters(*t, "", "", 1), "");
  for (const auto& name : {refs::RefName::Head(), Branch("a"), Branch("b")}) {
    ASSERT_OK(t->UpdateRef(id_, {.name = name, .value = refs::RefValue::Symbolic(Branch("z"))}));
  }
  EXPECT_EQ(Letters(*t, "", "", 1), "a");
  EXPECT_EQ(Letters(*t, "", "refs/heads/a", 2), "b");
}

TEST_P(RefScanTest, ConflictsWithAnyChangeUnderThePrefix) {
  ASSERT_OK(world_.Set(id_, Ref("refs/h/d"), World::At(1)).status);
  for (const std::string rival : {"refs/t/d", "refs/h/a", "refs/h/z", "refs/h/d", "refs/h/c"}) {
    const auto t = world_.Begin();
    EXPECT_EQ(Letters(*t, "refs/h/", "refs/h/b", 1), "d");
    ASSERT_OK(t->PutFile(id_, "note", {rival}));
    ASSERT_OK(world_.Set(id_, Ref(rival), World::At(2)).status);
    EXPECT_EQ(t->Commit().status.code(),
              rival == "refs/t/d" ? absl::StatusCode::kOk : absl::StatusCode::kAborted)
        << rival;
  }
}

#if !REPOTXN_SANITIZED
TEST_P(RefScanTest, AllocatesTheSameWhateverTheNumberOfRefs) {
  const std::vector<size_t> few = CostsAmong(40), many = CostsAmong(2000);
  for (size_t i = 0; i < few.size(); ++i) {
    // The margin is for the cursor of another reftable, and is less than a byte for each ref.
    EXPECT_LT(many[i], few[i] + 1000) << i;
    EXPECT_GT(few[i], 0U);
  }
}
#endif

}  // namespace
}  // namespace repotxn::testing
