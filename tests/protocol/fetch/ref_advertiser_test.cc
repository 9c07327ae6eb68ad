// Compares the listings made in process with those of stock Git. Git reads a plain repository whose
// refs the test writes as loose files, so it shares nothing with the store but the objects.
#include "protocol/fetch/ref_advertiser.h"

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>
#include <random>
#include <string>
#include <tuple>
#include <vector>

#include "absl/strings/str_split.h"
#include "gmock/gmock.h"
#include "objects/config/ref_format_config.h"
#include "objects/git_child.h"
#include "protocol/server.h"
#include "protocol/wire/pkt_line.h"
#include "storage/status_macros.h"
#include "tests/daemon/git_client.h"
#include "tests/support/prune_all.h"
#include "tests/support/scripted_clock.h"
#include "tests/support/status_matchers.h"

namespace repotxn::protocol {
namespace {

using Lines = std::vector<std::string>;

// A line of four digits stands for that special packet.
std::string Framed(const Lines& lines) {
  std::string request;
  for (const std::string& line : lines) {
    if (line.size() == 4 && line.starts_with("000")) {
      request += line;
    } else {
      AppendPkt(line, &request);
    }
  }
  return request;
}

class RefAdvertiserTest : public ::testing::Test {
 protected:
  void TearDown() override { EXPECT_OK(objects::SetGitProgram("git")); }

  void Create(const std::string& format, const std::string& packed_header = "") {
    format_ = format;
    git_.Init("work", {"--object-format=" + format});
    commits_ = {git_.Commit("work", "file", "one"), git_.Commit("work", "file", "two")};
    git_.Must("work", {"tag", "-m", "m", "v1", commits_[0]});
    git_.Must("work", {"tag", "-m", "m", "nested", "v1"});
    git_.Must("work", {"tag", "-m", "m", "of-tree", "HEAD^{tree}"});
    objects_ = absl::StrSplit(
        git_.Must("work", {"rev-parse", "v1", "nested", "of-tree", "HEAD:file", "HEAD"}), '\n');
    refs_ = {{"HEAD", "ref: refs/heads/main"},
             {"refs/heads/main", commits_[1]},
             {"refs/tags/v1", objects_[0]},
             {"refs/tags/nested", objects_[1]},
             {"refs/tags/of-tree", objects_[2]}};
    ASSERT_OK_AND_ASSIGN(store_, txn::Store::Open(git_.Tree("store"), {.create_if_missing = true,
                                                                       .segment_bytes = 1 << 20,
                                                                       .background_thread = false,
                                                                       .reserve_bytes = 0}));
    for (const char* copy : {"store/in.git", "plain.git"}) {
      git_.Must("", {"clone", "-q", "--bare", "--no-local", "work", copy});
    }
    std::filesystem::remove(git_.Tree("plain.git/packed-refs"));
    if (!packed_header.empty()) {
      std::ofstream(git_.Tree("store/in.git/packed-refs"))
          << packed_header << commits_[1] << " refs/heads/main\n"
          << objects_[1] << " refs/tags/nested\n"
          << objects_[2] << " refs/tags/of-tree\n"
          << objects_[0] << " refs/tags/v1\n";
    }
    // A loose ref does not say what it peels to.
    std::ofstream(git_.Tree("store/in.git/refs/tags/loose")) << objects_[1] << "\n";
    refs_["refs/tags/loose"] = objects_[1];
    config_ = git_.RunProgram("", {"cat", "plain.git/config"}).out;
    ASSERT_OK_AND_ASSIGN(const auto report, store_->Adopt("in.git", path_, {}));
    id_ = report.id;
    advertiser_.emplace(store_.get(), &clock_, [](const auto&) {});
    WritePlainRefs();
  }

