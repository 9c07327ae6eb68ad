// Repositories in both ref formats, and migrations between them, on an in-memory disk.
#include "storage/ref_format.h"

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "objects/child/git_program.h"
#include "objects/write/repository_skeleton.h"
#include "refs/ref_backend.h"
#include "tests/support/current_git.h"
#include "tests/txn/ref_layout.h"
#include "tests/txn/world.h"
#include "txn/format/store_file.h"
#include "txn/read_only.h"

namespace repotxn::testing {
namespace {

class RefFormatTest : public ::testing::Test {
 protected:
  void SetUp() override {
    if (!git_.ok()) GTEST_SKIP() << CurrentGit::kMissing;
    world_.TakeNoCompactFormat();  // The tests watch the level rise.
    ASSERT_OK(world_.Open());
    id_ = world_.Create("app");
  }

  absl::Status Migrate(RefFormat format) {
    const auto body = [&](txn::Transaction& txn) { return txn.SetRefFormat(id_, format); };
    return world_.store().Run({}, body).status;
  }

  void Update(const std::string& name, const refs::RefValue& value) {
    const auto body = [&](txn::Transaction& txn) {
      return txn.UpdateRef(id_, {.name = Ref(name), .value = value, .no_deref = true});
    };
    ASSERT_OK(world_.store().Run({}, body).status);
    model_.erase(name);
    if (!value.is_absent()) model_.emplace(name, value.ToString());
  }

  void ExpectDirectoryHoldsModel(RefFormat format) {
    ASSERT_OK(world_.Reopen());
    ASSERT_OK_AND_ASSIGN(const auto image,
                         refs::LoadRefImage(world_.fs(), txn::layout::RepositoryDirectory(id_),
                                            ObjectFormat::kSha1));
    EXPECT_EQ(image->backend().format(), format);
    EXPECT_TRUE(image->faults().empty());
    std::map<std::string, std::string> found;
    image->Walk("", "", [&found](absl::string_view name, const refs::RefValue& value) {
      found.emplace(name, value.ToString());
      return true;
    });
    EXPECT_EQ(found, model_);
    ASSERT_OK_AND_ASSIGN(const auto damage, world_.store().CheckFiles(id_, /*accept=*/false));
    EXPECT_THAT(damage, ::testing::IsEmpty());
  }

  absl::Status Put(const std::string& path, const std::string& content) {
    const auto body = [&](txn::Transaction& txn) { return txn.PutFile(id_, path, {content}); };
    return world_.store().Run({}, body).status;
  }

  wal::FormatLevel StoredLevel() {
    return txn::StoreFileLevel(*storage::ReadFile(world_.fs(), txn::layout::StoreFile())).value();
  }

  storage::StorePath Directory() const { return txn::layout::RepositoryDirectory(id_); }

  // The migration to reftable fails, and neither the log nor the format level changes.
  void ExpectRefusal(absl::StatusCode code, const std::string& text) {
    const wal::Lsn before = world_.store().committed_lsn();
    ExpectError(Migrate(RefFormat::kReftable), code, text);
    EXPECT_EQ(world_.store().committed_lsn(), before);
    EXPECT_EQ(world_.Begin()->ReadRefFormat(id_).value(), RefFormat::kFiles);
    EXPECT_EQ(StoredLevel(), 1U);
  }

  static void ExpectError(const absl::Status& status, absl::StatusCode code,
                          const std::string& text) {
    EXPECT_EQ(status.code(), code) << status;
    EXPECT_THAT(std::string(status.message()), ::testing::HasSubstr(text));
  }

  // Returns false if the system's Git reads reftables.
  static bool UseOldGit() {
    return objects::SetGitProgram("git").ok() && !objects::RequireGit({2, 45}, "this").ok();
  }

