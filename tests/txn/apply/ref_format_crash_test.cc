// Crashes a store while it creates, changes and migrates repositories of both ref formats. CI tries
// a sample of the crashes; set REPOTXN_CRASH_STRIDE=1 to try all.
#include <cstdlib>
#include <functional>
#include <iostream>
#include <map>
#include <string>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/numbers.h"
#include "tests/support/current_git.h"
#include "tests/support/fault_file_system.h"
#include "tests/txn/crash_sweep.h"
#include "tests/txn/ref_layout.h"

namespace repotxn::testing {
namespace {

int64_t CrashStrideOr(int64_t stride) {
  const char* const text = std::getenv("REPOTXN_CRASH_STRIDE");
  if (text != nullptr) {
    EXPECT_TRUE(absl::SimpleAtoi(text, &stride) && stride > 0);
  }
  return stride;
}

// Every helper is one step, which is swept and then compared with the model.
class RefFormatCrashTest : public ::testing::Test {
 protected:
  struct Model {
    RepositoryId id;
    RefFormat format = RefFormat::kFiles;
    RefTexts refs = {{"HEAD", "ref: refs/heads/main"}};
  };
  using Body = std::function<absl::Status(txn::Transaction&)>;

  void SetUp() override {
    if (!git_.ok()) GTEST_SKIP() << CurrentGit::kMissing;
    ASSERT_OK(world_.Open(SmallOptions()));
    models_["app"].id = world_.Create("app");
    Migrate("app", RefFormat::kFiles);
    for (int n = 0; n < 5; ++n) Set("app", absl::StrCat("refs/heads/packed", n), World::At(n));
    Background();
    Set("app", "refs/heads/d/f", World::At(1));
    Set("app", "refs/tags/loose", World::At(2));
    Set("app", "refs/aliases/a", refs::RefValue::Symbolic(Branch("packed1")));
    Checkpoint();
  }
  void TearDown() override {
    if (crashes_ > 0) std::cout << crashes_ << " crashes\n";
  }

  void BeginSweep() { stride_ = CrashStrideOr(17); }

  void Step(const std::function<absl::Status()>& act) {
    if (HasFailure()) return;
    if (stride_ == 0) {
      ASSERT_OK(act());
      return;
    }
    const std::string before = Visible(world_);
    CrashSweep sweep(&world_.fs(), stride_);
    sweep.Record([&] {
      EXPECT_OK(act());
      sweep.NoteAcknowledged();
    });
    crashes_ += sweep.images().size();
    ++steps_;
    EXPECT_EQ(FirstFault(sweep, before, Visible(world_), {}, StoreLayoutFault), "")
        << "step " << steps_;
    ExpectModel(world_);
  }
  void Commit(const Body& body) {
    Step([&] { return world_.store().Run({}, body).status; });
  }
  void Background() {
    Step([&] { return world_.store().RunBackgroundWork(); });
  }
  void Checkpoint() {
    Step([&] { return world_.store().Checkpoint(); });
  }

  void Set(const std::string& path, const std::string& name, const refs::RefValue& value) {
    Model& model = models_.at(path);
    model.refs.erase(name);
    if (!value.is_absent()) model.refs.emplace(name, value.ToString());
    Commit([&](txn::Transaction& txn) {
      return txn.UpdateRef(model.id, {.name = Ref(name), .value = value, .no_deref = true});
    });
  }
  void Migrate(const std::string& path, RefFormat format) {
    Model& model = models_.at(path);
    model.format = format;
    Commit([&](txn::Transaction& txn) { return txn.SetRefFormat(model.id, format); });
  }
  void Create(const std::string& path, RefFormat format) {
    Model& model = models_[path];
    model.format = format;
    Commit([&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(model.id, txn.CreateRepository(Path(path), {.ref_format = format}));
      return absl::OkStatus();
    });
  }
  void Fork(const std::string& path, RefFormat format) {
    Model& model = models_[path] = models_.at("app");
    model.format = format;
    model.refs.erase("refs/aliases/a");
    Commit([&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(
          model.id,
          txn.ForkRepository(app(), Path(path), {.ref_format = format, .network = false}));
      return absl::OkStatus();
    });
  }
  void PutOrdinary(const std::string& file) {
    Commit([&](txn::Transaction& txn) { return txn.PutFile(app(), file, {"ordinary", 0644}); });
  }

  void ExpectModel(World& world) {
    const auto txn = world.Begin();
    for (const auto& [path, model] : models_) {
      EXPECT_EQ(txn->ReadRefFormat(model.id).value(), model.format) << path;
      RefTexts seen = {{"HEAD", world.Read(model.id, refs::RefName::Head()).ToString()}};
      ASSERT_OK_AND_ASSIGN(const auto listed, txn->ListRefs(model.id, ""));
      for (const auto& [name, value] : listed) seen.emplace(name.text(), value.ToString());
      EXPECT_EQ(seen, model.refs) << path;
    }
  }

  RepositoryId app() const { return models_.at("app").id; }

