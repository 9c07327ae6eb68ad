// Adoption of the trees that other servers and other versions of Git leave behind.
#include <cstdlib>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "objects/child/git_program.h"
#include "services/adoption_remedy.h"
#include "services/intake/adoption_repairs.h"
#include "tests/objects/git_sandbox.h"
#include "tests/runner/labels.h"
#include "tests/support/fault_file_system.h"
#include "tests/txn/crash_sweep.h"
#include "txn/adoption.h"
#include "txn/ref_history.h"

REPOTXN_LABEL("GitSiteTest.*", kThreads);
REPOTXN_LABEL("*.ADryRunForetellsTheRealOneForRandomTrees", kNoSanitizer);

namespace repotxn::testing {
namespace {

// Everything that the reports say, apart from ids, by source.
std::map<std::string, std::string> SiteVerdicts(const std::vector<txn::AdoptionReport>& reports) {
  std::map<std::string, std::string> verdicts;
  for (const txn::AdoptionReport& report : reports) {
    std::string& text = verdicts[report.source];
    text = report.refusals.empty() ? "ok\n" : "refused\n";
    for (const txn::AdoptionFinding& refusal : report.refusals) {
      EXPECT_TRUE(!txn::RemedyFor(refusal).empty() || absl::StrContains(refusal.reason, "; "));
    }
    for (const auto* findings : {&report.refusals, &report.set_aside, &report.notes}) {
      for (const auto& [path, reason, kind] : *findings)
        absl::StrAppend(&text, path, ": ", reason, "\n");
    }
  }
  return verdicts;
}

// Adopts incoming/ after a dry run, which has to say the same.
std::vector<txn::AdoptionReport> AdoptAfterDryRun(txn::Store& store) {
  txn::AdoptOptions options;
  options.dry_run = true;
  const auto foretold = store.AdoptTree("incoming", "", options).value();
  auto reports = store.AdoptTree("incoming", "", {}).value();
  EXPECT_EQ(SiteVerdicts(foretold), SiteVerdicts(reports));
  for (const txn::AdoptionReport& report : reports) {
    EXPECT_EQ(report.is_adopted(), report.refusals.empty()) << report.source;
  }
  return reports;
}

class MemorySiteTest : public ::testing::Test {
 protected:
  static storage::StorePath Place(World& world, const std::string& path) {
    storage::StorePath place = storage::StorePath::Literal(path);
    EXPECT_OK(storage::MakeDirectories(world.fs(), place.Parent()));
    return place;
  }
  static void Put(World& world, const std::string& path, const std::string& content) {
    EXPECT_OK(storage::WriteFile(world.fs(), Place(world, path), content, 0755));
  }
  static void Link(World& world, const std::string& path, const std::string& target) {
    EXPECT_OK(world.fs().Symlink(target, Place(world, path)));
  }
  // A repository without HEAD that has commit `n` as its branch main.
  static void PutHistory(World& world, const std::string& directory, int n) {
    const std::string hex = MakeCommit(n).oid.ToHex();
    Put(world, directory + "/objects/" + hex.substr(0, 2) + "/" + hex.substr(2),
        MakeCommit(n).file);
    Put(world, directory + "/packed-refs", hex + " refs/heads/main\n");
  }
  // A lender, and a borrower with every repair that needs no Git.
  static void PutTreeThatNeedsRepairs(World& world) {
    PutHistory(world, "incoming/pool.git", 1);
    Put(world, "incoming/pool.git/HEAD", "ref: refs/heads/main\n");
    Link(world, "incoming/pool.git/hooks", "../../shared");
    PutHistory(world, "incoming/a.git", 2);
    Put(world, "incoming/a.git/refs/heads/old", MakeCommit(1).oid.ToHex() + "\n");
    Put(world, "incoming/a.git/objects/info/alternates", "/srv/git/pool.git/objects\n");
    Link(world, "incoming/a.git/HEAD", "refs/heads/main");
    Link(world, "incoming/a.git/hooks/update", "../../../shared/update");
    Put(world, "shared/update", "exit 1\n");
    EXPECT_OK(world.fs().SyncAll());
  }
  static std::string Incoming(World& world) {
    return world.fs().DumpTree(storage::StorePath::Literal("incoming"));
  }
  static void ExpectRepaired(World& world) {
    const auto txn = world.Begin();
    const RepositoryId id = txn->OpenRepository(Path("a")).value();
    const RepositoryId pool = txn->OpenRepository(Path("pool")).value();
    EXPECT_EQ(world.Refs(id), "HEAD ref: refs/heads/main\nrefs/heads/main c2\nrefs/heads/old c1\n");
    EXPECT_TRUE(txn->ObjectExists(id, MakeCommit(1).oid).value());
    ASSERT_OK(world.store().Materialize());
    for (const RepositoryId& each : {id, pool}) {
      const storage::StorePath directory = txn::layout::RepositoryDirectory(each);
      EXPECT_EQ(txn->ReadFile(each, "hooks/update").value(), (txn::FileValue{"exit 1\n", 0755}));
      EXPECT_EQ(storage::ReadFile(world.fs(), directory / "hooks/update").value(), "exit 1\n");
      EXPECT_EQ(storage::ReadFile(world.fs(), directory / "HEAD").value(),
                "ref: refs/heads/main\n");
    }
    EXPECT_EQ(world.fs().List(txn::layout::AdoptionTrash(id) / "hooks")->size(), 1u);
  }
};

TEST_F(MemorySiteTest, RepairsAreAllOrNothingAfterACrashAtAnyCall) {
  World world;
  ASSERT_OK(world.Open());
  PutTreeThatNeedsRepairs(world);
  CrashSweep sweep(&world.fs());
  sweep.Record([&] {
    ASSERT_OK(world.store().AdoptTree("incoming", "", {}).status());
    sweep.NoteAcknowledged();
  });
  int repeated = 0;
  for (CrashSweep::Image& image : sweep.Sample()) {
    SCOPED_TRACE(image.when);
    World after(7);
    after.owned_fs() = std::move(image.fs);
    ASSERT_OK(after.Open());
    if (after.store().ListRepositories("", "", 1)->empty()) {
      ASSERT_FALSE(image.is_acknowledged);
      ASSERT_OK(after.fs().ReadLink(storage::StorePath::Literal("incoming/a.git/HEAD")).status());
      ASSERT_OK(after.store().AdoptTree("incoming", "", {}).status());
      ++repeated;
    }
    ExpectRepaired(after);
  }
  EXPECT_GT(repeated, 0);
}

TEST_F(MemorySiteTest, ReportsWhatLinksLedToAndLogsALinkedHeadAsNew) {
  World world;
  ASSERT_OK(world.Open());
  PutTreeThatNeedsRepairs(world);
  Put(world, "elsewhere/check", "exit 2\n");
  Link(world, "shared/pre-receive", "../elsewhere/check");
  EXPECT_THAT(SiteVerdicts(AdoptAfterDryRun(world.store()))["incoming/pool.git"],
              ::testing::HasSubstr("hooks/pre-receive: copied from elsewhere/check;"));
  const RepositoryId id = world.Begin()->OpenRepository(Path("a")).value();
  const auto log = world.store().ref_history()->Log(id, {.ref = refs::RefName::Head()}).value();
  ASSERT_EQ(log.entries.size(), 1u);
  EXPECT_TRUE(log.entries[0].change.old_value.is_absent());
  EXPECT_EQ(log.entries[0].change.new_value.target().text(), "refs/heads/main");
}

TEST_F(MemorySiteTest, AReadErrorStopsOnlyLinkedRepositories) {
  for (int64_t occurrence = 1;; ++occurrence) {
    SCOPED_TRACE(occurrence);
    World world;
    FaultFileSystem faulty(&world.fs());
    ASSERT_OK(world.OpenOn(&faulty));
    PutTreeThatNeedsRepairs(world);
    PutHistory(world, "incoming/z.git", 3);
    Put(world, "incoming/z.git/HEAD", "ref: refs/heads/main\n");
    faulty.AddRule({.path_prefix = "incoming/a.git",
                    .occurrence = occurrence,
                    .status = absl::UnavailableError("bad sector")});
    const auto reports = world.store().AdoptTree("incoming", "", {});
    faulty.ClearRules();
    ASSERT_OK(reports.status());
    const auto adopted = [&world](const char* path) {
      return world.Begin()->OpenRepository(Path(path)).ok();
    };
    const bool is_done = adopted("a");
    // Alternates that cannot be read hide the lender, and the report has to warn of that.
    if (adopted("pool") != is_done) {
      EXPECT_THAT(SiteVerdicts(*reports)["incoming/a.git"],
                  ::testing::HasSubstr("before housekeeping prunes its lender"));
    }
    EXPECT_TRUE(adopted("z"));
    world.Drop();
    if (is_done) break;
  }
}

TEST_F(MemorySiteTest, ADryRunForetellsTheRealOneForRandomTrees) {
  const std::vector<std::string> names = {"a.git",    "a",       "a/b.git",     "a/b/c.git",
                                          "b.git",    "x/b.git", "y/b.git",     "api/s.git",
                                          "bad name", "t.git",   "t/below.git", "a.git/in.git"};
  const char* const more = std::getenv("REPOTXN_TEST_ADOPTION_SEEDS");
  const uint64_t seeds = more != nullptr ? std::strtoull(more, nullptr, 10) : 20;
  int adopted = 0;
  int refused = 0;
  for (uint64_t seed = 1; seed <= seeds; ++seed) {
    SCOPED_TRACE(seed);
    SeededRandom random(seed);
    World world;
    ASSERT_OK(world.Open());
    if (random.Below(2) == 0) world.Create(random.Below(2) == 0 ? "t" : "t/taken");
    // With a single repository, a path that is taken would be an error.
    PutHistory(world, "incoming/z.git", 0);
    Put(world, "incoming/z.git/HEAD", "ref: refs/heads/main\n");
    std::map<std::string, std::string> lenders;
    std::vector<std::string> made;
    for (const std::string& name : names) {
      if (random.Below(2) == 0) continue;
      const std::string directory = "incoming/" + name;
      PutHistory(world, directory, static_cast<int>(made.size()));
      if (random.Below(8) != 0) Put(world, directory + "/HEAD", "ref: refs/heads/main\n");
      if (random.Below(8) == 0) Put(world, directory + "/info/grafts", "x");
      if (random.Below(8) == 0) Link(world, directory + "/hooks/update", "nowhere");
      if (!made.empty() && random.Below(3) == 0) {
        const size_t lender = random.Below(made.size());
        lenders[directory] = "incoming/" + made[lender];
        Put(world, directory + "/objects/info/alternates", "/srv/" + made[lender] + "/objects\n");
        Put(world, directory + "/refs/tags/lent",
            MakeCommit(static_cast<int>(lender)).oid.ToHex() + "\n");
      }
      made.push_back(name);
    }
    const std::string before = Incoming(world);
    txn::AdoptOptions dry;
    dry.dry_run = true;
    ASSERT_OK(world.store().AdoptTree("incoming", "", dry).status());
    ASSERT_EQ(Incoming(world), before);

    std::map<std::string, bool> is_adopted;
    for (const txn::AdoptionReport& report : AdoptAfterDryRun(world.store())) {
      is_adopted[report.source] = report.is_adopted();
      ++(report.is_adopted() ? adopted : refused);
    }
    for (const std::string& name : made) {
      const std::string directory = "incoming/" + name;
      ASSERT_TRUE(is_adopted.contains(directory)) << name;
      EXPECT_NE(world.fs().Stat(storage::StorePath::Literal(directory)).ok(),
                is_adopted[directory]);
    }
    for (const auto& [borrower, lender] : lenders) {
      EXPECT_EQ(is_adopted[borrower], is_adopted[lender]) << borrower << " from " << lender;
    }
  }
  EXPECT_GT(adopted, 15 + static_cast<int>(seeds));
  EXPECT_GT(refused, 15);
}

TEST_F(MemorySiteTest, StopsBetweenRepositoriesWhenCancelled) {
  World world;
  ASSERT_OK(world.Open());
  for (const std::string directory : {"incoming/a.git", "incoming/b.git"}) {
    PutHistory(world, directory, 1);
    Put(world, directory + "/HEAD", "ref: refs/heads/main\n");
  }
  storage::CancellationSource source;
  txn::AdoptOptions options;
  options.cancellation = source.get_token();
  options.progress = [&source](const storage::Progress& progress) {
    if (progress.done == 1) source.request_stop();
  };
  EXPECT_THAT(world.store().AdoptTree("incoming", "", options),
              StatusIs(absl::StatusCode::kCancelled));
  EXPECT_EQ(world.store().ListRepositories("", "", 9)->size(), 1u);
  EXPECT_EQ(AdoptAfterDryRun(world.store()).size(), 1u);
}

TEST(NeedlessExtensionsTest, RemovesOnlyWholeSettings) {
  EXPECT_EQ(txn::WithoutNeedlessExtensions("[extensions]\n\trefStorage = files\n[a]\nb=c\n"),
            "[extensions]\n[a]\nb=c\n");
  for (const std::string kept : {"[extensions]\nrefStorage=reftable\n", "[a]\nrefStorage=files\n",
                                 "[extensions] refStorage=files\n[a]\nb=c\\\nrefStorage=files\n"}) {
    EXPECT_EQ(txn::WithoutNeedlessExtensions(kept), kept);
  }
}

class GitSiteTest : public ::testing::Test {
 protected:
  struct Expected {
    std::string source;  // Below incoming/.
    std::string verdict;
    std::string mentions;
  };

