// Goal: the copy holds every object of its sources once, as Git itself would index it, and no damage is copied.
// Method: packs that Git made of successive parts of a history, with deltas of both kinds and with objects in common; every byte of
// a small source spoilt in turn. In both object formats.
#include "objects/repack/pack_copy.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "objects/repack/pack_join.h"
#include "tests/objects/git_sandbox.h"
#include "tests/objects/pack_builder.h"
#include "tests/objects/text_file.h"
#include "tests/runner/labels.h"
#include "tests/support/status_matchers.h"

REPOTXN_LABEL("*/[Ss]ha1", kSlow | kNoSanitizer);
REPOTXN_LABEL("*/Sha1", kSlow | kNoSanitizer);

namespace repotxn::objects {
namespace {

using repotxn::testing::GitSandbox;
using repotxn::testing::IsOk;
using repotxn::testing::RandomHistory;
using repotxn::testing::TextFile;

struct Source {
  std::unique_ptr<PackIndex> index;
  std::string file;
};

class PackCopyTest : public ::testing::TestWithParam<ObjectFormat> {
 protected:
  // A pack of what `revisions` say, made self-contained by Git as for a push.
  Source MakeSource(const std::string& options, const std::string& revisions) {
    git_.Write("input", revisions + "\n");
    const std::string name =
        git_.Line("cd client.git && git pack-objects -q --stdout --revs " + options +
                  " < ../input > ../sent && git index-pack --fix-thin --stdin < ../sent | cut -f 2");
    return Open("client.git/objects/pack/pack-" + name);
  }
  Source Open(const std::string& stem) {
    Source source{nullptr, git_.Read(stem + ".pack")};
    auto index = PackIndex::FromFile(std::make_unique<TextFile>(git_.Read(stem + ".idx")), "source", GetParam());
    EXPECT_THAT(index, IsOk());
    if (index.ok()) source.index = *std::move(index);
    return source;
  }
  static std::vector<PackSource> Views(const std::vector<Source>& sources) {
    std::vector<PackSource> views;
    for (const Source& source : sources) views.push_back({source.index.get(), source.file});
    return views;
  }

