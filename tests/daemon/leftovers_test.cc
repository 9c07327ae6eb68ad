// Repeats every kind of request, and checks that the server keeps nothing of them.
#include <filesystem>
#include <fstream>
#include <functional>
#include <future>
#include <map>
#include <random>
#include <string>
#include <vector>

#include "absl/strings/str_replace.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "nlohmann/json.hpp"
#include "tests/daemon/route_cases.h"
#include "tests/daemon/served_store.h"
#include "tests/runner/labels.h"
#include "tests/support/etcd_cluster.h"
#include "txn/activity.h"
#include "txn/git_operations.h"
#include "txn/staging/active_transaction.h"
#include "txn/stored_objects.h"

REPOTXN_LABEL("*", kSlow | kNoSanitizer);

namespace repotxn::daemon {
namespace leftovers_test {

namespace fs = std::filesystem;
using Counts = std::map<std::string, size_t>;

constexpr const char* kToken = "root-0123456789abcdef";

bool Eventually(const std::function<bool()>& holds) {
  for (const absl::Time end = absl::Now() + absl::Seconds(60); !holds();) {
    if (absl::Now() > end) return false;
    absl::SleepFor(absl::Milliseconds(2));
  }
  return true;
}

size_t EntriesOf(const std::string& directory) {
  return static_cast<size_t>(std::distance(fs::directory_iterator(directory), {}));
}

// The parameter says whether the server is the only node of a cluster.
class LeftoversTest : public testing::ServedStore, public ::testing::WithParamInterface<bool> {
 protected:
  void SetUp() override {
    options_.token_file = store_.path() + "/tokens";
    std::ofstream(options_.token_file) << kToken << " root admin\n";
    options_.backup_directory = store_.path() + "/backups";
    // An advertisement keeps its snapshot for this long, as the manual says.
    options_.fetch.pin_duration = absl::Milliseconds(1);
    if (GetParam()) ConfigureNode();
    if (IsSkipped() || HasFatalFailure()) return;
    ASSERT_NO_FATAL_FAILURE(Serve());
    ASSERT_TRUE(Eventually([&] { return Status(Send("GET /readyz")) == 200; }));
    Must(R"(POST /api/housekeeping {"paused":true})");
    id_ = *RepositoryId::FromHex(Must(R"(POST /api/repositories {"path":"r"})").value("id", ""));
    const auto transaction = store().Begin({}).value();
    const txn::ActiveTransaction& active = txn::ActiveTransaction::Of(*transaction);
    registry_ = active.committed().registry();
    live_ = active.outcomes().live();
  }

  void ConfigureNode() {
    auto etcd = testing::EtcdCluster::Start({});
    if (absl::IsNotFound(etcd.status())) GTEST_SKIP() << "etcd is not installed";
    ASSERT_OK(etcd);
    etcd_ = *std::move(etcd);
    const nlohmann::json addresses = {
        {"peer", absl::StrCat("127.0.0.1:", etcd_->ClaimPort())},
        {"url", absl::StrCat("http://127.0.0.1:", etcd_->ClaimPort())}};
    options_.cluster_file = store_.path() + "/node.json";
    std::ofstream(options_.cluster_file)
        << nlohmann::json{{"store", std::string(32, 'a')},
                          {"node", "a"},
                          {"nodes", {{"a", addresses}}},
                          {"etcd", {{"endpoints", etcd_->endpoints()}}},
                          {"lease", "1m"}};
  }

  txn::Store& store() { return *server_->store(); }
  static int Status(const std::string& answer) { return testing::StatusOfAnswer(answer); }
  std::string Send(const std::string& request, const std::string& token = kToken) {
    return testing::RawExchange(port(), RequestBytes(request, token));
  }
  nlohmann::json Must(const std::string& request) {
    const std::string answer = Send(request);
    EXPECT_LT(Status(answer), 300) << request << "\n" << answer;
    return nlohmann::json::parse(answer.substr(answer.find("\r\n\r\n")), nullptr, false);
  }
  // The client leaves in the middle of its request, and then without reading the answer.
  void Abandon(const std::string& bytes) {
    for (const size_t size : {bytes.size() / 2, bytes.size() - 1, bytes.size()})
      testing::RawConnection(port()).Send(bytes.substr(0, size));
  }

  Counts Tables() {
    const txn::StoreMetrics metrics = store().Metrics();
    const auto size = [](int64_t count) { return static_cast<size_t>(count); };
    return {{"snapshots and holds", registry_->size()},
            {"unsettled ids", live_->unsettled_count()},
            {"snapshot directories", size(metrics.snapshots_live)},
            {"commits", size(metrics.commits_waiting + metrics.commits_in_flight)},
            {"writers in line", size(metrics.writers_in_line)},
            {"staged", StagingEntries()}};
  }
  void ExpectEmptyTables() {
    Counts left;
    const auto is_empty = [&] {
      left = Tables();
      std::erase_if(left, [](const auto& table) { return table.second == 0; });
      return left.empty();
    };
    EXPECT_TRUE(Eventually(is_empty)) << ::testing::PrintToString(left);
  }

