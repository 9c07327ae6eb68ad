// Backups and copies for another node of repositories that are compacted and migrated meanwhile,
// compared with a model of their refs.
#include "txn/apply/copy_view.h"

#include <cerrno>
#include <cstdlib>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "objects/format/git_path.h"
#include "refs/ref_backend.h"
#include "services/replica/copy_session.h"
#include "services/scan/disputes.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "tests/support/current_git.h"
#include "tests/txn/git_store.h"
#include "tests/txn/replicas.h"
#include "txn/backup.h"
#include "txn/restore_repository.h"
#include "txn/state/store_root.h"
#include "txn/state/stored_level.h"

namespace repotxn::testing {
namespace copy_view_test {

using storage::StorePath;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// Calls a function before each Stat(), List() and OpenForRead(), except from within that function.
class ReadHookFileSystem final : public storage::FileSystem {
 public:
  explicit ReadHookFileSystem(storage::FileSystem* base) : base_(base) {}
  std::function<void(const StorePath&)> hook;

  // A copy takes a repository without them in one stream, and any other file by file. They are
  // hidden only while `hook` is set, so that the store itself has seen them.
  bool hides_loose_objects = false;

  using Path = const StorePath&;
  using Readable = absl::StatusOr<std::unique_ptr<storage::ReadableFile>>;
  Readable OpenForRead(Path path) override { return Before(path)->OpenForRead(path); }
  absl::StatusOr<storage::FileInfo> Stat(Path path) override { return Before(path)->Stat(path); }
  absl::StatusOr<std::vector<storage::DirectoryEntry>> List(Path path) override {
    auto entries = Before(path)->List(path);
    if (entries.ok() && hides_loose_objects && hook && !is_inside_ && path.Name() == "objects")
      std::erase_if(*entries, [](const auto& entry) { return objects::IsFanOutName(entry.name); });
    return entries;
  }
  Readable OpenPastCache(Path path) override { return base_->OpenPastCache(path); }
  absl::StatusOr<std::unique_ptr<storage::WritableFile>> OpenForWrite(Path path,
                                                                      storage::OpenMode how,
                                                                      uint32_t mode) override {
    return base_->OpenForWrite(path, how, mode);
  }
  absl::Status MakeDirectory(Path path, uint32_t mode) override {
    return base_->MakeDirectory(path, mode);
  }
  absl::Status Remove(Path path) override { return base_->Remove(path); }
  absl::Status RemoveDirectory(Path path) override { return base_->RemoveDirectory(path); }
  absl::Status Rename(Path from, Path to) override { return base_->Rename(from, to); }
  absl::Status Link(Path from, Path to) override { return base_->Link(from, to); }
  absl::Status Symlink(absl::string_view to, Path path) override {
    return base_->Symlink(to, path);
  }
  absl::StatusOr<std::string> ReadLink(Path path) override { return base_->ReadLink(path); }
  absl::Status SetModified(Path path, absl::Time at) override {
    return base_->SetModified(path, at);
  }
  absl::Status SetPermissions(Path path, uint32_t mode) override {
    return base_->SetPermissions(path, mode);
  }
  absl::Status SyncFile(Path path) override { return base_->SyncFile(path); }
  absl::Status SyncDirectory(Path path) override { return base_->SyncDirectory(path); }
  absl::Status SyncAll() override { return base_->SyncAll(); }
  absl::StatusOr<std::unique_ptr<storage::FileLock>> Lock(Path path,
                                                          absl::string_view note) override {
    return base_->Lock(path, note);
  }
  absl::StatusOr<int64_t> FreeBytes() override { return base_->FreeBytes(); }
  absl::StatusOr<std::string> AbsolutePath(Path path) override { return base_->AbsolutePath(path); }

 private:
  // RocksDB reads its files from other threads.
  storage::FileSystem* Before(Path path) {
    if (path.IsWithin(txn::layout::Metadata()) || !hook || is_inside_) return base_;
    is_inside_ = true;
    hook(path);
    is_inside_ = false;
    return base_;
  }

  storage::FileSystem* const base_;
  bool is_inside_ = false;
};

txn::StoreOptions PackingOptions() {
  txn::StoreOptions options = World::Options();
  options.direct_pack_refs_min = 8;
  return options;
}

// A repository and the model of it.
class Modelled {
 public:
  // It has packed and loose refs, or several tables.
  Modelled(World* world, const std::string& path, RefFormat format)
      : world_(world), format_(format) {
    Commit([&](txn::Transaction& txn) -> absl::Status {
      txn::CreateOptions options;
      options.ref_format = format;
      REPOTXN_ASSIGN_OR_RETURN(id_, txn.CreateRepository(Path(path), options));
      return absl::OkStatus();
    });
    for (int n = 0; n < 2; ++n) world->PutObject(id_, MakeCommit(n));
    Set("old", 8, 0);
    Materialize();
    Set("old", 1, 1);
    Materialize();
  }

