// A crash, an I/O error or a full disk at every file-system call of a workload whose packs wait in
// memory. Afterwards the store opens, and every acknowledged commit is whole.
//
// The metadata store is in memory. That makes a run fast enough to try every call, and
// apply/fault_sweep_test.cc covers those of RocksDB.
#include <algorithm>
#include <cerrno>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <tuple>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "tests/objects/pack_builder.h"
#include "tests/runner/labels.h"
#include "tests/support/fault_file_system.h"
#include "tests/support/memory_metadata_store.h"
#include "tests/txn/crash_sweep.h"
#include "txn/format/layout.h"
#include "txn/repository_objects.h"

REPOTXN_LABEL("*WaitingFaultSweep.*", kSlow);
REPOTXN_LABEL("WaitingCrashSweep.Loses*", kSlow);

namespace repotxn::testing {
namespace waiting_sweep_test {

// Room for two packs of three blocks each.
constexpr int64_t kTwoPacksBytes = 28 << 10;

struct Media {
  std::unique_ptr<MemoryFileSystem> files = std::make_unique<MemoryFileSystem>();
  std::unique_ptr<MemoryMetadata> metadata = std::make_unique<MemoryMetadata>();

  Media AfterCrash(const CrashOptions& crash) const {
    const size_t batches = metadata->unsynced_batches();
    const bool is_kill = crash.survival == CrashSurvival::kEverything;
    return {files->CrashClone(crash),
            metadata->CrashClone(is_kill ? batches : crash.seed % (batches + 1))};
  }
};

struct Setting {
  int64_t waiting_bytes_max = 1 << 20;
  int64_t reserve_bytes = 0;
};

class Node {
 public:
  explicit Node(Setting setting, Media media = {}, uint64_t seed = 1)
      : setting_(setting), media_(std::move(media)), random_(seed) {
    storage::SetLogLevel(storage::LogLevel::kNone);
  }

  txn::Store& store() { return *store_; }
  bool is_open() const { return store_ != nullptr; }
  const Media& media() const { return media_; }
  FaultFileSystem& faults() { return *faults_; }

  absl::Status Open() {
    txn::StoreOptions options = SmallOptions();
    options.small_pack_bytes_max = txn::StoreOptions().small_pack_bytes_max;
    options.commits_in_flight_max = 64;
    options.overlay_bytes_high = 4 * setting_.waiting_bytes_max;
    options.reserve_bytes = setting_.reserve_bytes;
    txn::Environment environment{faults_.get(), &clock_, &random_};
    environment.open_metadata = [this] { return media_.metadata->Open(); };
    REPOTXN_ASSIGN_OR_RETURN(store_, txn::Store::Open(environment, options));
    return absl::OkStatus();
  }

  absl::Status Close() {
    return is_open() ? std::exchange(store_, nullptr)->Close() : absl::OkStatus();
  }

  void Crash(CrashSurvival survival) {
    Media left = media_.AfterCrash({survival});
    store_.reset();
    faults_ = std::make_unique<FaultFileSystem>(left.files.get());
    media_ = std::move(left);
  }

  // The store must get over a fault by itself, unless it had to stop.
  absl::Status Resume(bool may_stop) {
    clock_.Advance(absl::Minutes(1));
    const absl::Status first = store_->RunBackgroundWork();
    if (!store_->Health().ok()) {
      if (!may_stop) return store_->Health();
      Crash(CrashSurvival::kNothing);
      REPOTXN_RETURN_IF_ERROR(Open());
    } else if (!first.ok()) {
      REPOTXN_RETURN_IF_ERROR(store_->RunBackgroundWork());
    }
    REPOTXN_RETURN_IF_ERROR(store_->Readiness());
    REPOTXN_ASSIGN_OR_RETURN(const auto left, media_.files->List(txn::layout::Staging()));
    for (const storage::DirectoryEntry& entry : left) {
      // The next attempt to raise the format level replaces this one, so it cannot pile up.
      if (entry.name != "STORE") return absl::UnknownError("left in staging/: " + entry.name);
    }
    return absl::OkStatus();
  }

