#include "protocol/server.h"

#include <sys/socket.h>

#include <future>

#include "gmock/gmock.h"
#include "protocol/push/pack_reader.h"
#include "storage/os/descriptor.h"
#include "storage/status_macros.h"
#include "tests/protocol/session/protocol_fixture.h"
#include "tests/support/current_git.h"
#include "tests/support/status_matchers.h"

namespace repotxn::protocol {
namespace {

using absl::StatusCode;
using absl::StrCat;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::StartsWith;

// Gives its input one byte at a time. A real client would block a read beyond it.
class ScriptedClient final : public Stream {
 public:
  explicit ScriptedClient(std::string input) : stream_(std::move(input)) {}

  absl::StatusOr<size_t> Read(absl::Span<char> buffer) override {
    if (on_first_read) std::exchange(on_first_read, nullptr)();
    absl::StatusOr<size_t> size = stream_.Read(buffer.first(1));
    EXPECT_EQ(*size, 1u) << "the server waits for input that will not come";
    return size;
  }
  absl::Status Write(absl::string_view bytes) override {
    if (on_write) REPOTXN_RETURN_IF_ERROR(on_write(bytes));
    return stream_.Write(bytes);
  }
  const std::string& output() const { return stream_.output(); }

  std::function<void()> on_first_read;
  std::function<absl::Status(absl::string_view)> on_write;