  const RepositoryId& id() const { return id_; }
  StorePath directory() const { return txn::layout::RepositoryDirectory(id_); }

  void Set(absl::string_view stem, int count, int commit) {
    Commit([&](txn::Transaction& txn) -> absl::Status {
      for (int i = 0; i < count; ++i) {
        const refs::RefName name = Branch(absl::StrCat(stem, i));
        REPOTXN_RETURN_IF_ERROR(txn.UpdateRef(id_, {.name = name, .value = World::At(commit)}));
        refs_[name.text()] = World::At(commit).ToString();
      }
      return absl::OkStatus();
    });
  }
  void Delete(absl::string_view branch) {
    EXPECT_OK(world_->Set(id_, Branch(branch), refs::RefValue::Absent()).status);
    refs_.erase(Branch(branch).text());
  }
  void Migrate() {
    format_ = format_ == RefFormat::kFiles ? RefFormat::kReftable : RefFormat::kFiles;
    Commit([&](txn::Transaction& txn) { return txn.SetRefFormat(id_, format_); });
  }
  void Materialize() { EXPECT_OK(world_->store().Materialize()); }

  // One letter for each change: update, compact, delete, migrate or purge. A dot is a batch.
  void Run(absl::string_view script) {
    for (const char step : script) {
      if (step == 'u') Set("new", 1, ++updates_ % 2);
      if (step == 'c') Set("many", 12, 1);
      if (step == 'd') Delete("old2");
      if (step == 'm') Migrate();
      if (step == '.') Materialize();
      if (step != 'p') continue;
      Commit([&](txn::Transaction& txn) { return txn.DeleteRepository(id_); });
      EXPECT_OK(world_->store().PurgeRepository(id_));
      is_purged_ = true;
    }
  }

  std::string Expected() const { return is_purged_ ? "purged" : Text(format_, refs_); }
  // The same for the directory on `fs`.
  std::string Found(storage::FileSystem& fs) const {
    if (!storage::Exists(fs, directory()).value()) return "purged";
    const auto image = refs::LoadRefImage(fs, directory(), ObjectFormat::kSha1);
    if (!image.ok()) return image.status().ToString();
    std::map<std::string, std::string> found;
    (*image)->Walk("", "", [&found](absl::string_view name, const refs::RefValue& value) {
      found.emplace(name, value.ToString());
      return true;
    });
    for (const auto& [name, fault] : (*image)->faults()) found[name] = fault.ToString();
    const RefFormat format = (*image)->backend().format();
    const bool is_reftable = format == RefFormat::kReftable;
    const std::string config = storage::ReadFile(fs, directory() / "config").value_or("");
    if (absl::StrContains(config, "reftable") != is_reftable) found["config"] = config;
    const char* const foreign = is_reftable ? "packed-refs" : "reftable";
    if (storage::Exists(fs, directory() / foreign).value()) found[foreign] = "is left";
    return Text(format, found);
  }

 private:
  static std::string Text(RefFormat format, const std::map<std::string, std::string>& refs) {
    std::string text(RefFormatName(format));
    for (const auto& [name, value] : refs) absl::StrAppend(&text, "\n", name, " ", value);
    return text;
  }
  void Commit(absl::FunctionRef<absl::Status(txn::Transaction&)> body) {
    EXPECT_OK(world_->store().Run({}, body).status);
  }

