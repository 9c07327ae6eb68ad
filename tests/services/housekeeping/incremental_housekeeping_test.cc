// Routine housekeeping leaves large packs and their indexes alone, a full run rewrites them, and
// the walk, bitmap and pack check that run in process agree with stock Git.
#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "objects/read/reachability.h"
#include "objects/repack/pack_bitmap.h"
#include "objects/repack/rewrite_check.h"
#include "storage/status_macros.h"
#include "tests/runner/labels.h"
#include "tests/txn/git_store.h"

REPOTXN_LABEL("*/[Ss]ha1", kSlow | kNoSanitizer);
REPOTXN_LABEL("*/Sha1", kSlow | kNoSanitizer);

namespace repotxn::txn {
namespace {

using repotxn::testing::GitStore;
using repotxn::testing::IsOk;
using repotxn::testing::RandomHistory;
using repotxn::testing::StatusIs;

class IncrementalHousekeepingTest : public ::testing::TestWithParam<ObjectFormat> {
 protected:
  IncrementalHousekeepingTest() : world_(GetParam()), id_(world_.Create("r")) {
    git().Write("history", RandomHistory(11, 400));
    git().Run(absl::StrCat("git init -q -b main --object-format=", ObjectFormatName(GetParam()),
                           " work && cd work && git config core.compression 1\n"
                           "git fast-import --quiet --done < ../history && git reset -q --hard"));
  }
  testing::GitSandbox& git() { return world_.git(); }
  static storage::StorePath At(const std::string& path) { return *storage::StorePath::Parse(path); }

  // Commits a file of incompressible bytes on the current branch.
  void CommitFile(int bytes) {
    ++files_;
    git().Run(absl::StrCat("cd work && python3 -c 'import random, sys; sys.stdout.buffer.write(",
                           "random.Random(", files_, ").randbytes(", bytes, "))' > new", files_,
                           " && git add . && git commit -qm next"));
  }
  void PushHead(const std::string& ref, const std::string& known) {
    ASSERT_THAT(world_.Push("work", "HEAD", "r", ref, known), IsOk());
  }
  void DeleteTopic() {
    ASSERT_THAT(world_.Do([&](Transaction& txn) {
      return txn.UpdateRef(id_, {.name = refs::RefName::Literal("refs/heads/topic"),
                                 .value = refs::RefValue::Absent()});
    }),
                IsOk());
  }
  // Returns the counts of the repack.
  Repack Housekeep(bool all = false, std::optional<absl::Duration> grace = std::nullopt) {
    HousekeepingRun run{.all = all, .grace = grace};
    if (!all) run.tasks.assign(std::begin(kAllHousekeeping), std::end(kAllHousekeeping));
    const auto results = world_.store().RunHousekeeping(GitStore::Path("r"), run).value();
    for (const TaskResult& result : results) EXPECT_THAT(result.status, IsOk());
    EXPECT_THAT(world_.store().Materialize(), IsOk());
    EXPECT_THAT(world_.store().RunBackgroundWork(), IsOk());
    EXPECT_EQ(world_.Fsck(id_), "");
    InRepository("git multi-pack-index verify");
    EXPECT_EQ(InRepository("git rev-list --objects --all --use-bitmap-index | cut -c-40 | sort"),
              InRepository("git rev-list --objects --all | cut -c-40 | sort"));
    return results[static_cast<size_t>(HousekeepingTask::kRepack)].repack;
  }
  std::string InRepository(const std::string& script) {
    return git().Run("cd " + GitStore::Directory(id_) + " && " + script);
  }
  std::string LargeFiles() {
    return InRepository("find objects/pack -name '*.bitmap' -o -size +4096k | sort");
  }
  bool Stores(const ObjectId& oid) { return *(*world_.store().Begin({}))->ObjectExists(id_, oid); }
  // A large pack whose last commit, of `bytes`, is then dropped.
  ObjectId LeaveGarbageInALargePack(int bytes) {
    CommitFile(4'500'000);
    PushHead("refs/heads/main", "");
    CommitFile(bytes);
    PushHead("refs/heads/topic", "^HEAD~");
    Housekeep(/*all=*/true);
    DeleteTopic();
    return git().Oid("git -C work rev-parse HEAD");
  }
  std::vector<std::string> PacksIn(const std::string& directory) {
    const auto entries = git().fs().List(At(directory)).value();
    std::vector<std::string> packs;
    for (const storage::DirectoryEntry& entry : entries) {
      if (entry.name.ends_with(".idx")) packs.push_back(entry.name.substr(0, entry.name.find('.')));
    }
    return packs;
  }

