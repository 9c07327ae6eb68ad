#include "protocol/fetch/pack_cache.h"

#include <sys/resource.h>

#include <csignal>
#include <limits>
#include <thread>

#include "gtest/gtest.h"
#include "objects/format/pack_file.h"
#include "protocol/fetch/delta_encoder.h"
#include "protocol/fetch/request_memory.h"
#include "tests/runner/labels.h"
#include "tests/support/scripted_clock.h"
#include "tests/support/seeded_random.h"
#include "tests/support/temp_directory.h"

REPOTXN_LABEL("*.ConcurrentReadersGetTheSameBytes", kThreads);

namespace repotxn::protocol {
namespace {

std::string RandomLetters(testing::SeededRandom& random, size_t size, uint64_t letters) {
  std::string text(size, 'a');
  for (char& c : text) c = static_cast<char>('a' + random.Below(letters));
  return text;
}

class CannedOutput final : public FetchOutput {
 public:
  CannedOutput(absl::string_view text, absl::Status end) : text_(text), end_(std::move(end)) {}

  absl::StatusOr<size_t> Read(absl::Span<char> buffer, absl::Time) override {
    if (text_.empty() && !end_.ok()) return end_;
    const size_t size = text_.copy(buffer.data(), buffer.size());
    text_.remove_prefix(size);
    return size;
  }

 private:
  absl::string_view text_;
  const absl::Status end_;
};

// While it exists, writes beyond `bytes` of any file are short or fail, as on a full disk.
class ScopedFileSizeLimit {
 public:
  explicit ScopedFileSizeLimit(rlim_t bytes) {
    EXPECT_EQ(getrlimit(RLIMIT_FSIZE, &old_limit_), 0);
    const rlimit limit = {bytes, old_limit_.rlim_max};
    EXPECT_EQ(setrlimit(RLIMIT_FSIZE, &limit), 0);
  }
  ~ScopedFileSizeLimit() {
    setrlimit(RLIMIT_FSIZE, &old_limit_);
    static_cast<void>(std::signal(SIGXFSZ, old_handler_));
  }

 private:
  rlimit old_limit_ = {};
  const sighandler_t old_handler_ = std::signal(SIGXFSZ, SIG_IGN);
};

class PackCacheTest : public ::testing::Test {
 protected:
  void Open(int64_t bytes_max, int64_t free_bytes_min = 0) {
    cache_.emplace(&clock_, PackCache::Limits{bytes_max, absl::Minutes(1), 8, free_bytes_min});
  }
  std::unique_ptr<FetchOutput> Add(const PackCache::Key& key, const absl::Status& end = {}) {
    return cache_->Add(key, directory_.path(), std::make_unique<CannedOutput>(text_, end));
  }
  // Up to `pieces` pieces, followed by "!" after an error.
  static std::string Read(FetchOutput& output, size_t piece_bytes = 700, int pieces = 1 << 20) {
    std::string text;
    std::string buffer(piece_bytes, '\0');
    while (pieces-- > 0) {
      const auto size = output.Read(absl::MakeSpan(buffer), absl::InfiniteFuture());
      if (!size.ok()) return text + "!";
      if (*size == 0) break;
      text.append(buffer, 0, *size);
    }
    return text;
  }
  bool Has(const PackCache::Key& key) { return cache_->Find(key) != nullptr; }
  FetchMetrics Metrics() {
    FetchMetrics metrics;
    cache_->AddTo(&metrics);
    return metrics;
  }