  World* world_;
  RepositoryId id_;
  RefFormat format_;
  std::map<std::string, std::string> refs_ = {{"HEAD", "ref: refs/heads/main"}};
  int updates_ = 0;
  bool is_purged_ = false;
};

struct Script {
  RefFormat format;
  const char* steps;
};
constexpr Script kScripts[] = {{RefFormat::kReftable, "ud."},     {RefFormat::kReftable, "c."},
                               {RefFormat::kReftable, "m."},      {RefFormat::kFiles, "m."},
                               {RefFormat::kReftable, "m.dm.u."}, {RefFormat::kFiles, "m.dm.u."},
                               {RefFormat::kFiles, "umm."},       {RefFormat::kReftable, "p"},
                               {RefFormat::kReftable, "u.p"}};

// One repository for each script and each read of a copy: the script runs just before that read of
// that repository. Two more change before every read.
class Sweep {
 public:
  // With REPOTXN_BACKUP_CAMPAIGN, all scripts run at every read. Otherwise they take turns.
  Sweep(World* world, int reads_max) : reads_max_(reads_max) {
    const int stride = std::getenv("REPOTXN_BACKUP_CAMPAIGN") != nullptr ? 1 : 5;
    const auto add = [&](const Script& script, int read) {
      Modelled model(world, absl::StrCat("r", cases_.size()), script.format);
      const std::string hex = model.id().ToHex();
      cases_.emplace(hex, Case{std::move(model), script.steps, read});
    };
    int turn = 0;
    for (const Script& script : kScripts) {
      for (int read = 1 + turn++ % stride; read <= reads_max; read += stride) add(script, read);
    }
    add({RefFormat::kReftable, "u."}, kEveryRead);
    add({RefFormat::kFiles, "um."}, kEveryRead);
    EXPECT_OK(world->store().Checkpoint());
  }

  void BeforeRead(const StorePath& path) {
    if (absl::StrContains(path.text(), "/objects")) return;
    for (const absl::string_view part : absl::StrSplit(path.text(), '/')) {
      const auto found = cases_.find(std::string(absl::StripSuffix(part, ".git")));
      if (found == cases_.end()) continue;
      Case& each = found->second;
      if (++each.reads != each.read && each.read != kEveryRead) continue;
      each.model.Run(each.steps);
      ++runs_;
    }
  }

  void PutLooseObjects(World* world) const {
    for (const auto& [hex, each] : cases_) world->PutObject(each.model.id(), MakeCommit(0));
  }

  std::vector<std::string> Differences(storage::FileSystem& fs) const {
    EXPECT_GT(runs_, std::ssize(cases_) / 2);
    std::vector<std::string> differences;
    for (const auto& [hex, each] : cases_) {
      if (each.reads < each.read) {
        EXPECT_LT(each.reads, reads_max_);
      }
      if (each.read == reads_max_) {
        EXPECT_LT(each.reads, each.read) << "the sweep is too short";
      }
      const std::string found = each.model.Found(fs);
      if (found == each.model.Expected()) continue;
      differences.push_back(absl::StrCat(each.steps, " at read ", each.read, ": ", found));
    }
    return differences;
  }

 private:
  static constexpr int kEveryRead = 0;
  struct Case {
    Modelled model;
    const char* steps;
    int read = 0, reads = 0;
  };
  const int reads_max_;
  std::map<std::string, Case> cases_;
  int runs_ = 0;
};

std::vector<std::string> HeldIn(storage::FileSystem& fs) {
  std::vector<std::string> held;
  const auto entries = fs.List(txn::layout::Staging()).value();
  for (const storage::DirectoryEntry& entry : entries) {
    if (absl::StartsWith(entry.name, "held-refs-")) held.push_back(entry.name);
  }
  return held;
}

StorePath OldestTable(storage::FileSystem& fs, const Modelled& model) {
  const StorePath tables = model.directory() / "reftable";
  return tables / fs.List(tables).value().front().name;
}

void Replace(storage::FileSystem& fs, const StorePath& path, absl::string_view content) {
  ASSERT_OK(fs.Remove(path));
  ASSERT_OK(storage::WriteFile(fs, path, content));
}

class NeedsCurrentGit : public ::testing::Test {
 protected:
  void SetUp() override {
    if (!git_->ok()) GTEST_SKIP() << CurrentGit::kMissing;
  }
  std::unique_ptr<CurrentGit> git_ = std::make_unique<CurrentGit>();
};

class ReftableBackupTest : public NeedsCurrentGit {
 protected:
  ReftableBackupTest() { EXPECT_OK(world_.OpenOn(&hooked_, PackingOptions())); }
  ~ReftableBackupTest() override { world_.Drop(); }

