// What IndexSmallPack() takes with `checks_content`, `git index-pack --strict` takes without a
// warning. Each mutated object is judged alone here, and Git gets those that passed in one pack.
// For other seeds: --gtest_shuffle --gtest_random_seed=N --gtest_repeat=COUNT.
#include <gtest/gtest.h>

#include <cstdlib>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "objects/write/small_pack.h"
#include "tests/objects/following_lookup.h"
#include "tests/objects/git_sandbox.h"
#include "tests/objects/pack_builder.h"
#include "tests/support/status_matchers.h"

namespace repotxn::objects {
namespace {

using repotxn::testing::PackBuilder;

class ContentCheckTest : public ::testing::TestWithParam<ObjectFormat> {
 protected:
  static constexpr const char* kModules =
      "[submodule \"a/b\"]\n\tpath = a\n\turl = https://u@example.org:8443/a.git\n";

  void SetUp() override {
    git_.Run("git init -q --bare --object-format=" + std::string(ObjectFormatName(GetParam())));
    blob_ = Store(ObjectType::kBlob, std::string(3000, '[') + "\n");  // Bad as either special file.
    tree_ = Store(ObjectType::kTree, EntryOf("100644", "a", blob_));
    commit_ = Store(ObjectType::kCommit, CommitOf(tree_, {}));
    WriteStored();
    live_ = repotxn::testing::FollowingLookup(&git_.fs(), storage::StorePath::Literal("objects"),
                                              {.format = GetParam()});
  }

  static std::string EntryOf(const std::string& mode, const std::string& name,
                             const ObjectId& oid) {
    return mode + " " + name + '\0' + std::string(oid.bytes());
  }
  static std::string CommitOf(const ObjectId& tree, const ObjectId& parent) {
    return "tree " + tree.ToHex() + (parent.empty() ? "" : "\nparent " + parent.ToHex()) +
           "\nauthor A <a@b> 1 +0000\ncommitter C <c@d> 1700000000 -0130\ngpgsig a\n b\n\nm\n";
  }
  ObjectId IdOf(ObjectType type, const std::string& content) {
    return repotxn::testing::OidOf(type, content, GetParam());
  }
  using Objects = std::set<std::pair<ObjectType, std::string>>;
  std::string PackOf(const Objects& objects) {
    PackBuilder pack(GetParam());
    for (const auto& [type, content] : objects) pack.Add(type, content);
    return pack.Pack();
  }

  // Objects are stored unchecked, as before a host turned the checks on.
  ObjectId Store(ObjectType type, const std::string& content) {
    stored_.emplace(type, content);
    return IdOf(type, content);
  }
  void WriteStored() {
    git_.Write("input", PackOf(std::exchange(stored_, {})));
    git_.Run("git index-pack --stdin < input");
  }

  bool TakesPack(const std::string& pack, const Objects& objects) {
    if (!IndexSmallPack(pack, GetParam(), live_.get(), {.checks_content = true})) return false;
    taken_.insert(objects.begin(), objects.end());
    return true;
  }
  bool Takes(const Objects& objects) { return TakesPack(PackOf(objects), objects); }
  // Appends an entry to the stored tree `base`, as a delta.
  bool TakesDelta(const std::string& base, const std::string& entry) {
    PackBuilder pack(GetParam());
    pack.AddIdDelta(IdOf(ObjectType::kTree, base + entry), IdOf(ObjectType::kTree, base),
                    repotxn::testing::SmallDelta(base.size(), 0, base.size(), entry));
    return TakesPack(pack.Pack(), {{ObjectType::kTree, base + entry}});
  }
  void ExpectGitTakesThem(size_t count_min) {
    EXPECT_GE(taken_.size(), count_min);
    git_.Write("input", PackOf(taken_));
    const char* const current = std::getenv("REPOTXN_CURRENT_GIT");
    for (const std::string git : {"git", current != nullptr ? current : "git"}) {
      std::string output;
      EXPECT_EQ(git_.TryRun("'" + git + "' index-pack --strict --stdin < input", &output), 0);
      EXPECT_EQ(git_.Read("errors"), "") << git;
    }
  }

  const std::string& OneOf(const std::vector<std::string>& words) {
    return words[random_.Below(words.size())];
  }
  std::string Mutated(std::string text) {
    static const std::vector<std::string> kPieces = {std::string(1, '\0'),
                                                     "\n",
                                                     "\r",
                                                     "\t",
                                                     " ",
                                                     "<",
                                                     ">",
                                                     "0",
                                                     "9",
                                                     "+",
                                                     "-",
                                                     ".",
                                                     "..",
                                                     "/",
                                                     "/..",
                                                     "\\",
                                                     ":",
                                                     "~",
                                                     "@",
                                                     "@{",
                                                     "\"",
                                                     "[",
                                                     "]",
                                                     "=",
                                                     "#",
                                                     "!",
                                                     "%",
                                                     "%0a",
                                                     ".lock",
                                                     "\x7f",
                                                     "\xff",
                                                     "\xe2\x80\x8c",
                                                     "\xef\xbb\xbf",
                                                     "999999999999999999"};
    for (uint64_t edits = 1 + random_.Below(2); edits > 0 && !text.empty(); --edits) {
      const size_t at = random_.Below(text.size());
      const size_t line = text.rfind('\n', at) + 1;
      const size_t length = text.find('\n', line) + 1 - line;
      switch (random_.Below(10)) {
        case 0:
          text[at] = static_cast<char>(text[at] ^ (1 << random_.Below(8)));
          break;
        case 1:
          text.erase(at, 1 + random_.Below(3));
          break;
        case 2:
          text.resize(at);
          break;
        case 3:
          text.erase(line, length);
          break;
        case 4:
          text.insert(line, text.substr(line, length));
          break;
        case 5:
          text.insert(random_.Below(2) * text.size(), OneOf(kPieces));
          break;
        default:
          text.replace(at, random_.Below(2), OneOf(kPieces));
      }
    }
    return text;
  }
  std::string RandomEntry(const std::string& name) {
    const std::string mode =
        OneOf({"100644", "100755", "120000", "120000", "40000", "40000", "160000"});
    const ObjectId& target = mode == "40000" ? tree_ : blob_;
    return EntryOf(random_.Below(20) > 0 ? mode : OneOf({"0" + mode, "100664", "644"}), name,
                   random_.Below(20) > 0 ? target : ObjectId::Zero(GetParam()));
  }

