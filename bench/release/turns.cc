#include "bench/release/turns.h"

#include <filesystem>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "bench/libgit2/hosted_store.h"
#include "bench/libgit2/store_host.h"
#include "bench/support/disk.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

namespace fs = std::filesystem;

// Housekeeping does not show its queue, so it counts as done when it has been idle for longer than
// it ever rests between two merges. The indexes of a burst follow later, so the last wait is
// longer.
constexpr absl::Duration kIdleAfterMerges = absl::Milliseconds(300);
constexpr absl::Duration kIdleAfterIndexes = absl::Milliseconds(1200);
constexpr absl::Duration kIdlePoll = absl::Milliseconds(20);
constexpr absl::Duration kIdleCpuMax = absl::Milliseconds(1);
constexpr absl::Duration kSettleTimeMax = absl::Minutes(2);

// Waits until the store has been idle for `idle`, and returns for how long it was busy.
absl::StatusOr<absl::Duration> AwaitIdleStore(txn::Store& store, absl::Duration idle) {
  const absl::Time start = absl::Now();
  absl::Duration busy;
  for (absl::Time idle_since = start; absl::Now() - idle_since < idle;) {
    if (absl::Now() - start > kSettleTimeMax)
      return absl::DeadlineExceededError("the store does not become idle");
    const absl::Duration cpu = CpuTimeSoFar();
    absl::SleepFor(kIdlePoll);
    // A task uses none of our CPU time while it waits for a sync or for Git.
    if (CpuTimeSoFar() - cpu < kIdleCpuMax && !IsHousekeeping(store)) continue;
    idle_since = absl::Now();
    busy += kIdlePoll;
  }
  return busy;
}

// Has the store do the work that it has deferred, and adds the time to `result`.
void Settle(txn::Store& store, absl::Duration idle, LoadResult* result) {
  // The checkpoint comes first, because what it writes may make housekeeping due.
  AddTo(result, [&] { return store.Checkpoint(); });
  if (!result->status.ok()) return;
  const absl::StatusOr<absl::Duration> busy = AwaitIdleStore(store, idle);
  result->status = busy.status();
  result->elapsed += busy.value_or(absl::ZeroDuration());
  // What housekeeping has committed needs a checkpoint too.
  AddTo(result, [&] { return store.Checkpoint(); });
}

// The CPU clock of a writer runs from the end of the warm-up to the end of Close(), also during the
// other release's turns. Work therefore counts whenever the store chooses to do it.
class LoadTurns : public Turns {
 public:
  absl::Status Open(const std::string& root) final {
    REPOTXN_RETURN_IF_ERROR(Create(root));
    REPOTXN_RETURN_IF_ERROR(Take(absl::Milliseconds(100)).status());
    REPOTXN_RETURN_IF_ERROR(SyncFileSystem(root));
    counted_cpu_ = CpuTimeSoFar();
    return absl::OkStatus();
  }

  absl::StatusOr<TurnCost> Take(absl::Duration duration) final {
    LoadResult result = Run(duration);
    if (writes_) Settle(store(), adds_packs_ ? kIdleAfterMerges : kIdlePoll, &result);
    return CostOf(result);
  }

  absl::StatusOr<TurnCost> Finish() final {
    LoadResult result;
    if (adds_packs_) Settle(store(), kIdleAfterIndexes, &result);
    AddTo(&result, [this] { return store().Close(); });
    // A reader has deferred nothing.
    if (!writes_ && result.status.ok()) return TurnCost();
    return CostOf(result);
  }

 protected:
  LoadTurns(bool writes, bool adds_packs) : writes_(writes), adds_packs_(adds_packs) {}

 private:
  virtual absl::Status Create(const std::string& root) = 0;
  virtual LoadResult Run(absl::Duration duration) = 0;
  virtual txn::Store& store() = 0;

  absl::StatusOr<TurnCost> CostOf(const LoadResult& result) {
    REPOTXN_RETURN_IF_ERROR(result.status);
    const absl::Duration before = std::exchange(counted_cpu_, CpuTimeSoFar());
    return TurnCost{result.done, result.elapsed, counted_cpu_ - before};
  }

  const bool writes_, adds_packs_;
  absl::Duration counted_cpu_;
};

class HostTurns final : public LoadTurns {
 public:
  explicit HostTurns(const HostRow& row)
      : LoadTurns(row.workload.writes(), row.workload.adds_packs()),
        row_(row),
        hosted_(row.workload) {}

 private:
  absl::Status Create(const std::string& root) override {
    REPOTXN_RETURN_IF_ERROR(hosted_.Open(row_.history, root));
    // Readers get no housekeeping, so that both releases keep reading the same pack.
    store().PauseHousekeeping(!row_.workload.writes());
    return hosted_.host().Answers(row_.workload.RequestsToCompare()).status();
  }
  LoadResult Run(absl::Duration duration) override { return hosted_.host().Run(duration); }
  txn::Store& store() override { return hosted_.store(); }

  const HostRow row_;
  HostedStore hosted_;
};

class RefTurns final : public LoadTurns {
 public:
  RefTurns(const History* history, const StoreCommitters::Shape& shape)
      : LoadTurns(/*writes=*/true, /*adds_packs=*/false), history_(history), shape_(shape) {}

