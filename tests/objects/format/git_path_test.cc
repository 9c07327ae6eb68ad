#include "objects/format/git_path.h"

#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "storage/fs/tree_walk.h"
#include "tests/objects/git_sandbox.h"
#include "tests/support/current_git.h"
#include "tests/support/status_matchers.h"

namespace repotxn::objects {
namespace {

using ::repotxn::testing::IsOk;
using ::testing::IsEmpty;
using ::testing::IsSupersetOf;

// In a path, # stands for a hash and % for a hash without its first two digits.
struct PathCase {
  const char* path;
  PathKind kind;
  const char* pack = "";
  bool has_format = false;
  bool is_temporary = false;
};

constexpr PathCase kPathCases[] = {
    {"objects/pack/pack-#.pack", PathKind::kPack, "pack-#", true},
    {"objects/pack/pack-#.idx", PathKind::kPackIndex, "pack-#", true},
    {"objects/pack/pack-#.rev", PathKind::kReverseIndex, "pack-#", true},
    {"objects/pack/pack-#.mtimes", PathKind::kCruftTimes, "pack-#", true},
    {"objects/pack/pack-#.bitmap", PathKind::kPackBitmap, "pack-#", true},
    {"objects/pack/pack-#.keep", PathKind::kKeep, "pack-#", true},
    {"objects/pack/pack-#.promisor", PathKind::kPromisor, "pack-#", true},
    // Git reads all of these, so none may be taken for rubbish.
    {"objects/pack/loose-#.pack", PathKind::kPack, "loose-#"},
    {"objects/pack/pack-1.old.idx", PathKind::kPackIndex, "pack-1.old"},
    {"objects/pack/multi-pack-index-#.pack", PathKind::kPack, "multi-pack-index-#"},
    {"objects/pack/.tmp-1-pack-#.pack", PathKind::kPack, ".tmp-1-pack-#", false, true},
    {"objects/pack/.pack", PathKind::kPack},
    {"objects/pack/below/pack-#.pack", PathKind::kObjectsOther},
    {"objects/pack/pack-#.pack.old", PathKind::kObjectsOther},
    {"objects/pack-#.pack", PathKind::kObjectsOther},
    {"pack/pack-#.pack", PathKind::kOrdinary},

    {"objects/ab/%", PathKind::kLooseObject, "", true},
    {"objects/AB/%", PathKind::kObjectsOther},
    {"objects/zz/%", PathKind::kObjectsOther},
    {"objects/ab/%0", PathKind::kObjectsOther},
    {"objects/ab", PathKind::kObjectsOther},
    {"objects", PathKind::kObjectsOther},
    {"objects/info/packs", PathKind::kObjectsOther},
    {"objects/info/alternates", PathKind::kAlternates},
    {"objects/info/http-alternates", PathKind::kHttpAlternates},

    {"objects/pack/multi-pack-index", PathKind::kMultiPackIndex},
    {"objects/pack/multi-pack-index-#.bitmap", PathKind::kMultiPackPart, "", true},
    {"objects/pack/multi-pack-index-#.rev", PathKind::kMultiPackPart, "", true},
    {"objects/pack/multi-pack-index.d", PathKind::kMultiPackChain},
    {"objects/pack/multi-pack-index.d/multi-pack-index-#.bitmap", PathKind::kMultiPackChain},
    {"objects/info/commit-graph", PathKind::kCommitGraph},
    {"objects/info/commit-graphs/commit-graph-chain", PathKind::kCommitGraphChain},
    {"objects/info/commit-graphs/graph-#.graph", PathKind::kCommitGraphLayer, "", true},
    {"objects/info/commit-graphs/graph-%.graph", PathKind::kObjectsOther},

    {"objects/ab/tmp_obj_x", PathKind::kTemporary, "", false, true},
    {"objects/pack/tmp_pack_x", PathKind::kTemporary, "", false, true},
    {"objects/incoming-x", PathKind::kTemporary, "", false, true},
    {"objects/tmp_objdir-incoming-x/ab/%", PathKind::kTemporary, "", false, true},
    {"tmp_notes", PathKind::kOrdinary, "", false, true},
    {"info/tmp_notes", PathKind::kOrdinary},

    {"HEAD", PathKind::kHead},
    {"packed-refs", PathKind::kPackedRefs},
    {"refs", PathKind::kLooseRef},
    {"refs/heads/gc.pid", PathKind::kLooseRef},
    {"refs/heads/tmp_x", PathKind::kLooseRef},
    {"reftable/tables.list", PathKind::kReftable},
    {"logs/refs/heads/main", PathKind::kReflog},

    {"gc.pid", PathKind::kLock},
    {"config.lock", PathKind::kLock},
    {"refs/heads/main.lock", PathKind::kLock},
    {"reftable/tables.list.lock", PathKind::kLock},
    {"objects/pack/multi-pack-index.lock", PathKind::kLock},
    {"objects/pack/multi-pack-index.d/multi-pack-index-chain.lock", PathKind::kLock},
    {"hooks/Gemfile.lock", PathKind::kHookLock},
    {"custom_hooks/lib/yarn.lock", PathKind::kHookLock},
    {"FETCH_HEAD", PathKind::kFetchHead},
    {"gc.log", PathKind::kLeftover},
    {"packed-refs.new", PathKind::kLeftover},
    {"config", PathKind::kOrdinary},
    {"ORIG_HEAD", PathKind::kOrdinary},
    {"objects2/info/alternates", PathKind::kOrdinary},
    {"", PathKind::kOrdinary},
};

TEST(GitPathTest, ClassifiesNamesOfBothObjectFormats) {
  for (const ObjectFormat format : {ObjectFormat::kSha1, ObjectFormat::kSha256}) {
    const std::string hash(2 * ObjectIdBytes(format), 'e');
    const auto fill = [&hash](absl::string_view text) {
      return absl::StrReplaceAll(text, {{"#", hash}, {"%", hash.substr(2)}});
    };
    for (const PathCase& expected : kPathCases) {
      const std::string path = fill(expected.path);
      SCOPED_TRACE(path);
      const GitPath file = ClassifyPath(path);
      EXPECT_EQ(file.kind, expected.kind);
      EXPECT_EQ(file.pack, fill(expected.pack));
      EXPECT_EQ(file.format, expected.has_format ? std::optional(format) : std::nullopt);
      EXPECT_EQ(file.is_temporary, expected.is_temporary);
      if (file.pack.empty()) continue;
      EXPECT_EQ(PackFilePath(file.pack, file.kind), path);
    }
  }
}

TEST(GitPathTest, TheFirstComponentDecidesTheArea) {
  const std::map<std::string, PathArea> areas = {
      {"objects", PathArea::kObjects},     {"HEAD", PathArea::kRefs},
      {"packed-refs", PathArea::kRefs},    {"refs", PathArea::kRefs},
      {"reftable", PathArea::kReftable},   {"logs", PathArea::kReflogs},
      {"FETCH_HEAD", PathArea::kGitState}, {"gc.pid", PathArea::kGitState},
      {"hooks", PathArea::kHooks},         {"custom_hooks", PathArea::kHooks}};
  for (const auto& [top, area] : areas) {
    EXPECT_EQ(AreaOfPath(top), area) << top;
    EXPECT_EQ(AreaOfPath(top + "/x.lock"), area) << top;
    EXPECT_EQ(AreaOfPath(top + "x"), PathArea::kOther) << top;
    EXPECT_EQ(AreaOfPath("x/" + top), PathArea::kOther) << top;
  }
}

class GitPathOfStockGitTest : public ::testing::TestWithParam<ObjectFormat> {
 protected:
  // Makes the repository `r` with one commit on main. `commit` adds another.
  void Init(const std::string& program, const std::string& options) {
    prelude_ = absl::StrCat("g() { command '", program, "' -C r \"$@\" >/dev/null; }\n",
                            "commit() { echo $1 >r/file; g add file; g commit -m $1; }\n");
    git_.Run(absl::StrCat(prelude_, "mkdir r; g init --template= -b main --object-format=",
                          ObjectFormatName(GetParam()), " ", options, "; commit one"));
  }

