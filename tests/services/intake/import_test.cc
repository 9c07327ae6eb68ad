// Imports from an in-memory directory into in-memory stores. tests/e2e/server/import_export covers
// what needs Git.

#include "txn/import.h"

#include <cstdlib>
#include <functional>
#include <new>
#include <optional>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "objects/git_child.h"
#include "services/intake/stream_format.h"
#include "tests/objects/git_sandbox.h"
#include "tests/objects/pack_builder.h"
#include "tests/support/fault_file_system.h"
#include "tests/txn/crash_sweep.h"
#include "tests/txn/replicas.h"
#include "tests/txn/world.h"
#include "txn/export.h"

namespace repotxn::testing {
namespace {

using ::testing::HasSubstr;
using txn::ImportVerdict;

// A machine with the repository site/a.git, which has one commit in one pack.
class ImportHost {
 public:
  ImportHost() {
    PackBuilder pack(ObjectFormat::kSha1);
    const ObjectId tree = pack.Add(objects::ObjectType::kTree, "");
    tip = pack.Add(
        objects::ObjectType::kCommit,
        "tree " + tree.ToHex() + "\nauthor A <a@b> 1 +0000\ncommitter A <a@b> 1 +0000\n\nx\n");
    Put("site/a.git/HEAD", "ref: refs/heads/trunk\n");
    Put("site/a.git/config", "[core]\n\tbare = true\n");
    Put("site/a.git/refs/heads/trunk", tip.ToHex() + "\n");
    Put("site/a.git/packed-refs",
        std::string(40, '1') + " refs/heads/trunk\n" + tip.ToHex() + " refs/tags/v1\n");
    Put("site/a.git/hooks/update", "#!/bin/sh\n", 0755);
    Put("site/a.git/objects/pack/any.pack", pack.Pack());
    Put("site/a.git/objects/pack/any.idx", pack.Index());
    Put("private/key", "secret", 0600);
    Put("private/hook", "#!/bin/true\n", 0700);
  }

  static storage::StorePath At(absl::string_view path) { return storage::StorePath::Literal(path); }
  void Put(absl::string_view path, absl::string_view content, uint32_t mode = 0644) {
    EXPECT_THAT(storage::MakeDirectories(fs, At(path).Parent()), IsOk());
    EXPECT_THAT(storage::WriteFile(fs, At(path), content, mode), IsOk());
  }
  absl::StatusOr<txn::ImportReport> Into(World& world,
                                         const txn::DirectoryImportOptions& options = {}) {
    return txn::ImportDirectory(fs, "/site/a.git", Path("team/a"), *world.store().imports(),
                                options);
  }