 private:
  absl::Status Create(const std::string& root) override {
    committers_ = std::make_unique<StoreCommitters>(history_, root, shape_);
    return committers_->Open();
  }
  LoadResult Run(absl::Duration duration) override { return committers_->Run(duration); }
  txn::Store& store() override { return committers_->store(); }

  const History* const history_;
  const StoreCommitters::Shape shape_;
  std::unique_ptr<StoreCommitters> committers_;
};

class FirstRequestTurns final : public Turns {
 public:
  explicit FirstRequestTurns(HostRow row) : row_(std::move(row)) {}

  absl::Status Open(const std::string& root) override {
    root_ = root;
    HostedStore hosted(row_.workload);
    REPOTXN_RETURN_IF_ERROR(hosted.Open(row_.history, root));
    ids_ = hosted.ids();
    return hosted.store().Close();
  }

  absl::StatusOr<TurnCost> Take(absl::Duration duration) override {
    txn::StoreOptions options;
    options.background_thread = false;
    TurnCost cost;
    for (const absl::Time end = absl::Now() + duration; absl::Now() < end; ++cost.done) {
      REPOTXN_ASSIGN_OR_RETURN(const auto store, txn::Store::Open(root_, options));
      // This loads the refs, but opens no pack.
      REPOTXN_RETURN_IF_ERROR(
          store->Run({}, [&](txn::Transaction& txn) { return txn.ListRefs(ids_[0], "").status(); })
              .status);
      const std::unique_ptr<Host> host = NewStoreHost(row_.workload, store.get(), ids_);
      // The host's own thread spins for a moment after its start.
      absl::SleepFor(absl::Milliseconds(1));
      const absl::Duration cpu = CpuTimeSoFar();
      const absl::Time start = absl::Now();
      REPOTXN_RETURN_IF_ERROR(host->ServeOne());
      cost.elapsed += absl::Now() - start;
      cost.cpu += CpuTimeSoFar() - cpu;
      REPOTXN_RETURN_IF_ERROR(store->Close());
    }
    return cost;
  }

  absl::StatusOr<TurnCost> Finish() override { return TurnCost(); }

 private:
  const HostRow row_;
  std::string root_;
  std::vector<RepositoryId> ids_;
};

class RecoveryTurns final : public Turns {
 public:
  RecoveryTurns(HostRow row, int64_t entries) : row_(std::move(row)), entries_(entries) {}

  absl::Status Open(const std::string& root) override {
    root_ = root;
    fs::create_directories(root_);
    // Without background threads, the files do not change while they are copied.
    txn::StoreOptions options;
    options.background_thread = false;
    options.packs_added_max = 0;
    HostedStore live(row_.workload);
    REPOTXN_RETURN_IF_ERROR(live.Open(row_.history, root_ / "live", options));
    REPOTXN_RETURN_IF_ERROR(live.host().Answers(entries_ / row_.workload.threads).status());
    Copy("live", "crashed");
    return live.store().Close();
  }

  absl::StatusOr<TurnCost> Take(absl::Duration /*duration*/) override {
    fs::remove_all(root_ / "copy");
    Copy("crashed", "copy");
    REPOTXN_RETURN_IF_ERROR(SyncFileSystem(root_));
    const absl::Duration cpu = CpuTimeSoFar();
    const absl::Time start = absl::Now();
    REPOTXN_ASSIGN_OR_RETURN(const auto store, txn::Store::Open(root_ / "copy", {}));
    const auto redone = static_cast<int64_t>(store->recovery_report().entries_redone);
    if (redone < entries_)
      return absl::DataLossError(absl::StrCat("only ", redone, " entries came back"));
    LoadResult result{.done = entries_, .elapsed = absl::Now() - start};
    Settle(*store, row_.workload.adds_packs() ? kIdleAfterMerges : kIdlePoll, &result);
    AddTo(&result, [&] { return store->Close(); });
    REPOTXN_RETURN_IF_ERROR(result.status);
    return TurnCost{result.done, result.elapsed, CpuTimeSoFar() - cpu};
  }

  absl::StatusOr<TurnCost> Finish() override { return TurnCost(); }

 private:
  void Copy(const std::string& from, const std::string& to) const {
    fs::copy(root_ / from, root_ / to,
             fs::copy_options::recursive | fs::copy_options::copy_symlinks);
  }

  const HostRow row_;
  const int64_t entries_;
  fs::path root_;
};

}  // namespace

std::unique_ptr<Turns> NewHostTurns(const HostRow& row) { return std::make_unique<HostTurns>(row); }

std::unique_ptr<Turns> NewFirstRequestTurns(const HostRow& row) {
  return std::make_unique<FirstRequestTurns>(row);
}

std::unique_ptr<Turns> NewRefTurns(const History* history, const StoreCommitters::Shape& shape) {
  return std::make_unique<RefTurns>(history, shape);
}

std::unique_ptr<Turns> NewRecoveryTurns(const HostRow& row, int64_t entries) {
  return std::make_unique<RecoveryTurns>(row, entries);
}

}  // namespace repotxn::bench