 private:
  StringStream stream_;
};

class ProtocolVersionTest : public ProtocolTest,
                            public ::testing::WithParamInterface<std::tuple<int, ObjectFormat>> {
 protected:
  ProtocolVersionTest() { std::tie(version_, options_.push.create_format) = GetParam(); }
};

TEST_P(ProtocolVersionTest, StockGitPushesAndFetches) {
  options_.authorize = [this](const Request& request) {
    const bool falls_back = request.service == Service::kReceivePack && version_ == 2;
    EXPECT_EQ(static_cast<int>(request.version), falls_back ? 0 : version_);
    EXPECT_THAT(request.host, StartsWith("127.0.0.1:"));
    return absl::OkStatus();
  };
  AddCommits("work", 4);
  Succeeds("work", {"push", "host:app.git", "main"});
  ASSERT_TRUE(result_.committed());
  const wal::Lsn lsn = result_.commit->lsn;
  ASSERT_EQ(result_.refs.size(), 1u);
  EXPECT_EQ(result_.refs[0].new_value.ToHex(), Head("work"));

  Succeeds("", {"clone", "--depth=1", "host:app", "copy"});
  EXPECT_GE(result_.snapshot_lsn, lsn);
  EXPECT_THAT(Succeeds("copy", {"push", "-o", "option"}), HasSubstr("up-to-date"));
  EXPECT_FALSE(result_.commit.has_value());
  Succeeds("copy", {"push", "origin", "main:empty-pack"});
  Succeeds("copy", {"push", "origin", ":empty-pack"});
  EXPECT_TRUE(result_.committed());
  Succeeds("copy", {"fetch", "--deepen=1"});
  EXPECT_EQ(git_.Must("copy", {"rev-list", "--count", "main"}), "2");
  Succeeds("copy", {"fetch", "--unshallow"});

  // Commits that the server lacks take several rounds to negotiate.
  AddCommits("copy", 120);
  AddCommits("work", 2);
  Succeeds("work", {"push", "host:app", "main"});
  Succeeds("copy", {"fetch"});
  EXPECT_EQ(git_.Must("copy", {"rev-parse", "origin/main"}), Head("work"));
  git_.Must("copy", {"fsck", "--strict"});
  EXPECT_EQ(Succeeds("copy", {"ls-remote", "--symref", "origin"}),
            git_.Run("work", {"ls-remote", "--symref", "."}).out);
}

INSTANTIATE_TEST_SUITE_P(All, ProtocolVersionTest,
                         ::testing::Values(std::tuple(0, ObjectFormat::kSha1),
                                           std::tuple(1, ObjectFormat::kSha256),
                                           std::tuple(2, ObjectFormat::kSha1),
                                           std::tuple(2, ObjectFormat::kSha256)));

TEST_F(ProtocolTest, LargePackIsReadEvenWhenRefused) {
  Succeeds("work", {"push", "host:app", "main"});
  Change([&](txn::Transaction& txn) {
    const RepositoryId id = *txn.OpenRepository(push_.path);
    return txn.PutFile(id, "config",
                       {txn.ReadFile(id, "config")->content + "[receive]\nhideRefs = refs/pull\n"});
  });
  CommitLargeFile();
  EXPECT_THAT(Fails({"push", "host:app", "main:refs/pull/1"}), HasSubstr("hidden ref"));
  Succeeds("work", {"push", "host:app", "main"});
  version_ = 0;
  Succeeds("", {"clone", "--bare", "host:app", "copy"});
  EXPECT_EQ(Head("copy"), Head("work"));
}

TEST_F(ProtocolTest, AuthorizationPrecedesEveryCall) {
  options_.authorize = [](const Request& request) {
    return absl::PermissionDeniedError(request.actor + " may not\nenter");
  };
  EXPECT_THAT(Fails({"push", "host:app", "main"}), HasSubstr("remote error: ann may not?enter"));
  EXPECT_THAT(Fails({"ls-remote", "host:app"}), HasSubstr("remote error: ann may not"));
  Server server(store_.get(), options_);
  ScriptedClient client("");
  for (const Request& request : {push_, fetch_}) {
    EXPECT_EQ(server.Advertise(request, client).status.code(), StatusCode::kPermissionDenied);
    EXPECT_EQ(server.ServeStateless(request, client).status.code(), StatusCode::kPermissionDenied);
  }
  EXPECT_EQ(client.output(), "");
}

TEST_F(ProtocolTest, APushNeedsAnActorUnlessTheHostHasDecided) {
  options_.push.allows_anonymous = ReceivePackOptions().allows_anonymous;
  Succeeds("work", {"push", "host:app", "main:named"});
  complete_request_ = [](Request& request) { request.actor.clear(); };
  EXPECT_THAT(Fails({"push", "host:app", "main"}), HasSubstr("no anonymous pushes"));
  Succeeds("work", {"ls-remote", "host:app"});
  Server server(store_.get(), options_);
  ScriptedClient client("");
  EXPECT_EQ(server.Advertise(push_, client).status.code(), StatusCode::kPermissionDenied);
  EXPECT_EQ(server.ServeStateless(push_, client).status.code(), StatusCode::kPermissionDenied);

  options_.authorize = [](const Request&) { return absl::OkStatus(); };
  Succeeds("work", {"push", "host:app", "main"});
}

TEST_F(ProtocolTest, PolicyRefusesOneRefOrAnAtomicPush) {
  options_.push.policy = [](PendingPush& push) -> absl::Status {
    for (const std::string& option : push.push_options()) push.Print("got " + option + "\n");
    for (const PushedRef& ref : push.refs()) {
      REPOTXN_ASSIGN_OR_RETURN(const bool is_fast_forward, push.IsFastForward(ref));
      if (!is_fast_forward) push.Refuse(ref, "protected\n");
    }
    return absl::OkStatus();
  };
  Succeeds("work", {"push", "host:app", "main"});
  const std::string second = git_.Commit("work", "file", "two");
  EXPECT_THAT(Succeeds("work", {"push", "-o", "ci", "host:app", "main"}),
              HasSubstr("remote: got ci"));
  EXPECT_THAT(Fails({"push", "--atomic", "host:app", "+main~:main", "main:a"}),
              HasSubstr("atomic transaction failed"));
  EXPECT_FALSE(result_.committed());
  EXPECT_THAT(Fails({"push", "host:app", "+main~:main", "main:b"}), HasSubstr("(protected)"));
  EXPECT_TRUE(result_.committed());
  EXPECT_EQ(result_.refs.at(0).refusal, "protected");
  EXPECT_EQ(Succeeds("", {"ls-remote", "--heads", "host:app"}),
            StrCat(second, "\trefs/heads/b\n", second, "\trefs/heads/main\n"));
}

TEST_F(ProtocolTest, RefusedFirstPushCreatesNothing) {
  options_.push.before_commit = [](PendingPush& push) {
    push.Refuse(push.refs()[0], "");
    return absl::OkStatus();
  };
  Fails({"push", "host:app", "main", "main:other"});
  options_.push.policy = [](PendingPush&) { return absl::ResourceExhaustedError("over quota"); };
  EXPECT_THAT(Fails({"push", "host:app", "main"}), HasSubstr("(over quota)"));
  EXPECT_EQ(result_.status.code(), StatusCode::kResourceExhausted);
  Fails({"ls-remote", "host:app"});
  EXPECT_EQ(result_.status.code(), StatusCode::kNotFound);
}

TEST_F(ProtocolTest, CallbacksShareThePushTransaction) {
  const txn::KeySpace space = txn::KeySpace::OfStore();
  options_.push.policy = [&](PendingPush& push) {
    EXPECT_TRUE(*push.transaction().ObjectExists(push.repository(), push.refs()[0].new_value));
    if (push.transaction().GetKey(space, "frozen")->has_value()) {
      push.Refuse(push.refs()[0], "frozen");
    } else {
      Change([&](txn::Transaction& rival) { return rival.PutKey(space, "frozen", "yes"); });
    }
    return absl::OkStatus();
  };
  options_.push.before_commit = [&](PendingPush& push) {
    return push.transaction().PutKey(space, "pushed", push.refs()[0].name);
  };
  EXPECT_THAT(Fails({"push", "host:app", "main:a", "main:b"}), HasSubstr("a (frozen)"));
  ASSERT_TRUE(result_.committed());
  EXPECT_EQ(result_.commit->attempts, 2);
  EXPECT_EQ(*(*store_->Begin({}))->GetKey(space, "pushed"), "refs/heads/b");
}

TEST_F(ProtocolTest, PushCommitsOnlyIfTheWholePackArrives) {
  const std::string bytes = PushBytes();
  for (size_t size = 0; size < bytes.size(); ++size) {
    StringStream cut(bytes.substr(0, size));
    const Result result = Serve(push_, cut);
    ASSERT_EQ(result.status.code(), size == 0 ? StatusCode::kOk : StatusCode::kInvalidArgument);
    ASSERT_FALSE(result.committed());
  }
  ScriptedClient gone(bytes);
  gone.on_first_read = [&] {
    gone.on_write = [](absl::string_view) { return absl::UnavailableError("gone"); };
  };
  const Result result = Serve(push_, gone);
  EXPECT_TRUE(result.committed());
  EXPECT_EQ(result.status.code(), StatusCode::kUnavailable);
}

TEST_F(ProtocolTest, PackReaderStopsAtTheTrailer) {
  AddCommits("work", 5);
  for (const std::string& pack : {Pack(), Pack("--delta-base-offset")}) {
    for (const int excess : {0, 1}) {
      ScriptedClient client(pack);
      size_t reads = 0;
      const auto source = [&](absl::Span<char> out) {
        ++reads;
        return client.Read(out);
      };
      PackReader reader(source, ObjectFormat::kSha1, std::ssize(pack) - excess);
      EXPECT_EQ(reader.Discard().ok(), excess == 0);
      EXPECT_EQ(reads, pack.size());
    }
  }
}

TEST_F(ProtocolTest, PushStaysWithTheAdvertisedRepository) {
  Succeeds("work", {"push", "host:app", "main"});
  ScriptedClient client(PushBytes("other"));
  client.on_first_read = [&] {
    Change([&](txn::Transaction& txn) {
      return txn.DeleteRepository(*txn.OpenRepository(push_.path));
    });
  };
  EXPECT_FALSE(Serve(push_, client).committed());
  EXPECT_THAT(client.output(), HasSubstr("ng refs/heads/other the repository was deleted"));
}

TEST_F(ProtocolTest, WaitingClientGetsKeepAlives) {
  std::promise<void> ticked;
  int ticks = 0;
  ScriptedClient client(PushBytes());
  client.on_write = [&](absl::string_view bytes) {
    if (bytes == "0005\1" && ++ticks == 2) ticked.set_value();
    return absl::OkStatus();
  };
  options_.push.keep_alive_interval = absl::Milliseconds(1);
  options_.push.policy = [future = ticked.get_future().share()](PendingPush&) {
    future.wait();
    return absl::OkStatus();
  };
  EXPECT_TRUE(Serve(push_, client).committed());
  EXPECT_THAT(client.output(), EndsWith("ok refs/heads/main\n00000000"));
}

TEST_F(ProtocolTest, FetchSessionSeesOneSnapshot) {
  Succeeds("work", {"push", "host:app", "main"});
  const std::string second = git_.Commit("work", "file", "two");
  ScriptedClient client(Packet("command=ls-refs\n") + "00000000");
  client.on_first_read = [&] { Succeeds("work", {"push", "host:app", "main"}); };
  EXPECT_OK(Serve({.path = fetch_.path, .version = Version::kV2}, client).status);
  EXPECT_THAT(client.output(), HasSubstr(first_));
  EXPECT_THAT(client.output(), Not(HasSubstr(second)));
}

// The client is the system's Git, which need not know the format.
TEST_F(ProtocolTest, ForksBorrowAcrossRefFormatsAndSessionsOutliveMigrations) {
  const testing::CurrentGit current;
  if (!current.ok()) GTEST_SKIP() << testing::CurrentGit::kMissing;
  git_.Must("work", {"tag", "-m", "m", "v1"});
  Succeeds("work", {"push", "host:app", "main", "v1"});
  const auto migrate = [&](RefFormat format) {
    Change([&](txn::Transaction& txn) {
      return txn.SetRefFormat(*txn.OpenRepository(push_.path), format);
    });
    EXPECT_OK(store_->Materialize());
  };
  for (const auto& [from, to] : {std::pair(RefFormat::kFiles, RefFormat::kReftable),
                                 std::pair(RefFormat::kReftable, RefFormat::kFiles)}) {
    const std::string fork(RefFormatName(to));
    txn::ForkOptions options;
    options.ref_format = to;
    Change([&](txn::Transaction& txn) {
      const RepositoryId source = *txn.OpenRepository(push_.path);
      return txn.ForkRepository(source, *txn::RepositoryPath::Parse(fork), options).status();
    });
    AddCommits("work", 2);
    Succeeds("work", {"push", "--atomic", "host:" + fork, "main", "main:brief"});
    Succeeds("work", {"push", "host:" + fork, ":brief"});
    for (const int version : {0, 2}) {
      version_ = version;
      const std::string copy = StrCat(fork, version);
      Succeeds("", {"clone", "--depth=1", "host:" + fork, copy});
      Succeeds(copy, {"fetch", "--unshallow"});
      EXPECT_EQ(Succeeds(copy, {"ls-remote", "--symref", "origin"}),
                git_.Run("work", {"ls-remote", "--symref", "."}).out);
      git_.Must(copy, {"fsck", "--strict"});
    }

    const std::string want = Packet("want " + first_ + "\n");
    for (const Version version : {Version::kV0, Version::kV2}) {
      migrate(from);
      ScriptedClient client(version == Version::kV0 ? StrCat(want, "0000", Packet("done\n"))
                                                    : StrCat(Packet("command=ls-refs\n"), "0000",
                                                             Packet("command=fetch\n"), "0001",
                                                             want, Packet("done\n"), "00000000"));
      client.on_first_read = [&migrate, format = to] { migrate(format); };
      EXPECT_OK(Serve({.path = fetch_.path, .version = version}, client).status);
      EXPECT_THAT(client.output(), ::testing::AllOf(HasSubstr("refs/tags/v1"), HasSubstr("PACK")));
    }
  }
}

// Other clients negotiate without multi_ack, or send more haves in a round than a pipe holds.
TEST_F(ProtocolTest, NegotiationMatchesStockUploadPack) {
  const std::string second = git_.Commit("work", "file", "two");
  Succeeds("work", {"push", "host:app", "main"});
  const std::string unknown = Packet("have " + std::string(40, '1') + "\n");
  const auto acknowledgements = [](const std::string& output) {
    const size_t begin = output.find("\n0000");
    return output.substr(begin, output.find("PACK") + 12 - begin);
  };
  for (const char* mode : {"", " multi_ack", " multi_ack_detailed"}) {
    std::string input =
        StrCat(Packet(StrCat("want ", second, mode, "\n")), "0000", unknown, "0000");
    for (int i = 0; i < 3000; ++i) input += Packet("have " + first_ + "\n");
    absl::StrAppend(&input, "0000", unknown, "0000", Packet("done\n"));
    std::ofstream(git_.Tree("input")) << input;
    StringStream client(input);
    EXPECT_OK(Serve(fetch_, client).status);
    EXPECT_TRUE(acknowledgements(client.output()) ==
                acknowledgements(Shell("work", "git upload-pack . <../input")))
        << mode;
  }
}

TEST_F(ProtocolTest, BadFetchEndsWithAnError) {
  Succeeds("work", {"push", "host:app", "main"});
  options_.fetch.request_bytes_max = 100;
  const std::string want = Packet("want " + first_ + "\n");
  for (const Version version : {Version::kV0, Version::kV2}) {
    for (const std::string& input :
         Arguments{"zzzz", "0009d", "0002", want, want + "0000",
                   StrCat(want, want, "00000009done\n"), Packet("deepen x") + "0000"}) {
      StringStream client(input);
      EXPECT_FALSE(Serve({.path = fetch_.path, .version = version}, client).status.ok()) << input;
      EXPECT_THAT(client.output(), HasSubstr("ERR "));
    }
  }
  StringStream client(Packet("want " + std::string(40, '1')) + "00000009done\n");
  EXPECT_EQ(Serve(fetch_, client).status.code(), StatusCode::kUnknown);
  EXPECT_THAT(client.output(), HasSubstr("not our ref"));
  EXPECT_EQ(Serve({.path = fetch_.path, .deadline = absl::UnixEpoch()}, client).status.code(),
            StatusCode::kDeadlineExceeded);
}

TEST_F(ProtocolTest, StatelessCallsLeaveEarlyErrorsToTheCaller) {
  Server server(store_.get(), options_);
  StringStream advertisement;
  const Result missing = server.Advertise(fetch_, advertisement);
  EXPECT_EQ(missing.status.code(), StatusCode::kNotFound);
  EXPECT_FALSE(missing.responded);
  EXPECT_EQ(server.Advertise({}, advertisement).status.code(), StatusCode::kInvalidArgument);

  StringStream push(PushBytes());
  EXPECT_TRUE(server.ServeStateless(push_, push).committed());
  EXPECT_TRUE(
      server.Advertise({Service::kReceivePack, push_.path, Version::kV1}, advertisement).responded);
  EXPECT_THAT(advertisement.output(),
              StartsWith("001f# service=git-receive-pack\n0000000eversion 1\n"));
}

TEST(ProtocolRequestTest, ParsesTheSshCommandsOfStockGit) {
  const testing::GitClient git;
  for (const char* url : {"host:~ann/app.git", "ssh://host/~ann/app", "host:/~ann/app.git/"}) {
    git.Run("", {"-c", "ssh.variant=simple", "-c",
                 "core.sshCommand=f() { printf %s \"$2\" >command; }; f", "ls-remote", url});
    ASSERT_OK_AND_ASSIGN(
        const Request request,
        ParseSshCommand(git.RunProgram("", {"cat", "command"}).out, "version=1:x:version=2"));
    EXPECT_EQ(request.path.text(), "~ann/app");
    EXPECT_EQ(request.version, Version::kV2);
  }
  EXPECT_EQ(ParseSshCommand("git receive-pack app")->service, Service::kReceivePack);
  for (const char* command :
       {"", "git-upload-pack", "git-upload-pack '", "git-upload-pack ''", "git-upload-pack 'a' 'b'",
        "git-upload-pack '../a'", "git-upload-pack --help", "git-upload-archive 'a'"}) {
    EXPECT_EQ(ParseSshCommand(command).status().code(), StatusCode::kInvalidArgument) << command;
  }
}

TEST(ProtocolRequestTest, ReadsARelayedRequest) {
  for (const Service service : {Service::kUploadPack, Service::kReceivePack}) {
    for (const Version version : {Version::kV0, Version::kV1, Version::kV2}) {
      StringStream stream(
          EncodeGitRequest({service, *txn::RepositoryPath::Parse("team/app"), version}));
      ASSERT_OK_AND_ASSIGN(const Request request, ReadGitRequest(stream));
      EXPECT_EQ(request.service, service);
      EXPECT_EQ(request.path.text(), "team/app");
      EXPECT_EQ(request.version, version);
    }
  }
}

TEST(DescriptorStreamTest, FailsWhenThePeerIsIdleOrGone) {
  int sockets[2];
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets), 0);
  storage::Pipe channels[] = {
      *storage::MakePipe(),
      {storage::OwnedDescriptor(sockets[0]), storage::OwnedDescriptor(sockets[1])}};
  for (storage::Pipe& channel : channels) {
    DescriptorStream stream(channel.reader.get(), channel.writer.get(), absl::ZeroDuration());
    std::string buffer(16, '\0');
    EXPECT_EQ(stream.Read(absl::MakeSpan(buffer)).status().code(), StatusCode::kDeadlineExceeded);
    EXPECT_OK(stream.Write("abc"));
    EXPECT_EQ(*stream.Read(absl::MakeSpan(buffer)), 3u);
    EXPECT_EQ(stream.Write(std::string(16 << 20, 'x')).code(), StatusCode::kDeadlineExceeded);
    channel.reader.Reset();
    EXPECT_EQ(stream.Write("x").code(), StatusCode::kUnavailable);
  }
}

}  // namespace
}  // namespace repotxn::protocol
