// Ages a network of large and small forks by seeded steps, with the size thresholds scaled down.
#include <array>
#include <cstdlib>
#include <map>
#include <string>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "objects/format/size_thresholds.h"
#include "storage/base/check.h"
#include "tests/runner/labels.h"
#include "tests/txn/git_store.h"
#include "txn/calls/pack_calls.h"
#include "txn/fork_network.h"

REPOTXN_LABEL("*", kSlow);

namespace repotxn::testing {
namespace {

// The sandbox's repository `work` has the branches of each member below refs/<member>/, and all
// that it was ever pushed below refs/past/<member>/.
class AgedNetwork {
 public:
  AgedNetwork(uint64_t seed, ObjectFormat format, bool is_sharing) : random_(seed), world_(format) {
    txn::StoreOptions options = GitStore::Options();
    options.small_pack_bytes_max = 1 << 10;  // Merges of 16 times this are made in process.
    world_.Close();
    world_.Open(options);
    git().Run(absl::StrCat("git init -q --bare work --object-format=", ObjectFormatName(format)));
    ids_["up"] = world_.Create("up");
    Commit("up", "main", 40);
    for (const char* fork : {"large", "mixed", "small"}) {
      git().Run(absl::StrCat("git -C work update-ref refs/", fork, "/main refs/up/main"));
      EXPECT_OK(world_.Do([&](txn::Transaction& t) {
        ids_[fork] = t.ForkRepository(ids_["up"], Path(fork), {}).value();
        pool_ = txn::NetworkOf(t, ids_["up"])->value_or(RepositoryId());
        return absl::OkStatus();
      }));
    }
    SetSharing("up", is_sharing);
  }

  void TakeStep() {
    const std::string member = std::next(ids_.begin(), Below(4))->first;
    const int files = member == "small" || (member != "large" && Below(3) > 0) ? 2 : 20 + Below(60);
    const int choice = Below(16);
    if (choice < 3) return Commit(member, "main", files);
    if (choice < 5) return Commit(member, "topic", files);
    if (choice < 7) {
      for (int more = 2 + Below(4); more > 0; --more) Commit(member, "main", 1 + Below(8));
      return Tend(member, {.tasks = {txn::HousekeepingTask::kMergePacks}});
    }
    if (choice == 7) return Push(member, "topic", "refs/up/main");
    if (choice == 8) return DeleteTopic(member);
    if (choice == 9) return SetSharing("mixed", Below(2) == 0);
    if (choice == 10) return MergeInFlood(member);
    const std::array<txn::HousekeepingRun, 6> runs = {{Routine(),
                                                       Routine(),
                                                       {.tasks = {txn::HousekeepingTask::kRepack}},
                                                       {.tasks = {txn::HousekeepingTask::kIndexes}},
                                                       {.all = true},
                                                       {.grace = absl::ZeroDuration()}}};
    Tend(Below(4) == 0 ? pool() : member, runs[random_.Below(runs.size())]);
  }

  void ComeToRest() {
    wal::Lsn before;
    for (int round = 0; before != world_.store().committed_lsn(); ++round) {
      ASSERT_LT(round, 8) << "housekeeping does not come to rest";
      before = world_.store().committed_lsn();
      for (const auto& [member, id] : ids_) Tend(member, Routine());
      Tend(pool(), Routine());
    }
    EXPECT_LE(std::stoll(git().Line("find store/repositories -name '*.pack' -printf '%i %s\\n' | "
                                    "sort -u | awk '{n += $2} END {print n}'")),
              2 * pushed_bytes_);
  }

  void UnlinkAll() {
    for (const auto& each : ids_) {
      // The member's garbage and ref history stay, and so it needs what they refer to.
      ExpectNoForeignObject(each.first, /*counts_garbage=*/true, [&] {
        EXPECT_OK(world_.Do([&](auto& t) { return t.UnlinkAlternate(each.second, pool_); }));
      });
    }
    world_.Close();
    for (const auto& [member, id] : ids_) EXPECT_EQ(world_.Fsck(id), "") << member;
  }

  int members_with_bitmap() const { return members_with_bitmap_; }

 private:
  GitSandbox& git() { return world_.git(); }
  int Below(uint64_t bound) { return static_cast<int>(random_.Below(bound)); }
  std::string pool() const { return absl::StrCat(txn::kNetworkPoolPrefix, pool_.ToHex()); }
  static txn::HousekeepingRun Routine() {
    using enum txn::HousekeepingTask;
    return {.tasks = {kMergePacks, kRepack, kIndexes}};
  }