  // Open packs are a cache, and the log and the metadata grow. A file that is deleted does count,
  // unless it is a cached response.
  size_t Descriptors() {
    size_t count = 0;
    for (const fs::directory_entry& entry : fs::directory_iterator("/proc/self/fd")) {
      std::error_code closed;
      const std::string target = fs::read_symlink(entry, closed);
      const auto is_in = [&](const char* name) {
        return target.starts_with(options_.store + name);
      };
      const bool is_kept = (is_in("/repositories/") || is_in("/meta/") || is_in("/log/")) &&
                           !target.ends_with("(deleted)");
      if (!closed && !is_kept && !(is_in("/snapshots/") && target.find("/#") != std::string::npos))
        ++count;
    }
    return count;
  }

  // Pools of threads grow until they meet the demand. What leaks grows in every round.
  void Repeat(const std::function<void()>& round) {
    Counts last;
    for (int i = 0; i < 6 && !HasFailure(); ++i) {
      round();
      ExpectEmptyTables();
      ASSERT_OK(store().Checkpoint());
      const Counts now = {{"descriptors", Descriptors()},
                          {"threads", EntriesOf("/proc/self/task")}};
      const auto has_grown = [&](const auto& count) { return count.second > last[count.first]; };
      if (std::ranges::none_of(now, has_grown)) return;
      last = now;
    }
    ADD_FAILURE() << "still growing: " << ::testing::PrintToString(last);
  }

  // Returns the request, for a repository of its own.
  std::string Prepare(const RouteCase& test) {
    const std::string group = absl::StrCat("g", ++groups_);
    const std::string create = R"(POST /api/repositories {"path":")" + group + "/a\"}";
    const std::string id = test.limit == Limit::kInside ? Must(create).value("id", "") : "";
    if (!test.setup.empty()) Must(absl::StrReplaceAll(test.setup, {{"$", group}}));
    return absl::StrReplaceAll(test.request, {{"$", group}, {"%", id}});
  }

  std::string Remote() const {
    return absl::StrReplaceAll(Url("r"), {{"://", absl::StrCat("://root:", kToken, "@")}});
  }
  bool Push(std::vector<std::string> words) {
    words.insert(words.begin(), {"push", "-q", Remote()});
    return git_.Run("work", words).ok();
  }
  // A commit that Git cannot compress.
  std::string CommitNoise(size_t bytes) {
    std::string noise(bytes, '\0');
    for (char& byte : noise) byte = static_cast<char>(random_());
    return git_.Commit("work", "noise", noise);
  }
  void SetHook(const std::string& script) {
    Must("PUT /api/repositories/r/-/files/hooks/pre-receive " +
         nlohmann::json{{"content", "#!/bin/sh\n" + script}, {"mode", "755"}}.dump());
  }

