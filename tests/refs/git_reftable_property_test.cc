// Current Git and the reftable backend read each other's stacks. A sorted map says what both must
// find.
#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "objects/child/git_program.h"
#include "refs/ref_backend.h"
#include "refs/reftable/stack.h"
#include "storage/base/big_endian.h"
#include "tests/objects/git_sandbox.h"
#include "tests/refs/plain_ref_directory.h"
#include "tests/refs/ref_model.h"
#include "tests/refs/table_builder.h"
#include "tests/runner/labels.h"
#include "tests/support/current_git.h"
#include "tests/support/status_matchers.h"

REPOTXN_LABEL("*/GitReftableTest.*/sha1", kNoSanitizer);

namespace repotxn::refs {
namespace {

using ::repotxn::testing::After;
using ::repotxn::testing::CurrentGit;
using ::repotxn::testing::GitSandbox;
using ::repotxn::testing::PlainRefDirectory;
using ::repotxn::testing::RefBatch;
using ::repotxn::testing::RefGenerator;
using ::repotxn::testing::RefMap;
using ::repotxn::testing::RefSeedCount;
using ::repotxn::testing::RefsOf;
using ::repotxn::testing::SharedRefImage;
using ::repotxn::testing::TableBuilder;
using ::repotxn::testing::WritesOf;

// What the tables that a test has met contain.
struct TableCensus {
  size_t log_records = 0;
  size_t object_records = 0;
  size_t log_only_tables = 0;
  size_t object_indexes = 0;
  size_t log_indexes = 0;
  size_t ref_index_levels = 0;  // the most in one table
  size_t tables = 0;            // the most in one stack
  size_t mixed_stacks = 0;      // with tables of both writers

  void Count(const reftable::Stack& stack) {
    tables = std::max(tables, stack.tables().size());
    size_t ours = 0;
    for (const auto& [name, table] : stack.tables()) {
      const reftable::TableLayout& layout = table->layout();
      const absl::string_view bytes = table->bytes();
      const auto position = [bytes](size_t field) {
        return LoadBigEndian(bytes.substr(bytes.size() - 44 + 8 * field, 8));
      };
      if (reftable::ChecksumInName(name)) ++ours;
      log_records += layout.log_records;
      object_records += layout.object_records;
      if (layout.ref_records == 0 && layout.log_records > 0) ++log_only_tables;
      if (position(2) != 0) ++object_indexes;
      if (position(4) != 0) ++log_indexes;
      size_t levels = 0;
      for (uint64_t block = position(0); block != 0; ++levels) {
        reftable::Input first_record(bytes.substr(block + 4));
        reftable::ReadKeyField(&first_record);
        block = first_record.Varint();
      }
      ref_index_levels = std::max(ref_index_levels, levels);
    }
    if (ours > 0 && ours < stack.tables().size()) ++mixed_stacks;
  }
};

class GitReftableTest : public ::testing::TestWithParam<ObjectFormat> {
 protected:
  void SetUp() override {
    if (!git_.ok()) GTEST_SKIP() << CurrentGit::kMissing;
    std::string stream;
    for (int mark = 1; mark <= 200; ++mark) {
      absl::StrAppend(&stream, "commit refs/heads/main\ncommitter a <a@b> ", mark,
                      " +0000\ndata 0\n\n");
    }
    sandbox_.Write("input", stream);
    const std::string ids = Sh(absl::StrCat(
        "export GIT_DIR=objects.git\n"
        "git init -q --bare --template= --object-format=",
        ObjectFormatName(GetParam()),
        "\ngit fast-import --quiet <input\n"
        "tag() { printf 'object %s\\ntype %s\\ntag t\\ntagger a <a@b> 1 +0000\\n\\n' $1 $2 |"
        " git mktag; }\n"
        "git rev-list main\n"
        "inner=$(tag $(git rev-parse main) commit); echo $inner; tag $inner tag"));
    for (const absl::string_view hex : absl::StrSplit(ids, '\n', absl::SkipEmpty())) {
      const ObjectId peeled = objects_.size() < 200 ? ObjectId() : objects_.front().oid();
      objects_.insert(objects_.end(), peeled.empty() ? 1 : 25,
                      RefValue::Object(ObjectId::FromHex(hex).value(), peeled));
    }
    ASSERT_EQ(objects_.size(), 250u);
  }

