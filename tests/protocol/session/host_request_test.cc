// What a host adds to a request, what its callbacks learn of a push, and their exceptions.
#include <filesystem>
#include <stdexcept>

#include "absl/cleanup/cleanup.h"
#include "objects/child/git_program.h"
#include "objects/git_child.h"
#include "storage/status_macros.h"
#include "tests/protocol/session/protocol_fixture.h"
#include "txn/activity.h"
#include "txn/fork_network.h"

namespace repotxn::protocol {
namespace {

using absl::StatusCode;
using absl::StrCat;
using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

class HostRequestTest : public ProtocolTest {
 protected:
  HostRequestTest() {
    complete_request_ = [this](Request& request) { request.settings = settings_; };
  }

  // Pushes main, and one more commit that only refs/secret/tip has. Returns that commit.
  std::string PushSecret() {
    git_.Must("work", {"checkout", "-q", "--detach"});
    std::string secret = git_.Commit("work", "file", "secret");
    git_.Must("work", {"checkout", "-q", "main"});
    Succeeds("work", {"push", "host:app", "main", secret + ":refs/secret/tip"});
    return secret;
  }

  RequestSettings settings_;
};

TEST_F(HostRequestTest, ContextReachesCallbacksAndVariablesReachHooks) {
  Succeeds("work", {"push", "host:app", "main"});
  PutHook("pre-receive", "echo \"before: $FORGE_KEY\"");
  PutHook("post-receive", "echo \"after: $FORGE_KEY, $REMOTE_USER\"");
  std::vector<std::string> calls;
  const auto note = [](const Request& request, const char* name) {
    std::any_cast<std::vector<std::string>*>(request.context)->emplace_back(name);
    return absl::OkStatus();
  };
  options_.authorize = [&](const Request& request) { return note(request, "authorize"); };
  options_.push.policy = [&](PendingPush& push) { return note(push.request(), "policy"); };
  options_.push.before_commit = [&](PendingPush& push) { return note(push.request(), "last"); };
  complete_request_ = [&](Request& request) {
    request.context = &calls;
    request.hook_variables["FORGE_KEY"] = "a=b $HOME";
  };
  EXPECT_THAT(Succeeds("work", {"push", "host:app", "main:other"}),
              AllOf(HasSubstr("before: a=b $HOME"), HasSubstr("after: a=b $HOME, ann")));
  EXPECT_THAT(calls, ElementsAre("authorize", "policy", "last"));
}

TEST_F(HostRequestTest, InvalidAdditionsAreRefusedBeforeAnythingHappens) {
  std::vector<Request> requests;
  for (const char* pattern : {"", "!", "pull", "refs/pull/*", "refs//pull", "refs/a\nb"}) {
    requests.emplace_back(push_).settings.hidden_refs = {"refs/good", pattern};
  }
  requests.emplace_back(push_).settings.hidden_refs.assign(1001, "refs/good");
  requests.emplace_back(push_).settings.pack_bytes_max = 0;
  for (const char* name :
       {"", "1A", "A=B", "GIT_DIR", "PATH", "REMOTE_USER", "REPOTXN_LSN", "GIT_PUSH_OPTION_0"}) {
    requests.emplace_back(push_).hook_variables[name] = "value";
  }
  requests.emplace_back(push_).hook_variables["A"] = std::string("a\0b", 3);
  requests.emplace_back(push_).hook_variables["A"] = std::string(64 << 10, 'x');
  const std::string bytes = PushBytes();
  Server server(store_.get(), options_);
  for (const Request& request : requests) {
    StringStream client(bytes);
    EXPECT_EQ(server.ServeStateless(request, client).status.code(), StatusCode::kInvalidArgument);
    EXPECT_EQ(client.output(), "");
  }
  Request good = push_;
  good.settings.hidden_refs = {"HEAD", "refs", "refs/tags", "!refs/heads/"};
  good.hook_variables["GIT_AUTHOR_NAME"] = "";
  StringStream client(bytes);
  EXPECT_TRUE(server.ServeStateless(good, client).committed());
}

TEST_F(HostRequestTest, HiddenRefsAreNeitherListedNorPushed) {
  settings_.hidden_refs = {"refs/secret"};
  EXPECT_THAT(Fails({"push", "host:app", "main:refs/secret/tip"}), HasSubstr("hidden ref"));
  settings_ = {};
  const std::string secret = PushSecret();
  Succeeds("work", {"push", "host:app", "main:refs/own/a", "main:refs/own/b"});
  Configure("[transfer]\nhideRefs = refs/own\n");
  settings_.hidden_refs = {"refs/secret/", "!refs/own/b"};
  for (const int version : {0, 2}) {
    version_ = version;
    EXPECT_EQ(Succeeds("", {"ls-remote", "--refs", "host:app"}),
              StrCat(first_, "\trefs/heads/main\n", first_, "\trefs/own/b\n"));
  }
  EXPECT_THAT(Fails({"push", "host:app", "main:refs/secret/new"}), HasSubstr("hidden ref"));
  Succeeds("work", {"push", "host:app", secret + ":refs/own/b"});
}

TEST_F(HostRequestTest, NoCacheShowsAHiddenRefToAnotherRequest) {
  const std::string secret = PushSecret();
  Configure("[uploadpack]\nallowRefInWant = true\n");
  ForkApp("fork", {.network = false});
  ChangeApp([](auto& txn, const RepositoryId& id) { return txn::SetSharing(txn, id, true); });
  Server server(store_.get(), options_);
  const auto ask = [&](Request request, Version version, const std::string& input, bool hides) {
    request.version = version;
    if (hides) request.settings.hidden_refs = {"refs/secret"};
    StringStream client(input);
    input.empty() ? server.Advertise(request, client) : server.ServeStateless(request, client);
    return client.output();
  };
  const Request to_fork = *ParseSshCommand("git-receive-pack 'fork'");
  const std::string done = Packet("done\n");
  const std::string want = StrCat(Packet("want " + secret + " side-band-64k\n"), "0000", done);
  const std::string want_ref =
      StrCat(Packet("command=fetch\n"), "0001", Packet("want-ref refs/secret/tip\n"), done, "0000");
  // Each kind of request follows one of the other kind, whose answer may be cached or pinned.
  for (const bool hides : {false, true, false}) {
    const auto shows = [hides](const std::string& text) {
      return ::testing::Conditional(hides, Not(HasSubstr(text)), HasSubstr(text));
    };
    EXPECT_THAT(ask(fetch_, Version::kV0, "", hides), shows(secret));
    EXPECT_THAT(ask(push_, Version::kV0, "", hides), shows(secret));
    EXPECT_THAT(ask(to_fork, Version::kV0, "", hides), shows(secret + " .have"));
    EXPECT_THAT(ask(fetch_, Version::kV2, Packet("command=ls-refs\n") + "0000", hides),
                shows(secret));
    EXPECT_THAT(ask(fetch_, Version::kV0, want, hides), shows("PACK"));
    EXPECT_THAT(ask(fetch_, Version::kV2, want_ref, hides), shows("PACK"));
  }
  EXPECT_GE(server.Metrics().cache_hits, 1);
}

TEST_F(HostRequestTest, GuardsOverrideTheRepositoryInBothDirections) {
  git_.Commit("work", "file", "two");
  Succeeds("work", {"push", "host:app", "main", "main:a", "main:b"});
  settings_.deny_deletes = settings_.deny_non_fast_forwards = true;
  EXPECT_THAT(Fails({"push", "host:app", ":a", "+main~:b"}),
              AllOf(HasSubstr("(deletion prohibited)"), HasSubstr("(non-fast-forward)")));
  Configure("[receive]\ndenyDeletes = true\ndenyNonFastForwards = true\n");
  settings_.deny_deletes = settings_.deny_non_fast_forwards = false;
  Succeeds("work", {"push", "host:app", ":a", "+main~:b"});
  EXPECT_THAT(Fails({"push", "host:app", ":main"}), HasSubstr("current branch"));
  settings_.deny_delete_current = false;
  Succeeds("work", {"push", "host:app", ":main"});

  const std::string bad =
      Shell("work",
            "printf 'tree %s\\nauthor x\\ncommitter x\\n\\nm\\n' $(git write-tree) | "
            "git hash-object -t commit -w --literally --stdin");
  const Arguments push_bad = {"push", "host:app", bad.substr(0, 40) + ":refs/heads/bad"};
  settings_.fsck_objects = true;
  EXPECT_THAT(Fails(push_bad), HasSubstr("missingEmail"));
  settings_ = {};
  Succeeds("work", push_bad);
}

TEST_F(HostRequestTest, SizeLimitReplacesTheRepositorysButNotTheServers) {
  CommitNoise(20'000);
  settings_.pack_bytes_max = 10'000;
  EXPECT_THAT(Fails({"push", "host:app", "main"}), HasSubstr("unpacker error"));
  Succeeds("work", {"push", "host:app", "main~:refs/heads/main"});
  Configure("[receive]\nmaxInputSize = 1000\n");
  settings_.pack_bytes_max = 30'000;
  options_.push.pack_bytes_max = 10'000;
  Fails({"push", "host:app", "main"});
  options_.push.pack_bytes_max = 100'000;
  Succeeds("work", {"push", "host:app", "main"});
}

class PushedHistoryTest : public ProtocolTest, public ::testing::WithParamInterface<ObjectFormat> {
 protected:
  PushedHistoryTest() {
    options_.push.create_format = GetParam();
    options_.push.before_commit = [this](PendingPush& push) -> absl::Status {
      pack_bytes_ = push.pack_bytes();
      for (const PushedRef& ref : push.refs()) {
        REPOTXN_ASSIGN_OR_RETURN(const auto commits, push.NewCommits({ref}));
        listed_[ref.name] = Lines(commits);
      }
      REPOTXN_ASSIGN_OR_RETURN(const auto commits, push.NewCommits(push.refs()));
      listed_["all"] = Lines(commits);
      return absl::OkStatus();
    };
  }
  static std::string Lines(const std::vector<ObjectId>& commits) {
    return absl::StrJoin(commits, "\n",
                         [](std::string* out, const ObjectId& oid) { *out += oid.ToHex(); });
  }
  std::string RevList(const std::string& range) {
    return git_.Must("work", {"rev-list", "--reverse", range});
  }

  int64_t pack_bytes_ = -1;
  std::map<std::string, std::string> listed_;
};

TEST_P(PushedHistoryTest, ListsTheCommitsThatNoRefReaches) {
  AddCommits("work", 3);
  Succeeds("work", {"push", "host:app", "main"});
  EXPECT_EQ(listed_["all"], RevList("main"));
  EXPECT_EQ(pack_bytes_, store_->PlanHousekeeping(push_.path)->sizes.pack_bytes);
  ForkApp("fork", {.network = false});
  ChangeApp([](auto& txn, const RepositoryId& id) { return txn::SetSharing(txn, id, true); });

  // A refused ref leaves its commits in the repository, but they are still new afterwards.
  AddCommits("work", 4);
  options_.push.policy = [](PendingPush& push) {
    for (const PushedRef& ref : push.refs()) {
      if (ref.name == "refs/heads/refused") push.Refuse(ref, "no");
    }
    return absl::OkStatus();
  };
  git_.Must("work", {"tag", "-m", "m", "v1", "main~2"});
  Fails({"push", "host:app", "main~3:refs/heads/main", "v1", "main:refused",
         "main^{tree}:refs/tags/tree"});
  EXPECT_EQ(listed_["refs/heads/main"], RevList("main~4..main~3"));
  EXPECT_EQ(listed_["refs/tags/v1"], RevList("main~4..main~2"));
  EXPECT_EQ(listed_["refs/tags/tree"], "");
  EXPECT_EQ(listed_["all"], RevList("main~4..main~2"));
  Succeeds("work", {"push", "host:app", "main"});
  EXPECT_EQ(listed_["all"], RevList("main~2..main"));

  Succeeds("work", {"push", "host:app", "main~5:refs/heads/old", ":v1"});
  EXPECT_EQ(listed_["all"], "");
  EXPECT_EQ(pack_bytes_, 0);
  // The fork borrows these commits, so the client sends none of them.
  Succeeds("work", {"push", "host:fork", "main"});
  EXPECT_EQ(listed_["all"], RevList("main~4..main"));
  EXPECT_EQ(pack_bytes_, 0);
}

INSTANTIATE_TEST_SUITE_P(BothFormats, PushedHistoryTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256));

TEST_F(HostRequestTest, ListingCommitsDoesNotConflictWithOtherPushes) {
  const std::string secret = PushSecret();
  options_.push.policy = [&](PendingPush& push) {
    EXPECT_THAT(push.NewCommits(push.refs()).value(), IsEmpty());
    ChangeApp([&](txn::Transaction& txn, const RepositoryId& id) {
      return txn.UpdateRef(id, {.name = *refs::RefName::Parse("refs/heads/main"),
                                .value = refs::RefValue::Object(*ObjectId::FromHex(secret))});
    });
    return absl::OkStatus();
  };
  Succeeds("work", {"push", "host:app", secret + ":refs/heads/other"});
  EXPECT_EQ(result_.commit->attempts, 1);
}

TEST_F(HostRequestTest, AnAbortTakesWhatAHungPolicyHasSearched) {
  const std::string secret = PushSecret();
  int calls = 0;
  options_.push.policy = [&](PendingPush& push) {
    ++calls;
    EXPECT_OK(push.NewCommits(push.refs()));
    txn::Activity& activity = *store_->activity();
    EXPECT_THAT(activity.Holds(), Not(IsEmpty()));

    EXPECT_OK(activity.Abort(push.transaction().id(), "operator"));

    for (const txn::HeldFiles& hold : activity.Holds())
      EXPECT_EQ(hold.repository, "") << hold.holder;
    for (const txn::OpenTransaction& open : activity.OpenTransactions())
      EXPECT_FALSE(open.snapshot_lsn) << open.state;
    return absl::OkStatus();
  };
  Fails({"push", "host:app", secret + ":refs/heads/other"});
  EXPECT_EQ(calls, 1);
}

TEST_F(HostRequestTest, HistoryEndsAtShallowCommits) {
  AddCommits("work", 3);
  git_.Must("", {"clone", "-q", "--depth=2", "file://" + git_.Tree("work"), "cut"});
  Change([&](txn::Transaction& txn) { return txn.CreateRepository(push_.path, {}).status(); });
  Configure("[receive]\nshallowUpdate = true\ndenyNonFastForwards = true\n");
  size_t new_commits = 0;
  options_.push.policy = [&](PendingPush& push) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto commits, push.NewCommits(push.refs()));
    new_commits = commits.size();
    return absl::OkStatus();
  };
  Succeeds("cut", {"push", "host:app", "main"});
  EXPECT_EQ(new_commits, 2u);
  EXPECT_THAT(Git("cut", {"push", "host:app", "+main~:main"}).out, HasSubstr("(non-fast-forward)"));
  AddCommits("cut", 1);
  Succeeds("cut", {"push", "host:app", "main"});
  EXPECT_EQ(new_commits, 1u);
}

