#include "fuzz/scenario/run/runner.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <functional>
#include <iostream>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "fuzz/scenario/bucket/pack_check.h"
#include "fuzz/scenario/check/checker.h"
#include "fuzz/scenario/check/inventory_check.h"
#include "fuzz/scenario/check/observer.h"
#include "fuzz/scenario/check/rest_check.h"
#include "fuzz/scenario/run/follower_run.h"
#include "fuzz/scenario/run/scenario_git.h"
#include "fuzz/scenario/run/scheduler.h"
#include "fuzz/scenario/run/session.h"
#include "fuzz/scenario/store/expunge.h"
#include "fuzz/scenario/store/run_body.h"
#include "fuzz/scenario/store/settings.h"
#include "locks/prefix_hash.h"
#include "services/bucket_cache.h"
#include "storage/base/check.h"
#include "storage/log.h"
#include "tests/support/intact_store.h"
#include "tests/support/memory_file_system.h"
#include "tests/support/seeded_random.h"
#include "txn/backup.h"
#include "txn/format/layout.h"

namespace repotxn::scenario {
namespace {

// Thresholds are low so that a few steps reach ref packing and direct writes to packed-refs.
txn::StoreOptions ScenarioOptions() {
  txn::StoreOptions options;
  options.create_if_missing = true;
  options.background_thread = false;
  const Settings& settings = CurrentSettings();
  options.reserve_bytes = settings.has_reserve ? 4096 : 0;
  options.segment_bytes = 64 << 10;
  options.lock_wait = absl::ZeroDuration();
  options.commits_in_flight_max = 64;
  options.loose_refs_max = 1;
  options.direct_pack_refs_min = 2;
  options.undelete_retention = kUndeleteRetention;
  options.unused_repositories_kept = kUnusedRepositoriesKept;
  options.unreachable_grace = settings.has_grace ? kGracePeriod : absl::ZeroDuration();
  options.ref_history_objects_kept = kHistoryObjectsKept;
  if (settings.has_few_packs) options.overlay_bytes_high = 4 * kFewPacksBytes;
  if (settings.has_no_waiting) options.overlay_bytes_high = 4 * kNoWaitingBytes;
  if (settings.has_tight_memory) {
    options.checkpoint_log_bytes = 96 << 10;
    options.overlay_bytes_high = 2 << 10;
    options.old_versions_bytes_max = 1 << 10;
    options.history_bytes_max = 4 << 10;
  }
  options.idle_lease = kIdleLease;
  options.outcome_retention = kOutcomeRetention;
  options.bucket.grace = options.bucket.settle_time = absl::ZeroDuration();
  options.bucket.cache_bytes = settings.has_small_cache ? 1 : 0;
  return options;
}

// Steps of one transaction run one after another, and so do background rounds and the consumer.
int LaneOf(const Step& step) {
  using enum Verb;
  if (step.verb == kSubscribe || step.verb == kConsume || step.verb == kUnsubscribe) return -2;
  return step.verb == kBackground || step.verb == kEvict ? -1 : step.slot;
}

bool IsOutcomeQuery(Verb verb) {
  return verb == Verb::kOutcome || verb == Verb::kRequestOutcome || verb == Verb::kRerun;
}

bool IsUnresolved(const TransactionRecord& record) {
  return record.commit.result == "unknown" && record.lsn == 0;
}

class Runner {
 public:
  explicit Runner(std::ostream* trace) : recorder_(trace) {}

