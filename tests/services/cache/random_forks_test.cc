// Forks, evicts, purges, expunges and crashes at random. REPOTXN_TEST_SEEDS=N runs more seeds.
#include <cstdlib>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <string>

#include "absl/strings/numbers.h"
#include "absl/strings/str_join.h"
#include "services/expunge.h"
#include "storage/posix_file_system.h"
#include "tests/runner/labels.h"
#include "tests/services/cache/cached_store.h"
#include "tests/txn/git_store.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::testing {
namespace {

class RandomForks {
 public:
  explicit RandomForks(uint32_t seed) : random_(seed) {
    // Files get the real time, and must count as settled.
    clock_.Advance(absl::Now() + absl::Hours(1) - clock_.Now());
    Restart("true");
    CreateInNetwork(store(), "first");
    Add("first");
  }

  void Step() {
    const std::string path = Pick(blobs_).first;
    const auto choice = random_() % 16;
    if (choice < 4) {
      const std::string fork = NewName();
      ForkAtPath(store(), path, fork);
      blobs_[fork] = blobs_[path];
    } else if (choice < 6) {
      Add(path);
    } else if (choice < 9) {
      EXPECT_OK(store().cache()->Upload({}));
      for (const auto& [each, blobs] : blobs_) {
        if (random_() % 4 == 0) continue;
        EXPECT_OK(store().cache()->Evict(Path(each)));
      }
    } else if (choice < 11 && blobs_.size() > 1) {
      PurgeAtPath(store(), path);
      blobs_.erase(path);
    } else if (choice == 11) {
      MergeAllPacks(store(), IdAtPath(store(), path));
    } else if (choice == 12 && !blobs_[path].empty()) {
      Expunge(path, Pick(blobs_[path]));
    } else if (choice == 13) {
      EXPECT_OK(Collect());
    } else {
      Crash();
    }
  }

  void CheckAtRest() {
    for (int round = 0; round < 2; ++round) EXPECT_OK(Collect());
    std::map<std::string, std::string> expected;
    for (const auto& [path, blobs] : blobs_) EXPECT_OK(store().cache()->Evict(Path(path)));
    for (const auto& [path, blobs] : blobs_) {
      EXPECT_OK(store().cache()->Hold(Path(path), absl::InfiniteFuture(), {}));
      expected[GitStore::Directory(IdAtPath(store(), path))] = absl::StrJoin(blobs, "");
    }
    world_.Close();
    for (const auto& [directory, text] : expected) {
      EXPECT_EQ(world_.git().Run(
                    "rm -rf copy; git clone -q --mirror --no-local " + directory +
                    " copy 2>/dev/null\ngit -C copy for-each-ref --format='%(raw)' | tr -d '\\n'"),
                text);
    }
    // Each pack is one object and one inode.
    std::multiset<std::string> stored;
    for (const std::string& object : BundlesIn(*bucket_))
      stored.insert(object.substr(object.rfind("pack-")) + ".pack\n");
    EXPECT_EQ(absl::StrJoin(stored, ""),
              world_.git().Run("find store/repositories -name '*.pack' -printf '%f %i\\n' | "
                               "LC_ALL=C sort -u | cut -d' ' -f1"));
  }

 private:
  txn::Store& store() { return world_.store(); }
  std::string NewName() { return absl::StrCat("n", names_++); }
  template <typename Items>
  typename Items::value_type Pick(const Items& items) {
    return *std::next(items.begin(), static_cast<int>(random_() % items.size()));
  }
  void Add(const std::string& path) {
    AddTaggedBlob(store(), path, *blobs_[path].insert(NewName()).first);
  }

  void Restart(const std::string& script) {
    world_.Close();
    world_.git().Run(script);
    fs_ = storage::OpenPosixFileSystem(world_.git().path() + "/store").value();
    world_.OpenOn(fs_.get(), &clock_, WithBucket(GitStore::Options(), bucket_));
    EXPECT_OK(store().cache()->Claim());
  }

  absl::Status Collect() {
    clock_.Advance(absl::Minutes(1));
    REPOTXN_RETURN_IF_ERROR(store().RunBackgroundWork());
    REPOTXN_RETURN_IF_ERROR(store().cache()->RunRound());
    REPOTXN_RETURN_IF_ERROR(store().Checkpoint());
    return store().cache()->RunRound();
  }

  // The disk and the bucket stay as they are right after some request.
  void Crash() {
    bool has_crashed = false;
    const auto crash = [&] {
      if (!std::exchange(has_crashed, true)) world_.git().Run("cp -a store image");
      bucket_->SetHook(BucketIsDown);
    };
    auto requests = random_() % 30;
    bucket_->SetAfterHook([&](BucketCall, absl::string_view) {
      if (requests-- == 0) crash();
      return absl::OkStatus();
    });
    const auto path = Path(Pick(blobs_).first);
    absl::Status status = store().cache()->Hold(path, absl::InfiniteFuture(), {}).status();
    status.Update(Collect());
    EXPECT_TRUE(status.ok() || has_crashed) << status;
    crash();
    bucket_->SetHook(nullptr);
    bucket_->SetAfterHook(nullptr);
    Restart("rm -rf store; mv image store");
  }

  void Expunge(const std::string& path, const std::string& blob) {
    for (auto& [each, blobs] : blobs_) {
      if (blobs.erase(blob) == 0) continue;
      const RepositoryId id = IdAtPath(store(), each);
      EXPECT_OK(world_.Do([&](txn::Transaction& txn) {
        return txn.UpdateRef(id,
                             {.name = Ref("refs/tags/" + blob), .value = refs::RefValue::Absent()});
      }));
    }
    const ObjectId oid = MakeLooseObject("blob", blob).oid;
    const auto report =
        store().expunger()->Expunge(Path(path), {oid}, {.wait = absl::ZeroDuration()});
    ASSERT_OK(report);
    EXPECT_TRUE(report->is_gone) << report->holders.at(0).name << ": "
                                 << report->holders.at(0).detail;
    for (const auto& [name, bytes] : bucket_->objects())
      EXPECT_FALSE(absl::StrContains(bytes, oid.bytes())) << name;
  }

  std::mt19937 random_;
  ScriptedClock clock_;
  const std::shared_ptr<MemoryBucket> bucket_ = std::make_shared<MemoryBucket>();
  std::unique_ptr<storage::FileSystem> fs_;
  GitStore world_;
  std::map<std::string, std::set<std::string>> blobs_;  // By the path of each live repository.
  int names_ = 0;
};

TEST(RandomForksTest, EveryRepositoryClonesAndTheBucketHoldsNothingElse) {
  uint32_t seeds = 2;
  const char* const chosen = std::getenv("REPOTXN_TEST_SEEDS");
  ASSERT_TRUE(chosen == nullptr || absl::SimpleAtoi(chosen, &seeds));
  for (uint32_t seed = 1; seed <= seeds && !HasFailure(); ++seed) {
    SCOPED_TRACE(absl::StrCat("seed ", seed));
    RandomForks forks(seed);
    for (int step = 0; step < 40 && !HasFailure(); ++step) forks.Step();
    forks.CheckAtRest();
  }
}

}  // namespace
}  // namespace repotxn::testing