  // The repositories with their tags. The blob of each must have the tag's name as its content.
  absl::StatusOr<std::string> State() {
    std::string text;
    REPOTXN_ASSIGN_OR_RETURN(const auto repositories, store_->ListRepositories("", "", 10));
    REPOTXN_ASSIGN_OR_RETURN(const auto txn, store_->Begin({}));
    for (const txn::RepositoryInfo& info : repositories) {
      absl::StrAppend(&text, info.path, ":");
      REPOTXN_ASSIGN_OR_RETURN(const auto tags, txn->ListRefs(info.id, "refs/tags/"));
      REPOTXN_ASSIGN_OR_RETURN(txn::RepositoryObjects* const objects, txn->Objects(info.id));
      for (const auto& [name, value] : tags) {
        REPOTXN_ASSIGN_OR_RETURN(const std::string blob, objects->ReadBlob(value.oid()));
        if (name.text() != "refs/tags/" + blob) return absl::DataLossError(name.text());
        absl::StrAppend(&text, " ", blob);
      }
      text += "\n";
    }
    return text;
  }

  // A checkpoint must leave `state` on the disk alone, with nothing in memory.
  absl::Status CheckSettlesAt(const std::string& state) {
    REPOTXN_RETURN_IF_ERROR(store_->Checkpoint());
    if (store_->Metrics().waiting_bytes != 0)
      return absl::UnknownError("packs wait or are claimed after a checkpoint");
    Crash(CrashSurvival::kNothing);
    REPOTXN_RETURN_IF_ERROR(Open());
    REPOTXN_ASSIGN_OR_RETURN(const std::string found, State());
    if (found != state) return absl::DataLossError("after a power cut: " + found);
    REPOTXN_RETURN_IF_ERROR(CheckInventoriesAgree(*store_));
    return CheckScrubFindsNothing(*store_);
  }

 private:
  const Setting setting_;
  Media media_;
  std::unique_ptr<FaultFileSystem> faults_ = std::make_unique<FaultFileSystem>(media_.files.get());
  ScriptedClock clock_;
  SeededRandom random_;
  std::unique_ptr<txn::Store> store_;
};

struct Step {
  std::string name;
  std::function<absl::Status(Node&)> run;
  // It replaces the node's disk, and makes no call of its own.
  bool is_crash = false;
};

using Body = std::function<absl::Status(txn::Store&, txn::Transaction&, const RepositoryId&)>;

// The request id makes the step safe to repeat after an unknown outcome.
Step Commit(const std::string& name, const std::string& path, const Body& body) {
  return {name, [=](Node& node) {
            txn::RunOptions options;
            options.begin.request_id = name;
            const auto in_repository = [&](txn::Transaction& txn) -> absl::Status {
              REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, txn.EnsureRepository(Path(path), {}));
              return body(node.store(), txn, id);
            };
            return node.store().Run(options, in_repository).status;
          }};
}

absl::Status Tag(txn::Transaction& txn, const RepositoryId& id, const std::string& tag,
                 const ObjectId& blob) {
  return txn.UpdateRef(id,
                       {.name = Ref("refs/tags/" + tag), .value = refs::RefValue::Object(blob)});
}

Step Write(const std::string& path, const std::string& tag) {
  return Commit("write " + tag, path, [tag](auto&, auto& txn, auto id) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(txn::RepositoryObjects* const objects, txn.Objects(id));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId blob, objects->WriteBlob(tag));
    return Tag(txn, id, tag, blob);
  });
}

Step Push(const std::string& path, const std::string& tag) {
  return Commit("push " + tag, path, [=](auto& store, auto& txn, auto id) -> absl::Status {
    PackBuilder builder(ObjectFormat::kSha1);
    const ObjectId blob = builder.Add(objects::ObjectType::kBlob, tag);
    const std::string pack = builder.Pack();
    REPOTXN_ASSIGN_OR_RETURN(auto staging,
                             store.StageObjects(txn.id(), Path(path), ObjectFormat::kSha1));
    REPOTXN_RETURN_IF_ERROR(staging->IndexPack(objects::TextSource(pack), {}));
    REPOTXN_RETURN_IF_ERROR(txn.AddPack(id, staging));
    return Tag(txn, id, tag, blob);
  });
}

Step Merge(const std::string& path, const std::string& name) {
  return Commit(name, path, [](auto&, auto& txn, auto id) {
    return txn.MergePacks(id, {.all = true}).status();
  });
}