TEST_F(HostRequestTest, FastForwardChecksRunNoGit) {
  AddCommits("work", 2);
  Succeeds("work", {"push", "host:app", "main", "main:other"});
  AddCommits("work", 2);
  const std::string program = objects::GitProgram();
  std::ofstream(git_.Tree("spy")) << "#!/bin/sh\necho \"$@\" >>" << git_.Tree("calls") << "\nexec "
                                  << program << " \"$@\"\n";
  std::filesystem::permissions(git_.Tree("spy"), std::filesystem::perms::owner_all);
  ASSERT_OK(objects::SetGitProgram(git_.Tree("spy")));
  const auto restore = absl::MakeCleanup([&] { EXPECT_OK(objects::SetGitProgram(program)); });
  settings_.deny_non_fast_forwards = true;
  Fails({"push", "host:app", "main", "+main~3:other"});
  ASSERT_EQ(result_.refs.size(), 2u);
  EXPECT_EQ(result_.refs[0].refusal, "");
  EXPECT_EQ(result_.refs[1].refusal, "non-fast-forward");
  EXPECT_THAT(Shell("", "cat calls"), AllOf(HasSubstr("version"), Not(HasSubstr("merge-base"))));
}

TEST_F(HostRequestTest, AnExceptionOfACallbackRefusesTheRequest) {
  Succeeds("work", {"push", "host:app", "main"});
  const wal::Lsn before = store_->committed_lsn();
  const auto expect_refusal = [&] {
    EXPECT_THAT(Fails({"push", "host:app", "main:other"}),
                AllOf(HasSubstr("callback threw an exception"), Not(HasSubstr("password"))));
    EXPECT_EQ(result_.status.code(), StatusCode::kInternal);
  };
  options_.push.before_commit = [](PendingPush& push) {
    return push.transaction().RunOnce("step", []() -> absl::Status { throw 7; });
  };
  expect_refusal();
  options_.push.policy = [](PendingPush&) -> absl::Status { throw std::runtime_error("password"); };
  expect_refusal();
  options_.authorize = [](const Request&) -> absl::Status { throw std::runtime_error("password"); };
  expect_refusal();
  EXPECT_EQ(store_->committed_lsn(), before);
  options_ = {};
  Succeeds("work", {"push", "host:app", "main:other"});
}