  MemoryFileSystem fs;
  ObjectId tip;
};

absl::Status ImportStatus(const absl::StatusOr<txn::ImportReport>& report) {
  return report.ok() ? report->ToStatus() : report.status();
}

void ExpectNoImportLeftovers(World& world) {
  for (const storage::StorePath& directory : {txn::layout::Staging(), txn::layout::Payload()}) {
    std::vector<storage::DirectoryEntry> entries = world.fs().List(directory).value();
    // A node's journal is shared by all transactions, and goes at a checkpoint.
    std::erase_if(entries, [](const auto& entry) { return entry.name.starts_with("journal-"); });
    EXPECT_THAT(entries, ::testing::IsEmpty());
  }
}

TEST(ImportTest, ReachesEveryNodeAndIsNotRepeated) {
  ImportHost host;
  const std::string source = host.fs.DumpTree();
  Replicas cluster(3);
  ASSERT_THAT(cluster.Found(), IsOk());
  EXPECT_EQ(host.Into(cluster.world(0), {.dry_run = true})->verdict, ImportVerdict::kImportable);
  EXPECT_EQ(Visible(cluster.world(0)), "");
  ExpectNoImportLeftovers(cluster.world(0));
  EXPECT_FALSE(host.Into(cluster.world(1)).ok());

  ASSERT_THAT(ImportStatus(host.Into(cluster.world(0))), IsOk());
  const std::string seen = Visible(cluster.world(0));
  const std::string tip = host.tip.ToHex();
  EXPECT_THAT(seen, HasSubstr("HEAD ref: refs/heads/trunk\nrefs/heads/trunk " + tip +
                              "\nrefs/tags/v1 " + tip));
  EXPECT_THAT(seen, HasSubstr("hooks/update 493 10 "));
  ASSERT_THAT(cluster.FollowAll(), IsOk());
  EXPECT_EQ(Visible(cluster.world(1)), seen);
  EXPECT_EQ(Visible(cluster.world(2)), seen);
  EXPECT_EQ(host.fs.DumpTree(), source);

  EXPECT_EQ(host.Into(cluster.world(0))->verdict, ImportVerdict::kAlreadyThere);
  host.Put("site/a.git/refs/heads/new", tip + "\n");
  EXPECT_EQ(host.Into(cluster.world(0))->verdict, ImportVerdict::kPathTaken);
  EXPECT_EQ(Visible(cluster.world(0)), seen);
}

TEST(ImportTest, AnUpdateReachesEveryNode) {
  ImportHost host;
  Replicas cluster(3);
  ASSERT_THAT(cluster.Found(), IsOk());
  ASSERT_THAT(ImportStatus(host.Into(cluster.world(0), {.keeps_record = true})), IsOk());
  host.Put("site/a.git/packed-refs", host.tip.ToHex() + " refs/tags/v1/again\n");
  host.Put("site/a.git/description", "new");
  PackBuilder pack(ObjectFormat::kSha1);
  host.Put("site/a.git/refs/tags/blob", pack.Add(objects::ObjectType::kBlob, "new").ToHex());
  host.Put("site/a.git/objects/pack/new.pack", pack.Pack());
  host.Put("site/a.git/objects/pack/new.idx", pack.Index());

  const auto report = host.Into(cluster.world(0), {.updates = true});
  ASSERT_THAT(ImportStatus(report), IsOk());
  EXPECT_TRUE(report->is_update);
  EXPECT_EQ(report->changed_refs, 3);
  EXPECT_EQ(report->changed_files, 1);
  EXPECT_EQ(report->objects, 1);
  ASSERT_THAT(cluster.FollowAll(), IsOk());
  EXPECT_THAT(Visible(cluster.world(2)), HasSubstr("refs/tags/v1/again"));
  EXPECT_EQ(Visible(cluster.world(2)), Visible(cluster.world(0)));
}

// Calls a function after each import has been staged.
class InterruptedImports final : public txn::Imports {
 public:
  using Interruption = std::function<absl::Status(const RepositoryId&)>;

  InterruptedImports(txn::Store* store, Interruption interruption)
      : store_(store), interruption_(std::move(interruption)) {}

  absl::StatusOr<txn::ImportReport> Import(const txn::RepositoryPath& path,
                                           const txn::ByteSource& stream,
                                           const txn::ImportOptions& options) override {
    txn::ImportOptions interrupted = options;
    interrupted.also_stage = [this](txn::Transaction&, const RepositoryId& id) {
      return interruption_(id);
    };
    return store_->imports()->Import(path, stream, interrupted);
  }

