// Crashes the materializer before each file operation while it writes and converts the refs of one
// repository, and compares what recovery makes of it with a model.
//
// There is no store around it. That makes a recovery cheap, and allows the batches of a follower,
// which may hold any number of migrations. REPOTXN_CONVERSION_SEEDS sets the number of random
// histories; with it, the tests of interrupted conversions try every call instead of a sample.
#include <atomic>
#include <cerrno>
#include <cstdlib>
#include <iostream>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "objects/config/ref_format_config.h"
#include "objects/write/repository_skeleton.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "tests/support/fault_file_system.h"
#include "tests/txn/ref_layout.h"
#include "txn/apply/materializer.h"
#include "txn/state/file_hold.h"

namespace repotxn::testing {
namespace {

RepositoryId ConvertedId() { return *RepositoryId::FromHex(std::string(32, 'c')); }

// The entries of one repository, and its model after each. The first entry creates it.
class ConversionLog {
 public:
  struct Model {
    RefFormat format = RefFormat::kFiles;
    RefTexts refs = {{"HEAD", "ref: refs/heads/main"}};
    // The path of an ordinary file that takes the name reftable, or "".
    std::string ordinary;
  };
  static constexpr absl::string_view kOrdinaryContent = "an ordinary file";

  ConversionLog() { Next(); }

  size_t size() const { return entries_.size(); }
  const txn::RepositoryEffects& entry(size_t lsn) const { return entries_[lsn - 1]; }
  const Model& model(size_t lsn) const { return models_[lsn - 1]; }
  const Model& model() const { return models_.back(); }

  // Begins an entry. The calls below add to the newest.
  ConversionLog& Next() {
    entries_.push_back({.id = ConvertedId(), .refs = {}, .files = {}});
    models_.push_back(models_.empty() ? Model() : model());
    return *this;
  }
  // Deletes the refs that are in the way.
  ConversionLog& Set(const std::string& name, const refs::RefValue& value, bool is_packed = false) {
    for (const auto& [other, text] : RefTexts(model().refs)) {
      if (absl::StartsWith(other, name + "/") || absl::StartsWith(name, other + "/")) {
        Set(other, refs::RefValue::Absent());
      }
    }
    std::erase_if(entries_.back().refs, [&name](const auto& ref) { return ref.first == name; });
    entries_.back().refs.emplace_back(name, txn::RefState{value, is_packed});
    models_.back().refs.erase(name);
    if (!value.is_absent()) models_.back().refs.emplace(name, value.ToString());
    return *this;
  }
  // Changes to the other format.
  ConversionLog& Migrate() {
    if (!model().ordinary.empty()) RemoveOrdinary().Next();
    RefFormat& format = models_.back().format;
    format = format == RefFormat::kFiles ? RefFormat::kReftable : RefFormat::kFiles;
    entries_.back().ref_format = format;
    return Put("config",
               *objects::ConfigWithRefFormat(objects::SkeletonConfig(ObjectFormat::kSha1), format));
  }
  ConversionLog& AddOrdinary(const std::string& path) {
    models_.back().ordinary = path;
    if (path != "reftable") {
      entries_.back().files.emplace_back(
          "reftable", txn::FileState{txn::FileState::Kind::kDirectory, 0755, nullptr});
    }
    return Put(path, std::string(kOrdinaryContent));
  }
  ConversionLog& RemoveOrdinary() {
    const std::string path = std::exchange(models_.back().ordinary, "");
    if (path != "reftable") entries_.back().files.emplace_back(path, txn::FileState());
    entries_.back().files.emplace_back("reftable", txn::FileState());
    return *this;
  }

 private:
  ConversionLog& Put(const std::string& path, const std::string& content) {
    entries_.back().files.emplace_back(
        path, txn::FileState{txn::FileState::Kind::kFile, 0644,
                             std::make_shared<const std::string>(content)});
    return *this;
  }

  std::vector<txn::RepositoryEffects> entries_;
  std::vector<Model> models_;
};

// What a process holds in memory for the repository. Entries up to `applied` are durable on disk.
class ConversionProcess {
 public:
  ConversionProcess(storage::FileSystem* fs, const ConversionLog* log, size_t applied)
      : fs_(fs), log_(log), committed_(applied) {
    EXPECT_OK(storage::RemoveTree(*fs, txn::layout::Staging()));
    EXPECT_OK(fs->MakeDirectory(txn::layout::Staging()));
  }

