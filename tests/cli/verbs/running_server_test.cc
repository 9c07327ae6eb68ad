// Verification, consumers and retention settings on a running server, and offline commands after
// it.
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/synchronization/notification.h"
#include "absl/time/clock.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/admin/base/retention_record.h"
#include "server/cli/base/session.h"
#include "server/cli/verbs/commands.h"
#include "server/daemon/http/http_server.h"
#include "server/daemon/options/server_options.h"
#include "storage/random.h"
#include "tests/daemon/served_store.h"
#include "tests/support/scripted_clock.h"

namespace repotxn::cli {
namespace running_server_test {

using ::testing::HasSubstr;

class RunningServerTest : public testing::ServedStore {
 protected:
  // Runs on the server if there is one, and otherwise on its store.
  std::string Run(const std::string& line, ExitCode expected = ExitCode::kOk) const {
    std::vector<std::string> words = absl::StrSplit(line, ' ');
    words.push_back(server_ != nullptr ? "--server=" + server_->url()
                                       : "--store=" + options_.store);
    std::ostringstream out;
    EXPECT_EQ(Main(words, out, out), expected) << line << "\n" << out.str();
    return out.str();
  }
  void StopServer() {
    ASSERT_OK(server_->Stop());
    server_.reset();
  }
};

TEST_F(RunningServerTest, VerifyFindsWhatItFindsOffline) {
  Serve();
  Run("repo create a");
  EXPECT_THAT(Run("verify"), HasSubstr("everything is fine"));
  Run("verify none", ExitCode::kRefused);
  std::ofstream(RepositoryDirectory() + "/config.lock") << "x";
  const std::string online = Run("verify a", ExitCode::kFoundWrong);
  const std::string finding = online.substr(0, online.find('\n'));
  EXPECT_THAT(finding, HasSubstr("config.lock"));
  StopServer();
  EXPECT_THAT(Run("verify a", ExitCode::kFoundWrong), HasSubstr(finding));
}

TEST_F(RunningServerTest, AStuckWebhookGoesOnWithNewEventsAfterADrop) {
  absl::Notification refused;
  absl::Notification delivered;
  const auto receive = [&](const daemon::HttpRequest&, const daemon::BodyReader& body,
                           daemon::ResponseWriter& out) {
    const bool is_new =
        absl::StrContains(daemon::ReadText(body, 1 << 20).value_or(""), "heads/new");
    absl::Notification& seen = is_new ? delivered : refused;
    if (!seen.HasBeenNotified()) seen.Notify();
    out.Reply(is_new ? 200 : 500, "text/plain", "");
  };
  ASSERT_OK_AND_ASSIGN(const auto receiver, daemon::HttpServer::Start({}, receive));
  options_.webhook = absl::StrCat("http://127.0.0.1:", receiver->port(), "/");
  Serve();
  Run("repo create a");
  Run("head set a refs/heads/old");
  ASSERT_TRUE(refused.WaitForNotificationWithTimeout(absl::Seconds(30)));
  EXPECT_THAT(Run("consumers list"), HasSubstr("webhook  acknowledged LSN "));
  EXPECT_EQ(Run("consumers drop webhook"), "removed consumer webhook\n");
  Run("head set a refs/heads/new");
  EXPECT_TRUE(delivered.WaitForNotificationWithTimeout(absl::Seconds(30)));
  Run("consumers drop other", ExitCode::kRefused);
  StopServer();
}

TEST_F(RunningServerTest, StatusShowsAPause) {
  Serve();
  Run("repo create a");
  EXPECT_THAT(Run("housekeeping status"), ::testing::Not(HasSubstr("paused")));
  Run("housekeeping pause");
  EXPECT_THAT(Run("housekeeping status"), HasSubstr("is paused"));
  EXPECT_THAT(Run("housekeeping status a"), HasSubstr("is paused"));
}

TEST_F(RunningServerTest, OfflineCommandsFollowTheLastServer) {
  constexpr absl::Duration kDay = absl::Hours(24);
  options_.store_options.unreachable_grace = 90 * kDay;
  options_.store_options.outcome_retention = 7 * kDay;
  Serve();
  StopServer();
  EXPECT_EQ(admin::ReadRecordedRetention(options_.store).unreachable_grace, 90 * kDay);
  EXPECT_EQ(admin::ReadRecordedRetention(options_.store).ref_history_objects_kept, 90 * kDay);
  const std::string ask =
      "outcome --request r --issued-at " +
      absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", absl::Now() - 3 * kDay, absl::UTCTimeZone());
  EXPECT_THAT(Run(ask), HasSubstr("not committed"));
  Run("verify");
  options_.store_options = {};
  Serve();
  StopServer();
  EXPECT_EQ(admin::ReadRecordedRetention(options_.store).unreachable_grace, 14 * kDay);
  EXPECT_EQ(admin::ReadRecordedRetention(options_.store).outcome_retention, kDay);
}

TEST_F(RunningServerTest, VerifyAndRebuildKeepTheServersRetention) {
  constexpr absl::Duration kDay = absl::Hours(24);
  options_.store_options.unreachable_grace = 90 * kDay;
  options_.store_options.outcome_retention = 7 * kDay;
  Serve();
  StopServer();
  {
    const auto fs = OpenRoot(options_.store).value();
    testing::ScriptedClock clock(absl::Now() - 3 * kDay);
    txn::StoreOptions options;
    options.background_thread = false;
    const auto store =
        txn::Store::Open({fs.get(), &clock, storage::SystemRandom()}, options).value();
    txn::RunOptions run;
    run.begin.request_id = "old";
    ASSERT_OK(store->Run(run, [](txn::Transaction&) { return absl::OkStatus(); }).status);
    ASSERT_OK(store->Close());
  }
  const std::string ask =
      "outcome --request old --issued-at " +
      absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", absl::Now() - 4 * kDay, absl::UTCTimeZone());
  const std::string before = Run(ask);
  EXPECT_THAT(before, ::testing::Not(HasSubstr("not committed")));
  Run("verify");
  EXPECT_EQ(Run(ask), before);

  ASSERT_TRUE(std::filesystem::remove(options_.store + "/meta/CURRENT"));
  Run("rebuild-catalogue");
  EXPECT_EQ(admin::ReadRecordedRetention(options_.store).unreachable_grace, 90 * kDay);
}

TEST_F(RunningServerTest, TheHoldOfTheArchiveCannotBeDropped) {
  options_.backup_directory = options_.store + "-backups";
  options_.archive_log = true;
  Serve();
  Run("repo create a");
  Run("backup create");
  EXPECT_THAT(Run("consumers drop @archive", ExitCode::kRefused), HasSubstr("no such consumer"));
}

TEST_F(RunningServerTest, OfflineBackgroundWorkPurgesNothing) {
  Serve();
  Run("repo create a");
  Run("repo delete a");
  StopServer();
  const auto deleted_after_a_year = [&](txn::StoreOptions options) {
    const auto fs = OpenRoot(options_.store).value();
    testing::ScriptedClock clock(absl::Now() + absl::Hours(365 * 24));
    options.background_thread = false;
    const auto store =
        txn::Store::Open({fs.get(), &clock, storage::SystemRandom()}, options).value();
    EXPECT_OK(store->RunBackgroundWork());
    const size_t count = store->ListDeletedRepositories().value().size();
    EXPECT_OK(store->Close());
    return count;
  };
  EXPECT_EQ(deleted_after_a_year(OpenOptions()), 1U);
  EXPECT_EQ(deleted_after_a_year({}), 0U);
}

absl::StatusOr<txn::StoreOptions> StoreOptionsFrom(const std::string& file) {
  const auto line = daemon::ParseCommandLine({"serve", "--store=s", "--listen=h:1", "--config=c"},
                                             [&](const std::string&) { return file; });
  if (!line.ok()) return line.status();
  return line->options.store_options;
}

TEST(HousekeepingOptionsTest, ReachTheStore) {
  ASSERT_OK_AND_ASSIGN(
      const txn::StoreOptions options,
      StoreOptionsFrom("housekeeping-interval = off\nhousekeeping-concurrency = 4\n"
                       "repack-interval = 1w\nindexes-interval = 7200\nunreachable-grace = 90d\n"
                       "undelete-retention = 1y\noutcome-retention = 2 months\n"
                       "ref-history-retention = forever\nref-history-objects = 3d\n"
                       "max-consumer-bytes = 8G\n"));
  std::vector<int64_t> hours;
  for (const absl::Duration time :
       {options.housekeeping_interval, options.repack_interval, options.indexes_interval,
        options.unreachable_grace, options.undelete_retention, options.outcome_retention,
        options.ref_history_retention, options.ref_history_objects_kept.value()}) {
    hours.push_back(absl::ToInt64Hours(time));
  }
  EXPECT_THAT(hours, ::testing::ElementsAre(0, 168, 2, 2160, 8760, 1440, 438'000, 72));
  EXPECT_EQ(options.housekeeping_concurrency, 4);
  EXPECT_EQ(options.consumer_bytes_max, int64_t{8} << 30);
}

TEST(HousekeepingOptionsTest, RefuseTimesThatCouldLoseData) {
  for (const char* const line :
       {"unreachable-grace = 14", "unreachable-grace = off", "undelete-retention = 6M",
        "undelete-retention = 51y", "outcome-retention = 0", "ref-history-objects = -1d"}) {
    EXPECT_THAT(std::string(StoreOptionsFrom(line).status().message()), HasSubstr("expected"))
        << line;
  }
}

}  // namespace running_server_test
}  // namespace repotxn::cli
