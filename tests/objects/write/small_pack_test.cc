// Goal: what is indexed without a child is indexed as Git does it, byte for byte, and nothing is taken that Git would refuse.
// Method: packs that Git made of a history, whole, thin and with deltas of both kinds; packs built by hand around each rule; and
// packs spoilt at random, each that is taken judged by `git index-pack` too. In both object formats.
#include "objects/write/small_pack.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "objects/format/object_hash.h"
#include "objects/write/pack_indexer.h"
#include "objects/write/quarantine.h"
#include "tests/objects/following_lookup.h"
#include "tests/objects/git_sandbox.h"
#include "tests/objects/pack_builder.h"
#include "tests/runner/labels.h"
#include "tests/support/seeded_random.h"
#include "tests/support/status_matchers.h"

REPOTXN_LABEL("*/[Ss]ha1", kSlow | kNoSanitizer);
REPOTXN_LABEL("*/Sha1", kSlow | kNoSanitizer);

namespace repotxn::objects {
namespace {

using repotxn::testing::GitSandbox;
using repotxn::testing::HashOf;
using repotxn::testing::IsOk;
using repotxn::testing::OidOf;
using repotxn::testing::PackBuilder;
using repotxn::testing::RandomHistory;
using repotxn::testing::SmallDelta;
using storage::StorePath;

// A delta that copies nothing from its base.
std::string LiteralDelta(size_t base_size, const std::string& result) {
  std::string delta;
  for (size_t size : {base_size, result.size()}) {
    for (; size >= 0x80; size >>= 7) delta.push_back(static_cast<char>(0x80 | (size & 0x7f)));
    delta.push_back(static_cast<char>(size));
  }
  for (size_t at = 0; at < result.size(); at += 127) {
    const std::string piece = result.substr(at, 127);
    delta += static_cast<char>(piece.size()) + piece;
  }
  return delta;
}

class SmallPackTest : public ::testing::TestWithParam<ObjectFormat> {
 protected:
  void SetUp() override {
    const std::string format(ObjectFormatName(GetParam()));
    git_.Write("history", RandomHistory(21, 60));
    git_.Run("git init -q --bare -b main --object-format=" + format + " client.git\n" +
             "cd client.git && git fast-import --quiet --done < ../history && git repack -qadf\n" +
             "git tag -m message tagged main~2\n" +
             "cd .. && git init -q --bare -b main --object-format=" + format + " live.git\n" +
             "git -C client.git push -q ../live.git main~5:refs/heads/main\n");
    OpenLive();
  }
  void OpenLive() {
    live_ = repotxn::testing::FollowingLookup(&git_.fs(), StorePath::Literal("live.git/objects"), {.format = GetParam()});
  }
  std::string Packed(const std::string& options, const std::string& revisions) {
    git_.Write("input", revisions + "\n");
    return git_.Run("git -C client.git pack-objects -q --stdout --revs " + options + " < input");
  }
  std::optional<IndexedPack> Index(const std::string& pack) {
    return IndexSmallPack(pack, GetParam(), live_.get(), SmallPackLimits());
  }
  // Git's verdict.
  bool IsTakenByGit(const std::string& pack) {
    const StorePath snapshot = StorePath::Literal("snapshot" + std::to_string(++snapshots_));
    ObjectSnapshotOptions options;
    options.format = GetParam();
    options.live_repository = StorePath::Literal("live.git");
    EXPECT_THAT(MakeObjectSnapshot(git_.fs(), snapshot, options), IsOk());
    PackIndexer::Options indexer;
    indexer.refuses_malformed_trees = true;
    return PackIndexer(indexer).Index(git_.path() + "/" + snapshot.text(), GetParam(), TextSource(pack)).ok();
  }
  // The files that came out are those that Git makes of that pack.
  void ExpectFilesOfGit(const IndexedPack& indexed) {
    git_.Run("rm -rf judged && mkdir judged");
    git_.Write("judged/" + indexed.name + ".pack", indexed.pack);
    const std::string name = git_.Line("cd live.git && git index-pack --strict --rev-index ../judged/" + indexed.name + ".pack");
    EXPECT_EQ("pack-" + name, indexed.name);
    EXPECT_EQ(git_.Read("judged/" + indexed.name + ".idx"), indexed.index);
    EXPECT_EQ(git_.Read("judged/" + indexed.name + ".rev"), indexed.reverse_index);
  }
  std::string Hex(const ObjectId& oid) { return oid.ToHex(); }
  std::string Bytes(const ObjectId& oid) { return std::string(oid.bytes()); }
  std::string Commit(const ObjectId& tree, const std::string& parents = "") {
    return "tree " + Hex(tree) + "\n" + parents + "author A <a@b> 1 +0000\ncommitter C <c@d> 1 +0000\n\nm\n";
  }