  // Publishes the entries up to `last`, and redoes the creation if it is among them.
  absl::Status Publish(size_t last) {
    if (committed_ == 0) {
      REPOTXN_RETURN_IF_ERROR(materializer_.CreateRepositoryDirectory(
          {.id = ConvertedId(), .path = "r", .head_target = "refs/heads/main"}));
    }
    while (committed_ < last) {
      const size_t lsn = ++committed_;
      state_.Publish(log_->entry(lsn), wal::Lsn(lsn));
    }
    return absl::OkStatus();
  }
  absl::Status Materialize(size_t last) {
    REPOTXN_RETURN_IF_ERROR(Publish(last));
    const storage::MutexLock latch(state_.latch());
    return materializer_.MaterializeRepository(&state_, wal::Lsn(last));
  }
  bool has_failed_sync() const { return materializer_.has_failed_sync(); }
  txn::RepositoryState& state() { return state_; }
  txn::SnapshotRegistry& registry() { return registry_; }

 private:
  storage::FileSystem* const fs_;
  const ConversionLog* const log_;
  std::atomic<uint64_t> committed_;
  txn::StorePacks packs_{fs_};
  txn::SnapshotRegistry registry_{&committed_};
  txn::RepositoryState state_{fs_, &packs_, ConvertedId(), {}};
  txn::Materializer materializer_{fs_, nullptr, nullptr, &registry_};
};

std::string ConvertedDirectoryFault(MemoryFileSystem& fs, const ConversionLog::Model& model) {
  const storage::StorePath directory = txn::layout::RepositoryDirectory(ConvertedId());
  if (const RefTexts found = RefTextsOnDisk(fs, directory); found != model.refs) {
    return absl::StrCat("found\n", ShowRefTexts(found), "\nexpected\n", ShowRefTexts(model.refs));
  }
  if (!NamesInDirectory(fs, txn::layout::LostFound()).empty()) {
    return fs.DumpTree(txn::layout::LostFound());
  }
  if (!model.ordinary.empty()) {
    const auto content = storage::ReadFile(fs, directory / model.ordinary);
    if (content.value_or("") != ConversionLog::kOrdinaryContent) return "ordinary file is lost";
  } else if (model.format == RefFormat::kFiles && fs.Stat(directory / "reftable").ok()) {
    return "reftable is left";
  }
  return RefLayoutFault(fs, directory, model.format);
}

// Runs batches on one disk, and keeps the first fault of a batch or of a recovery from a crash.
class ConversionSweep {
 public:
  explicit ConversionSweep(uint64_t seed) : random_(seed) {
    storage::SetLogLevel(storage::LogLevel::kNone);
    EXPECT_OK(storage::MakeDirectories(disk_, txn::layout::Repositories()));
    EXPECT_OK(disk_.SyncAll());
    Restart();
  }

  ConversionLog& log() { return log_; }
  ConversionProcess& process() { return *process_; }
  SeededRandom& random() { return random_; }
  const std::string& fault() const { return fault_; }
  int64_t crashes() const { return crashes_; }

  // From now on each operation of a batch is preceded by a crash that keeps nothing, one that keeps
  // everything, and `torn` that keep a random part.
  void EnableCrashes(int torn) { torn_ = torn; }
  // Only the process dies: what it has not synced is still in the page cache.
  void Restart() { process_ = std::make_unique<ConversionProcess>(&faulty_, &log_, applied_); }

  void SyncWithoutCheckpoint() { EXPECT_OK(disk_.SyncAll()); }
  void Checkpoint() {
    Batch();
    SyncWithoutCheckpoint();
    applied_ = log_.size();
  }

