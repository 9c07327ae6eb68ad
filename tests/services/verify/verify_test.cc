// Goal: verification finds damage in open and closed stores, and never takes a commit for damage.
#include "txn/verify.h"

#include <atomic>
#include <set>
#include <thread>

#include "storage/status_macros.h"
#include "tests/runner/labels.h"
#include "tests/support/fault_file_system.h"
#include "tests/txn/git_store.h"

REPOTXN_LABEL("*.ConcurrentCommitsAreNoFindings", kThreads);

namespace repotxn::testing {
namespace {

// One line per finding, or the error.
std::string FindingLines(const absl::StatusOr<txn::VerifyReport>& report) {
  if (!report.ok()) return report.status().ToString();
  std::string lines;
  for (const txn::VerifyFinding& finding : report->findings) {
    absl::StrAppend(&lines, finding.check, " ", finding.subject, ": ", finding.text, "\n");
  }
  return lines;
}

class VerifyTest : public ::testing::Test {
 protected:
  void SetUp() override {
    site_.git().Run("git init -q -b main source");
    pool_ = site_.Create("pool");
    Push("pool");
    fork_ = Fork("pool", "fork");
  }
  void Push(absl::string_view path) {
    site_.git().Run("cd source; echo line >>file; git add file; git commit -qm change");
    EXPECT_THAT(site_.Push("source", "main", path, "refs/heads/main"), IsOk());
  }
  RepositoryId Fork(absl::string_view from, absl::string_view to) {
    RepositoryId id;
    Do([&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(const auto source, txn.OpenRepository(Path(from)));
      REPOTXN_ASSIGN_OR_RETURN(id, txn.ForkRepository(source, Path(to), {.network = false}));
      return absl::OkStatus();
    });
    return id;
  }
  void Do(absl::FunctionRef<absl::Status(txn::Transaction&)> body) {
    EXPECT_THAT(site_.Do(body), IsOk());
  }
  void Purge(const RepositoryId& id) {
    Do([&](txn::Transaction& txn) { return txn.DeleteRepository(id); });
    EXPECT_THAT(store().PurgeRepository(id), IsOk());
  }
  // Verifies the fork, and runs `interference` just before the first pack is linked.
  absl::StatusOr<txn::VerifyReport> VerifyForkDuring(const std::function<void()>& interference) {
    site_.Close();
    const auto disk = storage::OpenPosixFileSystem(root()).value();
    FaultFileSystem fs(disk.get());
    site_.OpenOn(&fs);
    std::atomic<bool> has_run = false;
    fs.SetWatcher([&](FileOperation, const storage::StorePath& path) {
      if (absl::EndsWith(path.text(), ".pack") && !has_run.exchange(true)) interference();
    });
    auto report = store().Verify({.repository = Path("fork"), .cancellation = stop_.get_token()});
    EXPECT_TRUE(has_run);
    site_.Close();
    EXPECT_EQ(site_.git().Run("ls store/snapshots"), "");
    return report;
  }
  txn::Store& store() { return site_.store(); }
  std::string root() { return site_.git().path() + "/store"; }