  testing::SeededRandom random_{1};
  std::string text_ = RandomLetters(random_, 10'000, 26);
  const PackCache::Key a_{"r", "1", "a"}, b_{"r", "1", "b"}, c_{"r", "1", "c"};
  testing::TempDirectory directory_;
  testing::ScriptedClock clock_;
  std::optional<PackCache> cache_;
};

TEST_F(PackCacheTest, FollowersDoNotDependOnTheFirstReader) {
  // With the smaller limit the response outgrows the cache while it is read.
  for (const int64_t limit : {20'000, 6'000}) {
    Open(limit);
    auto first = Add(a_);
    const auto stalled = Add(a_);
    const auto follower = Add(a_);
    EXPECT_EQ(Read(*first, 100, 2), text_.substr(0, 200));
    first.reset();
    const std::string head = Read(*stalled, 150, 1);
    EXPECT_EQ(Read(*follower), text_);
    EXPECT_EQ(head + Read(*stalled, 333), text_);
    EXPECT_EQ(Has(a_), limit == 20'000);
    EXPECT_EQ(Metrics().cache_misses, limit == 20'000 ? 1 : 2);
    EXPECT_LE(Metrics().cache_bytes, limit / 2);
  }
}

TEST_F(PackCacheTest, NotesOnLargeResponsesMakeNoRoomForFiles) {
  cache_.emplace(&clock_, PackCache::Limits{
                              .bytes_max = 6'000, .free_bytes_min = 0, .files_of_process_max = 6});
  for (int i = 0; i < 20; ++i)
    EXPECT_EQ(Read(*Add({"r", "1", "large" + std::to_string(i)})), text_);
  text_ = "small";
  for (int i = 0; i < 20; ++i) EXPECT_EQ(Read(*Add({"r", "1", std::to_string(i)})), text_);
  for (int i = 0; i < 20; ++i) EXPECT_EQ(Has({"r", "1", std::to_string(i)}), i >= 14) << i;
}

TEST_F(PackCacheTest, AStalledReaderOfALargeResponseDelaysNobody) {
  while (text_.size() < 8 << 20) text_ += text_;
  Open(1 << 20);
  const auto stalled = Add(a_);
  const auto follower = Add(a_);
  const auto without_source = cache_->Find(a_);
  const std::string head = Read(*stalled, 100, 1);

  EXPECT_TRUE(Read(*follower, 1 << 16) == text_);
  // It has sent nothing, so its caller can still run Git.
  EXPECT_EQ(Read(*without_source), "!");
  EXPECT_TRUE(head + Read(*stalled, 1 << 16) == text_);
}

TEST_F(PackCacheTest, AFollowerThatHasWaitedTooLongUsesItsOwnSource) {
  cache_.emplace(
      &clock_, PackCache::Limits{
                   .bytes_max = 100'000, .free_bytes_min = 0, .silence_max = absl::ZeroDuration()});
  const auto leader = Add(a_);

  EXPECT_EQ(Read(*Add(a_)), text_);

  EXPECT_EQ(Metrics().cache_misses, 2);
  EXPECT_EQ(Read(*leader), text_);
}

TEST(RequestMemoryTest, LargeRequestsShareOneBound) {
  constexpr size_t kMiB = kUncountedRequestBytes;
  RequestMemory memory(4 * kMiB, 10 * kMiB);
  const absl::Time past = absl::InfinitePast();
  RequestMemory::Share first(&memory, past), second(&memory, past), third(&memory, past);
  EXPECT_TRUE(first.Grow(2 * kMiB).ok() && second.Grow(2 * kMiB).ok());

  EXPECT_TRUE(third.Grow(kMiB).ok());
  EXPECT_TRUE(absl::IsResourceExhausted(third.Grow(kMiB + 1)));
  first.Shrink(2 * kMiB);
  EXPECT_TRUE(third.Grow(kMiB + 1).ok());
  EXPECT_TRUE(third.Grow(4 * kMiB).ok());
  EXPECT_FALSE(third.Grow(4 * kMiB + 1).ok());
}

TEST_F(PackCacheTest, ConcurrentReadersGetTheSameBytes) {
  while (text_.size() < 8 << 20) text_ += text_;
  for (const int64_t limit : {64 << 20, 1 << 20}) {
    Open(limit);
    std::vector<std::unique_ptr<FetchOutput>> readers(4);
    for (auto& reader : readers) reader = Add(a_);
    std::vector<std::jthread> threads;
    threads.reserve(readers.size());
    for (size_t i = 0; i < readers.size(); ++i) {
      threads.emplace_back([&, i] { EXPECT_TRUE(Read(*readers[i], 9'000U << i) == text_); });
    }
  }
}

TEST_F(PackCacheTest, KeepsNoFailedOrPartialResponse) {
  Open(100'000);
  EXPECT_EQ(Read(*Add(a_, absl::UnknownError("failed"))), text_ + "!");
  EXPECT_EQ(Read(*Add(b_), 10, 1), text_.substr(0, 10));
  EXPECT_FALSE(Has(a_) || Has(b_));
  EXPECT_EQ(Metrics().cache_bytes, 0);
}

TEST_F(PackCacheTest, DropsTheLeastRecentlyUsedTheOutdatedAndTheExpired) {
  Open(25'000);
  for (const auto& key : {a_, b_, a_, c_}) EXPECT_EQ(Read(*Add(key)), text_);
  EXPECT_TRUE(Has(a_) && !Has(b_) && Has(c_));
  EXPECT_EQ(Metrics().cache_hit_bytes, 10'000);
  const PackCache::Key newer = {"r", "2", "a"};
  EXPECT_EQ(Read(*Add(newer)), text_);
  EXPECT_EQ(Metrics().cache_bytes, 10'000);
  EXPECT_TRUE(Has(newer));
  clock_.Advance(absl::Minutes(1));
  EXPECT_FALSE(Has(newer));
}

TEST_F(PackCacheTest, StoresNothingWhenSpaceIsShort) {
  Open(100'000, std::numeric_limits<int64_t>::max() / 2);
  EXPECT_EQ(Read(*Add(a_)), text_);
  EXPECT_FALSE(Has(a_));
}

TEST_F(PackCacheTest, EveryReaderGetsAResponseThatCannotBeWritten) {
  Open(100'000);
  // The first write fails, a later one fails, a write is short, the last write is short.
  for (const rlim_t limit : {0U, 1'400U, 1'500U, 9'999U}) {
    std::string leading, following;
    {
      const ScopedFileSizeLimit full(limit);
      const auto leader = Add(a_);
      const auto follower = Add(a_);
      leading = Read(*leader);
      following = Read(*follower, 333);
    }
    EXPECT_EQ(leading, text_) << limit;
    EXPECT_EQ(following, text_) << limit;
    EXPECT_FALSE(Has(a_)) << limit;
    EXPECT_EQ(Metrics().cache_bytes, 0) << limit;
  }
  EXPECT_EQ(Read(*Add(a_)), text_);
  EXPECT_TRUE(Has(a_));
}

TEST_F(PackCacheTest, PassesAResponseOnIfNoFileCanBeCreated) {
  Open(100'000);
  auto source = std::make_unique<CannedOutput>(text_, absl::OkStatus());
  EXPECT_EQ(Read(*cache_->Add(a_, directory_.path() + "/absent", std::move(source))), text_);
  EXPECT_FALSE(Has(a_));
}

TEST(DeltaEncoderTest, DeltasAreCorrectAndSmall) {
  testing::SeededRandom random(2);
  for (const size_t size : {0U, 1U, 15U, 16U, 17U, 300U, 65'536U, 140'000U}) {
    for (const uint64_t letters : {1U, 2U, 26U}) {
      const std::string base = RandomLetters(random, size, letters);
      std::string target = base;
      for (size_t edits = 0; edits < 4; ++edits) {
        const std::string delta = EncodeDelta(base, target);
        EXPECT_TRUE(objects::ApplyDelta(base, delta, 1 << 20).value_or("!") == target);
        EXPECT_TRUE(letters == 2 || delta.size() < 40 + 400 * edits) << size << " " << delta.size();
        target.replace(random.Below(target.size() + 1), random.Below(40),
                       RandomLetters(random, random.Below(300), 26));
      }
    }
  }
}

}  // namespace
}  // namespace repotxn::protocol
