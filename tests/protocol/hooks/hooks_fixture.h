// A store and a server for tests of hooks, which push to it without a Git client.
#ifndef REPOTXN_TESTS_PROTOCOL_HOOKS_HOOKS_FIXTURE_H_
#define REPOTXN_TESTS_PROTOCOL_HOOKS_HOOKS_FIXTURE_H_

#include <filesystem>
#include <fstream>

#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "gmock/gmock.h"
#include "protocol/server.h"
#include "protocol/wire/pkt_line.h"
#include "tests/daemon/git_client.h"
#include "tests/support/current_git.h"
#include "tests/support/status_matchers.h"

namespace repotxn::protocol {

// In commands, hooks and results, @0 is the zero id and @1 and @2 are a commit and its child. @H is
// a directory outside the store. The repository "app" begins with main at @1.
class HooksTest : public ::testing::Test {
 protected:
  struct Pushed {
    std::string report;    // Without the "unpack" line.
    std::string messages;  // What the client shows as "remote:".
    Result result;
  };

  void SetUp() override {
    ASSERT_OK_AND_ASSIGN(store_, txn::Store::Open(git_.Tree("store"), {.create_if_missing = true,
                                                                       .segment_bytes = 1 << 20,
                                                                       .reserve_bytes = 0}));
    names_ = {{"@0", std::string(40, '0')}, {"@H", git_.home()}};
    git_.Init("work");
    const std::vector<std::string> ids = absl::StrSplit(
        Shell("for i in 1 2; do git commit -q --allow-empty -m $i; git rev-parse HEAD; done"),
        '\n');
    names_.insert({{"@1", ids.at(0)}, {"@2", ids.at(1)}});
    pack_ = Shell("echo @1 | git pack-objects -q --revs --stdout");
    options_.push.create_on_push = true;
    Restart();
    ASSERT_EQ(Push({"@0 @1 refs/heads/main"}).messages, "Created repository app\n");
    pack_ = Shell("echo @2 | git pack-objects -q --stdout");
  }

  void Restart() { server_ = std::make_unique<Server>(store_.get(), options_); }
  std::string Expand(absl::string_view text) const { return absl::StrReplaceAll(text, names_); }
  std::string Shorten(std::string text) const {
    for (const auto& [name, value] : names_) absl::StrReplaceAll({{value, name}}, &text);
    return text;
  }
  std::string Shell(const std::string& script) const {
    const testing::GitOutcome outcome = git_.RunProgram("work", {"sh", "-c", Expand(script)});
    EXPECT_TRUE(outcome.ok()) << outcome.out;
    return outcome.out;
  }

  void Change(absl::FunctionRef<absl::Status(txn::Transaction&, const RepositoryId&)> body) {
    const auto run = [&](txn::Transaction& txn) {
      return body(txn, *txn.OpenRepository(request_.path));
    };
    EXPECT_OK(store_->Run({}, run).status);
  }
  void Put(const std::string& path, const std::string& content, uint32_t mode = 0644) {
    Change([&](txn::Transaction& txn, const RepositoryId& id) {
      return txn.PutFile(id, path, {Expand(content), mode});
    });
  }
  void SetRef(const std::string& name, const refs::RefValue& value) {
    Change([&](txn::Transaction& txn, const RepositoryId& id) {
      return txn.UpdateRef(id, {.name = *refs::RefName::Parse(name), .value = value});
    });
  }
  refs::RefValue At(const std::string& commit) const {
    return refs::RefValue::Object(*ObjectId::FromHex(Expand(commit)));
  }
  void Configure(const std::string& text) { Put("config", "[core]\nbare = true\n" + text + "\n"); }
  // Without "#!", so the shell has to be found by the server.
  void Install(const std::string& name, const std::string& script) {
    Put("hooks/" + name, script, 0755);
  }
  void InstallOutside(const std::string& path, const std::string& script) {
    const std::filesystem::path file = git_.Tree(path);
    std::filesystem::create_directories(file.parent_path());
    std::ofstream(file) << Expand(script);
    std::filesystem::permissions(file, std::filesystem::perms::owner_all);
  }