  void SetUp() override {
    storage::SetLogLevel(storage::LogLevel::kNone);
    txn::StoreOptions options;
    options.create_if_missing = true;
    options.background_thread = false;
    options.reserve_bytes = 0;
    store_ = txn::Store::Open(git_.path() + "/store", options).value();
  }
  // Runs `script` in old/, which then moves into the store. `bare DIR` makes a packed repository.
  void MakeSite(const std::string& script) {
    git_.Run(R"sh(top=$PWD
      git init -q --bare --template= -b main seed
      one=$(git -C seed commit-tree -m 1 $(git -C seed mktree </dev/null))
      git -C seed update-ref refs/heads/main $one; git -C seed repack -qad
      bare() { mkdir -p $(dirname $1); cp -r $top/seed $1; }
      grow() { git -C $1 update-ref $2 $(git -C $1 commit-tree -m "$1 $2" -p $one $one^{tree}); }
      borrower() { bare $1; rm $1/objects/pack/*; echo $2 >$1/objects/info/alternates; grow $1 HEAD; }
      hook() { mkdir -p $(dirname $1); printf '#!/bin/sh\n%s\n' "$2" >$1; chmod 700 $1; }
      mkdir old; cd old
      )sh" + script +
             "\ncd $top; mv old store/incoming");
  }
  // What is adopted must pass `git fsck`, before and after a repack, and after it is given back.
  void ExpectVerdicts(const std::vector<Expected>& expected) {
    const std::vector<txn::AdoptionReport> reports = AdoptAfterDryRun(*store_);
    std::map<std::string, std::string> verdicts = SiteVerdicts(reports);
    EXPECT_EQ(verdicts.size(), expected.size()) << ::testing::PrintToString(verdicts);
    for (const auto& [source, verdict, mentions] : expected) {
      EXPECT_THAT(verdicts["incoming/" + source],
                  ::testing::AllOf(::testing::StartsWith(verdict), ::testing::HasSubstr(mentions)))
          << source;
    }
    const auto fsck = [this](const std::string& directory) {
      std::string out;
      const int code =
          git_.TryRun("git --git-dir=store/" + directory + " fsck --no-dangling 2>&1", &out);
      EXPECT_TRUE(code == 0 ||
                  out == "error: HEAD points to something strange (refs/meta/config)\n" ||
                  absl::StartsWith(out, "error: HEAD: badHeadTarget"))
          << directory << out;
    };
    for (const txn::AdoptionReport& report : reports) {
      if (!report.is_adopted()) continue;
      fsck("repositories/" + report.path + ".git");
      const auto results = store_->RunHousekeeping(Path(report.path), {.all = true});
      for (const txn::TaskResult& result : results.value()) EXPECT_OK(result.status) << report.path;
      const bool is_back = store_->Unadopt(report.id, "back/" + report.path).ok();
      fsck(is_back ? "back/" + report.path : "repositories/" + report.path + ".git");
    }
  }

  GitSandbox git_;
  std::unique_ptr<txn::Store> store_;
};

TEST_F(GitSiteTest, AdoptsTheLayoutsOfOtherServers) {
  MakeSite(R"sh(
    bare gitea/app.git; grow gitea/app.git refs/pull/1/head
    hook gitea/app.git/hooks/pre-receive.d/gitea '/usr/bin/gitea hook --config=app.ini pre-receive'
    bare All-Projects.git; grow All-Projects.git refs/meta/config
    git -C All-Projects.git symbolic-ref HEAD refs/meta/config
    (cd All-Projects.git; mkdir objects/pack/preserved; touch gc.log objects/pack/preserved/p.old-pack)
    bare tools.git; bare tools/build.git
    bare @pools/ab/cd/p.git
    borrower @hashed/12/34/h.git ../../../../../@pools/ab/cd/p.git/objects
    grow @hashed/12/34/h.git refs/keep-around/x; hook $top/custom/update true
    ln -s $top/custom @hashed/12/34/h.git/custom_hooks
    git -C @hashed/12/34/h.git worktree add -q --detach gitlab-worktree/rebase-1
    bare +gitaly/tmp/repo.git
    bare lite.git; touch lite.git/gl-conf; mkdir lite.git/hooks
    hook $top/common/update 'echo $GL_LIBDIR'; ln -s $top/common/update lite.git/hooks/update)sh");
  ExpectVerdicts({{"gitea/app.git", "ok", "will probably refuse every push"},
                  {"All-Projects.git", "ok", "Gerrit's access rules"},
                  {"tools.git", "refused", "the tree also has tools/build"},
                  {"tools/build.git", "ok", ""},
                  {"@pools/ab/cd/p.git", "ok", ""},
                  {"@hashed/12/34/h.git", "ok", "worktrees/rebase-1: temporary"},
                  {"+gitaly/tmp/repo.git", "refused", "Gitaly"},
                  {"lite.git", "ok", "hooks/update: this hook needs gitolite"}});
  EXPECT_EQ(git_.Line("rm -r common; GL_LIBDIR=ran store/back/lite/hooks/update"), "ran");
}

TEST_F(GitSiteTest, AdoptsFilesOfOldGitAndSkipsBadRepositories) {
  MakeSite(R"sh(
    bare old.git; grow old.git refs/heads/z; cd old.git; git -c pack.indexVersion=1 repack -qad
    git for-each-ref --sort=-refname --format='%(objectname) %(refname)' >packed-refs
    rm -r refs HEAD config; ln -s refs/heads/z HEAD; mkdir branches remotes; cd ..
    mkdir empty.git; cp $top/seed/HEAD $top/seed/config empty.git
    bare lender.git; borrower forks/stale.git $PWD/lender.git/objects
    bare held.git; borrower fifo.git ../../held.git/objects; mkfifo fifo.git/packed-refs
    bare corrupt.git; chmod u+w corrupt.git/objects/pack/*; echo x | tee corrupt.git/objects/pack/*.pack
    bare secret.git; echo key >$top/key; chmod 600 $top/key; ln -s $top/key secret.git/description
    bare loop.git; mkdir loop.git/hooks; ln -s . loop.git/hooks/again
    bare shared.git; git clone -q --shared shared.git work
    ln -s $top/seed alias; ln -s $top/key file)sh");
  ExpectVerdicts({{"old.git", "ok", "pack index, rebuilt"},
                  {"empty.git", "ok", ""},
                  {"lender.git", "ok", ""},
                  {"forks/stale.git", "ok", "is taken to mean incoming/lender.git"},
                  {"held.git", "refused", "shares objects with incoming/fifo.git"},
                  {"fifo.git", "refused", "special file"},
                  {"corrupt.git", "refused", ""},
                  {"secret.git", "refused", "may be a secret"},
                  {"loop.git", "refused", "loop"},
                  {"shared.git", "refused", "lends objects to incoming/work/.git"},
                  {"work", "refused", "work tree"},
                  {"alias", "refused", "symbolic link"}});
  EXPECT_EQ(git_.Line("git -C store/back/old symbolic-ref HEAD"), "refs/heads/z");
  EXPECT_THAT(store_->Adopt("incoming/held.git", Path("held"), {}).status().ToString(),
              ::testing::HasSubstr("lends objects to incoming/fifo.git"));
}

TEST_F(GitSiteTest, AdoptsFilesOfCurrentGit) {
  const char* const program = std::getenv("REPOTXN_CURRENT_GIT");
  if (program == nullptr) GTEST_SKIP() << "REPOTXN_CURRENT_GIT is not set";
  MakeSite(absl::StrCat("git() { '", program, R"sh(' "$@"; }
    bare new.git; grow new.git refs/heads/gone; cd new.git; git update-ref -d refs/heads/gone
    git repack -qd --cruft
    for n in 1 2; do
      grow . refs/heads/b$n; git repack -qd; git multi-pack-index write --incremental
      git commit-graph write --reachable --split=no-merge --changed-paths
    done
    git config core.repositoryFormatVersion 1; git config extensions.refStorage files; cd ..
    git init -q --bare --ref-format=reftable table.git)sh"));
  const bool reads_tables = objects::RequireGit({2, 45}, "reftable").ok();
  ExpectVerdicts(
      {{"new.git", "ok", "multi-pack-index.d: incremental"},
       {"table.git", reads_tables ? "ok" : "refused", reads_tables ? "new table" : "2.45"}});
}

}  // namespace
}  // namespace repotxn::testing