  GitStore site_;
  RepositoryId pool_, fork_;
  storage::CancellationSource stop_;
};

TEST_F(VerifyTest, HealthyStoreHasNoFindings) {
  ASSERT_THAT(store().CreateConsumer("c", {}), IsOk());
  site_.git().Run("git clone -q --bare --no-hardlinks source store/incoming");
  ASSERT_THAT(store().Adopt("incoming", Path("adopted"), {}), IsOk());
  EXPECT_EQ(store().NextEntries("c", {}).value().at(0).catalogue_changes.at(0).kind,
            txn::ConsumedCatalogueChange::Kind::kAdopted);
  Do([&](txn::Transaction& txn) {
    // The longest chain of symbolic refs that Git follows.
    for (int n = 0; n < 4; ++n) {
      const auto value = refs::RefValue::Symbolic(Branch(n == 0 ? "main" : absl::StrCat(n - 1)));
      REPOTXN_RETURN_IF_ERROR(txn.UpdateRef(
          pool_, {.name = Branch(absl::StrCat(n)), .value = value, .no_deref = true}));
    }
    return txn.DeleteRepository(fork_);
  });

  const auto open = store().Verify({});
  ASSERT_EQ(FindingLines(open), "");
  EXPECT_EQ(open->examined.at("fsck"), 3);
  EXPECT_EQ(open->examined.at("deleted"), 1);
  EXPECT_TRUE(absl::IsNotFound(store().Verify({.repository = Path("fork")}).status()));
  EXPECT_TRUE(absl::IsUnavailable(txn::VerifyStore(root()).status()));
  site_.Close();
  EXPECT_EQ(FindingLines(txn::VerifyStore(root())), "");
}

TEST_F(VerifyTest, FindsDamageOpenAndClosed) {
  ASSERT_THAT(store().Checkpoint(), IsOk());
  site_.git().Run(R"(
      cd store; touch stranger; cd repositories
      rm fork.git/objects/info/alternates fork.git
      cd pool.git; touch config.lock; echo '# edited' >>config; rm objects/pack/*.rev
      chmod u+w objects/pack/*.pack
      printf damage | dd of=$(ls objects/pack/*.pack) bs=1 seek=40 conv=notrunc)");
  using Found = std::set<std::pair<std::string, std::optional<RepositoryId>>>;
  const auto found_in = [](const txn::VerifyReport& report) {
    Found found;
    for (const auto& finding : report.findings) found.emplace(finding.check, finding.repository);
    return found;
  };
  const Found expected = {{"layout", std::nullopt}, {"catalogue", fork_}, {"files", pool_},
                          {"checksums", pool_},     {"packs", pool_},     {"fsck", pool_},
                          {"fsck", fork_}};
  const Found open = found_in(store().Verify({}).value());
  EXPECT_THAT(open, ::testing::IsSupersetOf(expected));
  EXPECT_TRUE(open.contains({"alternates", fork_}));
  site_.Close();
  EXPECT_THAT(found_in(txn::VerifyStore(root()).value()), ::testing::IsSupersetOf(expected));
}

TEST_F(VerifyTest, AScrubWritesTheAlternatesAgain) {
  ASSERT_OK(store().Checkpoint());
  for (const char* harm : {"rm", ": >", "echo /srv/elsewhere/objects >"}) {
    site_.git().Run(absl::StrCat(harm, " store/repositories/fork.git/objects/info/alternates"));
    ASSERT_OK_AND_ASSIGN(const txn::ScrubReport report, store().Scrub({}));
    EXPECT_EQ(report.files_repaired, 1) << harm;
    EXPECT_EQ(FindingLines(store().Verify({})), "") << harm;
  }
}

TEST_F(VerifyTest, FirstUseWritesTheAlternatesAgain) {
  site_.Close();
  site_.git().Run("rm store/repositories/fork.git/objects/info/alternates");
  site_.Open(GitStore::Options());
  Do([&](txn::Transaction& txn) { return txn.ReadRef(fork_, refs::RefName::Head()).status(); });
  EXPECT_EQ(FindingLines(store().Verify({})), "");
}

TEST_F(VerifyTest, NamesEveryFileThatAScrubNames) {
  Do([&](txn::Transaction& txn) {
    REPOTXN_RETURN_IF_ERROR(txn.PutFile(pool_, "large", {std::string(2 << 20, 'x')}));
    return txn.WriteDerivedIndexes(pool_).status();
  });
  ASSERT_THAT(store().Checkpoint(), IsOk());
  site_.git().Run(R"(
      cd store/repositories; echo /srv/elsewhere/objects >fork.git/objects/info/alternates
      cd pool.git; : >refs/heads/empty
      for file in large objects/pack/pack-*.rev objects/pack/multi-pack-index; do
        chmod u+w $file; printf '?' | dd of=$file bs=1 seek=15 conv=notrunc
      done)");
  const std::string lines = FindingLines(store().Verify({}));
  ASSERT_OK_AND_ASSIGN(const txn::ScrubReport scrubbed, store().Scrub({.repair = false}));
  std::vector<std::string> files;
  for (const txn::RepositoryScrub& repository : scrubbed.damaged) {
    for (const txn::FileDamage& damage : repository.damage) {
      EXPECT_THAT(lines, ::testing::HasSubstr(damage.file));
      files.push_back(damage.file);
    }
  }
  EXPECT_THAT(FindingLines(store().Verify({.repository = Path("pool"), .accept_objects = true})),
              ::testing::HasSubstr("nothing was accepted"));
  for (const char* end : {"alternates", "heads/empty", "large", ".rev", "-index"}) {
    EXPECT_THAT(files, ::testing::Contains(::testing::EndsWith(end)));
  }
}

TEST_F(VerifyTest, ALostPackStaysAFindingUntilObjectsAreAccepted) {
  Do([&](txn::Transaction& txn) { return txn.DeleteRepository(fork_); });
  ASSERT_THAT(store().PurgeRepository(fork_), IsOk());
  ASSERT_THAT(store().Checkpoint(), IsOk());
  // Nothing refers to the second pack, so only the inventory knows of it.
  site_.git().Run("ls store/repositories/pool.git/objects/pack >first; git -C source tag first");
  Push("pool");
  const auto first = refs::RefValue::Object(site_.git().Oid("git -C source rev-parse first"));
  Do([&](txn::Transaction& txn) {
    return txn.UpdateRef(pool_, {.name = Branch("main"), .value = first});
  });
  site_.Close();
  site_.git().Run(
      "P=store/repositories/pool.git/objects/pack; "
      "for file in $(ls $P | grep -vxFf first | grep -v idx); do rm -f $P/$file; done");
  const auto needs_path = StatusIs(absl::StatusCode::kInvalidArgument);
  EXPECT_THAT(txn::VerifyStore(root(), {.accept_files = true}), needs_path);
  EXPECT_THAT(txn::VerifyStore(root(), {.accept_objects = true}), needs_path);
  site_.Open();
  EXPECT_THAT(store().Verify({.accept_objects = true}), needs_path);
  site_.Close();
  EXPECT_THAT(
      FindingLines(txn::VerifyStore(root(), {.repository = Path("pool"), .accept_files = true})),
      ::testing::HasSubstr(".pack: "));

  const auto accepted =
      txn::VerifyStore(root(), {.repository = Path("pool"), .accept_objects = true});
  ASSERT_EQ(FindingLines(accepted), "");
  ASSERT_EQ(accepted->notes.size(), 3u);
  EXPECT_EQ(accepted->notes[2].text, "has no .pack");
  EXPECT_THAT(accepted->notes[0].text, ::testing::EndsWith("; accepted"));
  site_.Open();
  EXPECT_EQ(FindingLines(store().Verify({})), "");
  Do([&](txn::Transaction& txn) { return txn.PutFile(pool_, "description", {"x"}); });
}

TEST_F(VerifyTest, FindsADamagedEntryInTheLogOfAnOpenStore) {
  site_.git().Run(R"(
      segment=$(grep -l fork store/log/*)
      offset=$(grep -abo fork $segment | head -1 | cut -d: -f1)
      printf x | dd of=$segment bs=1 seek=$offset conv=notrunc)");
  EXPECT_THAT(FindingLines(store().Verify({})), ::testing::StartsWith("log log: entry 3: "));
}

TEST_F(VerifyTest, PoolMayBePurgedMeanwhile) {
  ASSERT_THAT(store().CreateConsumer("c", {}), IsOk());
  const auto report = VerifyForkDuring([&] {
    Do([&](txn::Transaction& txn) { return txn.UnlinkAlternate(fork_, pool_); });
    const txn::ConsumedCatalogueChange unlinked{
        .kind = txn::ConsumedCatalogueChange::Kind::kUnlinked, .repository = fork_, .pool = pool_};
    EXPECT_EQ(store().NextEntries("c", {}).value().at(0).catalogue_changes.at(0), unlinked);
    Purge(pool_);
  });
  ASSERT_EQ(FindingLines(report), "");
  EXPECT_EQ(report->examined.at("fsck"), 1);
}

TEST_F(VerifyTest, AScrubLeavesNoIdleRepositoryInMemory) {
  site_.Close();
  site_.Open();
  const int64_t before = store().Metrics().repositories;
  ASSERT_EQ(store().Scrub({})->repositories_checked, 2);
  EXPECT_EQ(store().Metrics().repositories, before);
}

TEST_F(VerifyTest, CanBeCancelled) {
  EXPECT_TRUE(absl::IsCancelled(VerifyForkDuring([&] { stop_.request_stop(); }).status()));
  const txn::VerifyOptions options{.cancellation = stop_.get_token()};
  EXPECT_TRUE(absl::IsCancelled(txn::VerifyStore(root(), options).status()));
}

TEST_F(VerifyTest, ClosingTheStoreEndsIt) {
  const auto close = [&] { EXPECT_THAT(store().Close(), IsOk()); };
  EXPECT_TRUE(absl::IsUnavailable(VerifyForkDuring(close).status()));
}

TEST_F(VerifyTest, ConcurrentCommitsAreNoFindings) {
  const std::jthread verifier([&](const std::stop_token& stop) {
    do {
      EXPECT_EQ(FindingLines(store().Verify({})), "");
    } while (!stop.stop_requested());
  });
  for (int round = 0; round < 3; ++round) {
    Push("pool");
    const RepositoryId id = Fork("pool", "group/new");
    Do([&](txn::Transaction& txn) { return txn.MergePacks(pool_, {.all = true}).status(); });
    Do([&](txn::Transaction& txn) { return txn.UnlinkAlternate(id, pool_); });
    for (int n = 0; n < 30; ++n) {
      const RepositoryId empty = site_.Create("empty");
      Do([&](txn::Transaction& txn) {
        REPOTXN_RETURN_IF_ERROR(txn.PutFile(id, "description", {absl::StrCat(n)}));
        return txn.MoveRepository(id, Path(absl::StrCat("group/", n % 2)));
      });
      EXPECT_THAT(store().RunBackgroundWork(), IsOk());
      Purge(empty);
    }
    Purge(id);
  }
}

}  // namespace
}  // namespace repotxn::testing
