#include "storage/fs/tree_walk.h"

#include <algorithm>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/support/fault_file_system.h"
#include "tests/support/memory_file_system.h"
#include "tests/support/status_matchers.h"

namespace repotxn::storage {
namespace {

using ::repotxn::testing::IsOk;

class TreeWalkTest : public ::testing::Test {
 protected:
  using Visitor = std::function<void(TreeWalk&)>;

  TreeWalkTest() { MakeTree(); }

  // "a.b" sorts before "a/x" as text, but after it by component.
  void MakeTree() {
    EXPECT_THAT(RemoveTree(fs_, root_), IsOk());
    EXPECT_THAT(MakeDirectories(fs_, root_ / "a/y"), IsOk());
    EXPECT_THAT(MakeDirectories(fs_, root_ / "b"), IsOk());
    for (const char* file : {"a/x", "a.b", "b/z"}) {
      EXPECT_THAT(WriteFile(fs_, root_ / file, ""), IsOk());
    }
    EXPECT_THAT(fs_.Symlink("b", root_ / "link"), IsOk());
  }

  // One word for each visit, with "<" before a revisit, and then the code of an error.
  static std::string TraceOf(TreeWalk& walk, const Visitor& visit = nullptr) {
    std::string trace;
    while (walk.Next()) {
      absl::StrAppend(&trace, trace.empty() ? "" : " ", walk.is_revisit() ? "<" : "",
                      walk.relative(), walk.kind() == FileKind::kDirectory ? "/" : "");
      if (visit) visit(walk);
    }
    EXPECT_FALSE(walk.Next());
    if (walk.status().ok()) return trace;
    return absl::StrCat(trace, " ", absl::StatusCodeToString(walk.status().code()));
  }
  std::string Trace(TreeWalkOptions options, const Visitor& visit = nullptr) {
    TreeWalk walk(fs_, root_, options);
    return TraceOf(walk, visit);
  }

  testing::MemoryFileSystem fs_;
  const StorePath root_ = StorePath::Literal("top/root");
};

TEST_F(TreeWalkTest, VisitsDepthFirstByNameAndFollowsNoLink) {
  const std::pair<TreeWalkOptions, const char*> cases[] = {
      {{}, "a/ a/x a/y/ a.b b/ b/z link"},
      {{.visits_root = true}, "/ a/ a/x a/y/ a.b b/ b/z link"},
      {{.revisits_directories = true}, "a/ a/x a/y/ <a/y/ <a/ a.b b/ b/z <b/ link"},
      {{.visits_root = true, .revisits_directories = true},
       "/ a/ a/x a/y/ <a/y/ <a/ a.b b/ b/z <b/ link </"},
  };
  for (const auto& [options, expected] : cases) {
    const auto check = [this](TreeWalk& walk) {
      const std::string& relative = walk.relative();
      EXPECT_EQ(walk.path(), *walk.PathBelow(root_));
      const auto slashes = static_cast<size_t>(std::count(relative.begin(), relative.end(), '/'));
      EXPECT_EQ(walk.depth(), relative.empty() ? 0 : slashes + 1);
    };
    EXPECT_EQ(Trace(options, check), expected);
  }
}

TEST_F(TreeWalkTest, ListsEachDirectoryOnceAfterItsVisitAndNoneThatIsPruned) {
  std::string calls;
  const auto list = [&](const StorePath& path) {
    absl::StrAppend(&calls, "(", path.Name(), ")");
    return fs_.List(path);
  };
  TreeWalk walk(list, root_, {.revisits_directories = true});
  const auto visit = [&calls](TreeWalk& at) {
    absl::StrAppend(&calls, " ", at.path().Name());
    if (at.relative() == "a") at.Prune();
  };

  EXPECT_EQ(TraceOf(walk, visit), "a/ a.b b/ b/z <b/ link");
  EXPECT_EQ(calls, "(root) a a.b b(b) z b link");
}

TEST_F(TreeWalkTest, DescendsIntoTheTargetOfALinkUnderTheNameOfTheLink) {
  const auto follow = [this](TreeWalk& walk) {
    if (walk.kind() == FileKind::kSymlink) walk.DescendInto(root_ / "b");
    if (walk.relative() != "link/z") return;
    EXPECT_EQ(walk.path(), root_ / "b/z");
  };

  EXPECT_EQ(Trace({}, follow), "a/ a/x a/y/ a.b b/ b/z link link/z");
}

TEST_F(TreeWalkTest, ADirectoryThatVanishesIsAnErrorUnlessTheOptionsAllowIt) {
  const struct {
    Vanished vanished;
    bool is_replaced;
    const char* expected;
  } cases[] = {
      {Vanished::kNone, false, "a/ NOT_FOUND"},
      {Vanished::kNone, true, "a/ FAILED_PRECONDITION"},
      {Vanished::kMissing, false, "a/ a.b b/ b/z <b/ link"},
      {Vanished::kMissing, true, "a/ FAILED_PRECONDITION"},
      {Vanished::kMissingOrReplaced, false, "a/ a.b b/ b/z <b/ link"},
      {Vanished::kMissingOrReplaced, true, "a/ a.b b/ b/z <b/ link"},
  };
  for (const auto& each : cases) {
    MakeTree();
    const Visitor remove = [&](TreeWalk& walk) {
      if (walk.relative() != "a") return;
      ASSERT_THAT(RemoveTree(fs_, walk.path()), IsOk());
      if (!each.is_replaced) return;
      ASSERT_THAT(WriteFile(fs_, walk.path(), ""), IsOk());
    };
    const std::string trace = Trace(
        {.vanished = each.vanished, .needs_root = true, .revisits_directories = true}, remove);
    EXPECT_EQ(trace, each.expected);
    EXPECT_EQ(ListOrEmpty(fs_, root_ / "a", each.vanished).ok(), trace.ends_with("link"));
  }
}

TEST_F(TreeWalkTest, AMissingRootIsEmptyUnlessItIsNeeded) {
  ASSERT_THAT(RemoveTree(fs_, root_), IsOk());

  EXPECT_EQ(Trace({.vanished = Vanished::kMissing}), "");
  EXPECT_EQ(Trace({.vanished = Vanished::kMissing, .needs_root = true}), " NOT_FOUND");
}

TEST_F(TreeWalkTest, AnErrorOfTheDiskAlwaysEndsTheWalk) {
  testing::FaultFileSystem faulty(&fs_);
  faulty.AddRule({.operation = testing::FileOperation::kList,
                  .path_suffix = "a/y",
                  .status = absl::UnavailableError("I/O error")});
  TreeWalk walk(faulty, root_, {.vanished = Vanished::kMissingOrReplaced});

  EXPECT_EQ(TraceOf(walk), "a/ a/x a/y/ UNAVAILABLE");
}

TEST_F(TreeWalkTest, ATreeOfAnyDepthEndsAtTheLongestPath) {
  const auto endless = [](const StorePath&) {
    return std::vector<DirectoryEntry>{{"d", FileKind::kDirectory}};
  };
  for (const bool skips : {false, true}) {
    TreeWalk walk(endless, StorePath(), {.skips_long_paths = skips});
    size_t depth = 0;
    while (walk.Next()) depth = walk.depth();

    EXPECT_EQ(depth, 2048);
    EXPECT_EQ(walk.status().code(),
              skips ? absl::StatusCode::kOk : absl::StatusCode::kInvalidArgument);
  }
}

}  // namespace
}  // namespace repotxn::storage
