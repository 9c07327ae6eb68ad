// The end mark makes an opening read less, and never changes what it decides.
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "storage/log.h"
#include "tests/wal/wal_fixtures.h"

namespace repotxn::wal {
namespace {

class EndMarkTest : public ::testing::Test {
 protected:
  void SetUp() override {
    storage::SetLogSink([](storage::LogLevel, absl::string_view) {});
  }
  void TearDown() override { storage::SetLogSink(nullptr); }

  // Opens the log, which gets a spare, and appends a group of each size.
  void Live(const std::vector<size_t>& groups) {
    log_ = OpenLog(&fault_, {}, options_);
    ASSERT_OK_AND_ASSIGN(const LogTail tail, log_->Acquire());
    ASSERT_OK(log_->PrepareSpace());
    last_ = {tail.last, tail.chain};
    for (const size_t entries : groups) ASSERT_EQ(Append(entries), AppendOutcome::kCommitted);
  }
  AppendOutcome Append(size_t entries) {
    std::vector<SealedEntry> run = SealRun(last_, entries);
    if (!run.empty()) last_ = PositionOf(run.back());
    return AppendGroup(log_.get(), std::move(run));
  }
  ScannedFile Newest() {
    std::vector<ScannedFile> files = ScannedFiles(&fs_);
    std::erase_if(files, [](const ScannedFile& file) { return !file.header; });
    return files.back();
  }
  static storage::StorePath PathOf(const ScannedFile& file) {
    return storage::StorePath::Literal("log") / SegmentFileName(file.number);
  }
  static void Overwrite(storage::FileSystem& fs, const ScannedFile& file, int64_t offset,
                        const std::string& bytes) {
    ASSERT_OK_AND_ASSIGN(const auto out,
                         fs.OpenForWrite(PathOf(file), storage::OpenMode::kExisting));
    ASSERT_OK(out->WriteAt(offset, bytes));
  }
  // The number of entries and torn bytes, or the error.
  std::string Recovered(storage::FileSystem* fs) const {
    const auto log = OpenLog(fs, {}, options_);
    const absl::StatusOr<LogTail> tail = log->Acquire();
    if (!tail.ok()) return tail.status().ToString();
    return absl::StrCat(tail->last.value(), " entries, ", log->torn_bytes(), " torn");
  }
  int64_t ReadsOfAScan() {
    const int64_t before = fault_.CallCount(FileOperation::kReadAt);
    ScannedFiles(&fault_);
    return fault_.CallCount(FileOperation::kReadAt) - before;
  }