  // `value` is as in a loose ref, or empty to delete. The store may refuse it.
  bool Set(const std::string& name, const std::string& value) {
    refs::RefUpdate update{*refs::RefName::Parse(name), std::nullopt, refs::RefValue::Absent(),
                           /*no_deref=*/true};
    if (value.starts_with("ref: ")) {
      update.value = refs::RefValue::Symbolic(*refs::RefName::Parse(value.substr(5)));
    } else if (!value.empty()) {
      update.value = refs::RefValue::Object(*ObjectId::FromHex(value));
    }
    const auto body = [&](txn::Transaction& txn) { return txn.UpdateRef(id_, update); };
    if (!store_->Run({}, body).status.ok()) return false;
    refs_[name] = value;
    return true;
  }
  void WritePlainRefs() {
    std::filesystem::remove_all(git_.Tree("plain.git/refs"));
    std::filesystem::create_directory(git_.Tree("plain.git/refs"));
    for (const auto& [name, value] : refs_) {
      if (value.empty()) continue;
      const std::filesystem::path file = git_.Tree("plain.git/" + name);
      std::filesystem::create_directories(file.parent_path());
      std::ofstream(file) << value << "\n";
    }
  }
  // The plain repository keeps its format.
  void Migrate(RefFormat format) {
    const auto body = [&](txn::Transaction& txn) { return txn.SetRefFormat(id_, format); };
    ASSERT_OK(store_->Run({}, body).status);
    ref_format_ = format;
  }
  void PutBoth(const std::string& file, const std::string& content) {
    const bool needs_extension = file == "config" && ref_format_ != RefFormat::kFiles;
    const std::string stored =
        needs_extension ? objects::ConfigWithRefFormat(content, ref_format_).value() : content;
    const auto body = [&](txn::Transaction& txn) { return txn.PutFile(id_, file, {stored}); };
    ASSERT_OK(store_->Run({}, body).status);
    std::ofstream(git_.Tree("plain.git/" + file)) << content;
  }

  // No value if Git fails.
  std::optional<std::string> Stock(const std::string& service,
                                   const std::optional<std::string>& command,
                                   Version version = Version::kV2) {
    objects::GitCommand git;
    git.repository = git_.Tree("plain.git");
    git.arguments = {service, "--stateless-rpc", git.repository};
    if (!command) git.arguments.insert(git.arguments.begin() + 1, "--advertise-refs");
    git.environment.emplace_back("GIT_PROTOCOL",
                                 absl::StrCat("version=", static_cast<int>(version)));
    git.settings = {"uploadpack.allowFilter=true", "uploadpack.allowReachableSHA1InWant=true"};
    const auto result = objects::RunGit(git, objects::TextSource(command.value_or("")), {});
    if (!result.ok() || result->exit_code != 0) return std::nullopt;
    return result->output;
  }
  // No value if it is left to Git.
  std::optional<std::string> Ours(const std::optional<std::string>& command) {
    StringStream out;
    const std::optional<Result> result = advertiser_->Answer(
        Fetch(), command ? std::optional<absl::string_view>(*command) : std::nullopt, nullptr, out);
    EXPECT_TRUE(result ? result->status.ok() : out.output().empty());
    return result ? std::optional(out.output()) : std::nullopt;
  }
  void ExpectSame(const std::optional<std::string>& command) {
    const std::optional<std::string> ours = Ours(command);
    ASSERT_TRUE(ours.has_value()) << command.value_or("").substr(0, 500);
    EXPECT_EQ(ours, Stock("upload-pack", command)) << command.value_or("").substr(0, 500);
  }
  // Returns whether it was made in process.
  bool ExpectSameAdvertisement(Version version) {
    StringStream out;
    const RefAdvertiser::Session session{id_.ToHex(), store_->committed_lsn()};
    if (!advertiser_->Answer({.path = path_, .version = version}, std::nullopt, &session, out)) {
      return false;
    }
    EXPECT_EQ(out.output(), Framed({"# service=git-upload-pack\n", "0000"}) +
                                Stock("upload-pack", std::nullopt, version).value());
    return true;
  }
  // The capabilities of a push are the server's own.
  void ExpectSamePushRefs() {
    const auto ref_lines = [](const std::string& text) {
      const size_t end = text.find('\0');
      return text.substr(4, end - 4) + text.substr(text.find('\n', end));
    };
    StringStream out;
    ASSERT_OK(Server(store_.get(), {.push = {.allows_anonymous = true}})
                  .Serve({.service = Service::kReceivePack, .path = path_}, out)
                  .status);
    EXPECT_EQ(ref_lines(out.output()), ref_lines(Stock("receive-pack", std::nullopt).value()));
  }
  std::string LsRefs(const Lines& arguments) const {
    return Framed({"command=ls-refs\n", "object-format=" + format_, "0001"}) + Framed(arguments) +
           "0000";
  }
  Request Fetch() const { return {.path = path_, .version = Version::kV2}; }

