#include "fuzz/scenario/runner.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <iostream>

#include "absl/strings/match.h"
#include "fuzz/scenario/checker.h"
#include "fuzz/scenario/inventory_check.h"
#include "fuzz/scenario/observer.h"
#include "fuzz/scenario/rest_check.h"
#include "fuzz/scenario/scenario_git.h"
#include "fuzz/scenario/scheduler.h"
#include "fuzz/scenario/session.h"
#include "storage/base/check.h"
#include "storage/lock_order.h"
#include "storage/log.h"
#include "tests/support/intact_store.h"
#include "tests/support/seeded_random.h"

namespace repotxn::scenario {
namespace {

// Thresholds are low so that a few steps reach ref packing and direct writes to packed-refs.
txn::StoreOptions ScenarioOptions() {
  txn::StoreOptions options;
  options.create_if_missing = true;
  options.background_thread = false;
  options.reserve_bytes = 0;
  options.segment_bytes = 64 << 10;
  options.lock_wait = absl::ZeroDuration();
  options.commits_in_flight_max = 64;
  options.loose_refs_max = 1;
  options.direct_pack_refs_min = 2;
  options.undelete_retention = kUndeleteRetention;
  // Scenarios prune everything or nothing; the model has no grace period.
  options.unreachable_grace = absl::ZeroDuration();
  options.idle_lease = kIdleLease;
  options.outcome_retention = kOutcomeRetention;
  return options;
}

// Steps of one transaction run one after another, and so do background rounds.
int LaneOf(const Step& step) {
  return step.verb == Verb::kBackground || step.verb == Verb::kEvict ? -1 : step.slot;
}

class Runner {
 public:
  explicit Runner(std::ostream* trace) : recorder_(trace) {}

  RunResult Run(const Scenario& scenario) {
    if (UseDisk(Disk::Make(NeedsGit(scenario)))) Open();
    for (const Step& step : scenario) {
      if (recorder_.finding()) break;
      line_ = step.line;
      if (InfoOf(step.verb).kind == VerbKind::kDriver) {
        Drive(step);
      } else {
        Start(step);
      }
    }
    line_ = 0;
    if (store_ != nullptr) Finish();
    // A violation of the model explains a failed call better than the other way round.
    result_.finding = violation_ ? violation_ : recorder_.finding();
    return result_;
  }

 private:
  bool UseDisk(absl::StatusOr<Disk> disk) {
    if (!recorder_.Require(disk.status(), "preparing the disk", line_)) return false;
    disk_ = *std::move(disk);
    return true;
  }

  bool Open() {
    txn::Environment environment{&disk_.files(), &recorder_, &random_};
    environment.open_metadata = [this] { return disk_.metadata().Open(); };
    auto store = txn::Store::Open(environment, ScenarioOptions());
    if (!recorder_.Require(store.status(), "opening the store", line_)) return false;
    store_ = *std::move(store);
    session_.emplace(store_.get(), &disk_, &recorder_, &ids_);
    return true;
  }

  void Close() {
    scheduler_.FinishAll();
    session_->DropReaders();
    recorder_.Require(store_->Close(), "closing the store", line_);
    session_->RequireCallsToFail(line_);
    session_.reset();
    recorder_.history().last_lsn = store_->committed_lsn().value();
    store_.reset();
  }

  void Start(const Step& step) {
    const bool was_idle = scheduler_.is_idle();
    if (!scheduler_.Start(LaneOf(step), step.pause,
                          [this, &step] { Conclude(step, session_->Perform(step)); })) {
      result_.paused_lines.insert(step.line);
      recorder_.Print(step, "(paused)");
    } else if (step.verb == Verb::kMaterialize && was_idle) {
      ObserveDisk(store_->committed_lsn().value());
    }
  }

  void Conclude(const Step& step, const std::string& result) {
    recorder_.Print(step, result);
    result_.results[step.line] = result;
    if (result == kSkipped) ++result_.skipped_steps;
    if (step.expected.empty() || step.expected == result) return;
    recorder_.Report({absl::StrCat("unexpected result \"", result, "\""), step.line,
                      absl::StrCat("the scenario expects \"", step.expected, "\"")});
  }

  void Drive(const Step& step) {
    Conclude(step, "ok");
    absl::Duration duration;
    switch (step.verb) {
      case Verb::kClock:
        if (absl::ParseDuration(step.arguments[0], &duration)) recorder_.Advance(duration);
        break;
      case Verb::kResume:
        scheduler_.Resume(step.pause);
        break;
      case Verb::kCheck:
        ObserveApi();
        if (recorder_.Require(store_->Materialize(), "materialize", line_))
          ObserveDisk(store_->committed_lsn().value());
        Scrub();
        break;
      default:
        RestartStore(step);
    }
  }