  // Writes all entries. With `failing_call`, that call and all later ones fail; returns whether it
  // was reached.
  bool Batch(int64_t failing_call = 0, int error = EIO) {
    std::vector<Crash> crashes;
    disk_.SetMutationHook([&](int64_t, absl::string_view op, const storage::StorePath& path) {
      // Temporary files are lost in any case.
      const bool is_temporary = absl::StartsWith(path.text(), "staging/");
      if (!is_temporary) AddCrashes(absl::StrCat(op, " ", path.text()), &crashes);
    });
    const int64_t failures = faulty_.fault_count();
    if (failing_call > 0) {
      faulty_.AddRule({.occurrence = failing_call,
                       .status = storage::ErrnoStatus(error, "injected"),
                       .is_sticky = true,
                       .partial_bytes = 5});
    }
    const absl::Status status = process_->Materialize(log_.size());
    faulty_.ClearRules();
    disk_.SetMutationHook({});
    AddCrashes("the next batch", &crashes);
    const bool has_failed = faulty_.fault_count() > failures;
    if (status.ok()) Note("batch", ConvertedDirectoryFault(disk_, log_.model()));
    if (!status.ok() && !has_failed) Note("batch", status.ToString());
    for (Crash& crash : crashes) {
      if (fault_.empty()) Note(absl::StrCat("crash before ", crash.when), Recover(*crash.disk, 2));
    }
    return has_failed;
  }

 private:
  struct Crash {
    std::string when;
    std::unique_ptr<MemoryFileSystem> disk;
  };

  CrashOptions Torn() { return {CrashSurvival::kRandom, random_.Below(1 << 30), 0}; }

  void AddCrashes(const std::string& when, std::vector<Crash>* crashes) {
    if (!torn_) return;
    std::vector<CrashOptions> kinds = {{CrashSurvival::kNothing, 0, 0},
                                       {CrashSurvival::kEverything, 0, 0}};
    for (int i = 0; i < *torn_; ++i) kinds.push_back(Torn());
    for (const CrashOptions& kind : kinds) {
      auto clone = disk_.CrashClone(kind);
      const std::string tree = clone->DumpTree(txn::layout::Repositories());
      if (seen_.emplace(log_.size(), tree).second) crashes->push_back({when, std::move(clone)});
    }
  }

  // Each recovery but the last is also crashed, at a random operation.
  std::string Recover(MemoryFileSystem& disk, int recoveries) {
    ++crashes_;
    std::unique_ptr<MemoryFileSystem> again;
    const auto crash_at = static_cast<int64_t>(random_.Below(48));
    disk.SetMutationHook([&](int64_t index, absl::string_view, const storage::StorePath&) {
      if (recoveries > 1 && index == crash_at) again = disk.CrashClone(Torn());
    });
    const absl::Status status = ConversionProcess(&disk, &log_, applied_).Materialize(log_.size());
    disk.SetMutationHook({});
    std::string fault =
        status.ok() ? ConvertedDirectoryFault(disk, log_.model()) : status.ToString();
    if (!fault.empty() || again == nullptr) return fault;
    fault = Recover(*again, recoveries - 1);
    return fault.empty() ? fault : absl::StrCat("and in recovery at ", crash_at, ": ", fault);
  }

  void Note(absl::string_view when, const std::string& fault) {
    if (!fault_.empty() || fault.empty()) return;
    fault_ = absl::StrCat("entries ", applied_ + 1, " to ", log_.size(), ", ", when, ": ", fault);
  }

