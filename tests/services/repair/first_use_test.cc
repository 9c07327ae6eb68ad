// The shortcuts of a repository's first use, after a start or an idle time, hide no damage.
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "refs/packed_refs.h"
#include "tests/runner/labels.h"
#include "tests/support/fault_file_system.h"
#include "tests/txn/git_store.h"
#include "tests/txn/reftable_harm.h"
#include "txn/apply/file_checksums.h"
#include "txn/state/inventory_table.h"
#include "txn/state/repository_state.h"
#include "wal/format/byte_order.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::testing {
namespace {

class FirstUseTest : public ::testing::Test {
 protected:
  void SetUp() override {
    options_.unused_repositories_kept = absl::InfiniteDuration();
    ASSERT_OK(world_.Open(options_));
    id_ = world_.Create("r");
    ASSERT_OK(world_.Set(id_, Branch("main"), World::At(1)).status);
  }
  void TearDown() override { world_.Drop(); }

  txn::Store& store() { return world_.store(); }
  RepositoryOnDisk disk() { return {world_.fs(), id_}; }
  refs::RefName Tag(int n) const { return Ref(absl::StrCat("refs/tags/", padding_, 1000 + n)); }
  // So many refs go straight into packed-refs.
  void SetTags(int count, int commit) {
    const auto body = [&](txn::Transaction& txn) {
      absl::Status status;
      const refs::RefValue value = World::At(commit);
      for (int n = 0; n < count; ++n) {
        status.Update(txn.UpdateRef(id_, {.name = Tag(n), .value = value}));
      }
      return status;
    };
    ASSERT_OK(store().Run({}, body).status);
  }
  // Makes packed-refs larger than what is read whenever Git gets a directory.
  void SetLongTags() {
    for (int i = 0; i < 4; ++i) padding_ += std::string(240, 'x') + "/";
    SetTags(1100, 2);
    ASSERT_OK(store().Checkpoint());
  }
  // The name of the first tag's commit, or the error.
  std::string ReadTag() {
    const auto value = world_.Begin()->ReadRef(id_, Tag(0));
    return value.ok() ? World::Name(*value) : absl::StatusCodeToString(value.status().code());
  }
  void Close() {
    ASSERT_OK(store().Close());
    world_.Drop();
  }
  void LieIdle() {
    for (int round = 0; round < 3; ++round) {
      world_.clock().Advance(absl::Seconds(30));
      ASSERT_OK(store().RunBackgroundWork());
    }
    ASSERT_EQ(store().Metrics().repositories, 1);
  }
  // Gives the first tag of `packed` another commit, which keeps the file well-formed.
  static std::string WithOtherValue(std::string packed) {
    return packed.replace(packed.find('\n') + 1, 40, World::At(9).ToString());
  }

  // These two need a closed store.
  std::string SummaryRow() {
    const auto metadata = storage::MetadataStore::Open(&world_.fs(), txn::layout::Metadata());
    return (*metadata)->Get(SummaryKey()).value_or("");
  }
  void PutSummaryRow(const std::string& row) {
    storage::MetadataBatch batch;
    row.empty() ? batch.Delete(SummaryKey()) : batch.Put(SummaryKey(), row);
    const auto metadata = storage::MetadataStore::Open(&world_.fs(), txn::layout::Metadata());
    ASSERT_OK((*metadata)->Write(batch, storage::MetadataSync::kSynced));
  }
  std::string SummaryKey() const {
    return absl::StrCat(txn::kFileChecksumPrefix, "refs/", id_.bytes());
  }
  std::string RowOfFile(uint64_t error = 0) {
    const auto summary =
        refs::PackedRefs::Parse(disk().Read("packed-refs"), ObjectFormat::kSha1)->summary().value();
    std::string row;
    wal::Append64(summary.checksum, &row);
    wal::Append64(summary.digest.sum + error, &row);
    wal::Append64(summary.digest.count, &row);
    return row;
  }