  std::string TreeEntry(const std::string& mode, const std::string& name, const ObjectId& oid) {
    return mode + " " + name + '\0' + Bytes(oid);
  }
  ObjectId Blob(const std::string& content) { return OidOf(ObjectType::kBlob, content, GetParam()); }
  ObjectId Tree(const std::string& content) { return OidOf(ObjectType::kTree, content, GetParam()); }
  // Stores a commit whose directory "dir" has 40 entries, and returns them. Git ignores the last, which has an unknown mode.
  std::vector<std::string> StoreWideTree() {
    PackBuilder builder(GetParam());
    std::vector<std::string> entries;
    for (int i = 10; i < 49; ++i) {
      const std::string name = absl::StrCat("file", i);
      entries.push_back(TreeEntry("100644", name, builder.Add(ObjectType::kBlob, name)));
    }
    entries.push_back(TreeEntry("644", "odd", Blob("missing")));
    wide_ = absl::StrJoin(entries, "");
    const ObjectId root = builder.Add(ObjectType::kTree, TreeEntry("40000", "dir", builder.Add(ObjectType::kTree, wide_)));
    wide_commit_ = builder.Add(ObjectType::kCommit, Commit(root));
    git_.Write("input", builder.Pack());
    git_.Run("git -C live.git index-pack --stdin < input");
    OpenLive();
    return entries;
  }
  // A child of that commit in which "dir" is `tree`.
  std::string PackOfChild(const std::string& tree, bool is_delta) {
    PackBuilder builder(GetParam());
    const std::string root = TreeEntry("40000", "dir", Tree(tree));
    builder.Add(ObjectType::kCommit, Commit(Tree(root), "parent " + Hex(wide_commit_) + "\n"));
    if (is_delta) {
      builder.AddIdDelta(Tree(tree), Tree(wide_), LiteralDelta(wide_.size(), tree));
    } else {
      builder.Add(ObjectType::kTree, tree);
    }
    builder.Add(ObjectType::kTree, root);
    return builder.Pack();
  }