  // Runs a script that must succeed without a warning. Returns its output.
  std::string Sh(const std::string& script) {
    std::string output;
    const int status =
        sandbox_.TryRun(absl::StrCat("git() { '", git_.program(),
                                     "' \"$@\"; }\nexport GIT_DIR=r.git\n", environment_, script),
                        &output);
    EXPECT_EQ(status, 0) << script;
    EXPECT_EQ(sandbox_.Read("errors"), "") << script;
    return output;
  }

  // A new repository with the first refs of `generator`, written by Git.
  void Create(const RefGenerator& generator, absl::string_view format,
              absl::string_view config = "") {
    sandbox_.Write("input", std::string(config));
    Sh(absl::StrCat("rm -rf r.git\ngit init -q --bare --template= -b main --object-format=",
                    ObjectFormatName(GetParam()), " --ref-format=", format,
                    "\necho ../../objects.git/objects >r.git/objects/info/alternates\n"
                    "cat input >>r.git/config"));
    model_.clear();
    RefBatch batch;
    for (const auto& [name, value] : generator.First()) batch[name].value = value;
    GitWrites(batch);
  }

  void GitWrites(const RefBatch& batch) {
    std::string commands;
    std::string script = "git update-ref --no-deref --stdin <input\n";
    for (const auto& [name, state] : batch) {
      const RefValue& value = state.value;
      const std::string text = value.is_symbolic() ? value.target().text() : value.oid().ToHex();
      if (name == "HEAD") {
        // Git does not change HEAD and its branch in one transaction.
        absl::StrAppend(&script,
                        value.is_symbolic() ? "git symbolic-ref" : "git update-ref --no-deref",
                        " HEAD ", text);
      } else if (value.is_absent()) {
        absl::StrAppend(&commands, "delete ", name, "\n");
      } else {
        absl::StrAppend(&commands, value.is_symbolic() ? "symref-" : "", "update ", name, " ", text,
                        "\n");
      }
    }
    sandbox_.Write("input", commands);
    Sh(script);
    model_ = After(model_, batch);
  }

  // One of the commands that write tables in a way of their own.
  void GitDoesSomethingElse(uint64_t which) {
    const RefValue& main = model_.at("refs/heads/main");
    const std::string hex = main.oid().ToHex();
    if (which == 0) Sh(absl::StrCat("git update-ref ORIG_HEAD ", hex));
    if (which == 1) Sh("git pack-refs --all");
    if (which == 2) {
      Sh(absl::StrCat("git update-ref -d refs/x/log; git update-ref --create-reflog refs/x/log ",
                      hex, "; git reflog delete 'refs/x/log@{0}'"));
      model_["refs/x/log"] = main;
    }
    if (which == 3) {
      Sh("git branch -C main copy; git branch -M copy renamed");
      model_["refs/heads/renamed"] = main;
    }
    if (which == 4) {
      Sh(absl::StrCat("git update-ref -d refs/x/old; git update-ref --create-reflog refs/x/old ",
                      hex, "; git reflog expire --expire=all refs/x/old"));
      model_["refs/x/old"] = main;
    }
  }

  void WeWrite(const RefBatch& batch) {
    ASSERT_OK_AND_ASSIGN(image_, image_->Write(directory_, WritesOf(batch), false));
    model_ = After(model_, batch);
  }

  void CountTables() {
    ASSERT_OK_AND_ASSIGN(const auto stack,
                         reftable::Stack::Load(sandbox_.fs(), directory_.path(), GetParam()));
    census_.Count(stack);
  }