  GitSandbox git_;
};
INSTANTIATE_TEST_SUITE_P(BothFormats, PackCopyTest, ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256),
                         [](const auto& parameter) { return parameter.param == ObjectFormat::kSha1 ? "Sha1" : "Sha256"; });

TEST_P(PackCopyTest, AStreamedJoinIsWhatGitIndexesAndRefusesDamage) {
  git_.Write("history", RandomHistory(5, 60));
  git_.Run(absl::StrCat("git init -q --bare -b main --object-format=", ObjectFormatName(GetParam()), " client.git\n",
                        "mkdir in out && cd client.git && git fast-import --quiet --done < ../history && git repack -qadf"));
  git_.Run("seq 99999 | git -C client.git hash-object -w --stdin | xargs git -C client.git tag large");
  PacksInDirectory sources{*storage::StorePath::Parse("in"), {}};
  for (const char* revisions : {"main\n^main~2", "main~1\n^main~5\nlarge", "main~3"}) {
    sources.names.push_back(absl::StrCat("pack-", sources.names.size()));
    git_.Write("in/" + sources.names.back() + ".pack", MakeSource("--thin --delta-base-offset", revisions).file);
  }
  git_.Run("cd client.git && for pack in ../in/*.pack; do git index-pack $pack; done");
  const auto join = [&] { return JoinPacks(git_.fs(), sources, *storage::StorePath::Parse("out"), {.format = GetParam()}); };
  ASSERT_THAT(join(), IsOk());
  git_.Run("cd client.git && git index-pack --rev-index -o ../git.idx ../out/*.pack\n"
           "cmp ../git.idx ../out/*.idx\ncmp ../git.rev ../out/*.rev");
  const auto ids = [&](const std::string& directory) {
    return git_.Run("for index in " + directory + "/*.idx; do git -C client.git show-index <$index; done | cut -d' ' -f2 | sort -u");
  };
  EXPECT_EQ(ids("out"), ids("in"));
  git_.Run("chmod u+w in/pack-0.pack");
  git_.Run("rm -f out/* && printf spoilt | dd of=in/pack-0.pack bs=1 seek=30 conv=notrunc 2>&1");
  EXPECT_TRUE(absl::IsDataLoss(join().status()));
  EXPECT_EQ(git_.Run("ls out"), "");
}

TEST_P(PackCopyTest, HoldsEveryObjectOfItsSourcesOnceAsGitIndexesIt) {
  const std::string format(ObjectFormatName(GetParam()));
  git_.Write("history", RandomHistory(5, 60));
  git_.Run("git init -q --bare -b main --object-format=" + format + " client.git\n" +
           "cd client.git && git fast-import --quiet --done < ../history && git repack -qadf");
  std::vector<Source> sources;
  std::set<ObjectId> objects;
  const char* const options[] = {"--thin", "--thin --delta-base-offset", "--delta-base-offset", ""};
  for (int i = 0; i < 8; ++i) {
    // Two commits each, one of which the next source has too.
    sources.push_back(MakeSource(options[i % 4], absl::StrCat("main~", 9 - i, "\n^main~", 11 - i)));
    ASSERT_NE(sources.back().index, nullptr);
    ASSERT_THAT(sources.back().index->ForEach([&](const ObjectId& oid, int64_t) {
      objects.insert(oid);
      return absl::OkStatus();
    }), IsOk());
  }

  const auto copied = CopyPacks(Views(sources), GetParam());

  ASSERT_TRUE(copied.has_value());
  EXPECT_EQ(copied->objects, static_cast<int64_t>(objects.size()));
  git_.Run("git init -q --bare --object-format=" + format + " alone.git");
  git_.Write("copied.pack", copied->pack);
  const std::string stem = "alone.git/objects/pack/" + copied->name;
  EXPECT_EQ("pack-" + git_.Line("cd alone.git && git index-pack --stdin --rev-index < ../copied.pack | cut -f 2"), copied->name);
  EXPECT_EQ(git_.Read(stem + ".idx"), copied->index);
  EXPECT_EQ(git_.Read(stem + ".rev"), copied->reverse_index);
  std::set<ObjectId> found;
  const std::string listed = git_.Run("git -C alone.git cat-file --batch-all-objects --batch-check='%(objectname)'");
  for (const absl::string_view hex : absl::StrSplit(listed, '\n', absl::SkipEmpty())) {
    found.insert(*ObjectId::FromHex(hex, GetParam()));
  }
  EXPECT_EQ(found, objects);
}

// Of what one push sends as a delta and the next brings whole, as the base of its own delta.
TEST_P(PackCopyTest, LeavesChainsThatJoinBeyondTheReadersLimitToGit) {
  git_.Run(absl::StrCat("git init -q --bare --object-format=", ObjectFormatName(GetParam()), " r.git"));
  std::vector<Source> sources;
  for (const auto& [first, last] : {std::pair(1000, 1001), std::pair(1001, 1001 + 4095)}) {
    repotxn::testing::PackBuilder pack(GetParam());
    ObjectId base = pack.Add(ObjectType::kBlob, absl::StrCat("x", first));
    for (int n = first + 1; n <= last; ++n) {
      const ObjectId oid = repotxn::testing::OidOf(ObjectType::kBlob, absl::StrCat("x", n), GetParam());
      pack.AddIdDelta(oid, std::exchange(base, oid), repotxn::testing::SmallDelta(5, 0, 1, absl::StrCat(n)));
    }
    git_.Write("sent", pack.Pack());
    sources.push_back(Open("r.git/objects/pack/pack-" + git_.Line("git -C r.git index-pack --stdin < sent | cut -f 2")));
  }

  EXPECT_TRUE(CopyPacks({Views(sources)[1]}, GetParam()).has_value());
  EXPECT_FALSE(CopyPacks(Views(sources), GetParam()).has_value());
}

TEST_P(PackCopyTest, KeepsDeltasInChainsThatEnd) {
  const std::string format(ObjectFormatName(GetParam()));
  git_.Run("git init -q --object-format=" + format + " client.git && cd client.git && git config user.name a && "
           "git config user.email a@example.org && ln -s .git/objects objects\n"
           "for n in $(seq 120); do seq $n 300 > text; git add text; git commit -q -m $n; done");
  std::vector<Source> sources;
  size_t bytes = 0;
  for (int n = 118; n >= 0; --n) {
    sources.push_back(MakeSource("--thin --delta-base-offset", absl::StrCat("HEAD~", n, "\n^HEAD~", n + 1)));
    ASSERT_NE(sources.back().index, nullptr);
    bytes += sources.back().file.size();
  }

  const auto copied = CopyPacks(Views(sources), GetParam());

  ASSERT_TRUE(copied.has_value());
  EXPECT_LT(copied->pack.size(), bytes / 2);
  git_.Write("copied.pack", copied->pack);
  git_.Run("git init -q --bare --object-format=" + format + " alone.git");
  const std::string chains = git_.Run("cd alone.git && name=$(git index-pack --stdin < ../copied.pack | cut -f 2) && "
                                      "git verify-pack -s objects/pack/pack-$name.idx | sed -n 's/^chain length = \\([0-9]*\\):.*/\\1/p'");
  int longest = 0;
  for (const absl::string_view length : absl::StrSplit(chains, '\n', absl::SkipEmpty())) {
    longest = std::max(longest, std::stoi(std::string(length)));
  }
  EXPECT_GT(longest, 10);
  EXPECT_LE(longest, kDeltaChainMax);
}

// What is the base in one pack is a delta in the next, in every order, as after reverts.
TEST_P(PackCopyTest, FindsAWayThroughDeltasThatGoInCircles) {
  const std::string format(ObjectFormatName(GetParam()));
  for (uint64_t seed = 0; seed < 6; ++seed) {
    std::mt19937_64 random(seed);
    std::string text(3000, 'x'), script = "rm -rf client.git alone.git && git init -q --bare --object-format=" + format +
                                          " client.git && cd client.git\n";
    for (char& c : text) c = static_cast<char>('a' + random() % 26);
    for (int i = 0; i < 12; ++i) {
      std::string version = text;
      for (int change = 0; change < 6; ++change) version[random() % version.size()] = static_cast<char>('A' + random() % 26);
      git_.Write(absl::StrCat("blob", i), version);
      absl::StrAppend(&script, "git hash-object -w ../blob", i, "\n");
    }
    std::vector<std::string> oids = absl::StrSplit(git_.Run(script), '\n', absl::SkipEmpty());
    std::vector<Source> sources;
    std::set<std::string> objects;
    for (int pack = 0; pack < 8; ++pack) {
      std::shuffle(oids.begin(), oids.end(), random);
      const auto end = oids.begin() + 3 + static_cast<std::ptrdiff_t>(random() % (oids.size() - 3));
      objects.insert(oids.begin(), end);
      git_.Write("input", absl::StrJoin(oids.begin(), end, "\n") + "\n");
      const std::string name = git_.Line(absl::StrCat(
          "cd client.git && git pack-objects -q --no-reuse-delta --no-reuse-object --window=20 --depth=", 1 + random() % 60,
          pack % 2 == 0 ? " --delta-base-offset" : "", " ../p < ../input"));
      sources.push_back(Open("p-" + name));
    }

    const auto copied = CopyPacks(Views(sources), GetParam());

    ASSERT_TRUE(copied.has_value()) << seed;
    EXPECT_EQ(copied->objects, static_cast<int64_t>(objects.size()));
    git_.Write("copied.pack", copied->pack);
    EXPECT_EQ("pack-" + git_.Line("git init -q --bare --object-format=" + format + " alone.git && cd alone.git && "
                                  "git index-pack --strict --stdin < ../copied.pack | cut -f 2"),
              copied->name);
  }
}

TEST_P(PackCopyTest, CopiesNoDamage) {
  git_.Run("git init -q --bare --object-format=" + std::string(ObjectFormatName(GetParam())) + " client.git\n" +
           "cd client.git && tree=$(git mktree </dev/null) && export GIT_AUTHOR_NAME=a GIT_AUTHOR_EMAIL=a GIT_COMMITTER_NAME=c "
           "GIT_COMMITTER_EMAIL=c\ngit update-ref refs/heads/main $(git commit-tree -m message $tree)");
  Source source = MakeSource("", "main");
  ASSERT_TRUE(CopyPacks({{source.index.get(), source.file}}, GetParam()).has_value());
  const size_t end = source.file.size() - ObjectIdBytes(GetParam());
  for (size_t at = static_cast<size_t>(kPackHeaderBytes); at < end; ++at) {
    source.file[at] ^= 0x10;
    EXPECT_FALSE(CopyPacks({{source.index.get(), source.file}}, GetParam()).has_value()) << at;
    source.file[at] ^= 0x10;
  }
  EXPECT_FALSE(CopyPacks({{source.index.get(), source.file.substr(0, end)}}, GetParam()).has_value());
  EXPECT_FALSE(CopyPacks({}, GetParam()).has_value());
}

}  // namespace
}  // namespace repotxn::objects