  std::string wide_;
  ObjectId wide_commit_;
  GitSandbox git_;
  std::shared_ptr<ObjectLookup> live_;
  int snapshots_ = 0;
};
TEST_P(SmallPackTest, CompressesWhatWasSentUncompressed) {
  for (const char* deltas : {"--delta-base-offset", "--thin"}) {
    const std::string options = absl::StrCat("--no-reuse-object --no-use-bitmap-index ", deltas);
    const std::string revisions = options.ends_with("thin") ? "main\n^main~20" : "main";
    const std::string sent = Packed(options + " --compression=0", revisions);
    const auto indexed = Index(sent), usual = Index(Packed(options, revisions));
    ASSERT_TRUE(indexed && usual);
    EXPECT_NE(indexed->pack.substr(12, sent.size() / 2), sent.substr(12, sent.size() / 2));
    EXPECT_LT(indexed->pack.size(), usual->pack.size() * 11 / 10);
    EXPECT_EQ(indexed->objects, usual->objects);
    ExpectFilesOfGit(*indexed);
  }
}

INSTANTIATE_TEST_SUITE_P(BothFormats, SmallPackTest, ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256),
                         [](const auto& parameter) { return parameter.param == ObjectFormat::kSha1 ? "Sha1" : "Sha256"; });

TEST_P(SmallPackTest, WritesTheFilesThatGitWrites) {
  for (const std::string options : {"", "--thin", "--delta-base-offset", "--thin --delta-base-offset", "--window=0"}) {
    for (const std::string revisions : {"main\n^main~5", "main~4\n^main~5", "main", "tagged\n^main~5"}) {
      const std::string pack = Packed(options, revisions);
      const auto indexed = Index(pack);
      ASSERT_TRUE(indexed.has_value()) << options << " " << revisions;
      ExpectFilesOfGit(*indexed);
    }
  }
}

TEST_P(SmallPackTest, CompletesAThinPackWithItsBasesAndTheRepositoryStaysWhole) {
  const std::string thin = Packed("--thin", "main\n^main~5");
  const auto indexed = Index(thin);
  ASSERT_TRUE(indexed.has_value());
  for (const auto& [suffix, bytes] : {std::pair(".pack", indexed->pack), std::pair(".rev", indexed->reverse_index),
                                      std::pair(".idx", indexed->index)}) {
    git_.Write("live.git/objects/pack/" + indexed->name + suffix, bytes);
  }
  git_.Run("cd live.git && git update-ref refs/heads/main $(git -C ../client.git rev-parse main) && "
           "git fsck --full --strict --no-progress && git verify-pack objects/pack/" + indexed->name + ".idx");
  EXPECT_FALSE(IndexSmallPack(thin, GetParam(), nullptr, SmallPackLimits()).has_value());
  // What is there already comes again.
  OpenLive();
  EXPECT_TRUE(Index(thin).has_value());
}

TEST_P(SmallPackTest, AppendsABaseThatTheRepositoryHasOnceForAllItsDeltas) {
  const std::string base = git_.Run("git -C live.git cat-file tree main^{tree}");
  const ObjectId of_base = OidOf(ObjectType::kTree, base, GetParam());
  ASSERT_LT(base.size(), 256u);
  const size_t first_entry = base.find('\0') + 1 + ObjectIdBytes(GetParam());
  PackBuilder builder(GetParam());
  for (const size_t kept : {first_entry, base.size() - first_entry}) {
    const size_t from = kept == first_entry ? 0 : first_entry;
    builder.AddIdDelta(OidOf(ObjectType::kTree, base.substr(from, kept), GetParam()), of_base,
                       SmallDelta(base.size(), from, kept, ""));
  }
  const auto indexed = Index(builder.Pack());
  ASSERT_TRUE(indexed.has_value());
  EXPECT_EQ(indexed->objects, 3);
  ExpectFilesOfGit(*indexed);
  EXPECT_TRUE(IsTakenByGit(builder.Pack()));
}

TEST_P(SmallPackTest, FindsBasesByIdHoweverTheyAreOrdered) {
  PackBuilder builder(GetParam());
  const std::string first(40, 'a'), second = first.substr(0, 30) + "b", third = second.substr(0, 20) + "c";
  const ObjectId of_first = OidOf(ObjectType::kBlob, first, GetParam());
  const ObjectId of_second = OidOf(ObjectType::kBlob, second, GetParam());
  builder.AddIdDelta(OidOf(ObjectType::kBlob, third, GetParam()), of_second, SmallDelta(second.size(), 0, 20, "c"));
  builder.AddIdDelta(of_second, of_first, SmallDelta(first.size(), 0, 30, "b"));
  builder.Add(ObjectType::kBlob, first);
  const auto indexed = Index(builder.Pack());
  ASSERT_TRUE(indexed.has_value());
  EXPECT_EQ(indexed->objects, 3);
  ExpectFilesOfGit(*indexed);
}

TEST_P(SmallPackTest, LeavesToGitWhatIsNotPlain) {
  const ObjectFormat format = GetParam();
  const ObjectFormat other = format == ObjectFormat::kSha1 ? ObjectFormat::kSha256 : ObjectFormat::kSha1;
  const std::string plain = Packed("", "main\n^main~5");
  ASSERT_TRUE(Index(plain).has_value());
  const ObjectId blob = OidOf(ObjectType::kBlob, "content", format);
  const ObjectId absent = OidOf(ObjectType::kBlob, "nowhere", format);
  std::vector<std::pair<std::string, std::string>> cases = {
      {"bytes behind it", plain + "x"}, {"cut short", plain.substr(0, plain.size() - 1)}, {"nothing", ""}, {"a header", plain.substr(0, 12)}};
  const auto add = [&](const std::string& what, const std::function<void(PackBuilder&)>& fill) {
    PackBuilder builder(format);
    builder.Add(ObjectType::kBlob, "content");
    fill(builder);
    cases.emplace_back(what, builder.Pack());
  };
  add("an object twice", [](PackBuilder& pack) { pack.Add(ObjectType::kBlob, "content"); });
  add("a tree of what is missing", [&](PackBuilder& pack) {
    pack.Add(ObjectType::kTree, std::string("100644 f\0", 9) + Bytes(absent));
  });
  add("a tree that takes a blob for a tree", [&](PackBuilder& pack) {
    pack.Add(ObjectType::kTree, std::string("40000 f\0", 8) + Bytes(blob));
  });
  add("two trees that disagree about what is outside", [&](PackBuilder& pack) {
    const std::string outside = git_.Line("git -C live.git rev-parse main^{tree}");
    const std::string id = Bytes(*ObjectId::FromHex(outside, format));
    pack.Add(ObjectType::kTree, std::string("40000 d\0", 8) + id);
    pack.Add(ObjectType::kTree, std::string("100644 f\0", 9) + id);
  });
  add("an entry without a name", [&](PackBuilder& pack) {
    pack.Add(ObjectType::kTree, std::string("100644 \0", 8) + Bytes(blob));
  });
  add("a tree that is cut", [&](PackBuilder& pack) { pack.Add(ObjectType::kTree, std::string("100644 f\0abc", 12)); });
  add("a commit without a tree", [&](PackBuilder& pack) { pack.Add(ObjectType::kCommit, "author A <a@b> 1 +0000\n\nm\n"); });
  add("a commit of a blob", [&](PackBuilder& pack) { pack.Add(ObjectType::kCommit, Commit(blob)); });
  add("a parent that is no commit", [&](PackBuilder& pack) {
    pack.Add(ObjectType::kCommit, Commit(EmptyTree(format), "parent " + Hex(EmptyTree(format)) + "\n"));
  });
  add("a parent that is missing", [&](PackBuilder& pack) {
    pack.Add(ObjectType::kCommit, Commit(EmptyTree(format), "parent " + Hex(absent) + "\n"));
  });
  add("a tag without a name", [&](PackBuilder& pack) {
    pack.Add(ObjectType::kTag, "object " + Hex(blob) + "\ntype blob\ntagger T <t@t> 1 +0000\n\nm\n");
  });
  add("a tag that tells another type", [&](PackBuilder& pack) {
    pack.Add(ObjectType::kTag, "object " + Hex(blob) + "\ntype commit\ntag t\ntagger T <t@t> 1 +0000\n\nm\n");
  });
  add("a base that is nowhere", [&](PackBuilder& pack) { pack.AddIdDelta(blob, absent, SmallDelta(7, 0, 7, "")); });
  add("bases in a circle", [&](PackBuilder& pack) {
    const ObjectId one = OidOf(ObjectType::kBlob, "one", format), two = OidOf(ObjectType::kBlob, "two", format);
    pack.AddIdDelta(one, two, SmallDelta(3, 0, 3, ""));
    pack.AddIdDelta(two, one, SmallDelta(3, 0, 3, ""));
  });
  add("a base between two entries", [&](PackBuilder& pack) { pack.AddOffsetDelta(blob, 13, SmallDelta(7, 0, 7, "")); });
  add("a delta that reaches too far", [&](PackBuilder& pack) {
    pack.AddOffsetDelta(absent, 12, SmallDelta(7, 3, 7, ""));
  });
  add("a delta of two bytes", [&](PackBuilder& pack) { pack.AddOffsetDelta(absent, 12, LiteralDelta(7, "")); });
  for (const auto& [what, pack] : cases) {
    EXPECT_FALSE(Index(pack).has_value()) << what;
    EXPECT_FALSE(IsTakenByGit(pack)) << what;
  }
  EXPECT_FALSE(IndexSmallPack(plain, other, live_.get(), SmallPackLimits()).has_value());
}

TEST_P(SmallPackTest, LeavesToGitWhatIsBeyondALimit) {
  const std::string pack = Packed("", "main\n^main~5");
  const auto taken = [&](const SmallPackLimits& limits) {
    return IndexSmallPack(pack, GetParam(), live_.get(), limits).has_value();
  };
  const int64_t objects = Index(pack)->objects;
  SmallPackLimits limits;
  limits.pack_bytes_max = static_cast<int64_t>(pack.size());
  limits.objects_max = objects;
  EXPECT_TRUE(taken(limits));
  SmallPackLimits fewer = limits;
  --fewer.pack_bytes_max;
  EXPECT_FALSE(taken(fewer));
  fewer = limits;
  --fewer.objects_max;
  EXPECT_FALSE(taken(fewer));
  fewer = limits;
  fewer.content_bytes_max = 1000;
  EXPECT_FALSE(taken(fewer));
  fewer = limits;
  fewer.links_max = 3;
  EXPECT_FALSE(taken(fewer));
}

TEST_P(SmallPackTest, LinksAreAnsweredFromNoCondemnedPack) {
  const std::string pack = Packed("", "main\n^main~5");
  bool is_condemned = false;
  const auto live = repotxn::testing::FollowingLookup(&git_.fs(), StorePath::Literal("live.git/objects"), {.format = GetParam()}, &is_condemned);
  EXPECT_TRUE(IndexSmallPack(pack, GetParam(), live.get(), SmallPackLimits()).has_value());
  is_condemned = true;
  EXPECT_FALSE(IndexSmallPack(pack, GetParam(), live.get(), SmallPackLimits()).has_value());
}

TEST_P(SmallPackTest, LooksUpOnlyTheEntriesThatChanged) {
  std::vector<std::string> entries = StoreWideTree();
  entries[20] = TreeEntry("100755", "file30", Blob("file11"));
  entries.erase(entries.begin() + 5, entries.begin() + 9);
  bool is_condemned = false;
  const auto live = repotxn::testing::FollowingLookup(&git_.fs(), StorePath::Literal("live.git/objects"), {.format = GetParam()}, &is_condemned);
  for (const bool is_delta : {true, false}) {
    const std::string pack = PackOfChild(absl::StrJoin(entries, ""), is_delta);
    // The parent, the two trees and the blob.
    const SmallPackLimits limits{.links_max = 4};
    is_condemned = false;
    EXPECT_TRUE(IndexSmallPack(pack, GetParam(), live.get(), limits).has_value()) << is_delta;
    is_condemned = true;
    EXPECT_FALSE(IndexSmallPack(pack, GetParam(), live.get(), limits).has_value()) << is_delta;
  }
}

TEST_P(SmallPackTest, JudgesEditedTreesAsGitDoes) {
  const std::vector<std::string> stored = StoreWideTree();
  const std::vector<std::string> replacements = {
      TreeEntry("100644", "file20", Blob("file21")),   TreeEntry("100644", "file20", Blob("nowhere")),
      TreeEntry("100644", "odd", Blob("missing")),     TreeEntry("40000", "file20", Blob("file20")),
      TreeEntry("100644", "file20", Tree(wide_)),      TreeEntry("40000", "file20", Tree(wide_)),
      TreeEntry("160000", "file20", Blob("nowhere")),  TreeEntry("100648", "file20", Blob("file20")),
      TreeEntry("100644", "", Blob("file20")),         TreeEntry("0100644", ".git", Blob("file20")),
      TreeEntry("120000", "zzz", wide_commit_),        ""};
  repotxn::testing::SeededRandom random(17);
  int taken = 0;
  const size_t rounds = 4 * replacements.size();
  for (size_t round = 0; round < rounds; ++round) {
    std::vector<std::string> entries = stored;
    const size_t last = entries.size() - 1;
    if (random.Below(2) == 0) std::swap(entries[random.Below(last)], entries[random.Below(last)]);
    const std::string& replacement = replacements[round / 4];
    const bool sorts_last = absl::StrContains(replacement, " odd") || absl::StrContains(replacement, " zzz");
    entries[sorts_last ? last : round % 4 < 2 ? 10 : random.Below(last)] = replacement;
    const std::string pack = PackOfChild(absl::StrJoin(entries, ""), round % 2 == 0);
    const bool is_taken = Index(pack).has_value();
    EXPECT_EQ(is_taken, IsTakenByGit(pack)) << round;
    taken += is_taken ? 1 : 0;
  }
  EXPECT_EQ(taken, 5 * 4);
}

TEST_P(SmallPackTest, TrustsNoEntryOfAMalformedBase) {
  const std::string dangling = TreeEntry("100644", "a", Blob("missing"));
  const std::string nameless = TreeEntry("100644", "", Blob("missing"));
  for (const std::string& base : {dangling + nameless, nameless + dangling, dangling + "100644 b"}) {
    git_.Write("input", base);
    git_.Run("git -C live.git hash-object -w --literally -t tree --stdin < input");
    PackBuilder builder(GetParam());
    builder.AddIdDelta(Tree(dangling), Tree(base), LiteralDelta(base.size(), dangling));
    EXPECT_FALSE(Index(builder.Pack()).has_value());
    EXPECT_FALSE(IsTakenByGit(builder.Pack()));
  }
}

TEST_P(SmallPackTest, HoldsFewResultsOfALongChainAndBoundsTheWork) {
  const auto chain = [&](int length) {
    PackBuilder builder(GetParam());
    std::string content(250, 'x');
    int64_t base = builder.NextOffset();
    builder.Add(ObjectType::kBlob, content);
    for (int i = 0; i < length; ++i) {
      const std::string tail = absl::StrCat(100 + i);
      content.replace(247, 3, tail);
      const int64_t offset = builder.NextOffset();
      builder.AddOffsetDelta(Blob(content), std::exchange(base, offset), SmallDelta(250, 0, 247, tail));
    }
    return builder.Pack();
  };
  const SmallPackLimits limits{.content_bytes_max = 4000};
  const auto indexed = IndexSmallPack(chain(200), GetParam(), live_.get(), limits);
  ASSERT_TRUE(indexed.has_value());
  ExpectFilesOfGit(*indexed);
  EXPECT_FALSE(IndexSmallPack(chain(260), GetParam(), live_.get(), limits).has_value());
}

TEST_P(SmallPackTest, TakesALargeBaseAndRefusesOneWithTheWrongContent) {
  const std::string large(2 * kContentBytesMax + 1, 'x');
  git_.Write("input", large);
  git_.Run("git -C live.git hash-object -w --stdin < input");
  PackBuilder builder(GetParam());
  builder.AddIdDelta(Blob("xxy"), Blob(large), SmallDelta(large.size(), 0, 2, "y"));
  const auto indexed = Index(builder.Pack());
  ASSERT_TRUE(indexed.has_value());
  ExpectFilesOfGit(*indexed);

  const std::string file = "live.git/objects/" + LooseObjectName(Blob(large));
  git_.Run("rm -f " + file);
  git_.Write(file, repotxn::testing::Deflated(repotxn::testing::LooseText(ObjectType::kBlob, std::string(large.size(), 'z'))));
  EXPECT_FALSE(Index(builder.Pack()).has_value());
}

// Whatever is done to the entries, with the checksum made right again.
TEST_P(SmallPackTest, TakesNothingThatGitRefuses) {
  const std::vector<std::string> packs = {Packed("--thin", "main\n^main~5"), Packed("--window=0", "main~4\n^main~5"),
                                          Packed("--delta-base-offset", "tagged\n^main~5")};
  repotxn::testing::SeededRandom random(7);
  int taken = 0;
  for (int round = 0; round < 6000; ++round) {
    std::string pack = packs[static_cast<size_t>(round) % packs.size()];
    const size_t end = pack.size() - ObjectIdBytes(GetParam());
    const int spoilt = 1 + static_cast<int>(random.Below(2));
    for (int i = 0; i < spoilt; ++i) {
      char& byte = pack[8 + random.Below(end - 8)];
      byte = static_cast<char>(byte ^ (1 << random.Below(8)));
    }
    pack.replace(end, std::string::npos, HashOf(pack.substr(0, end), GetParam()));
    if (!Index(pack).has_value()) continue;
    ++taken;
    EXPECT_TRUE(IsTakenByGit(pack)) << round;
  }
  // A byte that says how hard zlib has tried changes nothing.
  EXPECT_GT(taken, 0);
}

// And whatever is written into an object. Its links stay within the repository, so that only the form is at stake.
TEST_P(SmallPackTest, TakesNoObjectThatGitRefuses) {
  repotxn::testing::SeededRandom random(11);
  std::vector<std::pair<ObjectType, std::string>> objects;
  git_.Run("cd live.git && git tag -m message tagged main && git repack -qad");
  OpenLive();
  for (const auto& [type, name] : {std::pair(ObjectType::kCommit, "main"), std::pair(ObjectType::kTree, "main^{tree}"),
                                   std::pair(ObjectType::kTag, "tagged")}) {
    objects.emplace_back(type, git_.Run(absl::StrCat("git -C live.git cat-file ", ObjectTypeName(type), " ", name)));
  }
  int taken = 0;
  for (int round = 0; round < 3000; ++round) {
    auto [type, content] = objects[static_cast<size_t>(round) % objects.size()];
    // Beyond lie names and messages, in which anything goes.
    const size_t at = random.Below(std::min<size_t>(content.size(), type == ObjectType::kTree ? 200 : 150));
    switch (random.Below(3)) {
      case 0: content[at] = static_cast<char>(content[at] ^ (1 << random.Below(8))); break;
      case 1: content.erase(at, 1 + random.Below(3)); break;
      default: content.insert(at, 1, " \n\0a0"[random.Below(5)]); break;
    }
    PackBuilder builder(GetParam());
    builder.Add(type, content);
    if (!Index(builder.Pack()).has_value()) continue;
    ++taken;
    EXPECT_TRUE(IsTakenByGit(builder.Pack())) << content;
  }
  EXPECT_GT(taken, 0);
}

// The id is Git's, whatever the content.
TEST_P(SmallPackTest, HashesAsGitDoes) {
  for (const std::string& content : {std::string(), std::string("x"), std::string("a\0b\r\n", 5), std::string(100'000, 'z')}) {
    git_.Write("content", content);
    const std::string oid = git_.Line("git -C live.git hash-object -t blob --stdin < content");
    const auto hashed = HashObject(GetParam(), ObjectType::kBlob, content);
    ASSERT_THAT(hashed, IsOk());
    EXPECT_EQ(hashed->ToHex(), oid);
  }
}

}  // namespace
}  // namespace repotxn::objects