std::vector<Step> Workload() {
  const Step open{"open", [](Node& node) { return node.Open(); }};
  const Step background{"background", [](Node& node) { return node.store().RunBackgroundWork(); }};
  return {
      Write("a", "one"),
      Push("a", "two"),
      Merge("a", "merge of waiting packs"),
      background,
      Commit("fork", "a",
             [](auto&, auto& txn, auto id) {
               return txn.ForkRepository(id, Path("b"), {.network = false}).status();
             }),
      Push("a", "three"),
      Write("b", "four"),
      {"hold", [](Node& node) { return node.store().KeepFilesOf(Path("b")).status(); }},
      Write("a", "five"),
      {"checkpoint", [](Node& node) { return node.store().Checkpoint(); }},
      Write("a", "six"),
      Merge("a", "merge of durable packs"),
      Write("a", "seven"),
      Merge("a", "merge of their replacement"),
      background,
      Push("b", "eight"),
      {"kill",
       [](Node& node) {
         node.Crash(CrashSurvival::kEverything);
         return absl::OkStatus();
       },
       /*is_crash=*/true},
      open,
      Write("a", "nine"),
      Push("b", "ten"),
      {"close", [](Node& node) { return node.Close(); }},
      open,
  };
}

// The state of a sound run before each step, and after the last.
std::vector<std::string> ExpectedStates(const std::vector<Step>& steps) {
  Node node({});
  EXPECT_OK(node.Open());
  std::vector<std::string> states = {""};
  for (const Step& step : steps) {
    EXPECT_OK(step.run(node)) << step.name;
    states.push_back(node.is_open() ? node.State().value_or("unreadable") : states.back());
  }
  EXPECT_EQ(states.back(), "a: five nine one seven six three two\nb: eight four one ten two\n");
  return states;
}

absl::Status CheckRecovery(const Setting& setting, Media media, const std::string& before,
                           const std::string& after, bool is_acknowledged) {
  Node node(setting, std::move(media), /*seed=*/7);
  REPOTXN_RETURN_IF_ERROR(node.Open());
  REPOTXN_ASSIGN_OR_RETURN(const std::string state, node.State());
  if (state != after && (is_acknowledged || state != before))
    return absl::DataLossError("recovered " + state);
  return node.CheckSettlesAt(state);
}

// Returns the first fault. Without `has_each_call`, the crashes come only between steps.
absl::Status SweepCrashes(const Setting& setting, const std::vector<std::string>& states,
                          bool has_each_call) {
  const std::vector<Step> steps = Workload();
  Node node(setting);
  REPOTXN_RETURN_IF_ERROR(node.Open());
  int64_t number = 0;
  for (size_t i = 0; i < steps.size(); ++i) {
    std::vector<std::tuple<Media, std::string, bool>> images;
    const auto clone = [&](const std::string& when, bool is_acknowledged) {
      for (const CrashOptions& kind : CrashKinds()) {
        if (is_acknowledged || ++number % (2 * SweepStride() - 1) == 0)
          images.emplace_back(node.media().AfterCrash(kind), when, is_acknowledged);
      }
    };
    if (has_each_call && !steps[i].is_crash) {
      node.media().files->SetMutationHook(
          [&](int64_t, absl::string_view call, const storage::StorePath& path) {
            // The caller may hold a mutex that ranks below that of the metadata store.
            std::thread(clone, absl::StrCat("before ", call, " ", path.text()), false).join();
          });
    }
    const absl::Status done = steps[i].run(node);
    node.media().files->SetMutationHook({});
    REPOTXN_RETURN_IF_ERROR(done);
    clone("at its end", true);
    for (auto& [media, when, is_acknowledged] : images) {
      const absl::Status found =
          CheckRecovery(setting, std::move(media), states[i], states[i + 1], is_acknowledged);
      if (!found.ok())
        return absl::DataLossError(absl::StrCat(steps[i].name, ", ", when, ": ", found.ToString()));
    }
  }
  return absl::OkStatus();
}

TEST(WaitingCrashSweep, PacksOfTheWorkloadWait) {
  Node node({.reserve_bytes = 4096});
  ASSERT_OK(node.Open());
  std::vector<std::string> without_packs;
  for (const Step& step : Workload()) {
    if (node.is_open() && node.store().Metrics().waiting_packs == 0)
      without_packs.push_back(step.name);
    ASSERT_OK(step.run(node)) << step.name;
  }
  EXPECT_THAT(without_packs, ::testing::IsSubsetOf({"write one", "push three", "write five",
                                                    "write six", "push eight", "write nine"}));
}

TEST(WaitingCrashSweep, LosesNothing) {
  EXPECT_OK(SweepCrashes({}, ExpectedStates(Workload()), /*has_each_call=*/true));
}