  testing::GitClient git_;
  testing::ScriptedClock clock_;
  const txn::RepositoryPath path_ = *txn::RepositoryPath::Parse("app");
  std::unique_ptr<txn::Store> store_;
  std::optional<RefAdvertiser> advertiser_;
  RepositoryId id_;
  RefFormat ref_format_ = RefFormat::kFiles;
  std::string format_, config_;
  Lines commits_, objects_;
  std::map<std::string, std::string> refs_;
};

// Whether to use the current Git, the object format, and whether to migrate between ref formats.
// NOLINTNEXTLINE(cert-msc32-c,cert-msc51-cpp): each test seeds the generator.
class RandomListingTest
    : public RefAdvertiserTest,
      public ::testing::WithParamInterface<std::tuple<bool, std::string, bool>> {
 protected:
  bool OneIn(unsigned n) { return random_() % n == 0; }
  std::string Pick(const Lines& choices) { return choices[random_() % choices.size()]; }
  std::string NewName() {
    std::string name = Pick({"refs/heads", "refs/heads", "refs/tags", "refs/pull", "refs/replace"});
    do {
      name += Pick({"/a", "/a-", "/a0", "/ab", "/main", "/\xc3\xa9"});
    } while (OneIn(3));
    return name;
  }
  std::string OldName() {
    return std::next(refs_.begin(), 1 + static_cast<int>(random_() % (refs_.size() - 1)))->first;
  }
  void ChangeRef() {
    const std::string name = OneIn(12) ? "HEAD" : (OneIn(3) ? OldName() : NewName());
    if (OneIn(name == "HEAD" ? 2 : 6)) {
      Set(name, "ref: " + (OneIn(3) ? NewName() : OldName()));
    } else if (name != "HEAD" && OneIn(4)) {
      Set(name, "");
    } else {
      Set(name, Pick(name == "HEAD" || OneIn(2) ? commits_ : objects_));
    }
  }
  std::string Settings() {
    std::string text = config_;
    while (!OneIn(3)) {
      text += OneIn(2) ? Pick({"[transfer]", "[uploadpack]", "[receive]"}) +
                             "hideRefs=" + Pick({"", "", "!", "^", "!^"}) +
                             Pick({NewName(), "refs/tags/", "refs/heads", "HEAD", "refs"})
                       : Pick({"[lsrefs]unborn=ignore", "[lsrefs]unborn=allow",
                               "[lsrefs]unborn=advertise", "[uploadpack]allowRefInWant",
                               "[uploadpack]allowSidebandAll", "[user]name=x"});
      text += "\n";
    }
    return text;
  }
  std::string Command() {
    Lines arguments;
    for (const char* flag : {"peel", "symrefs", "unborn"}) {
      if (!OneIn(4)) arguments.push_back(flag + Pick({"", "\n"}));
    }
    while (!OneIn(3)) {
      const std::string name =
          Pick({OldName(), NewName(), "HEAD", "main", "refs/heads/*", "refs//"});
      arguments.push_back("ref-prefix " + name.substr(0, OneIn(2) ? 99 : random_() % 16) + "\n");
    }
    return Framed({Pick({"agent=git/2.0\n", "server-option=a b", "agent"})}) + LsRefs(arguments);
  }

  std::mt19937 random_;
};

TEST_P(RandomListingTest, MatchesStockGit) {
  const auto& [is_current, format, migrates] = GetParam();
  const char* const program = is_current ? std::getenv("REPOTXN_CURRENT_GIT") : "git";
  if (program == nullptr) GTEST_SKIP() << "REPOTXN_CURRENT_GIT is not set";
  ASSERT_OK(objects::SetGitProgram(program));
  // --gtest_shuffle tries other seeds.
  const int seed = GTEST_FLAG_GET(shuffle) ? ::testing::UnitTest::GetInstance()->random_seed() : 0;
  random_.seed(static_cast<unsigned>(4 * seed + (is_current ? 2 : 0) + (format == "sha1" ? 1 : 0)));
  Create(format);
  if (migrates) Migrate(RefFormat::kReftable);
  for (const char* head : {"refs/tags/nested", "refs/heads/main"}) {
    ASSERT_TRUE(Set("HEAD", absl::StrCat("ref: ", head)));
    WritePlainRefs();
    EXPECT_TRUE(ExpectSameAdvertisement(Version::kV0) && ExpectSameAdvertisement(Version::kV1));
  }
  for (int round = 0; round < 10 && !HasFailure(); ++round) {
    SCOPED_TRACE(absl::StrCat("round ", round));
    const std::string settings = Settings();
    SCOPED_TRACE(settings);
    PutBoth("config", settings);
    if (round == 8) PutBoth("shallow", commits_[0] + "\n");
    ExpectSame(std::nullopt);
    // Leaves refs in packed-refs or tables, in loose files and only in memory.
    for (int i = 0; i < 20; ++i) {
      if (migrates && i == 10 && (round == 4 || round == 6)) {
        Migrate(round == 4 ? RefFormat::kFiles : RefFormat::kReftable);
      }
      ChangeRef();
      if (OneIn(15)) {
        ASSERT_OK(store_->RunBackgroundWork());
      }
    }
    WritePlainRefs();
    for (int i = 0; i < 10; ++i) ExpectSame(Command());
    if (round < 8) ExpectSamePushRefs();
    ExpectSameAdvertisement(round % 2 == 0 ? Version::kV0 : Version::kV1);
  }
}

INSTANTIATE_TEST_SUITE_P(All, RandomListingTest,
                         ::testing::Combine(::testing::Bool(), ::testing::Values("sha1", "sha256"),
                                            ::testing::Values(false)));
INSTANTIATE_TEST_SUITE_P(Reftable, RandomListingTest,
                         ::testing::Values(std::tuple(true, std::string("sha256"), true)));

TEST_F(RefAdvertiserTest, FollowsSymbolicRefsAsFarAsGit) {
  Create("sha1");
  std::string target = "refs/tags/nested";
  for (const char* name : {"refs/s/1", "refs/s/2", "refs/s/3", "refs/s/4", "refs/s/5"}) {
    ASSERT_TRUE(Set(name, "ref: " + std::exchange(target, name)));
  }
  ASSERT_TRUE(Set("refs/s/x", "ref: refs/s/y") && Set("refs/s/y", "ref: refs/s/x"));
  ASSERT_TRUE(Set("refs/s/dangling", "ref: refs/heads/unborn"));
  for (const char* head :
       {"refs/s/3", "refs/s/4", "refs/s/x", "refs/s/dangling", "refs/s", "refs/heads/main/below"}) {
    ASSERT_TRUE(Set("HEAD", absl::StrCat("ref: ", head)));
    WritePlainRefs();
    ExpectSame(LsRefs({"peel", "symrefs", "unborn"}));
    ExpectSamePushRefs();
  }
}

TEST_F(RefAdvertiserTest, IgnoresTooManyPrefixesAsGitDoes) {
  Create("sha1");
  for (const size_t count : {65535u, 65536u}) ExpectSame(LsRefs(Lines(count, "ref-prefix H")));
}

TEST_F(RefAdvertiserTest, LeavesToGitWhatItRefusesOrAloneKnows) {
  Create("sha1", "# pack-refs with: sorted \n");
  const std::string command = "command=ls-refs\n";
  ExpectSame(Framed({command, "0000"}));
  for (const Lines& lines : std::vector<Lines>{
           {},
           {command},
           {command, command, "0000"},
           {command, "0002", "0000"},
           {command, "0003", "0000"},
           {command, "0004", "0000"},
           {command, "0000", "0000"},
           {command, "peel", "0000"},
           {command, "agents=x", "0000"},
           {command, "session-id=x", "0000"},
           {command, "object-format", "0000"},
           {command, "object-format=md5", "0000"},
           {command, "object-format=sha256", "0000"},
           {command, "0001", "0001", "0000"},
           {command, "0001", "ref-prefix", "0000"},
           {command, "0001", "symrefs\n\n", "0000"},
           {command, "0001", std::string("ref-prefix H\0x", 14), "0000"},
           {command, "0001", "peel", "0000"},  // This packed-refs has no peeled values.
           {"0001", command, "0000"},
           {"agent=" + command, "0000"},
           {"command=ls-refs=x", "0000"}}) {
    EXPECT_EQ(Ours(Framed(lines)), std::nullopt) << Framed(lines);
  }
  for (const char* text : {"[transfer]advertiseSID\n", "[http]uploadpack=false\n"}) {
    PutBoth("config", config_ + text);
    EXPECT_EQ(Ours(std::nullopt), std::nullopt) << text;
  }
}

TEST_F(RefAdvertiserTest, APollNeedsGitOnlyToLearnTheCapabilities) {
  Create("sha1");
  ExpectSame(std::nullopt);
  const int64_t made = store_->Metrics().snapshots_made;
  ASSERT_TRUE(Set("refs/tags/v1", ""));
  WritePlainRefs();
  ExpectSame(std::nullopt);
  ExpectSame(LsRefs({"peel"}));
  EXPECT_EQ(store_->Metrics().snapshots_made, made);
  clock_.Advance(CapabilityCache::kLifetime);
  ExpectSame(std::nullopt);
  EXPECT_EQ(store_->Metrics().snapshots_made, made + 1);
}

TEST_F(RefAdvertiserTest, WhatWasListedCanBeFetchedUntilItsPinExpires) {
  Create("sha1");
  ServerOptions options;
  options.clock = &clock_;
  Server server(store_.get(), options);
  const auto call = [&](const std::string& command) {
    for (int i = 0; i < 20; ++i) EXPECT_OK(store_->RunBackgroundWork());
    StringStream stream(command);
    return server.ServeStateless(Fetch(), stream).status.ok() ? stream.output() : "";
  };
  ASSERT_THAT(call(LsRefs({})), ::testing::HasSubstr(commits_[1]));
  ASSERT_TRUE(Set("refs/heads/main", commits_[0]) && Set("refs/tags/of-tree", ""));
  const auto prune = [&](txn::Transaction& txn) {
    return txn.RepackObjects(id_, repotxn::testing::PruneAll()).status();
  };
  ASSERT_OK(store_->Run({}, prune).status);
  const std::string fetch =
      Framed({"command=fetch", "0001", "want " + commits_[1], "done", "0000"});
  const uint64_t pruned = store_->Metrics().committed_lsn;
  EXPECT_THAT(call(fetch), ::testing::HasSubstr("packfile"));
  EXPECT_LT(store_->Metrics().oldest_snapshot_lsn, pruned);
  clock_.Advance(options.fetch.pin_duration);
  call(LsRefs({}));
  call(LsRefs({}));
  EXPECT_GE(store_->Metrics().oldest_snapshot_lsn, pruned);
}

}  // namespace
}  // namespace repotxn::protocol