  MemoryFileSystem fs_;
  FaultFileSystem fault_{&fs_};
  LocalReplicator::Options options_ = SmallLog();
  std::unique_ptr<LocalReplicator> log_;
  LogPosition last_;
};

TEST_F(EndMarkTest, OnlyTheBeginningOfEachFileIsReadAfterARelease) {
  options_.segment_bytes = 4 << 20;
  for (const auto& groups : {std::vector<size_t>{2, 1, 0}, {}}) {
    Live(groups);
    EXPECT_GE(ReadsOfAScan(), 10);
    ASSERT_OK(log_->Release());
    EXPECT_EQ(ReadsOfAScan(), 4) << "a header and one window of the segment and of the spare";
  }
  EXPECT_EQ(Recovered(&fs_), "3 entries, 0 torn");
}

TEST_F(EndMarkTest, DamageHasTheSameOutcomeWithAndWithoutIt) {
  Live({2, 1, 0});
  const auto unmarked = fs_.CrashClone({});
  ASSERT_OK(log_->Release());
  const ScannedFile file = Newest();
  ASSERT_TRUE(file.scan.has_end_mark);

  for (int64_t at = 0; at < file.scan.end_offset + 24; at += at < 104 || at >= 4096 ? 7 : 997) {
    const auto with = fs_.CrashClone({}), without = unmarked->CrashClone({});
    ASSERT_OK(with->FlipBit(PathOf(file), at, 0));
    ASSERT_OK(without->FlipBit(PathOf(file), at, 0));
    ASSERT_EQ(Recovered(with.get()), Recovered(without.get())) << at;
  }
}

TEST_F(EndMarkTest, TheMarkOfAnotherLifeOrPlaceHidesNothing) {
  Live({1});
  ASSERT_OK(log_->Release());
  const SegmentHeader earlier = *Newest().header;
  Live({});
  const ScannedFile file = Newest();
  const int64_t end = file.scan.end_offset;
  for (int i = 0; i < 2; ++i) ASSERT_EQ(Append(1), AppendOutcome::kCommitted);
  SegmentHeader other_salt = *file.header;
  ++other_salt.salt;

  for (const std::string& mark : {EncodeEndMark(earlier, end), EncodeEndMark(other_salt, end),
                                  EncodeEndMark(*file.header, end + 8)}) {
    Overwrite(fs_, file, end, mark);
    EXPECT_THAT(Recovered(&fs_), ::testing::HasSubstr("DATA_LOSS"));
  }
}

TEST_F(EndMarkTest, AMarkedSegmentThatWasPutBackDoesNotHideANewerOne) {
  Live({1});
  ASSERT_OK(log_->Release());
  const storage::StorePath marked = PathOf(Newest());
  ASSERT_OK_AND_ASSIGN(const std::string content, storage::ReadFile(fs_, marked));
  Live({1, 1});
  const ScannedFile newer = Newest();
  ASSERT_OK(storage::WriteFileSynced(fs_, marked, content));

  EXPECT_EQ(Recovered(fs_.CrashClone({CrashSurvival::kEverything}).get()), "3 entries, 0 torn");
  Overwrite(fs_, newer, 0, std::string(kSegmentHeaderBytes, '\0'));
  EXPECT_THAT(Recovered(&fs_), ::testing::HasSubstr("DATA_LOSS"));
}

TEST_F(EndMarkTest, ASegmentThatIsContinuedOnAFullDiskLosesIt) {
  log_ = OpenLog(&fs_);
  ASSERT_OK(log_->Acquire());
  ASSERT_EQ(Append(1), AppendOutcome::kCommitted);
  ASSERT_OK(log_->Release());
  const uint64_t marked = Newest().number;
  fs_.SetFreeBytes(kSegmentBytesMin / 2);

  EXPECT_EQ(Recovered(&fs_), "1 entries, 0 torn");

  const ScannedFile sealed = ScannedFiles(&fs_).front();
  EXPECT_EQ(sealed.number, marked);
  EXPECT_FALSE(sealed.scan.has_end_mark);
}

TEST_F(EndMarkTest, ACrashWhileItIsWrittenLosesNothing) {
  Live({2, 1});
  std::vector<std::unique_ptr<MemoryFileSystem>> crashed;
  fs_.SetMutationHook([&](int64_t, absl::string_view, const storage::StorePath&) {
    for (uint64_t seed = 0; seed < 8; ++seed) {
      crashed.push_back(fs_.CrashClone({CrashSurvival::kRandom, seed}));
    }
  });
  ASSERT_OK(log_->Release());
  fs_.SetMutationHook(nullptr);

  ASSERT_FALSE(crashed.empty());
  for (const auto& fs : crashed) EXPECT_EQ(Recovered(fs.get()), "3 entries, 0 torn");
}

TEST_F(EndMarkTest, NoneIsWrittenOverAGroupThatIsUnderWay) {
  Live({1});
  bool is_released = false;
  fault_.SetWatcher([&](FileOperation operation, const storage::StorePath&) {
    if (operation != FileOperation::kWriteAt || std::exchange(is_released, true)) return;
    const int64_t before = fs_.mutation_count();
    EXPECT_OK(log_->Release());
    EXPECT_EQ(fs_.mutation_count(), before);
  });

  EXPECT_EQ(Append(1), AppendOutcome::kCommitted);
  EXPECT_TRUE(is_released);
  EXPECT_EQ(Recovered(&fs_), "2 entries, 0 torn");
}

TEST_F(EndMarkTest, AFailureToWriteItIsNoError) {
  Live({2});
  fault_.AddRule(FaultAt(FileOperation::kWriteAt));

  EXPECT_OK(log_->Release());

  EXPECT_FALSE(Newest().scan.has_end_mark);
  EXPECT_EQ(Recovered(&fs_), "2 entries, 0 torn");
}

TEST_F(EndMarkTest, NoneIsWrittenAfterAGroupHasFailed) {
  Live({1});
  fault_.AddRule(FaultAt(FileOperation::kSync));
  ASSERT_EQ(Append(1), AppendOutcome::kUnknown);

  EXPECT_OK(log_->Release());

  EXPECT_FALSE(Newest().scan.has_end_mark);
}

}  // namespace
}  // namespace repotxn::wal