  RunResult Run(const Scenario& scenario) {
    has_faults_ = absl::c_any_of(scenario, [](const Step& step) {
      return step.verb == Verb::kFail || step.verb == Verb::kFailFrom;
    });
    if (UseDisk(Disk::Make(NeedsGit(scenario)))) Open();
    for (const Step& step : scenario) {
      if (recorder_.finding()) break;
      line_ = step.line;
      if (InfoOf(step.verb).kind == VerbKind::kDriver) {
        Drive(step);
      } else if (IsRun(step.verb) || bodies_.contains(step.slot)) {
        StartInBody(step);
      } else {
        Start(step);
      }
      CheckDirectories();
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
    txn::Environment environment{faults().Attach(&disk_.files(), has_faults_), &recorder_,
                                 &random_};
    environment.open_metadata = [this] { return faults().Attach(disk_.metadata().Open()); };
    txn::StoreOptions options = ScenarioOptions();
    if (CurrentSettings().has_bucket) options.bucket.bucket = disk_.bucket().Connect(&faults());
    options.bucket.claims_at_start = ++starts_ % 3 == 0;
    disk_.bucket().NoteStart(options.bucket.claims_at_start);
    auto store = txn::Store::Open(environment, options);
    if (faults().Excuses(store.status())) {
      recorder_.Explain(store.status());
      NoteUncleanEnd();
      return Open();
    }
    if (!recorder_.Require(store.status(), "opening the store", line_)) return false;
    store_ = *std::move(store);
    session_.emplace(store_.get(), &disk_, &recorder_, &ids_, &consumer_);
    return true;
  }

  // Returns whether the store was closed cleanly.
  bool Close() {
    scheduler_.FinishAll();
    session_->readers().Drop(line_);
    if (HasUnknownOutcomes() && !faults().is_disturbed()) {
      recorder_.Require(store_->RunBackgroundWork(), "background", line_);
      if (!faults().is_disturbed()) ResolveUnknownOutcomes();
    }
    const absl::Status closed = store_->Close();
    recorder_.Require(closed, "closing the store", line_);
    if (faults().count() > 0 && faults().is_disturbed()) NoteUncleanEnd();
    session_->RequireCallsToFail(line_);
    session_.reset();
    recorder_.history().has_faults = faults().count() > 0;
    recorder_.history().last_lsn = store_->committed_lsn().value();
    store_.reset();
    return closed.ok();
  }

  Faults& faults() { return recorder_.faults(); }

  // The store has gone down before it got over a fault.
  void NoteUncleanEnd() { has_ended_in_fault_ = may_lack_objects_ = true; }

  bool HasUnknownOutcomes() {
    return absl::c_any_of(recorder_.history().transactions, IsUnresolved);
  }

  // The model needs the LSN of each commit whose caller was told "unknown".
  void ResolveUnknownOutcomes() {
    for (TransactionRecord& record : recorder_.history().transactions) {
      if (!IsUnresolved(record)) continue;
      const txn::CommitResult result = store_->OutcomeOf(*TransactionId::FromHex(record.id));
      record.lsn = result.lsn.value();
      if (result.outcome == txn::CommitOutcome::kPending)
        recorder_.Report({"two outcomes", record.commit.line, "it stays pending"});
      // An outcome that has expired leaves the model without a serial order.
      is_undecidable_ |= absl::IsOutOfRange(result.status);
    }
  }

  // Ends all faults. The store must get over them by itself, unless it had to stop.
  void Heal() {
    scheduler_.FinishAll();
    faults().Clear();
    if (faults().is_disturbed()) {
      const absl::Status recovered =
          faults().is_closing() ? absl::OkStatus() : CheckRecovers(*store_, recorder_);
      const absl::Status health = store_->Health();
      if (!health.ok() && !faults().is_closing() && !faults().MayStopTheStore())
        return recorder_.Report({"the store has stopped", line_, health.ToString()});
      if (!health.ok() || faults().is_closing()) return RestartStore({0, Verb::kReopen});
      faults().NoteRecovered();
      recorder_.Require(recovered, "recovering from the faults", line_);
    }
  }

  void Start(const Step& step) {
    const bool was_idle = scheduler_.is_idle();
    const bool was_quiet = IsQuiet();
    if (!scheduler_.Start(LaneOf(step), step.pause,
                          [this, &step] { Conclude(step, session_->Perform(step)); })) {
      NotePaused(step);
    } else if (step.verb == Verb::kMaterialize && was_idle && !faults().is_disturbed()) {
      ObserveDisk(store_->committed_lsn().value());
    } else if (step.verb == Verb::kExpunge && was_idle) {
      CheckExpunge(step);
    } else if (IsOutcomeQuery(step.verb) && was_idle) {
      CheckPending(step);
    }
    if (was_quiet && IsQuiet() && result_.results.at(step.line) == "ok") CheckWaitingPacks(step);
    session_->readers().CheckPacks(line_);
  }

  void CheckDirectories() {
    // On a full disk, a removed pack goes before the refs and packs that replace it are written.
    may_lack_objects_ |= faults().count() > 0 && faults().is_disturbed();
    if (may_lack_objects_ || store_ == nullptr) return;
    recorder_.Require(CheckDirectoriesAreSound(disk_.files(), disk_.bucket().objects()),
                      "the directory check", line_);
  }

  // Whether no step and no commit is under way, and no fault explains anything.
  bool IsQuiet() {
    return scheduler_.is_idle() && !faults().is_disturbed() &&
           recorder_.history().callbacks_owed == 0 && !HasUnknownOutcomes();
  }

  void CheckWaitingPacks(const Step& step) {
    if (step.verb == Verb::kCheckpoint) ObserveDisk(store_->committed_lsn().value());
    const bool writes_all = step.verb == Verb::kMaterialize || step.verb == Verb::kCheckpoint ||
                            step.verb == Verb::kHoldAll;
    if (step.verb == Verb::kMaterialize || step.verb == Verb::kCheckpoint)
      may_lack_objects_ = false;
    // The metrics look at files, which would use up the calls before a fault.
    if (faults().can_fail() || (!writes_all && !CurrentSettings().has_few_packs)) return;
    const txn::StoreMetrics metrics = store_->Metrics();
    int64_t bytes_max = ScenarioOptions().overlay_bytes_high / 4;
    if (step.verb == Verb::kBackground) bytes_max = bytes_max / 4 * 3;
    // What only an open transaction claims cannot be written.
    if (metrics.waiting_packs > 0 && (writes_all || metrics.waiting_bytes > bytes_max)) {
      recorder_.Report({"pack left in memory", line_,
                        absl::StrCat(metrics.waiting_packs, " packs of ", metrics.waiting_bytes,
                                     " bytes still wait")});
    }
  }

  void StartInBody(const Step& step) {
    const auto [body, is_new] = bodies_.try_emplace(step.slot, &scheduler_, &step,
                                                    std::bind_front(&Runner::Conclude, this));
    if (is_new) {
      scheduler_.StartOnThread(step.slot, step.pause, [this, &step] {
        session_->PerformBody(step, &bodies_.at(step.slot));
        bodies_.extract(step.slot).mapped().SkipRest();
      });
    } else {
      body->second.Give(&step);
      scheduler_.ResumeLane(step.slot, step.pause);
      // Run() may wait before a retry, which only a pause should show.
      if (step.pause.count == 0 && !result_.results.contains(step.line))
        scheduler_.ResumeLane(step.slot, {});
    }
    if (!result_.results.contains(step.line)) NotePaused(step);
  }

  void NotePaused(const Step& step) {
    result_.paused_lines.insert(step.line);
    recorder_.Print(step, "(paused)");
  }

  // Nothing else has run during the step.
  void CheckExpunge(const Step& step) {
    const std::string& result = result_.results.at(step.line);
    if (result == "ok")
      recorder_.Require(
          CheckNoFileHolds(disk_.files(), AttachedObjects(*store_, disk_), step.arguments[1]),
          "expunge", line_);
    if (result == "pending" && faults().count() == 0 && !session_->has_transactions() &&
        session_->readers().in_use().empty() && !session_->readers().holds_all() &&
        !consumer_.may_exist() && recorder_.history().callbacks_owed == 0)
      recorder_.Report(
          {"wrong result of expunge", line_, "it waits, and nothing holds the object"});
  }

  // Nothing else has run during the step.
  void CheckPending(const Step& step) {
    if (result_.results.at(step.line) == "pending" && !session_->IsOpen(step) && bodies_.empty() &&
        recorder_.history().callbacks_owed == 0 && !HasUnknownOutcomes())
      recorder_.Report({"outcome without a cause", line_, "nothing with that id is running"});
  }

  void Conclude(const Step& step, const std::string& result) {
    recorder_.Print(step, result);
    result_.results[step.line] = result;
    if (InfoOf(step.verb).kind != VerbKind::kDriver)
      result_.points[step.line] = Scheduler::TakePassedPoints();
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
      case Verb::kOption:
        break;
      case Verb::kFail:
      case Verb::kFailFrom:
        // Such a step would report the fault as damage.
        if (session_->is_reading_whole_store()) scheduler_.FinishAll();
        [[fallthrough]];
      case Verb::kOutage:
        faults().Add(step);
        break;
      case Verb::kDamage:
        Damage(step);
        break;
      case Verb::kHeal:
        Heal();
        break;
      case Verb::kRelease:
        session_->readers().Drop(line_);
        break;
      case Verb::kCheck:
        if (!ObserveApi()) break;
        if (recorder_.Require(store_->Materialize(), "materialize", line_)) {
          ObserveDisk(store_->committed_lsn().value());
          CheckStoredPacks();
        }
        Scrub();
        break;
      default:
        RestartStore(step);
    }
  }