 private:
  txn::Store* const store_;
  const Interruption interruption_;
};

TEST(ImportTest, AnUpdateDoesNotRecreateARepositoryThatWasMoved) {
  ImportHost host;
  World world;
  ASSERT_OK(world.Open());
  const RepositoryId id = host.Into(world, {.updates = true})->id;
  const auto move = [&](txn::Transaction& txn) { return txn.MoveRepository(id, Path("team/b")); };
  ASSERT_OK(world.store().Run({}, move).status);

  ASSERT_OK_AND_ASSIGN(const txn::ImportReport refused, host.Into(world, {.updates = true}));

  EXPECT_EQ(refused.verdict, ImportVerdict::kPathTaken);
  EXPECT_THAT(refused.ToStatus().ToString(), HasSubstr("team/a was moved to team/b"));
  EXPECT_EQ(host.Into(world)->verdict, ImportVerdict::kImported);
  EXPECT_EQ(host.Into(world, {.updates = true})->verdict, ImportVerdict::kAlreadyThere);
}

TEST(ImportTest, AnUpdateDoesNotOverwriteAConcurrentChange) {
  ImportHost host;
  World world;
  ASSERT_THAT(world.Open(), IsOk());
  ASSERT_THAT(ImportStatus(host.Into(world, {.keeps_record = true})), IsOk());
  host.Put("site/a.git/HEAD", "ref: refs/heads/theirs\n");
  const refs::RefUpdate change{
      .name = refs::RefName::Head(),
      .value = refs::RefValue::Symbolic(refs::RefName::Literal("refs/heads/ours")),
      .no_deref = true};
  InterruptedImports raced(&world.store(), [&](const RepositoryId& id) {
    const auto update = [&](txn::Transaction& other) { return other.UpdateRef(id, change); };
    return world.store().Run({}, update).status;
  });

  const auto report =
      txn::ImportDirectory(host.fs, "/site/a.git", Path("team/a"), raced, {.updates = true});
  EXPECT_THAT(ImportStatus(report).ToString(), HasSubstr("HEAD: changed both"));
  EXPECT_THAT(Visible(world), HasSubstr("HEAD ref: refs/heads/ours"));
}

TEST(ImportTest, RunningOutOfMemoryBeforeTheCommitIsARefusal) {
  ImportHost host;
  World world;
  ASSERT_THAT(world.Open(), IsOk());
  InterruptedImports starved(&world.store(),
                             [](const RepositoryId&) -> absl::Status { throw std::bad_alloc(); });

  ASSERT_OK_AND_ASSIGN(const txn::ImportReport report,
                       txn::ImportDirectory(host.fs, "/site/a.git", Path("team/a"), starved, {}));
  EXPECT_EQ(report.verdict, ImportVerdict::kRefused);
  EXPECT_THAT(report.ToStatus().ToString(), HasSubstr("ran out of memory"));
  EXPECT_EQ(Visible(world), "");
  ExpectNoImportLeftovers(world);
  EXPECT_THAT(ImportStatus(host.Into(world)), IsOk());
}

TEST(ImportTest, CopiesAFileWithATemporaryNameButNoLock) {
  ImportHost host;
  host.Put("site/a.git/tmp_notes", "mine");
  host.Put("site/a.git/config.lock", "");
  World world;
  ASSERT_THAT(world.Open(), IsOk());
  ASSERT_THAT(ImportStatus(host.Into(world)), IsOk());

  EXPECT_THAT(Visible(world), HasSubstr("tmp_notes "));
  EXPECT_THAT(Visible(world), ::testing::Not(HasSubstr("config.lock")));
}

TEST(ImportTest, RaisesTheFormatLevelOnlyWhenItCommits) {
  ImportHost host;
  Replicas cluster(3);
  ASSERT_THAT(cluster.FoundAtBaseLevel(), IsOk());
  const auto run = [&](bool dry_run) {
    return ImportStatus(txn::ImportDirectory(host.fs, "/site/a.git", Path("team/.github"),
                                             *cluster.world(0).store().imports(),
                                             {.dry_run = dry_run}));
  };
  const auto store_file = [&] {
    return *storage::ReadFile(cluster.world(1).fs(), txn::layout::StoreFile());
  };
  const std::string before = store_file();
  cluster.Crash(2);
  EXPECT_THAT(run(false).ToString(), HasSubstr("which node n2 has not confirmed"));
  ASSERT_THAT(cluster.Open(2), IsOk());
  EXPECT_THAT(run(true), IsOk());
  EXPECT_EQ(store_file(), before);
  EXPECT_THAT(run(false), IsOk());
  EXPECT_NE(store_file(), before);
}

TEST(ImportTest, DoesNotTakeUnreadableRefsForThoseOfAnEmptyRepository) {
  ImportHost host;
  host.Put("site/a.git/refs/heads/damaged", "garbage\n");
  World world;
  ASSERT_THAT(world.Open(), IsOk());
  const auto create = [](txn::Transaction& transaction) {
    txn::CreateOptions options;
    options.head_target = "refs/heads/trunk";
    return transaction.CreateRepository(Path("team/a"), options).status();
  };
  ASSERT_THAT(world.store().Run({}, create).status, IsOk());
  EXPECT_EQ(host.Into(world)->verdict, ImportVerdict::kPathTaken);
}

TEST(ImportTest, TellsAPoolWithoutRefsFromAnEmptyRepository) {
  ImportHost host;
  for (const char* file : {"site/a.git/refs/heads/trunk", "site/a.git/packed-refs"})
    ASSERT_THAT(host.fs.Remove(ImportHost::At(file)), IsOk());
  host.Put("site/empty.git/HEAD", "ref: refs/heads/trunk\n");
  host.Put("site/empty.git/objects/info/packs", "");
  World world;
  ASSERT_THAT(world.Open(), IsOk());
  const auto verdict = [&](const char* directory, const char* path) {
    return txn::ImportDirectory(host.fs, directory, Path(path), *world.store().imports(), {})
        ->verdict;
  };
  for (const ImportVerdict expected : {ImportVerdict::kImported, ImportVerdict::kAlreadyThere}) {
    EXPECT_EQ(verdict("/site/empty.git", "empty"), expected);
    EXPECT_EQ(verdict("/site/a.git", "pool"), expected);
    EXPECT_EQ(verdict("/site/a.git", "empty"), ImportVerdict::kPathTaken);
  }
}

TEST(ImportTest, AnExportRefusesObjectsThatItWouldNotHash) {
  for (const std::string& path :
       {"objects/ab/" + std::string(38, 'c'), std::string("objects/pack/a.pack"),
        std::string("objects/borrowed/1/pack/a.pack")}) {
    std::vector<std::string> paths = {path, "HEAD"};
    txn::StreamEncoder encoder([&]() -> absl::StatusOr<std::optional<txn::StreamItem>> {
      if (paths.empty()) return std::optional<txn::StreamItem>();
      txn::StreamItem item{paths.back(), 0644, objects::TextSource("ref: refs/heads/main\n")};
      paths.pop_back();
      return std::optional(item);
    });
    const GitSandbox sandbox;
    const auto target = txn::ExportDirectory::Create(sandbox.path() + "/copy", {}).value();
    std::string buffer(1 << 16, '\0');
    while (const size_t got = *encoder.Read(absl::MakeSpan(buffer)))
      ASSERT_THAT(target->Write(buffer.substr(0, got)), IsOk());
    EXPECT_THAT(target->Finish().ToString(), HasSubstr("expected only objects/unindexed.pack"));
  }
}

TEST(ImportTest, IsAtomicAtEveryCrash) {
  ImportHost host;
  World world;
  ASSERT_THAT(world.Open(SmallOptions()), IsOk());
  CrashSweep sweep(&world.fs());
  sweep.Record([&] {
    ASSERT_THAT(ImportStatus(host.Into(world)), IsOk());
    sweep.NoteAcknowledged();
  });
  EXPECT_EQ(FirstFault(sweep, "", Visible(world)), "");
}

TEST(ImportTest, CanBeRunAgainAfterADiskError) {
  ImportHost host;
  // Failing every call in turn takes over ten seconds.
  const int64_t stride = std::getenv("REPOTXN_TEST_EXHAUSTIVE") != nullptr ? 1 : 17;
  for (int64_t call = 1;; call += stride) {
    SCOPED_TRACE(call);
    World world;
    FaultFileSystem faulty(&world.fs());
    ASSERT_THAT(world.OpenOn(&faulty, SmallOptions()), IsOk());
    faulty.AddRule({.occurrence = call, .status = absl::UnavailableError("injected")});
    const absl::StatusOr<txn::ImportReport> first = host.Into(world);
    const bool has_failed = faulty.fault_count() > 0;
    faulty.ClearRules();
    world.Drop();
    ASSERT_THAT(world.Open(SmallOptions()), IsOk());
    const absl::StatusOr<txn::ImportReport> second = host.Into(world);
    ASSERT_THAT(second, IsOk());
    if (ImportStatus(first).ok() || second->verdict != ImportVerdict::kImported) {
      ASSERT_EQ(second->verdict, ImportVerdict::kAlreadyThere);
    }
    EXPECT_THAT(Visible(world),
                ::testing::AllOf(HasSubstr("hooks/update 493 10 "), HasSubstr(".pack ")));
    if (!has_failed) break;
  }
}

TEST(ImportTest, FollowsOnlyHarmlessLinks) {
  const struct {
    const char* link;
    const char* target;
    bool follows_all;
    const char* expected;  // in the refusal, or else in the store
  } cases[] = {
      {"hooks/pre-receive", "/private/hook", false, "hooks/pre-receive 448 12 "},
      {"hooks/post-receive", "update", false, "hooks/post-receive 493 10 "},
      {"refs/heads/alias", "refs/heads/trunk", false, "refs/heads/alias ref: refs/heads/trunk"},
      {"description", "../../private/key", false, "--follow-links"},
      {"description", "../../private/key", true, "description 384 6 secret"},
      {"hooks/key", "/private/key", false, "--follow-links"},
      {"hooks/all", "/private", false, "--follow-links"},
      {"refs/stolen", "/private/key", false, "cannot import team/a: refs/stolen"},
      {"hooks/up", "..", false, "loop"},
      {"hooks/self", "self", false, "loop"},
      {"hooks/gone", "/nowhere", false, "correct or remove it"},
  };
  for (const auto& each : cases) {
    SCOPED_TRACE(each.link);
    ImportHost host;
    World world;
    ASSERT_THAT(world.Open(), IsOk());
    ASSERT_THAT(host.fs.Symlink(each.target, ImportHost::At("site/a.git") / each.link), IsOk());
    const absl::Status status =
        ImportStatus(host.Into(world, {.follows_all_links = each.follows_all}));
    EXPECT_THAT(status.ok() ? Visible(world) : std::string(status.message()),
                HasSubstr(each.expected));
  }
}

TEST(ImportTest, RetriesOrRefusesAChangingSource) {
  for (const int changes : {1, 100}) {
    ImportHost host;
    World world;
    ASSERT_THAT(world.Open(), IsOk());
    // An import makes its directory after the source was listed and before it is read.
    int made = 0;
    world.fs().SetMutationHook([&](int64_t, absl::string_view op, const storage::StorePath& path) {
      if (op != "mkdir" || path.Parent() != txn::layout::Staging() || made >= changes) return;
      host.Put(absl::StrCat("site/a.git/refs/heads/b", made++), host.tip.ToHex() + "\n");
    });
    const absl::Status status = ImportStatus(host.Into(world));
    world.fs().SetMutationHook({});
    EXPECT_THAT(status.ok() ? Visible(world) : std::string(status.message()),
                HasSubstr(changes == 1 ? "refs/heads/b0" : "changed during the copy"));
  }
}

TEST(ImportTest, RefusesHostileStreams) {
  const auto encode = [](const std::vector<std::string>& paths) {
    size_t next = 0;
    txn::StreamEncoder encoder([&]() -> absl::StatusOr<std::optional<txn::StreamItem>> {
      if (next == paths.size()) return std::optional<txn::StreamItem>();
      return std::optional(
          txn::StreamItem{paths[next++], 0644, objects::TextSource("ref: refs/heads/main\n")});
    });
    std::string stream(1 << 16, '\0');
    const size_t greeting = *encoder.Read(absl::MakeSpan(stream));
    stream.resize(greeting + *encoder.Read(absl::MakeSpan(stream).subspan(greeting)));
    return stream;
  };
  const std::string good = encode({"HEAD"});
  std::vector<std::string> streams = {good + "x", encode({"HEAD", "HEAD"}),
                                      encode({"HEAD", "HEAD/x"})};
  for (const char* path :
       {"", "/etc/x", "../x", "a/../../x", "commondir", ".git/config", "objects",
        "objects/info/alternates", "objects/pack/a.bitmap", "objects/borrowed/1/info/alternates",
        "objects/borrowed/x/pack/a.pack"}) {
    streams.push_back(encode({"HEAD", path}));
  }
  for (size_t i = 0; i < good.size(); ++i) {
    streams.push_back(good.substr(0, i));
    streams.push_back(good);
    streams.back()[i] = static_cast<char>(good[i] ^ 1);
  }
  World world;
  ASSERT_THAT(world.Open(), IsOk());
  const auto import = [&](const std::string& stream) {
    return ImportStatus(
        world.store().imports()->Import(Path("a"), objects::TextSource(stream), {}));
  };
  for (const std::string& stream : streams) {
    EXPECT_EQ(import(stream).code(), absl::StatusCode::kInvalidArgument) << absl::CEscape(stream);
  }
  EXPECT_EQ(Visible(world), "");
  ExpectNoImportLeftovers(world);
  EXPECT_THAT(import(good), IsOk());
}

}  // namespace
}  // namespace repotxn::testing