  absl::StatusOr<txn::BackupInfo> Backup(std::function<void(const StorePath&)> hook = {}) {
    EXPECT_OK(world_.store().Checkpoint());
    // Once the walk has left a repository, the backup compares it under its latch. A hook that
    // materialized then would wait for its own thread.
    RepositoryId current;
    std::set<RepositoryId> left;
    hooked_.hook = [&](const StorePath& path) {
      if (path.IsWithin(txn::layout::Repositories())) {
        const RepositoryId id = txn::SplitRepositoryFile(path / "x").id;
        if (left.contains(id)) return;
        if (id != current && current != RepositoryId()) left.insert(current);
        current = id;
      }
      if (hook) hook(path);
    };
    auto info = world_.store().backups()->Create(&directory_, {});
    hooked_.hook = nullptr;
    EXPECT_THAT(HeldIn(world_.fs()), IsEmpty());
    return info;
  }
  std::string Restored(const Modelled& model, const txn::RestoreOptions& options = {}) {
    MemoryFileSystem target;
    const auto report = txn::RestoreBackup(&directory_, &target, options);
    return report.ok() ? model.Found(target) : report.status().ToString();
  }
  // Runs the script once, when the backup has listed the repository.
  static std::function<void(const StorePath&)> Midway(Modelled* model, const char* steps) {
    return [model, steps, is_done = false](const StorePath& path) mutable {
      if (path == model->directory() / "config" && !std::exchange(is_done, true)) model->Run(steps);
    };
  }
  std::vector<std::string> SweepDifferences() {
    Sweep sweep(&world_, 30);
    EXPECT_OK(Backup([&sweep](const StorePath& path) { sweep.BeforeRead(path); }));
    MemoryFileSystem target;
    EXPECT_OK(txn::RestoreBackup(&directory_, &target, {}));
    return sweep.Differences(target);
  }