  // Each takes the right packed-refs, and damages the refs.
  std::vector<std::function<void(const std::string&)>> Harms() {
    const auto write = [this](const std::string& text) { disk().Write("packed-refs", text); };
    const auto line = [](const std::string& text, size_t from_end) {
      const size_t size = text.size() - 1 - text.rfind('\n', text.size() - 2);
      return text.substr(text.size() - from_end * size, size);
    };
    const auto without = [line](const std::string& text, size_t lines) {
      return text.substr(0, text.size() - lines * line(text, 1).size());
    };
    std::vector<std::function<void(const std::string&)>> harms = {
        [=](const std::string& text) { write(WithOtherValue(text)); },
        [=](const std::string& text) { write(without(text, 1)); },
        [=](const std::string& text) { write(text + line(text, 1)); },
        [=](const std::string& text) { write(without(text, 2) + line(text, 1) + line(text, 2)); },
        [=](const std::string& text) { write(text + "^" + std::string(40, 'z') + "\n"); },
        [this](const std::string&) { disk().Remove("refs/heads/main"); },
        [this](const std::string&) { disk().Remove("HEAD"); },
        [this](const std::string&) { disk().Write(Tag(5).text(), World::At(9).ToString()); }};
    for (const Injury injury : kAllInjuries) {
      harms.emplace_back([=, this](const std::string&) { disk().Injure("packed-refs", injury); });
    }
    return harms;
  }
  void PutBack(const std::map<std::string, std::string>& files) {
    disk().Remove(Tag(5).text());
    for (const auto& [name, content] : files) disk().Write(name, content);
  }

