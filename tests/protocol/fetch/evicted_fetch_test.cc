#include <atomic>
#include <memory>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "services/bucket_cache.h"
#include "tests/protocol/session/protocol_fixture.h"
#include "tests/support/memory_bucket.h"
#include "tests/support/notification.h"

namespace repotxn::protocol {
namespace {

using ::testing::HasSubstr;

class EvictedFetchTest : public ProtocolTest {
 protected:
  using Call = testing::MemoryBucket::Call;

  void SetUp() override {
    ProtocolTest::SetUp();
    store_.reset();
    ASSERT_OK_AND_ASSIGN(
        store_,
        txn::Store::Open(git_.Tree("store"),
                         {.segment_bytes = 1 << 20,
                          .reserve_bytes = 0,
                          .bucket = {.bucket = bucket_, .interval = absl::ZeroDuration()}}));
    Succeeds("work", {"push", "host:app", "main"});
    git_.Must("work", {"tag", "-a", "-m", "one", "annotated"});
    git_.Must("work", {"tag", "light"});
    AddCommits("work", 3);
    Succeeds("work", {"push", "--tags", "host:app", "main"});
    Evict();
  }

  void Evict() {
    ASSERT_OK(store_->cache()->Upload({}));
    ASSERT_OK(store_->cache()->Evict(fetch_.path));
    ASSERT_FALSE(store_->cache()->IsCached(fetch_.path).value());
  }
  void BeginOutage() {
    bucket_->SetHook([](Call, absl::string_view) { return absl::UnavailableError("it is down"); });
  }
  std::string CloneRequest() {
    return Packet("command=fetch\n") + "0001" + Packet("sideband-all") +
           Packet("want " + Head("work") + "\n") + Packet("done\n") + "0000";
  }
  Result Stateless(Request request, Stream& stream) {
    request.version = Version::kV2;
    return Server(store_.get(), options_).ServeStateless(request, stream);
  }

  const std::shared_ptr<testing::MemoryBucket> bucket_ = std::make_shared<testing::MemoryBucket>();
};

TEST_F(EvictedFetchTest, ListingsAndPollsNeedNoBucket) {
  AddCommits("work", 1);
  Succeeds("work", {"push", "host:app", "main"});
  Evict();
  BeginOutage();
  EXPECT_EQ(Succeeds("work", {"ls-remote", "host:app"}), Shell("work", "git ls-remote ."));
  Succeeds("work", {"fetch", "--tags", "host:app"});
  Succeeds("work", {"push", "host:app", ":light"});
  StringStream version0;
  EXPECT_OK(Server(store_.get(), options_).Advertise(fetch_, version0).status);
  EXPECT_THAT(version0.output(), HasSubstr("refs/tags/annotated^{}"));
  EXPECT_EQ(store_->cache()->Status().bucket_errors, 0);
}

TEST_F(EvictedFetchTest, GitClonesDeepensFetchesAndPushesInEachVersion) {
  for (const int version : {2, 0}) {
    version_ = version;
    const std::string copy = absl::StrCat("copy", version);
    Succeeds("work", {"clone", "--depth=1", "host:app", git_.Tree(copy)});
    Evict();
    Succeeds(copy, {"fetch", "--unshallow"});
    Evict();
    AddCommits("work", 2);
    Succeeds("work", {"push", "host:app", "main"});
    Evict();
    Succeeds(copy, {"pull"});
    EXPECT_EQ(Head(copy), Head("work"));
    git_.Must(copy, {"fsck"});
    Evict();
    EXPECT_THAT(Fails({"fetch", "host:app", std::string(40, '1')}),
                HasSubstr(version == 2 ? "not our ref" : "1111"));
    Evict();
  }
}

TEST_F(EvictedFetchTest, AnOutageIsReportedBeforeTheResponseBegins) {
  BeginOutage();
  for (const bool is_push : {false, true}) {
    StringStream stream(is_push ? PushBytes("other") : CloneRequest());
    const Result result = Stateless(is_push ? push_ : fetch_, stream);
    EXPECT_TRUE(absl::IsUnavailable(result.status)) << result.status;
    EXPECT_FALSE(result.responded);
  }
  EXPECT_THAT(Fails({"clone", "host:app", git_.Tree("copy")}), HasSubstr("it is down"));
  EXPECT_THAT(Fails({"push", "host:app", "main:other"}), HasSubstr("it is down"));
}

// The second pack arrives only after the client has been told about the first.
TEST_F(EvictedFetchTest, ShowsProgressWhileTheDownloadRuns) {
  struct WatchedStream final : Stream {
    explicit WatchedStream(std::string input) : inner(std::move(input)) {}
    absl::StatusOr<size_t> Read(absl::Span<char> buffer) override { return inner.Read(buffer); }
    absl::Status Write(absl::string_view bytes) override {
      if (inner.output().empty()) written.Notify();
      return inner.Write(bytes);
    }
    StringStream inner;
    testing::Notification written;
  };
  const auto serve = [&](Request request, Version version, std::string input) {
    WatchedStream stream(std::move(input));
    std::atomic<int> gets{0};
    bucket_->SetHook([&](Call, absl::string_view) {
      if (++gets == 2) stream.written.WaitForNotification();
      return absl::OkStatus();
    });
    request.version = version;
    const Result result = Server(store_.get(), options_).ServeStateless(request, stream);
    bucket_->SetHook(nullptr);
    EXPECT_EQ(result.status.ok(), !absl::StrContains(stream.inner.output(), "not our ref"));
    EXPECT_THAT(stream.inner.output(), HasSubstr("\2Fetching packs from object storage: 100%"));
    Evict();
    return std::string(stream.inner.output());
  };
  const auto old_clone = [&](const std::string& want) {
    const std::string request = Packet("want " + want + " side-band-64k\n") + "0000";
    std::string output = serve(fetch_, Version::kV0, request + Packet("done\n"));
    EXPECT_EQ(output.rfind("0008NAK\n"), 0);
    return output;
  };
  EXPECT_THAT(serve(fetch_, Version::kV2, CloneRequest()), HasSubstr("\1packfile\n"));
  EXPECT_THAT(old_clone(Head("work")), HasSubstr("\1PACK"));
  EXPECT_THAT(old_clone(std::string(40, '1')), HasSubstr("\3upload-pack: not our ref"));
  EXPECT_THAT(serve(push_, Version::kV2, PushBytes("other")), HasSubstr("ok refs/heads/other"));
}

}  // namespace

}  // namespace repotxn::protocol