  MemoryFileSystem directory_;
  World world_;
  FaultFileSystem faulty_{&world_.fs()};
  ReadHookFileSystem hooked_{&faulty_};
};

TEST_F(ReftableBackupTest, ChangesAtAnyReadLoseNoRef) {
  EXPECT_THAT(SweepDifferences(), IsEmpty());
}

TEST_F(ReftableBackupTest, PlantedLackOfHoldsLosesRefs) {
  const PlantedBug bug("txn.copy_without_hold");
  for (const Script& script : {kScripts[1], kScripts[2], kScripts[3], kScripts[5]}) {
    Modelled model(&world_, absl::StrCat("r", world_.store().committed_lsn().value()),
                   script.format);
    const char* const trigger =
        script.format == RefFormat::kFiles ? "refs" : "reftable/tables.list";
    bool is_done = false;
    ASSERT_OK(Backup([&](const StorePath& path) {
      if (path == model.directory() / trigger && !std::exchange(is_done, true))
        model.Run(script.steps);
    }));
    EXPECT_NE(Restored(model), model.Expected()) << script.steps;
  }
}

TEST_F(ReftableBackupTest, FilesRepositoriesAreNotHeld) {
  Modelled model(&world_, "app", RefFormat::kFiles);
  const int64_t links = faulty_.CallCount(FileOperation::kLink);
  ASSERT_OK(Backup(Midway(&model, "ud.")));
  EXPECT_EQ(faulty_.CallCount(FileOperation::kLink), links);
  EXPECT_EQ(Restored(model), model.Expected());
}

TEST_F(ReftableBackupTest, AHoldCopiesWhatItCannotLink) {
  Modelled model(&world_, "app", RefFormat::kReftable);
  faulty_.AddRule({.operation = FileOperation::kLink,
                   .status = absl::ResourceExhaustedError("too many links"),
                   .is_sticky = true});
  ASSERT_OK(Backup(Midway(&model, "m.")));
  EXPECT_GT(faulty_.fault_count(), 0);
  EXPECT_EQ(Restored(model), model.Expected());
}

TEST_F(ReftableBackupTest, AFailedHoldFailsTheBackupAndNotTheBatch) {
  Modelled model(&world_, "app", RefFormat::kReftable);
  faulty_.AddRule({.operation = FileOperation::kMakeDirectory,
                   .path_prefix = "staging/held-refs-",
                   .status = absl::UnavailableError("I/O error")});
  EXPECT_THAT(Backup(Midway(&model, "c.")).status().ToString(), HasSubstr("cannot keep the refs"));
  EXPECT_EQ(model.Found(world_.fs()), model.Expected());
}

TEST_F(ReftableBackupTest, AFullDiskDelaysTheBatchAndNotTheBackup) {
  Modelled model(&world_, "app", RefFormat::kReftable);
  faulty_.AddRule({.operation = FileOperation::kLink,
                   .occurrence = 2,
                   .status = storage::ErrnoStatus(ENOSPC, "link", StorePath())});
  ASSERT_OK(Backup([&](const StorePath& path) {
    if (!(path == model.directory() / "config") || faulty_.fault_count() > 0) return;
    model.Run("m");
    EXPECT_THAT(world_.store().Materialize(), StatusIs(absl::StatusCode::kResourceExhausted));
    model.Materialize();
  }));
  EXPECT_EQ(faulty_.fault_count(), 1);
  EXPECT_EQ(Restored(model), model.Expected());
}

TEST_F(ReftableBackupTest, ADamagedStackNeverDisplacesAGoodBackup) {
  const Modelled model(&world_, "app", RefFormat::kReftable);
  ASSERT_OK_AND_ASSIGN(const txn::BackupInfo good, Backup());
  for (const StorePath& path :
       {OldestTable(world_.fs(), model), model.directory() / "reftable/tables.list"}) {
    const std::string content = storage::ReadFile(world_.fs(), path).value();
    std::string flipped = content;
    flipped[content.size() / 2] ^= 1;
    Replace(world_.fs(), path, flipped);
    EXPECT_THAT(Backup(), StatusIs(absl::StatusCode::kDataLoss));
    ASSERT_OK(world_.fs().Remove(path));
    EXPECT_THAT(Backup(), StatusIs(absl::StatusCode::kDataLoss));
    ASSERT_OK(storage::WriteFile(world_.fs(), path, content));
  }
  ASSERT_OK(txn::PruneBackups(&directory_, {.keep_last = 1}));
  EXPECT_EQ(Restored(model, {.backup = good.id}), model.Expected());
  ASSERT_OK(Backup());
  EXPECT_EQ(Restored(model), model.Expected());
}

TEST_F(ReftableBackupTest, EachLsnHasItsFormatAndLevel) {
  world_.TakeNoCompactFormat();
  txn::StoreOptions options = World::Options();
  options.archive_directory = "/dev/null/archive";
  world_.Drop();
  // The fixture's store has the newest level already.
  ASSERT_OK_AND_ASSIGN(const auto entries, world_.fs().List(StorePath()));
  for (const storage::DirectoryEntry& entry : entries)
    ASSERT_OK(storage::RemoveTree(world_.fs(), StorePath() / entry.name));
  ASSERT_OK(world_.OpenOn(&hooked_, options));
  world_.store().backups()->SetArchiveFileSystem(&directory_);
  Modelled model(&world_, "app", RefFormat::kFiles);
  ASSERT_OK_AND_ASSIGN(const txn::BackupInfo first, Backup());
  std::map<wal::Lsn, std::string> states = {{first.lsn, model.Expected()}};
  for (const char* const steps : {"m", "d.", "m", "u", "m."}) {
    model.Run(steps);
    states[world_.store().committed_lsn()] = model.Expected();
    if (states.size() == 3) {
      ASSERT_OK(Backup());
    }
  }
  ASSERT_OK(world_.store().backups()->ArchiveNow());
  git_.reset();  // A restore of the store needs no current Git.

  for (const auto& [lsn, expected] : states) {
    World restored;
    ASSERT_OK(txn::RestoreBackup(&directory_, &restored.fs(), {.lsn = lsn}));
    EXPECT_EQ(model.Found(restored.fs()), expected);
    EXPECT_EQ(txn::ReadStoredLevel(restored.fs()).value(), lsn == first.lsn ? 1U : 3U);
    ASSERT_OK(restored.Open());
    EXPECT_THAT(restored.store().CheckFiles(model.id(), /*accept=*/false).value(), IsEmpty());
  }
  EXPECT_EQ(Restored(model, {.backup = first.id, .lsn = states.rbegin()->first}), model.Expected());
  EXPECT_TRUE(txn::VerifyBackups(&directory_, {}).value().ok());
}

TEST_F(ReftableBackupTest, OneRepositoryComesBackInItsFormatOfThatTime) {
  GitStore from, to;
  from.git().Run("git init -q -b main work; git -C work commit -q --allow-empty -m first");
  const RepositoryId id = from.Create("app");
  ASSERT_OK(from.Push("work", "main", "app", "refs/heads/main"));
  const std::string directory = from.git().path() + "/backups";
  std::vector<std::pair<RefFormat, std::string>> points;
  for (const RefFormat format : {RefFormat::kFiles, RefFormat::kReftable}) {
    ASSERT_OK(from.Do([&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(txn::FileValue config, txn.ReadFile(id, "config"));
      absl::StrAppend(&config.content, "[site]\n\tmark = in-", RefFormatName(format), "\n");
      REPOTXN_RETURN_IF_ERROR(txn.PutFile(id, "config", config));
      return txn.SetRefFormat(id, format);
    }));
    points.emplace_back(format, from.store().backups()->Create(directory, {}).value().id);
  }
  for (const auto& [format, backup] : points) {
    const std::string name(RefFormatName(format));
    txn::RestoreRepositoryOptions options;
    options.source.backup = backup;
    options.source.only_repository = "app";
    options.scratch_directory = to.git().path() + "/store/staging";
    ASSERT_OK(txn::RestoreRepository(to.store(), directory, Path(name), options));
    ASSERT_OK(to.store().Checkpoint());
    const std::string git = absl::StrCat(git_->program(), " -C store/repositories/", name, ".git ");
    EXPECT_EQ(
        to.git().Run(
            absl::StrCat(git, "rev-parse --show-ref-format main; ", git, "config site.mark")),
        absl::StrCat(name, "\n", from.git().Run("git -C work rev-parse main"), "in-", name, "\n"));
    const auto fs = storage::OpenPosixFileSystem(to.git().path() + "/store").value();
    EXPECT_EQ(txn::ReadStoredLevel(*fs).value(), wal::kCompactFormatLevel);
  }
}

TEST_F(ReftableBackupTest, RestoreOfADamagedRepositoryNamesTheBackup) {
  GitStore from, to;
  const RepositoryId id = from.Create("app");
  ASSERT_OK(
      from.Do([&](txn::Transaction& txn) { return txn.SetRefFormat(id, RefFormat::kReftable); }));
  ASSERT_OK(from.store().Checkpoint());
  from.git().Run("rm -f store/repositories/app.git/reftable/*.ref");
  const std::string directory = from.git().path() + "/backups";
  ASSERT_THAT(from.store().backups()->Create(directory, {}), StatusIs(absl::StatusCode::kDataLoss));

  txn::RestoreRepositoryOptions options;
  options.source.only_repository = "app";
  options.scratch_directory = to.git().path() + "/store/staging";
  const absl::Status status =
      txn::RestoreRepository(to.store(), directory, Path("app"), options).status();

  EXPECT_THAT(status, StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_THAT(std::string(status.message()),
              ::testing::ContainsRegex("damaged in backup .*reftable/.*an older backup"));
}

// Node 0 is the owner and has the hook. Node 2 receives the copy.
class ReftableCopyTest : public NeedsCurrentGit {
 protected:
  ReftableCopyTest() {
    World& owner = nodes_.world(0);
    EXPECT_OK(
        owner.OpenIn({&hooked_, &owner.clock(), &owner.random(), &replication_}, PackingOptions()));
    EXPECT_OK(nodes_.Open(1));
    EXPECT_OK(nodes_.Open(2));
    EXPECT_OK(nodes_.replica(0).Found(nodes_.names()));
    EXPECT_OK(nodes_.replica(0).TakeOver());
  }
  ~ReftableCopyTest() override { nodes_.world(0).Drop(); }

  void Settle() {
    ASSERT_OK(nodes_.FollowAll());
    for (size_t i = 0; i < 3; ++i) ASSERT_OK(nodes_.world(i).store().Checkpoint());
  }
  txn::CopiedStore Copy(size_t from, const std::vector<wal::NodeName>& witnesses) {
    const auto copied = nodes_.Copy(2, from, witnesses);
    EXPECT_OK(copied);
    hooked_.hook = nullptr;
    EXPECT_THAT(HeldIn(disk(0)), IsEmpty());
    return copied.value_or(txn::CopiedStore());
  }
  void CatchUp() {
    ASSERT_OK(nodes_.Open(2));
    // Batches end at LSNs that are older than the copied files.
    while (nodes_.replica(2).Follow().value() > 0) {
      // A repository that was purged during the copy has no directory for the entries before that.
      const absl::Status written = nodes_.world(2).store().Materialize();
      ASSERT_TRUE(written.ok() || absl::IsNotFound(written)) << written;
    }
    ASSERT_OK(nodes_.world(2).store().Checkpoint());
  }
  void ExpectSweepLosesNothing(size_t from, const std::vector<wal::NodeName>& witnesses,
                               int reads_max) {
    Sweep sweep(&nodes_.world(0), reads_max);
    ASSERT_OK(nodes_.Follow(1));
    sweep.PutLooseObjects(&nodes_.world(1));
    nodes_.LoseDisk(2);
    hooked_.hook = [&sweep](const StorePath& path) { sweep.BeforeRead(path); };
    EXPECT_EQ(Copy(from, witnesses).files_damaged, 0);
    CatchUp();
    EXPECT_THAT(sweep.Differences(disk(2)), IsEmpty());
  }
  MemoryFileSystem& disk(size_t node) { return nodes_.world(node).fs(); }
  bool IsDisputed(const Modelled& model) {
    return txn::Disputes(&disk(2)).Contains(model.id()).value();
  }
  void DropLastTable(size_t node, const Modelled& model) {
    const StorePath path = model.directory() / "reftable/tables.list";
    const std::string list = storage::ReadFile(disk(node), path).value();
    ASSERT_LT(list.find('\n') + 1, list.size());
    Replace(disk(node), path, list.substr(0, list.find('\n') + 1));
  }

  Replicas nodes_{3};
  const std::unique_ptr<wal::Sequencer> sequencer_ = nodes_.engine().Connect(Node(0).text());
  const std::unique_ptr<wal::PeerLink> link_ = nodes_.network().Connect(Node(0));
  const txn::Replication replication_{*StoreId::FromHex(std::string(32, 'a')), Node(0),
                                      sequencer_.get(), link_.get()};
  ReadHookFileSystem hooked_{&nodes_.world(0).fs()};
};

TEST_F(ReftableCopyTest, ChangesAtAnyReadOfTheSourceLoseNoRef) {
  ExpectSweepLosesNothing(0, {}, 60);
}

TEST_F(ReftableCopyTest, ChangesAtAnyReadOfAWholeRepositoryLoseNoRef) {
  hooked_.hides_loose_objects = true;
  ExpectSweepLosesNothing(0, {}, 30);
}

TEST_F(ReftableCopyTest, ChangesAtAnyReadOfAWitnessLoseNoRef) {
  ExpectSweepLosesNothing(1, {Node(0)}, 30);
}

TEST_F(ReftableCopyTest, PlantedLackOfHoldsLosesRefs) {
  const PlantedBug bug("txn.copy_without_hold");
  Modelled model(&nodes_.world(0), "app", RefFormat::kReftable);
  Settle();
  nodes_.LoseDisk(2);
  int reads = 0;
  hooked_.hook = [&](const StorePath& path) {
    if (path == model.directory() / "HEAD" && ++reads == 4) model.Run("c.");
  };
  Copy(0, {});
  EXPECT_THAT(model.Found(disk(2)), HasSubstr("file is missing"));
}

TEST_F(ReftableCopyTest, ReplacesOldRefsOfEitherFormatWithoutADispute) {
  Modelled to_files(&nodes_.world(0), "a", RefFormat::kReftable);
  Modelled to_tables(&nodes_.world(0), "b", RefFormat::kFiles);
  Modelled updated(&nodes_.world(0), "c", RefFormat::kReftable);
  const Modelled same(&nodes_.world(0), "d", RefFormat::kReftable);
  Settle();
  nodes_.Crash(2);
  to_files.Run("dm.");
  to_tables.Run("dm.u.");
  updated.Run("d.u.");
  ASSERT_OK(nodes_.Follow(1));
  ASSERT_NE(OldestTable(disk(0), same), OldestTable(disk(1), same));

  EXPECT_EQ(Copy(0, {Node(1)}).files_damaged, 0);
  for (const Modelled* model :
       std::vector<const Modelled*>{&to_files, &to_tables, &updated, &same}) {
    EXPECT_EQ(model->Found(disk(2)), model->Expected());
    EXPECT_FALSE(IsDisputed(*model));
  }
  EXPECT_EQ(txn::ReadStoredLevel(disk(2)).value(), wal::kCompactFormatLevel);
}

TEST_F(ReftableCopyTest, HiddenLinesOfPackedRefsAreNoDispute) {
  Modelled model(&nodes_.world(0), "app", RefFormat::kReftable);
  model.Run("m.");
  model.Set("old", 2, 1);
  Settle();
  const StorePath packed = model.directory() / "packed-refs";
  ASSERT_NE(storage::ReadFile(disk(0), packed).value(), storage::ReadFile(disk(1), packed).value());
  nodes_.LoseDisk(2);
  Copy(0, {Node(1)});
  EXPECT_EQ(model.Found(disk(2)), model.Expected());
  EXPECT_FALSE(IsDisputed(model));
}

TEST_F(ReftableCopyTest, TakesRefsFromAWitnessIfTheSourcesAreDamagedOrOutvoted) {
  const Modelled torn(&nodes_.world(0), "a", RefFormat::kReftable);
  const Modelled bare(&nodes_.world(0), "b", RefFormat::kReftable);
  const Modelled shortened(&nodes_.world(0), "c", RefFormat::kReftable);
  const Modelled tied(&nodes_.world(0), "d", RefFormat::kReftable);
  const Modelled lost(&nodes_.world(0), "e", RefFormat::kReftable);
  Settle();
  nodes_.Crash(2);
  Replace(disk(0), OldestTable(disk(0), torn), "REFT");
  for (const Modelled* model : {&torn, &bare, &tied}) {
    ASSERT_OK(storage::RemoveTree(disk(2), model->directory()));
  }
  ASSERT_OK(storage::RemoveTree(disk(0), bare.directory() / "reftable"));
  DropLastTable(0, shortened);
  DropLastTable(0, tied);
  const StorePath last_good = OldestTable(disk(2), lost);
  for (size_t i = 0; i < 2; ++i) ASSERT_OK(disk(i).Remove(OldestTable(disk(i), lost)));

  EXPECT_EQ(Copy(0, {Node(1)}).files_damaged, 1);
  for (const Modelled* model : {&torn, &bare, &shortened}) {
    EXPECT_EQ(model->Found(disk(2)), model->Expected());
    EXPECT_FALSE(IsDisputed(*model));
  }
  EXPECT_TRUE(IsDisputed(tied));
  EXPECT_THAT(lost.Found(disk(2)), HasSubstr("DATA_LOSS"));
  const StorePath kept =
      txn::layout::LostFound() / disk(2).List(txn::layout::LostFound()).value().front().name;
  EXPECT_OK(disk(2).Stat(kept / last_good.text()));
}

TEST_F(ReftableCopyTest, StartsOverIfAWitnessLetGoOfRefsThatWereNeeded) {
  const Modelled raises_level(&nodes_.world(0), "other", RefFormat::kReftable);
  Modelled model(&nodes_.world(0), "app", RefFormat::kFiles);
  Settle();
  ASSERT_OK(disk(1).Remove(model.directory() / "refs/heads/old0"));
  nodes_.LoseDisk(2);
  bool has_expired = false;
  disk(2).SetMutationHook([&](int64_t, absl::string_view, const StorePath& path) {
    if (!(path == model.directory() / "refs") || std::exchange(has_expired, true)) return;
    nodes_.world(0).clock().Advance(absl::Minutes(3));
    nodes_.replica(0).EndSilentSessions();
    model.Run("m.");
  });
  EXPECT_THAT(nodes_.Copy(2, 1, {Node(0)}), StatusIs(absl::StatusCode::kUnavailable));
  disk(2).SetMutationHook({});
  ASSERT_OK(nodes_.Follow(1));
  Copy(0, {});
  CatchUp();
  EXPECT_EQ(model.Found(disk(2)), model.Expected());
}

TEST_F(ReftableCopyTest, SkipsALooseRefThatHasBecomeADirectory) {
  Modelled model(&nodes_.world(0), "app", RefFormat::kFiles);
  Settle();
  nodes_.LoseDisk(2);
  int reads = 0;
  hooked_.hook = [&](const StorePath& path) {
    if (!(path == model.directory() / "HEAD") || ++reads != 2) return;
    model.Delete("old0");
    model.Set("old0/below", 1, 0);
    model.Materialize();
  };
  Copy(0, {});
  CatchUp();
  EXPECT_GE(reads, 2);
  EXPECT_EQ(model.Found(disk(2)), model.Expected());
}

TEST_F(ReftableCopyTest, HoldsGoWithASilentCopyAndWithARestart) {
  Modelled model(&nodes_.world(0), "app", RefFormat::kReftable);
  txn::CopySession session(nodes_.link(2), Node(0), txn::CopySession::Role::kSource);
  ASSERT_OK(session.Begin());
  ASSERT_OK(session.List({}));
  model.Run("c.");
  ASSERT_EQ(HeldIn(disk(0)).size(), 1U);
  nodes_.UseDisk(1, disk(0).CrashClone({CrashSurvival::kEverything}));
  ASSERT_OK(disk(1).Remove(txn::layout::NodeFile()));
  ASSERT_OK(nodes_.Open(1));
  EXPECT_THAT(HeldIn(disk(1)), IsEmpty());

  nodes_.world(0).clock().Advance(absl::Minutes(3));
  ASSERT_OK(nodes_.world(0).store().RunBackgroundWork());
  EXPECT_THAT(HeldIn(disk(0)), IsEmpty());
  EXPECT_FALSE(session.Sha256Of(model.directory() / "HEAD").ok());
}

}  // namespace copy_view_test
}  // namespace repotxn::testing