  World world_;
  txn::StoreOptions options_ = World::Options();
  RepositoryId id_;
  std::string padding_;
};

TEST_F(FirstUseTest, TheSummaryFollowsEachEditAndGoesWithItsRepository) {
  for (const int count : {150, 100, 200}) {
    SetTags(count, count / 50);
    ASSERT_OK(world_.Set(id_, Tag(7), refs::RefValue::Absent()).status);
    Close();
    EXPECT_EQ(SummaryRow(), RowOfFile());
    ASSERT_OK(world_.Open(options_));
  }
  ASSERT_OK(store().Run({}, [&](auto& txn) { return txn.DeleteRepository(id_); }).status);
  ASSERT_OK(store().PurgeRepository(id_));
  Close();
  EXPECT_EQ(SummaryRow(), "");
}

TEST_F(FirstUseTest, AReadBelievesTheSummaryButAScrubDoesNot) {
  SetTags(150, 2);
  Close();
  PutSummaryRow(RowOfFile(/*error=*/1));
  ASSERT_OK(world_.Open(options_));
  EXPECT_EQ(ScrubFindings(store()), "");
  Close();
  EXPECT_EQ(SummaryRow(), RowOfFile());

  PutSummaryRow(RowOfFile(/*error=*/1));
  ASSERT_OK(world_.Open(options_));
  EXPECT_EQ(ReadTag(), "DATA_LOSS");
}

// An earlier release, a restore and a repair all change the file without its summary.
TEST_F(FirstUseTest, AnOldMissingOrMalformedSummaryIsReplaced) {
  SetTags(150, 2);
  Close();
  const std::string old_row = SummaryRow();
  ASSERT_OK(world_.Open(options_));
  SetTags(150, 3);
  for (const std::string& row : {old_row, std::string(), std::string("short")}) {
    Close();
    PutSummaryRow(row);
    ASSERT_OK(world_.Open(options_));
    EXPECT_EQ(ReadTag(), "c3");
    Close();
    EXPECT_EQ(SummaryRow(), RowOfFile());
    ASSERT_OK(world_.Open(options_));
  }
}

TEST_F(FirstUseTest, AnOlderFileIsDamageAlsoBesideItsOwnSummary) {
  SetTags(150, 2);
  Close();
  const std::string old_row = SummaryRow(), old_file = disk().Read("packed-refs");
  ASSERT_OK(world_.Open(options_));
  SetTags(150, 3);
  Close();
  PutSummaryRow(old_row);
  disk().Write("packed-refs", old_file);

  ASSERT_OK(world_.Open(options_));
  EXPECT_EQ(ReadTag(), "DATA_LOSS");
}

TEST_F(FirstUseTest, EveryHarmIsNoticedAfterEachStart) {
  SetTags(150, 2);
  Close();
  const auto files = disk().Files();
  for (const auto& harm : Harms()) {
    harm(files.at("packed-refs"));
    // The second start has the summary of the damaged file.
    for (int start = 0; start < 2; ++start) {
      ASSERT_OK(world_.Open(options_));
      EXPECT_EQ(ReadTag(), "DATA_LOSS");
      Close();
    }
    PutBack(files);
    ASSERT_OK(world_.Open(options_));
    EXPECT_EQ(ReadTag(), "c2");
    Close();
  }
}

TEST_F(FirstUseTest, EveryHarmIsNoticedAfterAnIdleTime) {
  SetTags(150, 2);
  ASSERT_OK(store().Checkpoint());
  const auto files = disk().Files();
  for (const auto& harm : Harms()) {
    ASSERT_EQ(ReadTag(), "c2");
    LieIdle();
    harm(files.at("packed-refs"));
    EXPECT_EQ(ReadTag(), "DATA_LOSS");
    PutBack(files);
    ASSERT_EQ(ScrubFindings(store()), "");
  }
}

TEST_F(FirstUseTest, ACrashLeavesNoSummaryThatHidesOrInventsDamage) {
  SetTags(150, 2);
  for (uint64_t seed = 0; seed < 6; ++seed) {
    ASSERT_OK(store().Checkpoint());
    const int commit = 3 + static_cast<int>(seed);
    SetTags(100, commit);
    ASSERT_OK(store().Materialize());
    world_.CrashAndKeep({CrashSurvival::kRandom, seed});
    ASSERT_OK(world_.Open(options_));
    EXPECT_EQ(ReadTag(), absl::StrCat("c", commit));
  }
  // The replay rewrites the first 100 tags, and must not vouch for the others.
  SetTags(100, 1);
  world_.CrashAndKeep({CrashSurvival::kEverything});
  std::string packed = disk().Read("packed-refs");
  disk().Write("packed-refs",
               packed.replace(packed.find(Tag(140).text()) - 41, 40, World::At(9).ToString()));
  for (int start = 0; start < 2; ++start) {
    ASSERT_OK(world_.Open(options_));
    ASSERT_OK(store().Materialize());
    EXPECT_EQ(ReadTag(), "DATA_LOSS");
    Close();
  }
}

TEST_F(FirstUseTest, AfterAnIdleTimeOnlyAWriteReadsALargeFileAgain) {
  SetLongTags();
  Close();
  FaultFileSystem watched(&world_.fs());
  int reads = 0;
  watched.SetReadWatcher([&reads](FileOperation operation, const storage::StorePath& path) {
    reads += operation == FileOperation::kOpenForRead && path.text().ends_with("packed-refs");
  });
  ASSERT_OK(world_.OpenOn(&watched, options_));
  EXPECT_EQ(ReadTag(), "c2");
  LieIdle();
  EXPECT_EQ(ReadTag(), "c2");
  EXPECT_EQ(reads, 1);
  EXPECT_OK(world_.Set(id_, Branch("main"), World::At(3)).status);
  EXPECT_EQ(reads, 2);
  world_.Drop();
}

TEST_F(FirstUseTest, ALargeFileThatChangedWhileIdleReachesNeitherGitNorAWriter) {
  SetLongTags();
  Close();
  const std::string right = disk().Read("packed-refs");
  ASSERT_OK_AND_ASSIGN(const auto metadata,
                       storage::MetadataStore::Open(&world_.fs(), txn::layout::Metadata()));
  txn::InventoryTable inventories(metadata.get(), &world_.clock());
  const auto no_files = [](const RepositoryId&) { return std::vector<txn::FileDamage>(); };
  ASSERT_OK(inventories.Open(wal::Lsn::Zero(), {.changed_ref_files = no_files}));
  txn::StorePacks packs{&world_.fs()};
  txn::RepositoryState state(&world_.fs(), &packs, id_, {}, nullptr, &inventories);
  const auto change_while_idle = [&](const std::string& content) {
    disk().Write("packed-refs", right);
    ASSERT_THAT(state.CompareWithInventory(), IsOkAndHolds(::testing::IsEmpty()));
    ASSERT_GT(state.Suspend().value(), std::ssize(right));
    disk().Write("packed-refs", content);
  };

  for (const bool reads_first : {false, true}) {
    for (const bool is_for_git : {false, true}) {
      change_while_idle(WithOtherValue(right));
      if (reads_first) {
        EXPECT_THAT(state.ReadRef(Tag(0), wal::Lsn::Max()), IsOkAndHolds(World::At(2)));
      }
      const auto lend = [&state] {
        const storage::MutexLock latch(state.latch());
        return state.CheckDirectory();
      };
      EXPECT_THAT(is_for_git ? lend() : state.CheckWritable(),
                  StatusIs(absl::StatusCode::kDataLoss));
    }
  }
  change_while_idle(right.substr(0, right.rfind('\n', right.size() - 2) + 1));
  EXPECT_THAT(state.CheckReadable(), StatusIs(absl::StatusCode::kDataLoss));
}

TEST_F(FirstUseTest, AChangedSampleHookIsNoticedByItsReaderAndByAScrub) {
  const std::string sample = "hooks/update.sample";
  ASSERT_OK(store()
                .Run({},
                     [&](auto& txn) {
                       return txn.PutFile(id_, sample, {"exit 0\n", 0644});
                     })
                .status);
  Close();
  disk().Write(sample, "exit 1\n");

  ASSERT_OK(world_.Open(options_));
  EXPECT_EQ(world_.Read(id_, Branch("main")), World::At(1));
  EXPECT_THAT(world_.Begin()->ReadFile(id_, sample), StatusIs(absl::StatusCode::kDataLoss));
  Close();
  ASSERT_OK(world_.Open(options_));
  EXPECT_THAT(ScrubFindings(store()), ::testing::HasSubstr(sample));
  EXPECT_EQ(ReadTag(), "DATA_LOSS");
}

TEST(SampleHookTest, GitGetsNoChangedOne) {
  GitStore site;
  const RepositoryId id = site.Create("r");
  ASSERT_OK(site.Do([&](auto& txn) {
    return txn.PutFile(id, "hooks/update.sample", {"exit 0\n", 0644});
  }));
  site.Close();
  site.git().Run(absl::StrCat("echo exit 1 >", GitStore::Directory(id), "/hooks/update.sample"));
  site.Open();

  EXPECT_THAT(site.store().ReadSnapshot(Path("r")), StatusIs(absl::StatusCode::kDataLoss));
}

TEST_F(FirstUseTest, ACleanMarkerThatCameBackHidesNoCommit) {
  Close();
  ASSERT_OK_AND_ASSIGN(const std::string clean,
                       storage::ReadFile(world_.fs(), txn::layout::CleanMarker()));
  ASSERT_OK(world_.Open(options_));
  ASSERT_OK(world_.Set(id_, Tag(0), World::At(4)).status);
  world_.CrashAndKeep({CrashSurvival::kNothing});
  ASSERT_OK(storage::WriteFile(world_.fs(), txn::layout::CleanMarker(), clean));

  ASSERT_OK(world_.Open(options_));
  EXPECT_EQ(ReadTag(), "c4");
}

}  // namespace
}  // namespace repotxn::testing