  // Adds files, and extends one that makes good deltas. Some topics are too much for our own walk.
  void Commit(const std::string& member, const std::string& branch, int files) {
    const auto text = [this] {
      std::string letters(400, '\0');
      for (char& letter : letters) letter = static_cast<char>('0' + Below(64));
      return letters;
    };
    const auto data = [](const std::string& bytes) {
      return absl::StrCat("data ", bytes.size(), "\n", bytes, "\n");
    };
    const int oddity = branch == "topic" ? Below(4) : -1;
    std::string stream = absl::StrCat("commit refs/new\ncommitter A <a@example.org> ", ++commits_,
                                      " +0000\n", data(std::string(oddity == 0 ? 20'000 : 1, 'm')));
    if (commits_ > 1) absl::StrAppend(&stream, "from refs/", member, "/main^0\n");
    absl::StrAppend(&stream, "M 644 inline log\n", data(logs_[member] += text().substr(0, 80)));
    for (int file = 0; file < files; ++file) {
      absl::StrAppend(&stream, "M 644 inline ", commits_, oddity == 1 ? "/a/b/c/d/" : "/", file,
                      "\n", data(text()));
    }
    git().Write("stream", stream);
    git().Run("git -C work fast-import --quiet --force <stream");
    Push(member, branch, "refs/new");
  }

  void Push(const std::string& member, const std::string& branch, const std::string& revision) {
    const std::string known =
        "$(git -C work for-each-ref --format='^%(objectname)' refs/" + member + ")";
    EXPECT_OK(world_.Push("work", revision, member, "refs/heads/" + branch, known));
    pushed_bytes_ += std::stoll(git().Line(
        absl::StrCat("printf '%s\\n' ", revision, " ", known,
                     " | git -C work pack-objects -q --revs --thin --stdout | wc -c\n",
                     "git -C work update-ref refs/", member, "/", branch, " ", revision)));
    git().Run(absl::StrCat("git -C work update-ref refs/past/", member, "/", ++pushes_, " refs/",
                           member, "/", branch));
  }

  void DeleteTopic(const std::string& member) {
    git().Run("git -C work update-ref -d refs/" + member + "/topic");
    EXPECT_OK(world_.Do([&](txn::Transaction& t) {
      return t.UpdateRef(ids_[member],
                         {.name = Branch("topic"), .value = refs::RefValue::Absent()});
    }));
  }

  void SetSharing(const std::string& member, bool is_on) {
    EXPECT_OK(world_.Do([&](auto& t) { return txn::SetSharing(t, ids_[member], is_on); }));
  }

  void MergeInFlood(const std::string& member) {
    ExpectNoForeignObject(member, /*counts_garbage=*/false, [&] {
      EXPECT_OK(world_.Do([&](txn::Transaction& t) {
        const txn::PackEffort effort{.is_incremental = true, .is_in_flood = true};
        return txn::MergePacksWith(txn::ActiveTransaction::Of(t), ids_[member], {}, effort)
            .status();
      }));
    });
  }

  void Tend(const std::string& path, const txn::HousekeepingRun& run) {
    ExpectNoForeignObject(path == pool() ? "large" : path, /*counts_garbage=*/false, [&] {
      const auto results = world_.store().RunHousekeeping(Path(path), run).value();
      for (const txn::TaskResult& result : results) {
        EXPECT_OK(result.status) << path;
        if (path != pool() && result.indexes.has_bitmap) ++members_with_bitmap_;
      }
    });
  }

  // Also checks that the member still has, or borrows, all that it reaches.
  void ExpectNoForeignObject(const std::string& member, bool counts_garbage,
                             absl::FunctionRef<void()> step) {
    const std::string directory = GitStore::Directory(ids_[member]);
    const auto list_own = [&](const char* file) {
      EXPECT_OK(world_.store().Materialize());
      EXPECT_OK(world_.store().RunBackgroundWork());
      git().Run(absl::StrCat("for index in $(find ", directory, " -name '*.idx'); do ",
                             "git -C work show-index <$index; done | cut -d' ' -f2 | sort -u >",
                             file));
    };
    list_own("had");
    step();
    list_own("has");
    EXPECT_EQ(git().Run(absl::StrCat(
                  "git -C ", directory, " rev-list --objects --all --quiet\n",
                  "git -C work rev-list --objects --no-object-names --glob=refs/", member,
                  counts_garbage ? " --glob=refs/past/" + member + " --stdin <had" : "",
                  " | sort -u - had | comm -13 - has")),
              "")
        << member;
  }

  SeededRandom random_;
  GitStore world_;
  std::map<std::string, RepositoryId> ids_;
  std::map<std::string, std::string> logs_;
  RepositoryId pool_;
  int commits_ = 0;
  int pushes_ = 0;
  int members_with_bitmap_ = 0;
  int64_t pushed_bytes_ = 0;
};

TEST(AgedNetworkTest, MembersHoldOnlyTheirHistoryOnBothSidesOfEveryThreshold) {
  objects::threshold_trial.is_scaled = true;
  const absl::Cleanup unscale = [] { objects::threshold_trial.is_scaled = false; };
  const char* const more = std::getenv("REPOTXN_NETWORK_SEEDS");
  const int64_t copied_before = ProbeCount("txn.packs_copied");
  int bitmaps = 0;
  for (uint64_t seed = 0; seed < (more != nullptr ? std::stoull(more) : 2); ++seed) {
    SCOPED_TRACE(absl::StrCat("seed ", seed));
    AgedNetwork network(seed, seed % 3 == 0 ? ObjectFormat::kSha1 : ObjectFormat::kSha256,
                        /*is_sharing=*/seed % 2 == 0);
    for (int step = 1; step <= 80 && !HasFailure(); ++step) {
      network.TakeStep();
      if (step % 40 == 0) network.ComeToRest();
    }
    network.UnlinkAll();
    bitmaps += network.members_with_bitmap();
  }
  EXPECT_GT(bitmaps, 0);
  EXPECT_GT(ProbeCount("txn.packs_copied"), copied_before);
  for (size_t i = 0; i < objects::threshold_trial.sides.size(); ++i) {
    EXPECT_TRUE(objects::threshold_trial.sides[i][0]) << "never below threshold number " << i;
    EXPECT_TRUE(objects::threshold_trial.sides[i][1]) << "never at threshold number " << i;
  }
}

}  // namespace
}  // namespace repotxn::testing