  repotxn::testing::SeededRandom random_{static_cast<uint64_t>(
      GTEST_FLAG_GET(shuffle) ? ::testing::UnitTest::GetInstance()->random_seed() : 0)};
  repotxn::testing::GitSandbox git_;
  std::shared_ptr<ObjectLookup> live_;
  ObjectId blob_, tree_, commit_;
  Objects stored_, taken_;
};
INSTANTIATE_TEST_SUITE_P(BothFormats, ContentCheckTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256),
                         [](const auto& format) {
                           return std::string(ObjectFormatName(format.param));
                         });

TEST_P(ContentCheckTest, MutatedCommitsAndTags) {
  const auto tag = [&](const std::string& name) {
    return "object " + commit_.ToHex() + "\ntype commit\ntag " + name +
           "\ntagger T <t@t> 1 +0000\n\nm\n";
  };
  EXPECT_TRUE(
      Takes({{ObjectType::kCommit, CommitOf(tree_, commit_)}, {ObjectType::kTag, tag("v1")}}));
  for (int round = 0; round < 500; ++round) {
    Takes({{ObjectType::kCommit, Mutated(CommitOf(tree_, commit_))}});
    Takes({{ObjectType::kTag, Mutated(tag("v1"))}});
    Takes({{ObjectType::kTag, tag(Mutated("a/v1"))}});
  }
  ExpectGitTakesThem(100);
}

TEST_P(ContentCheckTest, MutatedTrees) {
  const std::vector<std::string> names = {".",
                                          "..",
                                          ".git",
                                          "GIT~1",
                                          ".gitmodules",
                                          "gitmod~4",
                                          "gi7eba~1",
                                          "~1234567",
                                          "a\\.gitmodules",
                                          "a\\.git",
                                          ".GitAttributes",
                                          "gitatt~1",
                                          "gi7d2~10",
                                          ".gitignore",
                                          "gi250a~1",
                                          ".mailmap",
                                          "mailma~1",
                                          std::string(4097, 'a')};
  for (int round = 0; round < 500; ++round) {
    Takes({{ObjectType::kTree, RandomEntry(OneOf(names))}});
    Takes({{ObjectType::kTree, RandomEntry(Mutated(OneOf(names)))}});
    // Whether these are sorted and distinct depends on which of them are directories.
    std::string tree;
    for (const char* name : {"a", "a.b", "a.b.c", "a.b", "a", "a0"}) {
      if (random_.Below(2) == 0) tree += RandomEntry(name);
    }
    Takes({{ObjectType::kTree, round % 4 == 0 ? Mutated(tree) : tree}});
  }
  ExpectGitTakesThem(100);
}

TEST_P(ContentCheckTest, UnchangedEntriesThatWereNeverChecked) {
  std::vector<std::string> bases = {EntryOf("100644", ".gitattributes", blob_),
                                    EntryOf("100644", ".git", blob_), EntryOf("100664", "a", blob_),
                                    EntryOf("120000", ".mailmap", blob_),
                                    EntryOf("40000", ".gitmodules", tree_)};
  for (int round = 0; round < 500; ++round) {
    const std::string text = OneOf(
        {kModules, "[submodule.a]url=../a\nupdate=none\n", "[submodule \"a\"]url=git://h/a\n"});
    bases.push_back(EntryOf("100644", ".gitmodules", Store(ObjectType::kBlob, Mutated(text))));
  }
  for (const std::string& base : bases) Store(ObjectType::kTree, base);
  WriteStored();
  for (const std::string& base : bases) TakesDelta(base, EntryOf("100644", "z", blob_));
  ExpectGitTakesThem(50);
}

TEST_P(ContentCheckTest, TakesASpecialFileOnlyIfItIsUnchanged) {
  for (const char* name : {".gitattributes", ".gitmodules"}) {
    const std::string link = EntryOf("120000", ".clang-format", blob_);
    const std::string file = EntryOf("100644", name, Store(ObjectType::kBlob, kModules));
    const std::string changed = EntryOf("100644", name, Store(ObjectType::kBlob, "\n"));
    const std::string other = EntryOf("100644", "z", blob_);
    const ObjectId parent =
        Store(ObjectType::kCommit, CommitOf(Store(ObjectType::kTree, link + file), {}));
    Store(ObjectType::kTree, link);
    WriteStored();
    const auto takes_whole = [&](const std::string& tree) {
      return Takes({{ObjectType::kTree, link + tree},
                    {ObjectType::kCommit, CommitOf(IdOf(ObjectType::kTree, link + tree), parent)}});
    };
    EXPECT_TRUE(takes_whole(file + other));
    EXPECT_FALSE(takes_whole(changed + other));
    EXPECT_TRUE(TakesDelta(link + file, other));
    EXPECT_FALSE(TakesDelta(link, changed));
  }
  ExpectGitTakesThem(4);
}

}  // namespace
}  // namespace repotxn::objects