  SeededRandom random_;
  MemoryFileSystem disk_;
  FaultFileSystem faulty_{&disk_};
  ConversionLog log_;
  size_t applied_ = 0;
  std::unique_ptr<ConversionProcess> process_;
  std::optional<int> torn_;
  std::set<std::pair<size_t, std::string>> seen_;
  int64_t crashes_ = 0;
  std::string fault_;
};

std::optional<uint64_t> ConversionSeeds() {
  const char* const text = std::getenv("REPOTXN_CONVERSION_SEEDS");
  uint64_t seeds = 0;
  return text != nullptr && absl::SimpleAtoi(text, &seeds) ? std::optional(seeds) : std::nullopt;
}

void AddRandomConversionEntry(ConversionLog& log, SeededRandom& random) {
  const std::vector<std::string> names = {"refs/heads/main", "refs/heads/d", "refs/heads/d/f",
                                          "refs/tags/v1",    "refs/notes/n", "HEAD"};
  const std::vector<std::string> ordinary = {"reftable", "reftable/tables.list"};
  log.Next();
  const uint64_t kind = random.Below(8);
  if (kind < 3) log.Migrate();
  if (kind >= 2 && kind < 5 && log.model().format == RefFormat::kFiles) {
    log.model().ordinary.empty() ? log.AddOrdinary(ordinary[random.Below(2)])
                                 : log.RemoveOrdinary();
  }
  for (uint64_t count = random.Below(4); count > 0; --count) {
    const std::string& name = names[random.Below(names.size())];
    const uint64_t value = random.Below(8);
    if (value < 2 && name != "HEAD") {
      log.Set(name, refs::RefValue::Absent());
    } else if (value < 4) {
      log.Set(name, refs::RefValue::Symbolic(Branch(absl::StrCat("target", value))));
    } else {
      log.Set(name, World::At(static_cast<int>(random.Below(10))), value > 5 && name != "HEAD");
    }
  }
}

TEST(RefConversionTest, RandomHistoriesSurviveCrashesAndErrors) {
  int64_t crashes = 0;
  for (uint64_t seed = 1; seed <= ConversionSeeds().value_or(10); ++seed) {
    ConversionSweep sweep(seed);
    SeededRandom& random = sweep.random();
    sweep.EnableCrashes(1);
    if (seed % 2 == 0) sweep.log().Migrate();
    for (int step = 0; step < 12; ++step) {
      AddRandomConversionEntry(sweep.log(), random);
      const uint64_t action = random.Below(8);
      if (action < 2) sweep.Batch();
      if (action == 2 || action == 3) sweep.Checkpoint();
      if (action == 4 || action == 5) {
        sweep.Batch(1 + static_cast<int64_t>(random.Below(80)), action == 4 ? EIO : ENOSPC);
        if (random.Below(2) == 0 || sweep.process().has_failed_sync()) sweep.Restart();
      }
    }
    sweep.Batch();
    EXPECT_EQ(sweep.fault(), "") << "seed " << seed;
    crashes += sweep.crashes();
  }
  std::cout << crashes << " crashes\n";
  EXPECT_GT(crashes, 50);
}

// Refs that only the directory holds, because their entries are behind the checkpoint.
void CheckpointSomeRefs(ConversionSweep& sweep, RefFormat format) {
  sweep.log()
      .Next()
      .Set("refs/heads/main", World::At(1))
      .Set("refs/tags/v1", World::At(2), /*is_packed=*/true)
      .Set("refs/aliases/a", refs::RefValue::Symbolic(Branch("main")));
  if (format == RefFormat::kReftable) sweep.log().Migrate();
  sweep.Checkpoint();
}

std::string SweepConversionFrom(RefFormat format) {
  ConversionSweep sweep(1);
  CheckpointSomeRefs(sweep, format);
  sweep.EnableCrashes(6);
  sweep.log().Next().Migrate();
  sweep.Batch();
  return sweep.fault();
}

std::string SweepCompactions() {
  ConversionSweep sweep(1);
  CheckpointSomeRefs(sweep, RefFormat::kReftable);
  sweep.EnableCrashes(6);
  for (int n = 0; n < 4; ++n) {
    sweep.log().Next().Set(absl::StrCat("refs/heads/b", n), World::At(n));
    sweep.Batch();
  }
  return sweep.fault();
}

TEST(RefConversionTest, SurvivesEveryCrashOnTheWayToReftable) {
  EXPECT_EQ(SweepConversionFrom(RefFormat::kFiles), "");
}
TEST(RefConversionTest, SurvivesEveryCrashOnTheWayToFiles) {
  EXPECT_EQ(SweepConversionFrom(RefFormat::kReftable), "");
}
TEST(RefConversionTest, SurvivesEveryCrashOfACompaction) { EXPECT_EQ(SweepCompactions(), ""); }

TEST(RefConversionTest, NoticesAListThatIsDurableBeforeItsTable) {
  const PlantedBug bug("reftable.list_before_table");
  EXPECT_THAT(SweepCompactions(), ::testing::HasSubstr("is damaged"));
}
TEST(RefConversionTest, NoticesARemovalThatIsDurableBeforeTheList) {
  const PlantedBug bug("reftable.removal_before_list");
  EXPECT_THAT(SweepCompactions(), ::testing::HasSubstr("is damaged"));
}
TEST(RefConversionTest, NoticesACleanupThatIsDurableBeforeTheStub) {
  const PlantedBug bug("reftable.cleanup_before_stub");
  EXPECT_THAT(SweepConversionFrom(RefFormat::kFiles), ::testing::HasSubstr("expected"));
}

// A conversion stops at each call in turn. The next batch, in the same process or a new one, goes
// on in the same direction or turns back.
TEST(RefConversionTest, ContinuesOrRevertsAnInterruptedConversion) {
  int64_t number = 0;
  for (const RefFormat format : {RefFormat::kFiles, RefFormat::kReftable}) {
    for (const int variant : {0, 1, 2, 3}) {
      const int64_t stride = ConversionSeeds() ? 1 : 3;
      bool has_failed = true;
      for (int64_t call = 1 + variant % stride; has_failed; call += stride) {
        ConversionSweep sweep(static_cast<uint64_t>(++number));
        CheckpointSomeRefs(sweep, format);
        sweep.log().Next().Migrate().Set("refs/heads/new", World::At(3));
        has_failed = sweep.Batch(call, call % 2 == 0 ? EIO : ENOSPC);
        if (variant % 2 == 1 || sweep.process().has_failed_sync()) sweep.Restart();
        sweep.log().Next().Set("refs/heads/new", refs::RefValue::Absent());
        if (variant >= 2) sweep.log().Migrate();
        if (ConversionSeeds()) sweep.EnableCrashes(2);
        sweep.Batch();
        ASSERT_EQ(sweep.fault(), "")
            << RefFormatName(format) << ", variant " << variant << ", call " << call;
      }
    }
  }
}

// The directory reads as files, but a power failure can still bring the stub back.
TEST(RefConversionTest, KeepsTheTablesUntilTheNewHeadIsDurable) {
  const auto is_stopped_at_new_head = [](ConversionSweep& sweep, int64_t call) {
    CheckpointSomeRefs(sweep, RefFormat::kReftable);
    sweep.log().Next().Migrate();
    sweep.Batch(call);
    sweep.Restart();
    return sweep.process().state().RefFormatAt(wal::Lsn::Zero()).value() == RefFormat::kFiles;
  };
  int64_t low = 1, high = 256;
  while (low < high) {
    ConversionSweep probe(1);
    const int64_t middle = (low + high) / 2;
    is_stopped_at_new_head(probe, middle) ? high = middle : low = middle + 1;
  }
  ConversionSweep sweep(1);
  ASSERT_TRUE(is_stopped_at_new_head(sweep, low));
  sweep.log().Next().Migrate();
  sweep.EnableCrashes(4);
  sweep.Batch();
  EXPECT_EQ(sweep.fault(), "");
}

TEST(RefConversionTest, SurvivesEveryCrashWhileACreationIsRedone) {
  ConversionSweep sweep(1);
  sweep.log().Migrate().Set("refs/heads/main", World::At(1));
  sweep.Batch();
  sweep.SyncWithoutCheckpoint();
  sweep.Restart();
  sweep.EnableCrashes(16);
  sweep.Batch();
  EXPECT_EQ(sweep.fault(), "");
}

TEST(RefConversionTest, OldReaderSeesAFileThatMadeWayForTheTables) {
  ConversionSweep sweep(1);
  sweep.log().Next().AddOrdinary("reftable/tables.list");
  sweep.Checkpoint();
  txn::RepositoryState& state = sweep.process().state();
  const txn::ScopedSnapshot reader(&sweep.process().registry());
  const wal::Lsn old = reader.lsn();
  sweep.log().Next().Migrate();
  ASSERT_OK(sweep.process().Publish(sweep.log().size()));
  // Every attempt gets further than the one before.
  bool has_failed = true;
  for (int64_t call = 1; has_failed && !HasFailure(); call += 3) {
    SCOPED_TRACE(call);
    has_failed = sweep.Batch(call, EMFILE);
    ASSERT_OK_AND_ASSIGN(const txn::FileState file, state.ReadFile("reftable/tables.list", old));
    ASSERT_NE(file.content, nullptr);
    EXPECT_EQ(*file.content, ConversionLog::kOrdinaryContent);
    EXPECT_EQ(state.ListDirectory("reftable", old).value(),
              std::vector<std::string>{"tables.list"});
    EXPECT_EQ(state.ListDirectory("", wal::Lsn(sweep.log().size())).value(),
              std::vector<std::string>{"config"});
  }
  EXPECT_EQ(sweep.fault(), "");
}

}  // namespace
}  // namespace repotxn::testing