  void ExpectWeRead(RefGenerator& generator) {
    ASSERT_OK_AND_ASSIGN(image_, LoadRefImage(sandbox_.fs(), directory_.path(), GetParam()));
    const RefMap found = RefsOf(*image_);
    const auto [ours, wanted] =
        std::mismatch(found.begin(), found.end(), model_.begin(), model_.end());
    ASSERT_EQ(RefMap(ours, found.end()), RefMap(wanted, model_.end()));
    for (const auto& [name, fault] : image_->faults()) {
      EXPECT_EQ(name, "ORIG_HEAD");
      EXPECT_FALSE(absl::IsDataLoss(fault));
    }
    for (int i = 0; i < 20; ++i) {
      const std::string name = i % 2 == 0 ? generator.NameIn(model_) : generator.Name();
      EXPECT_EQ(image_->Find(name), model_.contains(name) ? model_.at(name) : RefValue()) << name;
    }
    if (image_->backend().format() == RefFormat::kReftable) CountTables();
  }

  void ExpectGitReads(RefGenerator& generator) {
    std::string names, found, shown, listed, selected;
    const std::string prefix = absl::StrCat("refs/tags/d", generator.Below(3), "/");
    for (const auto& [name, value] : model_) {
      const std::string target = value.is_symbolic() ? value.target().text() : "";
      const std::string hex = (value.is_symbolic() ? model_.at(target) : value).oid().ToHex();
      // The second name falls between two records, at times between two blocks.
      absl::StrAppend(&names, name, "\n", name, "+\n");
      absl::StrAppend(&found, hex, "\n", name, "+ missing\n");
      absl::StrAppend(&shown, hex, " ", name, "\n");
      if (!value.peeled().empty()) {
        absl::StrAppend(&shown, value.peeled().ToHex(), " ", name, "^{}\n");
      }
      absl::StrAppend(&listed, name, " ", hex, " ", target, "\n");
      if (name.starts_with(prefix)) absl::StrAppend(&selected, name, "\n");
    }
    sandbox_.Write("input", names);
    // Long outputs are compared here, because GoogleTest's diff takes quadratic time.
    const auto expect = [this](const std::string& command, const std::string& expected) {
      const std::string output = Sh(command);
      const auto at = static_cast<size_t>(
          std::mismatch(output.begin(), output.end(), expected.begin(), expected.end()).first -
          output.begin());
      EXPECT_EQ(output.substr(at, 200), expected.substr(at, 200)) << command << " at byte " << at;
    };
    expect("git cat-file --batch-check='%(objectname)' <input", found);
    expect("git show-ref --head -d", shown);
    expect(
        "git for-each-ref --format='%(refname) %(objectname) %(symref)' HEAD refs/ "
        "--include-root-refs",
        listed);
    expect(absl::StrCat("git for-each-ref --format='%(refname)' ", prefix), selected);
  }

  void ExpectGitVerifies() {
    EXPECT_EQ(Sh("git refs verify --strict; git fsck --no-dangling"), "");
  }

  void WeConvert(const RefGenerator& generator, RefFormat format, const RefBatch& batch) {
    const auto peel = [&](const ObjectId& oid) { return generator.Peel(oid); };
    ASSERT_OK_AND_ASSIGN(
        image_, ConvertRefs(*image_, WritesOf(batch), peel, RefBackend::Of(format), directory_));
    model_ = After(model_, batch);
    Sh(
        absl::StrCat("git config -f r.git/config core.repositoryFormatVersion 1\n"
                     "git config -f r.git/config extensions.refStorage ",
                     RefFormatName(format)));
  }

