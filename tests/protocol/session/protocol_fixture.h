// A store, a work tree with one commit, and stock Git as the client of a protocol::Server.
#ifndef REPOTXN_TESTS_PROTOCOL_SESSION_PROTOCOL_FIXTURE_H_
#define REPOTXN_TESTS_PROTOCOL_SESSION_PROTOCOL_FIXTURE_H_

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <functional>
#include <random>
#include <string>
#include <thread>
#include <vector>

#include "gmock/gmock.h"
#include "protocol/server.h"
#include "protocol/wire/pkt_line.h"
#include "tests/daemon/git_client.h"
#include "tests/support/status_matchers.h"

namespace repotxn::protocol {

using Arguments = std::vector<std::string>;

inline std::string Packet(absl::string_view payload) {
  std::string packet;
  AppendPkt(payload, &packet);
  return packet;
}

// NOLINTNEXTLINE(cert-msc32-c,cert-msc51-cpp): the noise must be the same in every run.
class ProtocolTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_OK_AND_ASSIGN(store_, txn::Store::Open(git_.Tree("store"), {.create_if_missing = true,
                                                                       .segment_bytes = 1 << 20,
                                                                       .reserve_bytes = 0}));
    options_.push.create_on_push = true;
    options_.push.allows_anonymous = true;
    git_.Init("work",
              {absl::StrCat("--object-format=", ObjectFormatName(options_.push.create_format))});
    first_ = git_.Commit("work", "file", "one");
  }

  // Runs Git with "host:" leading to a git:// server, and keeps the last session's result.
  testing::GitOutcome Git(const std::string& tree, Arguments arguments) {
    const storage::OwnedDescriptor listener(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    sockaddr_in address = {AF_INET, 0, {htonl(INADDR_LOOPBACK)}, {}};
    auto* name = reinterpret_cast<sockaddr*>(&address);
    socklen_t size = sizeof(address);
    const int on = 1;
    EXPECT_EQ(setsockopt(listener.get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)), 0);
    EXPECT_EQ(bind(listener.get(), name, size), 0);
    EXPECT_EQ(listen(listener.get(), 4), 0);
    EXPECT_EQ(getsockname(listener.get(), name, &size), 0);
    const std::jthread acceptor([&] {
      while (true) {
        const storage::OwnedDescriptor client(
            accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC));
        if (!client.is_open()) return;
        DescriptorStream stream(client.get(), client.get(), absl::Minutes(1));
        ASSERT_OK_AND_ASSIGN(Request request, ReadGitRequest(stream));
        request.actor = "ann";
        if (complete_request_) complete_request_(request);
        result_ = Serve(request, stream);
      }
    });
    arguments.insert(
        arguments.begin(),
        {"-c", absl::StrCat("url.git://127.0.0.1:", ntohs(address.sin_port), "/.insteadOf=host:"),
         "-c", absl::StrCat("protocol.version=", version_)});
    testing::GitOutcome outcome = git_.Run(tree, arguments);
    shutdown(listener.get(), SHUT_RDWR);
    return outcome;
  }
  std::string Succeeds(const std::string& tree, const Arguments& arguments) {
    const testing::GitOutcome outcome = Git(tree, arguments);
    EXPECT_TRUE(outcome.ok()) << absl::StrJoin(arguments, " ") << "\n" << outcome.out;
    EXPECT_OK(result_.status) << absl::StrJoin(arguments, " ");
    return outcome.out;
  }
  std::string Fails(const Arguments& arguments) {
    const testing::GitOutcome outcome = Git("work", arguments);
    EXPECT_FALSE(outcome.ok()) << outcome.out;
    return outcome.out;
  }
  Result Serve(const Request& request, Stream& stream) {
    return Server(store_.get(), options_).Serve(request, stream);
  }

  std::string Shell(const std::string& tree, const std::string& script) {
    const testing::GitOutcome outcome = git_.RunProgram(tree, {"sh", "-c", script});
    EXPECT_TRUE(outcome.ok()) << outcome.out;
    return outcome.out;
  }
  // Adds commits to main whose files are similar enough to become deltas.
  void AddCommits(const std::string& tree, int count) {
    std::string script = "reset refs/heads/main\nfrom refs/heads/main^0\n";
    for (int i = 0; i < count; ++i, ++time_) {
      absl::StrAppend(&script, "commit refs/heads/main\ncommitter A <a@example.com> ", time_,
                      " +0000\ndata 0\nM 644 inline file\ndata <<END\n", std::string(300, 'x'),
                      time_, "\nEND\n");
    }
    std::ofstream(git_.Tree("script")) << script;
    Shell(tree, "git fast-import --quiet <../script");
  }
  // Too large for the socket buffers and for indexing without a child.
  void CommitLargeFile() {
    git_.Must("work", {"config", "core.compression", "0"});
    git_.Commit("work", "large", std::string(8 << 20, 'x'));
  }
  std::string Head(const std::string& tree) { return git_.Must(tree, {"rev-parse", "main"}); }
  std::string Pack(const std::string& flags = "") {
    return Shell("work", "echo main | git pack-objects -q --revs --stdout " + flags);
  }
  std::string PushBytes(const std::string& branch = "main") {
    return Packet(absl::StrCat(std::string(40, '0'), " ", Head("work"), " refs/heads/", branch,
                               std::string(1, '\0'), "report-status side-band-64k")) +
           "0000" + Pack();
  }
  void Change(absl::FunctionRef<absl::Status(txn::Transaction&)> body) {
    EXPECT_OK(store_->Run({}, body).status);
  }

  // Calls `body` with the repository "app".
  void ChangeApp(absl::FunctionRef<absl::Status(txn::Transaction&, const RepositoryId&)> body) {
    Change(
        [&](txn::Transaction& txn) { return body(txn, txn.OpenRepository(push_.path).value()); });
  }
  void Configure(const std::string& lines) {
    ChangeApp([&](txn::Transaction& txn, const RepositoryId& id) {
      return txn.PutFile(id, "config", {txn.ReadFile(id, "config")->content + lines});
    });
  }
  void PutHook(const std::string& name, const std::string& script) {
    ChangeApp([&](txn::Transaction& txn, const RepositoryId& id) {
      return txn.PutFile(id, "hooks/" + name, {"#!/bin/sh\n" + script + "\n", 0755});
    });
  }
  void ForkApp(const std::string& path, const txn::ForkOptions& options = {}) {
    ChangeApp([&](txn::Transaction& txn, const RepositoryId& id) {
      return txn.ForkRepository(id, *txn::RepositoryPath::Parse(path), options).status();
    });
  }
  // Commits a new file that does not compress.
  std::string CommitNoise(size_t bytes) {
    std::string noise(bytes, ' ');
    for (char& c : noise) c = static_cast<char>(noise_());
    return git_.Commit("work", absl::StrCat("noise", ++time_), noise);
  }

  const Request push_ = *ParseSshCommand("git-receive-pack 'app'");
  const Request fetch_ = *ParseSshCommand("git-upload-pack 'app'");
  testing::GitClient git_;
  std::unique_ptr<txn::Store> store_;
  ServerOptions options_;
  // Adds to the request of each session of Git().
  std::function<void(Request&)> complete_request_;
  int version_ = 2;
  int64_t time_ = 4'000'000'000;
  std::mt19937 noise_;
  std::string first_;
  Result result_;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_TESTS_PROTOCOL_SESSION_PROTOCOL_FIXTURE_H_