  const CurrentGit git_;
  World world_;
  RepositoryId id_;
  std::map<std::string, std::string> model_ = {{"HEAD", "ref: refs/heads/main"}};
};

TEST_F(RefFormatTest, RefsSurviveMigrationsInBothDirections) {
  int step = 0;
  for (const RefFormat format : {RefFormat::kReftable, RefFormat::kFiles, RefFormat::kReftable}) {
    Update(absl::StrCat("refs/aliases/", step), refs::RefValue::Symbolic(Branch("b1")));
    ASSERT_OK(Migrate(format));
    for (int i = 0; i < 40; ++i, ++step) {
      Update(absl::StrCat("refs/heads/b", step * 7 % 23),
             step % 5 == 0 ? refs::RefValue::Absent() : World::At(step % 10));
      if (step % 3 == 0) {
        ASSERT_OK(world_.store().Materialize());
      }
    }
    ExpectDirectoryHoldsModel(format);
  }
}

TEST_F(RefFormatTest, OldSnapshotsKeepTheirViewAcrossConversions) {
  struct View {
    std::unique_ptr<txn::Transaction> txn;
    RefFormat format;
    RefTexts refs;
  };
  std::vector<View> views;
  Update("refs/heads/b0", World::At(0));
  Update("refs/heads/same", World::At(9));
  for (int n = 1; n <= 4; ++n) {
    views.push_back(
        {world_.Begin(), n % 2 == 1 ? RefFormat::kFiles : RefFormat::kReftable, model_});
    Update(absl::StrCat("refs/heads/b", n - 1), refs::RefValue::Absent());
    ASSERT_OK(Migrate(n % 2 == 1 ? RefFormat::kReftable : RefFormat::kFiles));
    Update(absl::StrCat("refs/heads/b", n), World::At(n));
    Update("HEAD", refs::RefValue::Symbolic(Branch(absl::StrCat("b", n))));
    if (n == 4) {
      ASSERT_OK(Put("reftable/notes", "later"));
    }
    ASSERT_OK(world_.store().Checkpoint());
  }
  for (const View& view : views) {
    RefTexts seen = {{"HEAD", view.txn->ReadRef(id_, refs::RefName::Head())->ToString()}};
    ASSERT_OK_AND_ASSIGN(const auto listed, view.txn->ListRefs(id_, ""));
    for (const auto& [name, value] : listed) seen.emplace(name.text(), value.ToString());
    EXPECT_EQ(seen, view.refs);
    EXPECT_EQ(view.txn->ReadRefFormat(id_).value(), view.format);
    EXPECT_EQ(absl::StrContains(view.txn->ReadFile(id_, "config")->content, "reftable"),
              view.format == RefFormat::kReftable);
    EXPECT_EQ(view.txn->ListDirectory(id_, "").value(), std::vector<std::string>{"config"});
  }
}

TEST_F(RefFormatTest, MigrationConflictsWithFilesButNotWithRefs) {
  const auto update = world_.Begin(), directory = world_.Begin(), config = world_.Begin();
  ASSERT_OK(update->UpdateRef(id_, {.name = Branch("late"), .value = World::At(1)}));
  ASSERT_OK(directory->MakeDirectory(id_, "reftable"));
  ASSERT_OK(config->PutFile(id_, "config", {objects::SkeletonConfig(ObjectFormat::kSha1)}));
  const auto migration = world_.Begin();
  ASSERT_OK(migration->SetRefFormat(id_, RefFormat::kReftable));
  Update("refs/heads/early", World::At(2));
  ASSERT_OK(migration->Commit().status);
  ASSERT_OK(world_.store().Materialize());

  EXPECT_OK(update->Commit().status);
  EXPECT_THAT(directory->Commit().status, StatusIs(absl::StatusCode::kAborted));
  EXPECT_THAT(config->Commit().status, StatusIs(absl::StatusCode::kAborted));
  model_.emplace("refs/heads/late", World::At(1).ToString());
  ExpectDirectoryHoldsModel(RefFormat::kReftable);
}

TEST_F(RefFormatTest, LogsPackingsOnlyForFiles) {
  for (const RefFormat format : {RefFormat::kReftable, RefFormat::kFiles}) {
    ASSERT_OK(Migrate(format));
    for (int n = 0; n < 2 * World::Options().loose_refs_max; ++n) {
      Update(absl::StrCat("refs/heads/b", n), World::At(format == RefFormat::kFiles ? 1 : 2));
      if (n % 8 == 7) {
        ASSERT_OK(world_.store().RunBackgroundWork());
      }
    }
    EXPECT_EQ(world_.store().Metrics().ref_packings > 0, format == RefFormat::kFiles);
  }
  ExpectDirectoryHoldsModel(RefFormat::kFiles);
}

TEST_F(RefFormatTest, OldGitRefusesReftable) {
  if (!UseOldGit()) GTEST_SKIP() << "not applicable: the system's Git reads reftables";
  ExpectRefusal(absl::StatusCode::kFailedPrecondition, "needs Git 2.45 or later");
  const auto txn = world_.Begin();
  ExpectError(txn->CreateRepository(Path("new"), {.ref_format = RefFormat::kReftable}).status(),
              absl::StatusCode::kFailedPrecondition, "needs Git 2.45 or later");
  ExpectError(
      txn->ForkRepository(id_, Path("f"), {.ref_format = RefFormat::kReftable, .network = false})
          .status(),
      absl::StatusCode::kFailedPrecondition, "needs Git 2.45 or later");
  ASSERT_OK(txn->Commit().status);
  EXPECT_EQ(world_.store().ListRepositories("", "", 10)->size(), 1U);
  EXPECT_EQ(StoredLevel(), 1U);
}

TEST_F(RefFormatTest, OldGitCanMigrateToFiles) {
  ASSERT_OK(Migrate(RefFormat::kReftable));
  if (!UseOldGit()) GTEST_SKIP() << "not applicable: the system's Git reads reftables";
  Update("refs/heads/main", World::At(1));
  ASSERT_OK(Migrate(RefFormat::kFiles));
  ExpectDirectoryHoldsModel(RefFormat::kFiles);
  EXPECT_EQ(*storage::ReadFile(world_.fs(), Directory() / "config"),
            objects::SkeletonConfig(ObjectFormat::kSha1));
}

TEST_F(RefFormatTest, RefusesWhileAnOrdinaryFileHasTheName) {
  const auto migration = world_.Begin();
  ASSERT_OK(migration->SetRefFormat(id_, RefFormat::kReftable));
  ASSERT_OK(Put("reftable/notes", "mine"));
  EXPECT_THAT(migration->Commit().status, StatusIs(absl::StatusCode::kAborted));
  ExpectRefusal(absl::StatusCode::kFailedPrecondition, "named reftable");
  ASSERT_OK(world_.Reopen());
  ExpectRefusal(absl::StatusCode::kFailedPrecondition, "named reftable");
  EXPECT_EQ(world_.Begin()->ReadFile(id_, "reftable/notes")->content, "mine");
}

TEST_F(RefFormatTest, RefusesWhileARefIsDamaged) {
  Update("refs/heads/main", World::At(1));
  for (const std::string& content : {std::string("torn"), World::At(2).oid().ToHex() + "\n"}) {
    ASSERT_OK(world_.store().Close());
    world_.Drop();
    ASSERT_OK(storage::WriteFile(world_.fs(), Directory() / "refs/heads/main", content));
    ASSERT_OK(world_.Open());
    ExpectRefusal(absl::StatusCode::kDataLoss, "refs/heads/main");
  }
  ASSERT_OK(world_.store().CheckFiles(id_, /*accept=*/true));
  Update("refs/heads/main", World::At(3));
  ASSERT_OK(Migrate(RefFormat::kReftable));
  ExpectDirectoryHoldsModel(RefFormat::kReftable);
}

TEST_F(RefFormatTest, RefusesAReadOnlyRepository) {
  const auto body = [&](txn::Transaction& txn) { return txn::SetReadOnly(txn, id_, true); };
  ASSERT_OK(world_.store().Run({}, body).status);
  ExpectRefusal(absl::StatusCode::kPermissionDenied, "read-only");
}

TEST_F(RefFormatTest, ConfigCannotContradictTheFormat) {
  const std::string files = objects::SkeletonConfig(ObjectFormat::kSha1);
  const std::string reftable =
      "[core]\nrepositoryformatversion = 1\nbare = true\n[extensions]\nrefStorage = reftable\n";
  EXPECT_THAT(Put("config", reftable), StatusIs(absl::StatusCode::kInvalidArgument));
  ASSERT_OK(Migrate(RefFormat::kReftable));
  EXPECT_THAT(Put("config", files), StatusIs(absl::StatusCode::kInvalidArgument));
  EXPECT_THAT(Put("config", absl::StrCat(reftable, "refStorage = files\n")),
              StatusIs(absl::StatusCode::kInvalidArgument));
  ExpectError(world_.Begin()->RemoveFile(id_, "config"), absl::StatusCode::kFailedPrecondition,
              "cannot remove config");
  ExpectError(Put("reftable/tables.list", ""), absl::StatusCode::kInvalidArgument, "reserved");
  EXPECT_OK(Put("config", reftable));
  EXPECT_EQ(StoreLayoutFault(world_), "");
}

TEST_F(RefFormatTest, LevelRisesOnlyWithACommittedReftable) {
  ASSERT_OK(Migrate(RefFormat::kFiles));
  ASSERT_OK(world_.Begin()->SetRefFormat(id_, RefFormat::kReftable));
  ASSERT_OK(world_.Begin()->CreateRepository(Path("a"), {.ref_format = RefFormat::kReftable}));

  const auto taken_back = world_.Begin();
  ASSERT_OK(taken_back->SetRefFormat(id_, RefFormat::kReftable));
  ASSERT_OK(taken_back->SetRefFormat(id_, RefFormat::kFiles));
  ASSERT_OK_AND_ASSIGN(
      const RepositoryId created,
      taken_back->CreateRepository(Path("b"), {.ref_format = RefFormat::kReftable}));
  ASSERT_OK(taken_back->SetRefFormat(created, RefFormat::kFiles));
  ASSERT_OK(taken_back->Commit().status);

  const auto loser = world_.Begin();
  ASSERT_OK(loser->CreateRepository(Path("c"), {.ref_format = RefFormat::kReftable}));
  world_.Create("c");
  EXPECT_THAT(loser->Commit().status, StatusIs(absl::StatusCode::kAborted));
  ASSERT_OK(world_.Reopen());
  EXPECT_EQ(StoredLevel(), 1U);
  EXPECT_EQ(StoreLayoutFault(world_), "");

  ASSERT_OK(Migrate(RefFormat::kReftable));
  EXPECT_EQ(StoredLevel(), 3U);
  ASSERT_OK(Migrate(RefFormat::kFiles));
  ASSERT_OK(world_.Reopen());
  EXPECT_EQ(StoredLevel(), 3U);
}

TEST_F(RefFormatTest, DamagedTableAffectsOnlyItsRepository) {
  const RepositoryId other = world_.Create("other");
  Update("refs/heads/main", World::At(1));
  ASSERT_OK(Migrate(RefFormat::kReftable));
  ASSERT_OK(world_.store().Checkpoint());
  // Recovery has this change to apply to the damaged stack.
  Update("refs/heads/pending", World::At(2));
  world_.CrashAndKeep({CrashSurvival::kEverything, 0, 0});
  const std::string table = *NamesInDirectory(world_.fs(), Directory() / "reftable").begin();
  ASSERT_OK(world_.fs().FlipBit(Directory() / "reftable" / table, 40, 0));

  ASSERT_OK(world_.Open());
  for (int round = 0; round < 2; ++round) {
    const auto expect_damage = [&table](const absl::Status& status) {
      ExpectError(status, absl::StatusCode::kDataLoss, table);
    };
    expect_damage(world_.Begin()->ReadRef(id_, Branch("main")).status());
    expect_damage(world_.Begin()->ListRefs(id_, "").status());
    expect_damage(world_.Set(id_, Branch("main"), World::At(3)).status);
    expect_damage(Migrate(RefFormat::kFiles));
    EXPECT_OK(world_.Set(other, Branch("main"), World::At(round)).status);
    EXPECT_OK(world_.store().RunBackgroundWork());
    // The fault is logged when it is found, and not again in every round.
    std::string logged;
    storage::SetLogSink(
        [&logged](storage::LogLevel, absl::string_view line) { absl::StrAppend(&logged, line); });
    storage::SetLogLevel(storage::LogLevel::kWarning);
    EXPECT_OK(world_.store().RunBackgroundWork());
    storage::SetLogLevel(storage::LogLevel::kNone);
    storage::SetLogSink({});
    EXPECT_EQ(logged, "");
    EXPECT_OK(world_.store().Checkpoint());
    EXPECT_OK(world_.store().Health());
    ASSERT_OK(world_.Reopen());
    EXPECT_EQ(world_.Read(other, Branch("main")).oid(), World::At(round).oid());
  }

  ASSERT_OK(world_.fs().FlipBit(Directory() / "reftable" / table, 40, 0));
  EXPECT_EQ(StoreLayoutFault(world_), "");
  ExpectDirectoryHoldsModel(RefFormat::kReftable);
}

}  // namespace
}  // namespace repotxn::testing