  void RestartStore(const Step& step) {
    Restart restart;
    restart.line = line_;
    if (step.verb == Verb::kCrash) {
      // Paused calls then run to their end on the old disk, which reveals the LSNs they had.
      absl::StatusOr<Disk> crashed = disk_.AfterCrash(step.arguments[0]);
      restart.crash_tick = recorder_.Tick().tick;
      has_crashed_ = true;
      Close();
      if (!UseDisk(std::move(crashed))) return;
    } else {
      Close();
    }
    if (!Open()) return;
    restart.recovered_lsn = store_->committed_lsn().value();
    CheckHistory(restart);
    ObserveApi();
  }

  void Finish() {
    ObserveApi();
    Scrub();
    ComeToRest();
    Close();
    const uint64_t lsn = recorder_.history().last_lsn;
    if (ObserveDisk(lsn) && disk_.has_git())
      recorder_.Require(VerifyWithGit(disk_.files(), recorder_.history().observations.back().rows),
                        "Git's check", 0);
    // Recovery may move aside a file of a later entry, which it then writes again.
    const auto displaced = disk_.files().List(storage::StorePath::Literal("lost-found"));
    if (!has_crashed_ && displaced.ok() && !displaced->empty())
      recorder_.Report({"displaced file", 0, "lost-found/" + displaced->front().name});
    CheckHistory({std::nullopt, lsn});
  }

  void ComeToRest() {
    session_->AbortTransactions();
    // This is the last chance to see the files of deleted repositories.
    const auto deleted = store_->ListDeletedRepositories();
    if (deleted.ok() && !deleted->empty() &&
        recorder_.Require(store_->Materialize(), "materialize", 0))
      ObserveDisk(store_->committed_lsn().value());
    const auto check = [this] {
      recorder_.Require(CheckComesToRest(*store_, disk_.files(), recorder_, session_->in_use()),
                        "coming to rest", 0);
    };
    if (!session_->in_use().empty()) check();
    session_->DropReaders();
    check();
  }

  void CheckHistory(const Restart& restart) {
    if (violation_) return;
    violation_ = checker_.Check(std::exchange(recorder_.history(), {}), restart);
    if (violation_) recorder_.Report(*violation_);
  }

  void ObserveApi() {
    scheduler_.FinishAll();
    recorder_.Require(store_->Health(), "the health check", line_);
    const uint64_t lsn = store_->committed_lsn().value();
    if (!Observe(false, lsn, ReadThroughApi(*store_, recorder_.names()))) return;
    const Rows& rows = recorder_.history().observations.back().rows;
    recorder_.Require(CheckInventoryCounts(*store_, rows), "the inventory check", line_);
    recorder_.Require(testing::CheckInventoriesAgree(*store_), "the inventory check", line_);
  }

  // A scrub syncs, so it does not follow a recovery, which the next crash may have to undo.
  void Scrub() { recorder_.Require(testing::CheckScrubFindsNothing(*store_), "the scrub", line_); }

  bool ObserveDisk(uint64_t lsn) {
    return Observe(true, lsn, ReadFromDisk(disk_.files(), recorder_.names()));
  }

  bool Observe(bool is_of_disk, uint64_t lsn, absl::StatusOr<Rows> rows) {
    if (!recorder_.Require(rows.status(), is_of_disk ? "reading the disk" : "reading the state",
                           line_))
      return false;
    recorder_.history().observations.push_back(
        {is_of_disk, lsn, *std::move(rows), recorder_.Tick(), line_});
    return true;
  }

  Scheduler scheduler_;
  Recorder recorder_;
  Checker checker_;
  testing::SeededRandom random_{1};
  NamedIds ids_;
  Disk disk_;
  std::unique_ptr<txn::Store> store_;
  std::optional<Session> session_;
  std::optional<Finding> violation_;
  int line_ = 0;
  RunResult result_;
  bool has_crashed_ = false;
};

}  // namespace

RunResult RunScenario(const Scenario& scenario, std::ostream* trace) {
  const ScenarioGit git(scenario);
  return Runner(trace).Run(scenario);
}

std::string Format(const Finding& finding) {
  return absl::StrCat(
      finding.line == 0 ? "after the last step" : absl::StrCat("line ", finding.line), ": ",
      finding.kind, ": ", finding.detail);
}

void InitializeProcess() {
  storage::SetLogLevel(storage::LogLevel::kNone);
  storage::TrustLockOrder();
  umask(022);
  if (access("/dev/shm", W_OK) == 0) setenv("TMPDIR", "/dev/shm", /*overwrite=*/0);
  const char* const name = std::getenv("REPOTXN_PLANT");
  if (name == nullptr || *name == '\0') return;
  if (!absl::StrContains("," REPOTXN_PLANTED_SCENARIOS, absl::StrCat(",", name, ".scenario"))) {
    std::cerr << "invalid REPOTXN_PLANT: expected the name of a bug in tests/scenarios/planted/\n";
    std::_Exit(2);
  }
  std::cerr << "planted bug " << name << " is on\n";
  static const PlantedBug bug(name);
}

}  // namespace repotxn::scenario