  GitStore world_;
  RepositoryId id_;
  int files_ = 0;
};
INSTANTIATE_TEST_SUITE_P(BothFormats, IncrementalHousekeepingTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256),
                         [](const auto& parameter) {
                           return parameter.param == ObjectFormat::kSha1 ? "Sha1" : "Sha256";
                         });

TEST_P(IncrementalHousekeepingTest, KeepsALargePackAndItsBitmapUntilAnOperatorExpiresItsGarbage) {
  const ObjectId secret = LeaveGarbageInALargePack(100);
  const std::string large = LargeFiles();
  ASSERT_THAT(large, ::testing::ContainsRegex("bitmap\n.*pack\n"));
  git().Run("git -C work reset -q --hard HEAD~");
  for (int push = 0; push < 2; ++push) {
    CommitFile(100);
    PushHead("refs/heads/main", "^HEAD~");
    const Repack repack = Housekeep();
    EXPECT_EQ(repack.packs_after, 2);
    EXPECT_EQ(repack.cruft, 3);
    EXPECT_EQ(LargeFiles(), large);
  }
  EXPECT_TRUE(Stores(secret));
  EXPECT_EQ(Housekeep(/*all=*/false, absl::ZeroDuration()).removed, 3);
  EXPECT_FALSE(Stores(secret));
  EXPECT_EQ(InRepository("git cat-file --batch-all-objects --batch-check | wc -l"),
            InRepository("git rev-list --objects --all | wc -l"));
}

TEST_P(IncrementalHousekeepingTest, RewritesALargePackWithMuchGarbageAndKeepsTheGracePeriod) {
  const ObjectId dropped = LeaveGarbageInALargePack(1'000'000);
  EXPECT_EQ(Housekeep().packs_after, 2);
  EXPECT_EQ(InRepository("ls objects/pack/*.mtimes | wc -l"), "1\n");
  EXPECT_TRUE(Stores(dropped));
}

TEST_P(IncrementalHousekeepingTest, AGracePeriodAloneAsksForARepack) {
  const ObjectId secret = LeaveGarbageInALargePack(100);
  Housekeep();
  ASSERT_TRUE(Stores(secret));
  EXPECT_THAT(world_.store().RunHousekeeping(GitStore::Path("r"), {.grace = absl::ZeroDuration()}),
              IsOk());
  EXPECT_FALSE(Stores(secret));
}

TEST_P(IncrementalHousekeepingTest, AStoreWithoutAGracePeriodPrunesGarbageInALargePack) {
  const ObjectId secret = LeaveGarbageInALargePack(100);
  world_.Close();
  StoreOptions options = GitStore::Options();
  options.unreachable_grace = absl::ZeroDuration();
  world_.Open(options);
  EXPECT_EQ(Housekeep().removed, 3);
  EXPECT_FALSE(Stores(secret));
}

TEST_P(IncrementalHousekeepingTest, MakesTheNewestVersionOfAPushedFileTheDeltaBase) {
  CommitFile(20'000);
  PushHead("refs/heads/main", "");
  for (int push = 0; push < 3; ++push) {
    git().Run("cd work && seq 100 >> new1 && git commit -qam longer");
    PushHead("refs/heads/main", "^HEAD~");
  }
  const std::string base_of_newest =
      "git rev-parse main:new1 | git cat-file --batch-check='%(deltabase)' | tr -d '0\\n'";
  ASSERT_THAT(world_.store().Materialize(), IsOk());
  ASSERT_NE(InRepository(base_of_newest), "");
  Housekeep(/*all=*/true);
  EXPECT_EQ(InRepository(base_of_newest), "");
  EXPECT_EQ(InRepository("ls objects/pack/*.pack | wc -l"), "1\n");
}

// A push does not look at the unchanged entries of a stored tree, so adoption has to.
TEST(AdoptedTreeTest, AnEntryOfTheWrongTypeIsRefusedAmongManyStyleWarnings) {
  GitStore world;
  world.git().Write("objects.py", R"py(import hashlib, os, zlib
def write(kind, content, is_last):
    data = b'%s %d\0' % (kind, len(content)) + content
    name = hashlib.sha1(data).hexdigest()
    if is_last is None or is_last == name.startswith('f'):
        os.makedirs('objects/' + name[:2], exist_ok=True)
        open('objects/' + name[:2] + '/' + name[2:], 'wb').write(zlib.compress(data))
    return bytes.fromhex(name)
blob = write(b'blob', b'text', None)
for n in range(400):
    write(b'tree', b'0100644 %d\0' % n + blob, False)
for n in range(50):
    write(b'tree', b'40000 %d\0' % n + blob, True)
)py");
  world.git().Run("git init -q --bare store/old.git; cd store/old.git; python3 ../../objects.py");
  EXPECT_THAT(world.store().Adopt("old.git", GitStore::Path("r"), {}).status().ToString(),
              ::testing::HasSubstr(", not a "));
}

TEST_P(IncrementalHousekeepingTest, WalksAndBuildsBitmapsAsGitDoes) {
  // Overlapping packs, nested tags, tags of a tree and a blob, a submodule, a link, a moved
  // directory, and a directory that sorts after a file whose name it prefixes.
  git().Run(R"(cd work && git checkout -q -b side main~150
    mkdir -p a/a && echo 1 > a/a/f && echo 2 > a.b && ln -s a.b link && git add .
    git update-index --add --cacheinfo 160000,$(git rev-parse main),module && git commit -qm 1
    git mv a/a b && git mv a.b a/ && git commit -qm 2 && git revert --no-edit HEAD >/dev/null
    git tag -m 1 inner main~70 && git tag -m 2 outer inner 2>/dev/null
    git tag tree main~3^{tree} && git tag -m 3 blob $(echo alone | git hash-object -w --stdin)
    git repack -qd && echo main~200 | git pack-objects -q --revs .git/objects/pack/pack)");
  const std::string directory = "work/.git/objects/pack";
  std::vector<ObjectId> tips;
  for (const char* name : {"main", "side", "outer", "tree", "blob"}) {
    tips.push_back(git().Oid(absl::StrCat("git -C work rev-parse ", name)));
  }
  ASSERT_OK_AND_ASSIGN(
      const auto table,
      objects::PackTable::Open(git().fs(), At(directory), PacksIn(directory), GetParam(), {}));
  std::vector<std::string> visited;
  objects::ReachabilityWalk walk(table.get(), [&](uint32_t object, absl::string_view) {
    visited.push_back(table->IdOf(object).ToHex() + "\n");
  });
  ASSERT_THAT(walk.VisitAll(tips), IsOk());
  std::sort(visited.begin(), visited.end());
  EXPECT_EQ(absl::StrJoin(visited, ""),
            git().Run("git -C work rev-list --objects --all --no-object-names | LC_ALL=C sort"));

  ASSERT_OK_AND_ASSIGN(const auto built,
                       objects::BuildBitmappedIndex(git().fs(), At(directory), PacksIn(directory),
                                                    tips, GetParam(), {}));
  git().Write(directory + "/multi-pack-index", built.index);
  git().Write(directory + "/multi-pack-index-" + built.checksum + ".bitmap", built.bitmap);
  git().Run(R"(cd work && git multi-pack-index verify
    for tip in main side main~8 main~64 inner^{}; do git rev-list --test-bitmap $tip 2>&1; done
    git clone -q --no-local --mirror . ../clone && git -C ../clone fsck)");

  tips.push_back(git().Oid("echo loose | git -C work hash-object -w --stdin"));
  EXPECT_THAT(walk.VisitAll(tips), StatusIs(absl::StatusCode::kFailedPrecondition));
}

TEST_P(IncrementalHousekeepingTest, ARewrittenPackPassesOnlyIfItsObjectsMatchTheirIds) {
  // Two blobs of equal size, in a pack whose index then lists each under the other's id.
  git().Write("swap.py", R"(import glob, hashlib, os, sys
path, = glob.glob(sys.argv[1] + '/*.idx')
new = lambda data: hashlib.new(sys.argv[2], data).digest()
size = len(new(b''))
data = bytearray(open(path, 'rb').read())
for at in (1032 + 2 * size, 1040 + 2 * size):
    data[at:at + 8] = data[at + 4:at + 8] + data[at:at + 4]
data[-size:] = new(data[:-size]) if sys.argv[3] == 'sealed' else data[-size:]
os.remove(path)
open(path, 'wb').write(data)
)");
  const std::string swap = absl::StrCat(" ", ObjectFormatName(GetParam()));
  git().Run(R"(mkdir good && cd work
    for text in a b; do echo $text | git hash-object -w --stdin; done |
      git -c pack.writeReverseIndex=true pack-objects -q ../good/pack
    cd .. && for copy in wrong rotten torn; do cp -r good $copy; done && chmod u+w torn/*
    printf x | dd of=$(ls torn/*.pack) bs=1 seek=16 conv=notrunc 2>/dev/null)");
  git().Run("python3 swap.py wrong" + swap + " sealed && python3 swap.py rotten" + swap + " stale");
  const auto check = [&](const std::string& source, const std::string& output) {
    return objects::CheckRewrittenPacks(git().fs(), {At(source), PacksIn(source)},
                                        {At(output), PacksIn(output)}, GetParam(), {});
  };
  for (const char* source : {"good", "rotten", "torn"}) {
    EXPECT_THAT(check(source, "good"), IsOk()) << source;
    for (const char* output : {"wrong", "rotten", "torn"}) {
      EXPECT_THAT(check(source, output), StatusIs(absl::StatusCode::kDataLoss))
          << source << " " << output;
    }
  }
}

}  // namespace
}  // namespace repotxn::txn