  std::string File(const std::string& path) {
    std::string content;
    Change([&](txn::Transaction& txn, const RepositoryId& id) {
      content = txn.ReadFile(id, path).value_or(txn::FileValue{"absent"}).content;
      return absl::OkStatus();
    });
    return Shorten(content);
  }
  std::string Git(const std::string& arguments) {
    const auto snapshot = store_->ReadSnapshot(request_.path);
    return Shorten(
        Shell(absl::StrCat(git_program_, " -C ", (*snapshot)->absolute_path(), " ", arguments)));
  }
  std::string Refs() { return Git("for-each-ref --format='%(objectname) %(refname)'"); }

  Pushed Push(const std::vector<std::string>& commands, const std::string& capabilities = "",
              const std::vector<std::string>& push_options = {}) {
    std::string body;
    std::string tail =
        absl::StrCat(std::string(1, '\0'), "report-status-v2 side-band-64k ", capabilities);
    for (const std::string& command : commands) {
      AppendPkt(Expand(command) + (command.starts_with("shallow") ? "" : std::exchange(tail, "")),
                &body);
    }
    AppendFlush(&body);
    for (const std::string& option : push_options) AppendPkt(option, &body);
    if (!push_options.empty()) AppendFlush(&body);
    StringStream stream(body + pack_);
    Pushed pushed;
    pushed.result = server_->ServeStateless(request_, stream);
    std::string report;
    for (const std::string& frame : Payloads(stream.output())) {
      (frame[0] == 1 ? report : pushed.messages) += frame.substr(1);
    }
    for (const std::string& line : Payloads(report)) {
      if (!line.starts_with("unpack")) pushed.report += Shorten(line);
    }
    pushed.messages = Shorten(pushed.messages);
    return pushed;
  }
  static std::vector<std::string> Payloads(const std::string& bytes) {
    PktDecoder decoder;
    decoder.Feed(bytes);
    std::vector<std::string> payloads;
    while (const std::optional<Pkt> pkt = decoder.Next().value()) {
      if (pkt->kind == PktKind::kData) payloads.push_back(pkt->payload);
    }
    return payloads;
  }

  const std::string advance_ = "@1 @2 refs/heads/main";
  const std::string unchanged_ = "@1 refs/heads/main\n";
  Request request_ = {Service::kReceivePack, *txn::RepositoryPath::Parse("app"), Version::kV0,
                      "ann", "192.0.2.1"};
  testing::GitClient git_;
  std::string git_program_ = "git";
  std::map<std::string, std::string> names_;
  std::string pack_;
  ServerOptions options_;
  std::unique_ptr<txn::Store> store_;
  std::unique_ptr<Server> server_;
};

// The parameter is the ref format in which "app" begins.
class HookFormatsTest : public HooksTest, public ::testing::WithParamInterface<RefFormat> {
 protected:
  void SetUp() override {
    if (!current_git_.ok()) GTEST_SKIP() << testing::CurrentGit::kMissing;
    git_program_ = current_git_.program();
    HooksTest::SetUp();
    Configure("[user]\nname = Server\nemail = server@example.org");
    if (GetParam() != format_) Migrate();
  }

  void Migrate() {
    format_ = format_ == RefFormat::kFiles ? RefFormat::kReftable : RefFormat::kFiles;
    Change([&](txn::Transaction& txn, const RepositoryId& id) {
      return txn.SetRefFormat(id, format_);
    });
  }
  // Does `rival` after the hooks of the next push have run, before it commits.
  void BeforeNextCommit(std::function<void()> rival) {
    rival_ = std::move(rival);
    options_.push.policy = [this](PendingPush&) {
      if (rival_) std::exchange(rival_, nullptr)();
      return absl::OkStatus();
    };
    Restart();
  }

  const testing::CurrentGit current_git_;
  RefFormat format_ = RefFormat::kFiles;
  std::function<void()> rival_;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_TESTS_PROTOCOL_HOOKS_HOOKS_FIXTURE_H_