  // With a migration to `format` pending, the renames into the repository fail from the n-th on,
  // for each n. The log is truncated meanwhile, so only the checkpoint remembers the migration.
  void SweepSetAside(RefFormat format) {
    Migrate("app", format);
    Set("app", "refs/heads/packed2", refs::RefValue::Absent());
    Set("app", "refs/heads/new", World::At(7));
    if (format == RefFormat::kFiles) PutOrdinary("reftable/notes");
    const std::string state = Visible(world_);
    const int64_t stride = CrashStrideOr(2);
    int set_aside = 0;
    for (int64_t n = 1; !HasFailure(); n += stride) {
      SCOPED_TRACE(n);
      World world(static_cast<uint64_t>(n));
      world.owned_fs() = world_.fs().CrashClone({CrashSurvival::kEverything, 0, 0});
      FaultFileSystem broken(&world.fs());
      const absl::Cleanup drop = [&world] { world.Drop(); };
      broken.AddRule({.operation = FileOperation::kRename,
                      .path_prefix = txn::layout::RepositoryDirectory(app()).text(),
                      .occurrence = n,
                      .status = absl::UnavailableError("input/output error"),
                      .is_sticky = true});
      ASSERT_OK(world.OpenOn(&broken, SmallOptions()));
      ASSERT_OK(world.store().Checkpoint());
      if (broken.fault_count() == 0) break;
      ++set_aside;
      EXPECT_EQ(world.store().Metrics().repositories_set_aside, 1);
      EXPECT_EQ(world.store().Metrics().applied_lsn, world.store().committed_lsn().value());
      EXPECT_EQ(Visible(world), state);
      CrashSweep::Image image{world.fs().CrashClone({CrashSurvival::kNothing, 0, 0}), "", true};
      EXPECT_EQ(Fault(image, state, state, {}, StoreLayoutFault), "");

      ASSERT_OK(world.store().Close());
      world.Drop();
      ASSERT_OK(world.OpenOn(&broken, SmallOptions()));
      ASSERT_OK(world.store().Checkpoint());
      EXPECT_EQ(Visible(world), state);
      broken.ClearRules();
      EXPECT_EQ(StoreLayoutFault(world), "");
      ASSERT_OK(world.Reopen());
      EXPECT_EQ(Visible(world), state);
      ExpectModel(world);
    }
    EXPECT_GE(set_aside, 2);
  }

  const CurrentGit git_;
  World world_;
  std::map<std::string, Model> models_;
  int64_t stride_ = 0;
  size_t crashes_ = 0;
  int steps_ = 0;
};

TEST_F(RefFormatCrashTest, CreatesForksAndCompactsReftables) {
  BeginSweep();
  Create("new", RefFormat::kReftable);
  Set("new", "HEAD", refs::RefValue::Symbolic(Branch("dev")));
  Fork("fork", RefFormat::kReftable);
  Background();
  Set("fork", "refs/heads/d/f", refs::RefValue::Absent());
  Set("fork", "refs/heads/d", World::At(3));
  Checkpoint();
  for (int n = 0; n < 3; ++n) {
    Set("fork", absl::StrCat("refs/heads/packed", n),
        n == 1 ? World::At(9) : refs::RefValue::Absent());
    Background();
  }
  Checkpoint();
}

TEST_F(RefFormatCrashTest, MigratesBothWaysWithCheckpointsBetween) {
  PutOrdinary("reftable/notes");
  Checkpoint();
  BeginSweep();
  Commit([&](txn::Transaction& txn) {
    REPOTXN_RETURN_IF_ERROR(txn.RemoveFile(app(), "reftable/notes"));
    return txn.RemoveDirectory(app(), "reftable");
  });
  Migrate("app", RefFormat::kReftable);
  Set("app", "refs/heads/packed0", refs::RefValue::Absent());
  Checkpoint();
  Set("app", "refs/tags/loose", refs::RefValue::Absent());
  Migrate("app", RefFormat::kFiles);
  PutOrdinary("reftable/other");
  Set("app", "refs/heads/packed1", World::At(8));
  Checkpoint();
}

// Recovery finds the creation and all migrations in the log, and applies them in one batch.
TEST_F(RefFormatCrashTest, MigratesBothWaysWithinOneTail) {
  Fork("fork", RefFormat::kFiles);
  BeginSweep();
  for (const RefFormat format : {RefFormat::kReftable, RefFormat::kFiles}) {
    for (const char* const path : {"app", "fork"}) {
      Migrate(path, format);
      Set(path, absl::StrCat("refs/heads/packed", static_cast<int>(format)),
          refs::RefValue::Absent());
    }
    Background();
  }
}

TEST_F(RefFormatCrashTest, SurvivesASecondCrashDuringRecovery) {
  Fork("fork", RefFormat::kReftable);
  Migrate("app", RefFormat::kReftable);
  Set("app", "refs/heads/packed0", refs::RefValue::Absent());
  Background();
  Migrate("app", RefFormat::kFiles);
  const std::string state = Visible(world_);
  World world(2);
  world.owned_fs() = world_.fs().CrashClone({CrashSurvival::kRandom, 5, 0});
  CrashSweep sweep(&world.fs(), CrashStrideOr(17));
  sweep.NoteAcknowledged();
  sweep.Record([&] {
    ASSERT_OK(world.Open(SmallOptions()));
    ASSERT_OK(world.store().Checkpoint());
  });
  crashes_ = sweep.images().size();
  EXPECT_EQ(FirstFault(sweep, state, state, {}, StoreLayoutFault), "");
  ExpectModel(world);
}

TEST_F(RefFormatCrashTest, KeepsAMigrationToReftableWhileSetAside) {
  SweepSetAside(RefFormat::kReftable);
}

TEST_F(RefFormatCrashTest, KeepsAMigrationToFilesWhileSetAside) {
  Migrate("app", RefFormat::kReftable);
  Checkpoint();
  SweepSetAside(RefFormat::kFiles);
}

}  // namespace
}  // namespace repotxn::testing