  // The kinds of the files that `script` creates. No file may be unknown or of the other format.
  std::set<PathKind> KindsMadeBy(const std::string& script) {
    git_.Run(prelude_ + script);
    std::set<PathKind> kinds;
    storage::TreeWalk walk(git_.fs(), storage::StorePath::Literal("r/.git"));
    while (walk.Next()) {
      const std::string& path = walk.relative();
      if (walk.kind() == storage::FileKind::kDirectory || !seen_.insert(path).second) continue;
      const GitPath file = ClassifyPath(path);
      EXPECT_NE(file.kind, PathKind::kObjectsOther) << path;
      EXPECT_EQ(file.format.value_or(GetParam()), GetParam()) << path;
      if (file.kind != PathKind::kOrdinary) kinds.insert(file.kind);
    }
    EXPECT_THAT(walk.status(), IsOk());
    return kinds;
  }

  testing::GitSandbox git_;
  std::string prelude_;
  std::set<std::string> seen_;
};

TEST_P(GitPathOfStockGitTest, EachCommandMakesFilesOfTheKindsThatItShould) {
  Init("git", "");
  const std::pair<const char*, std::set<PathKind>> steps[] = {
      {"", {PathKind::kLooseObject, PathKind::kHead, PathKind::kLooseRef, PathKind::kReflog}},
      {"g pack-refs --all", {PathKind::kPackedRefs}},
      {"g fetch . main", {PathKind::kFetchHead}},
      {"g -c pack.writeReverseIndex=true repack -adbn",
       {PathKind::kPack, PathKind::kPackIndex, PathKind::kReverseIndex, PathKind::kPackBitmap}},
      {"cat r/.git/objects/pack/*.pack | g index-pack --stdin --keep --promisor",
       {PathKind::kKeep, PathKind::kPromisor}},
      {"rm -f r/.git/objects/pack/*.keep r/.git/objects/pack/*.promisor\n"
       "echo unreachable | g hash-object -w --stdin\n"
       "g -c pack.writeReverseIndex=true repack --cruft -dn",
       {PathKind::kPack, PathKind::kPackIndex, PathKind::kReverseIndex, PathKind::kCruftTimes}},
      {"g multi-pack-index write --bitmap", {PathKind::kMultiPackIndex, PathKind::kMultiPackPart}},
      {"g commit-graph write --reachable --split",
       {PathKind::kCommitGraphChain, PathKind::kCommitGraphLayer}},
      {"g commit-graph write --reachable", {PathKind::kCommitGraph}},
      {"echo PACK | g index-pack --stdin || true", {PathKind::kTemporary}},
      {"g clone --bare --shared . ../fork; cp fork/objects/info/alt* r/.git/objects/info",
       {PathKind::kAlternates}},
      // The hook keeps a second name for the lock that Git holds.
      {"mkdir -p r/.git/hooks; h=r/.git/hooks/reference-transaction\n"
       "echo '#!/bin/sh\n[ $1 != prepared ] || cp .git/refs/tags/* ../held' >$h; chmod +x $h\n"
       "mkdir held; g tag v1; mv held/* r/.git/refs/tags",
       {PathKind::kLock, PathKind::kLooseRef}},
  };
  for (const auto& [script, kinds] : steps) EXPECT_EQ(KindsMadeBy(script), kinds) << script;
}

TEST_P(GitPathOfStockGitTest, KnowsReftablesAndTheIncrementalMultiPackIndex) {
  const testing::CurrentGit current;
  if (!current.ok()) GTEST_SKIP() << testing::CurrentGit::kMissing;
  Init(current.program(), "--ref-format=reftable");

  EXPECT_THAT(KindsMadeBy("g repack -adn"), IsSupersetOf({PathKind::kReftable, PathKind::kHead}));
  EXPECT_EQ(KindsMadeBy("g branch other"), std::set{PathKind::kReftable});
  // Git has this option since 2.47.
  std::set<PathKind> kinds = KindsMadeBy("g multi-pack-index write --incremental || [ $? = 129 ]");
  kinds.erase(PathKind::kMultiPackChain);
  EXPECT_THAT(kinds, IsEmpty());
}

INSTANTIATE_TEST_SUITE_P(Formats, GitPathOfStockGitTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256));

}  // namespace
}  // namespace repotxn::objects