  void Damage(const Step& step) {
    // An eviction that has checked the copy already would remove the last good one.
    scheduler_.FinishAll();
    const auto name = recorder_.names().Resolve(step.arguments[0]);
    if (!name) return;
    // The step finds the packs on the disk, and an upload may have left them in memory.
    recorder_.Require(store_->Materialize(), "materialize", line_);
    const storage::StorePath objects =
        txn::layout::RepositoryDirectory(recorder_.names().IdOf(*name)) / "objects";
    recorder_.Require(disk_.bucket().Damage(disk_.files(), objects, step.arguments[1] == "remove"),
                      "damage", line_);
  }

  void RestartStore(const Step& step) {
    Restart restart;
    restart.line = line_;
    if (step.verb == Verb::kCrash) {
      // Paused calls then run to their end on the old disk, which reveals the LSNs they had.
      absl::StatusOr<Disk> crashed = disk_.AfterCrash(step.arguments[0]);
      restart.crash_tick = recorder_.Tick().tick;
      has_crashed_ = true;
      // A power cut keeps any part of what was not synced, and only the log mends that.
      may_lack_objects_ |= step.arguments[0] != "keep" && !disk_.has_git();
      const Consumer at_crash = consumer_;
      Close();
      consumer_ = at_crash;
      if (!UseDisk(std::move(crashed))) return;
    } else if (!Close()) {
      restart.crash_tick = recorder_.Tick().tick;
    }
    if (!Open()) return;
    restart.recovered_lsn = store_->committed_lsn().value();
    // A write to the log that has failed may have reached the disk.
    History& history = recorder_.history();
    if (has_ended_in_fault_) history.last_lsn = std::max(history.last_lsn, restart.recovered_lsn);
    faults().Clear();
    ResolveUnknownOutcomes();
    consumer_.Resume(*store_, recorder_, !restart.crash_tick, line_);
    CheckHistory(restart);
    // With Git a crash copies the directory, and a copy deletes nothing until it has claimed the
    // bucket.
    if (ObserveApi() && step.verb == Verb::kCrash && disk_.has_git() &&
        CurrentSettings().has_bucket)
      ClaimBucket();
  }