TEST(WaitingCrashSweep, LosesNothingAtTheBoundAndWithAReserve) {
  EXPECT_OK(
      SweepCrashes({kTwoPacksBytes, 4096}, ExpectedStates(Workload()), /*has_each_call=*/true));
}

TEST(WaitingCrashSweep, NoticesPlantedBugs) {
  const std::vector<std::string> states = ExpectedStates(Workload());
  EXPECT_OK(SweepCrashes({}, states, /*has_each_call=*/false));
  // Each pack of the workload has a ref, whose batch would write it.
  const PlantedBug early_refs("waiting.refs_before_packs");
  EXPECT_OK(SweepCrashes({}, states, /*has_each_call=*/false));
  for (const char* name : {"waiting.left_by_checkpoint", "waiting.unlisted"}) {
    const PlantedBug bug(name);
    EXPECT_FALSE(SweepCrashes({}, states, /*has_each_call=*/false).ok()) << name;
  }
}

bool HasFailedSync(const FaultFileSystem& faults) {
  return std::ranges::any_of(faults.FailedCalls(), [](const auto& call) {
    using enum FileOperation;
    // The log is written with O_DSYNC.
    return call.first == kSync || call.first == kSyncFile || call.first == kSyncDirectory ||
           call.first == kSyncAll || (call.first == kWriteAt && call.second.starts_with("log/"));
  });
}

// Has `rule` hold during one step. Sets `failed_call` unless that has ended before the fault.
absl::Status RunWithFault(const std::vector<std::string>& states, size_t at, const FaultRule& rule,
                          std::string* failed_call) {
  const std::vector<Step> steps = Workload();
  const Setting setting{.reserve_bytes = 4096};
  Node node(setting);
  REPOTXN_RETURN_IF_ERROR(node.Open());
  for (size_t i = 0; i < at; ++i) REPOTXN_RETURN_IF_ERROR(steps[i].run(node));
  node.faults().AddRule(rule);
  absl::Status status = steps[at].run(node);
  node.faults().ClearRules();
  if (node.faults().fault_count() == 0) return status;
  const auto [operation, path] = node.faults().FailedCalls().front();
  *failed_call = absl::StrCat(FileOperationName(operation), " ", path);
  // An I/O error is not damage.
  if (absl::IsDataLoss(status)) return status;
  const CrashSurvival survival =
      rule.occurrence % 2 == 0 ? CrashSurvival::kEverything : CrashSurvival::kNothing;
  REPOTXN_RETURN_IF_ERROR(CheckRecovery(setting, node.media().AfterCrash({survival}), states[at],
                                        states[at + 1], status.ok()));
  if (node.is_open()) REPOTXN_RETURN_IF_ERROR(node.Resume(HasFailedSync(node.faults())));
  if (!status.ok()) REPOTXN_RETURN_IF_ERROR(steps[at].run(node));
  if (!node.is_open()) REPOTXN_RETURN_IF_ERROR(node.Open());
  REPOTXN_ASSIGN_OR_RETURN(const std::string state, node.State());
  if (state != states[at + 1]) return absl::DataLossError("resumed with " + state);
  return node.CheckSettlesAt(state);
}

// The error, and whether all later calls of the step fail too.
class WaitingFaultSweep : public ::testing::TestWithParam<std::tuple<int, bool>> {};

TEST_P(WaitingFaultSweep, LosesNothingAndResumes) {
  const std::vector<Step> steps = Workload();
  const std::vector<std::string> states = ExpectedStates(steps);
  FaultRule rule{.status = storage::ErrnoStatus(std::get<0>(GetParam()), "injected"),
                 .is_sticky = std::get<1>(GetParam()),
                 .partial_bytes = 5};
  int faults = 0;
  for (size_t at = 0; at < steps.size() && !HasFailure(); ++at) {
    for (rule.occurrence = 1; !steps[at].is_crash; rule.occurrence += 2 * SweepStride() - 1) {
      std::string failed_call;
      EXPECT_OK(RunWithFault(states, at, rule, &failed_call))
          << steps[at].name << ", call " << rule.occurrence << ": " << failed_call;
      if (failed_call.empty()) break;
      ++faults;
    }
  }
  EXPECT_GT(faults, std::ssize(steps));
}

INSTANTIATE_TEST_SUITE_P(Errors, WaitingFaultSweep,
                         ::testing::Combine(::testing::Values(EIO, ENOSPC), ::testing::Bool()));

}  // namespace waiting_sweep_test
}  // namespace repotxn::testing