  std::unique_ptr<testing::EtcdCluster> etcd_;
  RepositoryId id_;
  txn::SnapshotRegistry* registry_ = nullptr;
  txn::LiveTransactions* live_ = nullptr;
  int groups_ = 0;
  std::mt19937 random_{1};  // NOLINT(cert-msc32-c,cert-msc51-cpp)
};

TEST_P(LeftoversTest, OfEveryRoute) {
  Repeat([this] {
    for (const RouteCase& test : RouteCases()) {
      SCOPED_TRACE(test.request);
      const size_t fenced = live_->fenced_count();
      std::string request = Prepare(test);
      EXPECT_NE(Status(Send(request, "wrong")), 0);
      const int status = Status(Send(request));
      // The cases are those of a server without backups or a cluster.
      if (!test.route.starts_with("backups") && !test.route.starts_with("cluster")) {
        EXPECT_EQ(status, test.status);
      }
      // Most writes are now refused.
      EXPECT_NE(Status(Send(request)), 0);
      ExpectEmptyTables();
      EXPECT_EQ(live_->fenced_count(), fenced);

      request = Prepare(test);
      Abandon(RequestBytes(request, kToken));
      Send("GET /healthz");
      ExpectEmptyTables();
      if (HasFailure()) return;
    }
  });
  EXPECT_EQ(live_->fenced_count(), 0U);
}

TEST_P(LeftoversTest, OfPushesAndFetches) {
  git_.Init("work");
  size_t aborted = 0;
  Repeat([&] {
    const std::string large = CommitNoise(5 << 20);
    EXPECT_TRUE(Push({"main"}));
    const std::string tip = CommitNoise(100);
    EXPECT_TRUE(Push({"--atomic", "main", "main:side", "main:refs/tags/v"}));
    EXPECT_TRUE(Push({"--force", "main~:side"}));
    EXPECT_TRUE(Push({":side", ":refs/tags/v"}));
    EXPECT_FALSE(Push({"main:refs/heads/main/below"}));

    for (const char* version : {"protocol.version=0", "protocol.version=2"}) {
      for (const char* kind : {"--no-tags", "--depth=1", "--filter=blob:none"}) {
        git_.Must("", {"-c", version, "clone", "-q", "--bare", kind, Remote(), "clone"});
        git_.Must("clone", {"-c", version, "fetch", "-q", "--deepen=1", "origin", "main"});
        EXPECT_FALSE(
            git_.Run("clone", {"-c", version, "fetch", "origin", std::string(40, '1')}).ok());
        fs::remove_all(git_.Tree("clone"));
      }
    }
    const auto packet = [](const std::string& line) {
      return absl::StrCat(absl::Hex(line.size() + 4, absl::kZeroPad4), line);
    };
    const std::string content = "GET /api/repositories/r/-/";
    for (const std::string& download :
         {"POST /r.git/git-upload-pack " + packet("want " + tip) + "0000" + packet("done"),
          absl::StrCat(content, "raw?path=noise&rev=", large),
          absl::StrCat(content, "archive?rev=", large), content + "export"}) {
      EXPECT_EQ(Status(Send(download)), 200) << download;
      Abandon(RequestBytes(download, kToken));
      testing::RawConnection reader(port());
      reader.Send(RequestBytes(download, kToken));
      reader.Read("\r\n\r\n");
    }
    ExpectEmptyTables();
    EXPECT_EQ(live_->fenced_count(), aborted);

    CommitNoise(100);
    const std::string command = absl::StrCat(std::string(40, '0'), " ", tip, " refs/heads/cut");
    const std::string cut_pack = "POST /r.git/git-receive-pack " + packet(command) + "0000PACK";
    EXPECT_NE(Status(Send(cut_pack)), 0);
    Abandon(RequestBytes(cut_pack, kToken));
    SetHook("exit 1");
    EXPECT_FALSE(Push({"main"}));
    ExpectEmptyTables();

    SetHook("sleep 600");
    auto push = std::async(std::launch::async, [&] { return Push({"main"}); });
    EXPECT_TRUE(Eventually([&] {
      for (const txn::OpenTransaction& open : store().activity()->OpenTransactions()) {
        if (open.state == "running hooks") return store().activity()->Abort(open.id, "").ok();
      }
      return false;
    }));
    ++aborted;
    EXPECT_FALSE(push.get());
    SetHook("exit 0");
  });
  // Only the id of an aborted write is kept, so that nothing commits under it.
  EXPECT_EQ(live_->fenced_count(), aborted);
}

TEST_P(LeftoversTest, OfTransactions) {
  int written = 0;
  const auto use = [&](txn::Transaction& t) {
    txn::StoredObjects* const objects = txn::StoredObjects::Of(t, id_).value();
    EXPECT_OK(objects->Lookup());
    EXPECT_OK(txn::RunGit(t, id_, {"for-each-ref"}));
    EXPECT_OK(t.GetKey(txn::KeySpace::OfStore(), "k"));
    REPOTXN_RETURN_IF_ERROR(objects->WriteBlob(absl::StrCat(++written)).status());
    return t.PutKey(txn::KeySpace::OfStore(), "k", absl::StrCat(written));
  };
  const auto begin = [&](const txn::BeginOptions& options) {
    auto transaction = store().Begin(options).value();
    EXPECT_EQ(use(*transaction).ok(), options.access == txn::Access::kReadWrite);
    return transaction;
  };
  size_t cancelled = 0;
  Repeat([&] {
    for (const txn::Access access : {txn::Access::kReadOnly, txn::Access::kReadWrite}) {
      const bool writes = access == txn::Access::kReadWrite;
      txn::BeginOptions options;
      options.access = access;
      EXPECT_OK(begin(options)->Commit().status);
      begin(options)->Abort();
      begin(options);

      const auto loser = begin(options);
      EXPECT_OK(store().Run({}, use).status);
      EXPECT_EQ(absl::IsAborted(loser->Commit().status), writes);

      std::promise<void> done;
      begin(options)->CommitAsync([&](const txn::CommitResult&) { done.set_value(); });
      done.get_future().wait();

      EXPECT_FALSE(store()
                       .Run({options},
                            [&](txn::Transaction& t) {
                              use(t).IgnoreError();
                              return absl::FailedPreconditionError("refused");
                            })
                       .committed());

      // Its handle and its lookup outlive the check.
      const auto hung = begin(options);
      const auto lookup = txn::StoredObjects::Of(*hung, id_).value()->Lookup();
      EXPECT_OK(store().activity()->Cancel(hung->id()));
      cancelled += writes ? 1 : 0;
      EXPECT_TRUE(Eventually([&] { return registry_->size() == 0; }));

      storage::CancellationSource source;
      options.cancellation = source.get_token();
      const auto stopped = begin(options);
      source.request_stop();
      stopped->Commit();
    }
  });
  EXPECT_EQ(live_->fenced_count(), cancelled);
}

INSTANTIATE_TEST_SUITE_P(InCluster, LeftoversTest, ::testing::Bool());

}  // namespace leftovers_test
}  // namespace repotxn::daemon