// Throws in its `fatal`th call.
class ThrowingStream final : public Stream {
 public:
  ThrowingStream(std::string input, int fatal) : stream_(std::move(input)), calls_left_(fatal) {}

  absl::StatusOr<size_t> Read(absl::Span<char> buffer) override {
    Count();
    return stream_.Read(buffer.subspan(0, 100));
  }
  absl::Status Write(absl::string_view bytes) override {
    Count();
    return stream_.Write(bytes);
  }
  void BeginResponse() override { Count(); }
  bool SetKeepAlive(absl::string_view, absl::Duration) override {
    Count();
    return false;
  }
  void SetResponseLength(size_t) override { Count(); }
  bool has_thrown() const { return calls_left_ == 0; }

 private:
  void Count() {
    EXPECT_FALSE(has_thrown()) << "the stream is used after its exception";
    if (--calls_left_ == 0) throw std::runtime_error("gone");
  }

  StringStream stream_;
  int calls_left_;
};

TEST_F(HostRequestTest, CancellationEndsAPushOrAFetchThatHasBegun) {
  Succeeds("work", {"push", "host:app", "HEAD:refs/heads/main"});
  storage::CancellationSource source;
  complete_request_ = [&](Request& request) {
    source = {};
    request.cancellation = source.get_token();
  };
  const auto cancel = [&](const auto&) {
    source.request_stop();
    return absl::OkStatus();
  };
  options_.push.before_commit = cancel;
  EXPECT_THAT(Fails({"push", "host:app", "HEAD:refs/heads/late"}), HasSubstr("was cancelled"));
  EXPECT_FALSE(result_.committed());
  options_.authorize = cancel;
  for (const int version : {0, 2}) {
    version_ = version;
    Fails({"clone", "host:app", "copy"});
    EXPECT_EQ(result_.status.code(), StatusCode::kCancelled);
  }
}

TEST_F(HostRequestTest, AnExceptionOfAnyStreamCallEndsTheSession) {
  Server server(store_.get(), options_);
  Request fetch = fetch_;
  fetch.version = Version::kV2;
  const std::string listing = Packet("command=ls-refs\n") + "0000";
  for (const auto& [request, input] : {std::pair(push_, PushBytes()), std::pair(fetch, listing)}) {
    for (const auto call : {&Server::ServeStateless, &Server::Serve}) {
      for (int fatal = 1;; ++fatal) {
        ThrowingStream stream(input, fatal);
        const Result result = (server.*call)(request, stream);
        EXPECT_EQ(result.status.code(),
                  stream.has_thrown() ? StatusCode::kInternal : StatusCode::kOk);
        if (!stream.has_thrown()) break;
      }
    }
  }
}

}  // namespace
}  // namespace repotxn::protocol