  const CurrentGit git_;
  GitSandbox sandbox_;
  PlainRefDirectory directory_{sandbox_.fs()};
  std::string environment_;
  std::vector<RefValue> objects_;
  RefMap model_;
  SharedRefImage image_;
  TableCensus census_;
};

TEST_P(GitReftableTest, GitReadsAndVerifiesWhatWeWrite) {
  for (uint64_t seed = 0; seed < RefSeedCount() && !HasFailure(); ++seed) {
    SCOPED_TRACE(absl::StrCat("seed ", seed));
    RefGenerator generator(seed, objects_);
    Create(generator, "files");
    // Git leaves these loose, so the conversion has to peel the tags.
    GitWrites(generator.Batch(model_, 40));
    ASSERT_OK_AND_ASSIGN(image_, LoadRefImage(sandbox_.fs(), directory_.path(), GetParam()));
    ASSERT_NO_FATAL_FAILURE(WeConvert(generator, RefFormat::kReftable, generator.Batch(model_, 9)));
    ExpectWeRead(generator);
    for (const uint64_t size : {1u, 60u, 1500u, 200u, 30u, 1 + static_cast<uint32_t>(seed % 99)}) {
      ASSERT_NO_FATAL_FAILURE(WeWrite(generator.Batch(model_, size)));
      if (size != 1500 && size != 200) ExpectGitReads(generator);
      CountTables();
    }
    ExpectGitVerifies();
    // Git copies every record to a table of its own, so this also checks the peeled ids.
    Sh("git pack-refs --all");
    ExpectWeRead(generator);
    ASSERT_NO_FATAL_FAILURE(WeConvert(generator, RefFormat::kFiles, generator.Batch(model_, 9)));
    ExpectGitReads(generator);
    ExpectGitVerifies();
  }
  EXPECT_GE(census_.tables, 3u);
}

TEST_P(GitReftableTest, GitFindsEveryRefThroughOurIndexOfAnyDepth) {
  RefGenerator generator(1, objects_);
  Create(generator, "reftable");
  // A block holds three of these names, and so does a block of the index.
  for (const int count : {6, 9, 10, 30, 100}) {
    SCOPED_TRACE(count);
    model_ = generator.First();
    for (int i = 0; i < count; ++i) {
      std::string name = absl::StrCat("refs/tags/", i);
      while (name.size() < kRefNameBytesMax) name.push_back(name.size() % 200 == 0 ? '/' : 'n');
      model_[name] = objects_[generator.Below(objects_.size())];
    }
    ASSERT_OK(testing::RewriteAs(RefFormat::kReftable, directory_, GetParam(), model_));
    ExpectGitReads(generator);
    CountTables();
  }
  EXPECT_GE(census_.ref_index_levels, 3u);
}

TEST_P(GitReftableTest, WeReadWhatGitWrites) {
  struct Setting {
    const char* config;
    bool compacts;
    bool has_long_names;
  };
  constexpr Setting kSettings[] = {
      {"[core]\nlogAllRefUpdates=always\n", true, true},
      {"[core]\nlogAllRefUpdates=always\n[reftable]\nblockSize=256\nrestartInterval=1\n", false,
       false},
      {"[reftable]\nblockSize=333\nrestartInterval=3\nindexObjects=false\n", true, false},
      {"[reftable]\nblockSize=1m\nrestartInterval=65535\n", false, true}};
  for (uint64_t seed = 0; seed < 4 * RefSeedCount() && !HasFailure(); ++seed) {
    const Setting& setting = kSettings[seed % 4];
    SCOPED_TRACE(absl::StrCat("seed ", seed, "\n", setting.config));
    environment_ = absl::StrCat(
        "export GIT_TEST_REFTABLE_AUTOCOMPACTION=", setting.compacts ? "true" : "false", "\n");
    RefGenerator generator(seed, objects_, setting.has_long_names);
    Create(generator, "reftable", setting.config);
    for (uint64_t round = 0; round < 5; ++round) {
      GitWrites(generator.Batch(model_, round == 0 ? 400 : 1 + generator.Below(30)));
      GitDoesSomethingElse((round + seed) % 5);
      ASSERT_NO_FATAL_FAILURE(ExpectWeRead(generator));
    }
    // Git 2.47 refuses to migrate a repository with reflogs, which it writes in every setting.
    if (objects::RequireGit({2, 48}, "migrating reflogs").ok())
      Sh("git refs migrate --ref-format=files; git refs migrate --ref-format=reftable");
    CountTables();
    // Git's migration may drop the peeled ids. The conversion that adoption does restores them.
    ASSERT_OK_AND_ASSIGN(image_, LoadRefImage(sandbox_.fs(), directory_.path(), GetParam()));
    EXPECT_FALSE(image_->IsPeelingKnown());
    ASSERT_NO_FATAL_FAILURE(WeConvert(generator, RefFormat::kReftable, {}));
    ASSERT_NO_FATAL_FAILURE(ExpectWeRead(generator));
    EXPECT_TRUE(image_->IsPeelingKnown());
  }
  EXPECT_GT(census_.log_records, 1000u);
  EXPECT_GT(census_.object_records, 1000u);
  EXPECT_GT(census_.log_only_tables, 0u);
  EXPECT_GT(census_.object_indexes, 0u);
  EXPECT_GT(census_.log_indexes, 0u);
  EXPECT_GE(census_.ref_index_levels, 2u);
  EXPECT_GE(census_.tables, 8u);
}

TEST_P(GitReftableTest, BothTakeTurnsOnOneStack) {
  for (uint64_t seed = 0; seed < RefSeedCount() && !HasFailure(); ++seed) {
    SCOPED_TRACE(absl::StrCat("seed ", seed));
    RefGenerator generator(seed, objects_);
    Create(generator, "reftable", "[core]\nlogAllRefUpdates=always\n");
    for (uint64_t round = 0; round < 10; ++round) {
      GitWrites(generator.Batch(model_, 1 + generator.Below(round == 0 ? 300 : 20)));
      GitDoesSomethingElse(generator.Below(8));
      ASSERT_NO_FATAL_FAILURE(ExpectWeRead(generator));
      for (uint64_t left = 1 + generator.Below(3); left > 0; --left) {
        ASSERT_NO_FATAL_FAILURE(WeWrite(generator.Batch(model_, 1 + generator.Below(20))));
      }
      if (round % 3 == 0) ExpectGitReads(generator);
    }
    ExpectGitVerifies();
  }
  EXPECT_GT(census_.mixed_stacks, 0u);
}

class GitReftableSha1Test : public GitReftableTest {};

TEST_P(GitReftableSha1Test, BothReadALogBlockThatFollowsTheHeader) {
  RefGenerator generator(1, objects_);
  Create(generator, "reftable");
  TableBuilder builder(4096, 100);
  builder.SeparateHeader();
  const uint64_t logs = builder.Add(
      'g', {TableBuilder::Log("refs/heads/main", 100, objects_.front().oid().bytes(), "entry\n")});
  sandbox_.Write("r.git/reftable/64-64-1.log", builder.Finish({.logs = logs}));

  EXPECT_EQ(Sh("echo 64-64-1.log >>r.git/reftable/tables.list; git log -g --format=%gs main"),
            "entry\n");
  ExpectWeRead(generator);
  EXPECT_EQ(census_.log_only_tables, 1u);
}

std::string NameOfHashParameter(const ::testing::TestParamInfo<ObjectFormat>& info) {
  return std::string(ObjectFormatName(info.param));
}

INSTANTIATE_TEST_SUITE_P(Hashes, GitReftableTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256),
                         NameOfHashParameter);
INSTANTIATE_TEST_SUITE_P(Hashes, GitReftableSha1Test, ::testing::Values(ObjectFormat::kSha1),
                         NameOfHashParameter);

}  // namespace
}  // namespace repotxn::refs