  void ClaimBucket() {
    if (store_->cache()->Status().state == txn::CacheStatus::State::kDetached) return;
    disk_.bucket().facts().inherited.clear();
    recorder_.Require(store_->cache()->Claim(), "claiming the bucket", line_);
  }

  void Finish() {
    if (!ObserveApi()) return Abandon();
    if (CurrentSettings().checks_rest) {
      Scrub();
      ComeToRest();
    }
    Close();
    const uint64_t lsn = recorder_.history().last_lsn;
    const bool is_observed = ObserveDisk(lsn);
    if (is_observed) {
      recorder_.history().observations.back().is_at_rest =
          CurrentSettings().checks_rest && !recorder_.finding();
    }
    if (is_observed && disk_.has_git())
      recorder_.Require(VerifyWithGit(disk_.files(), recorder_.history().observations.back().rows),
                        "Git's check", 0);
    // After a crash, recovery may move aside a file of a later entry, which it then writes again.
    const auto displaced = disk_.files().List(storage::StorePath::Literal("lost-found"));
    if (!has_crashed_ && displaced.ok() && !displaced->empty())
      recorder_.Report({"displaced file", 0, "lost-found/" + displaced->front().name});
    CheckHistory({std::nullopt, lsn});
  }

  // After a finding, only the history so far is checked.
  void Abandon() {
    if (store_ == nullptr) return;
    Close();
    if (!HasUnknownOutcomes()) CheckHistory({std::nullopt, recorder_.history().last_lsn});
  }

  void ComeToRest() {
    session_->AbortTransactions();
    // After a fault, the payload of a transaction that has failed may stay until the next opening.
    if (CurrentSettings().has_tight_memory && faults().count() == 0) {
      recorder_.Require(
          CheckPayloadIsBounded(*store_, disk_.files(), ScenarioOptions().checkpoint_log_bytes),
          "coming to rest", 0);
    }
    // This is the last chance to see the files of deleted repositories.
    const auto deleted = store_->ListDeletedRepositories();
    if (deleted.ok() && !deleted->empty() &&
        recorder_.Require(store_->Materialize(), "materialize", 0))
      ObserveDisk(store_->committed_lsn().value());
    const auto check = [this] {
      recorder_.Require(
          CheckComesToRest(*store_, disk_.files(), recorder_, session_->readers().in_use()),
          "coming to rest", 0);
    };
    // The store is rightly unhealthy until a backup succeeds again.
    if (!store_->backups()->Status().last_error.empty()) {
      testing::MemoryFileSystem directory;
      recorder_.Require(store_->backups()->Create(&directory, {}).status(), "backup", 0);
    }
    // A round clears the problems that an outage has left in the status.
    const bool has_bucket = CurrentSettings().has_bucket;
    if (has_bucket) {
      // A store that has uploaded everything itself must clean up without a claim.
      if (starts_ > 1 && !store_->cache()->Status().is_claimed) ClaimBucket();
      recorder_.Advance(absl::Minutes(1));
      recorder_.Require(store_->cache()->RunRound(), "coming to rest", 0);
    }
    if (!session_->readers().in_use().empty() && !session_->readers().holds_all()) check();
    session_->readers().Drop(0);
    check();
    if (!has_bucket) return;
    recorder_.Require(CheckBucketComesToRest(*store_, disk_, recorder_), "coming to rest", 0);
    recorder_.Require(CheckPacksReturn(*store_, disk_), "the last download", 0);
  }

  void CheckHistory(const Restart& restart) {
    const History history = std::exchange(recorder_.history(), {});
    if (violation_ || is_undecidable_) return;
    violation_ = checker_.Check(history, restart);
    if (violation_) recorder_.Report(*violation_);
  }

  // Returns false if the store is not fit for further checks.
  bool ObserveApi() {
    Heal();
    if (store_ == nullptr || faults().is_disturbed()) return false;
    recorder_.Require(store_->Health(), "the health check", line_);
    const uint64_t lsn = store_->committed_lsn().value();
    if (!Observe(false, lsn, ReadThroughApi(*store_, recorder_.names()))) return false;
    const Rows& rows = recorder_.history().observations.back().rows;
    if (CurrentSettings().has_bucket) CheckStoredPacks();
    recorder_.Require(CheckInventoryCounts(*store_, rows), "the inventory check", line_);
    recorder_.Require(testing::CheckInventoriesAgree(*store_), "the inventory check", line_);
    return true;
  }

  void CheckStoredPacks() {
    recorder_.Require(CheckPacksOfState(*store_, disk_), "the pack check", line_);
  }

  // A scrub syncs, so it does not follow a recovery, which the next crash may have to undo.
  void Scrub() { recorder_.Require(testing::CheckScrubFindsNothing(*store_), "the scrub", line_); }

  bool ObserveDisk(uint64_t lsn) {
    return Observe(true, lsn,
                   ReadFromDisk(disk_.files(), disk_.bucket().objects(), recorder_.names()));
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
  Consumer consumer_;
  Disk disk_;
  std::unique_ptr<txn::Store> store_;
  std::optional<Session> session_;
  std::map<int, RunBody> bodies_;  // By slot.
  std::optional<Finding> violation_;
  int line_ = 0;
  int starts_ = 0;
  RunResult result_;
  bool has_crashed_ = false;
  bool has_faults_ = false;
  bool has_ended_in_fault_ = false;
  bool is_undecidable_ = false;
  bool may_lack_objects_ = false;  // The directories may, until all changes are written again.
};

}  // namespace

RunResult RunScenario(const Scenario& scenario, std::ostream* trace) {
  const ScenarioGit git(scenario);
  const ScopedSettings settings(scenario);
  RunResult result = Runner(trace).Run(scenario);
  if (!result.finding && HasOption(scenario, "follower") && !CurrentSettings().has_bucket)
    result.finding = RunWithFollower(scenario, ScenarioOptions(), trace);
  return result;
}

std::string Format(const Finding& finding) {
  return absl::StrCat(
      finding.line == 0 ? "after the last step" : absl::StrCat("line ", finding.line), ": ",
      finding.kind, ": ", finding.detail);
}

void InitializeProcess() {
  storage::SetLogLevel(storage::LogLevel::kNone);
  umask(022);
  locks::FixPrefixHashSeedForTesting();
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
