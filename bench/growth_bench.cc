// Do memory and meta/ level off, and what does an idle server cost?
//
// Creates many repositories and commits to all of them with a short outcome retention, printing the
// resident memory and the size of meta/ as it goes. Then it starts repotxnd on the store and leaves
// it idle. A commit retargets HEAD, so that the repositories need no objects.
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cstdio>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <map>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "bench/support/heap.h"
#include "bench/support/load.h"
#include "bench/support/program.h"
#include "bench/support/server_process.h"
#include "storage/status_macros.h"
#include "txn/store.h"

namespace repotxn::bench {
namespace {

constexpr int kCommitters = 256;
constexpr int64_t kCommitsPerVisit = 25;  // to one repository in a row
constexpr int64_t kSamples = 20;
constexpr int64_t kCreatedAtOnce = 25;
constexpr double kMebibyte = 1 << 20;

struct Sizes {
  int64_t repositories = 100'000;
  int64_t commits = 5'000'000;
  int64_t retention_seconds = 10;
  int64_t idle_seconds = 30;
};

// Removes its flags from the arguments.
absl::StatusOr<Sizes> TakeSizes(int* argc, char** argv) {
  Sizes sizes;
  if (std::count(argv, argv + *argc, std::string("--quick")) > 0) sizes = {2'000, 100'000, 1, 5};
  const std::map<std::string, int64_t*> flags = {{"--repositories", &sizes.repositories},
                                                 {"--commits", &sizes.commits},
                                                 {"--retention-seconds", &sizes.retention_seconds},
                                                 {"--idle-seconds", &sizes.idle_seconds}};
  int kept = 1;
  for (int i = 1; i < *argc; ++i) {
    const auto flag = flags.find(argv[i]);
    if (flag == flags.end()) {
      argv[kept++] = argv[i];
    } else if (++i == *argc || !absl::SimpleAtoi(argv[i], flag->second) || *flag->second < 1) {
      return absl::InvalidArgumentError(flag->first + ": expected a positive integer");
    }
  }
  *argc = kept;
  return sizes;
}

double ResidentMebibytes(int pid) { return ProcessStatus(pid, "VmRSS") / 1024; }

double DirectoryMebibytes(const std::string& directory) {
  double bytes = 0;
  for (const auto& entry : std::filesystem::directory_iterator(directory)) {
    std::error_code removed;  // by a compaction
    const auto size = entry.file_size(removed);
    if (!removed) bytes += static_cast<double>(size);
  }
  return bytes / kMebibyte;
}

absl::StatusOr<absl::Duration> CpuTimeOf(int pid, absl::FunctionRef<absl::Status()> during) {
  clockid_t clock = 0;
  timespec before{}, after{};
  const bool started = clock_getcpuclockid(pid, &clock) == 0 && clock_gettime(clock, &before) == 0;
  REPOTXN_RETURN_IF_ERROR(during());
  if (!started || clock_gettime(clock, &after) != 0)
    return absl::UnavailableError("cannot read the CPU time");
  return absl::DurationFromTimespec(after) - absl::DurationFromTimespec(before);
}

class GrowthBench {
 public:
  GrowthBench(const Options& options, const Sizes& sizes)
      : root_(options.directory + "/store"), table_file_(options.table), sizes_(sizes) {}

  absl::Status Run() {
    txn::StoreOptions options;
    options.create_if_missing = true;
    options.outcome_retention = absl::Seconds(sizes_.retention_seconds);
    REPOTXN_ASSIGN_OR_RETURN(store_, txn::Store::Open(root_, options));
    REPOTXN_RETURN_IF_ERROR(CreateRepositories());
    REPOTXN_RETURN_IF_ERROR(CommitAndSample());
    REPOTXN_RETURN_IF_ERROR(MeasurePasses());
    REPOTXN_RETURN_IF_ERROR(store_->Close());
    store_.reset();
    REPOTXN_RETURN_IF_ERROR(MeasureIdleServer());
    if (table_file_.empty() || (std::ofstream(table_file_) << table_ << std::flush))
      return absl::OkStatus();
    return absl::UnavailableError("cannot write " + table_file_);
  }

 private:
  void Report(const std::string& question, double value, const std::string& unit) {
    absl::PrintF("%s: %.2f %s\n", question, value, unit);
    table_.push_back({{"question", question},
                      {"value", value},
                      {"unit", unit},
                      {"peer", nullptr},
                      {"peer_value", nullptr},
                      {"ratio", nullptr},
                      {"runs", 1}});
  }

  absl::Status CreateRepositories() {
    ids_.resize(static_cast<size_t>(sizes_.repositories));
    for (int64_t first = 0; first < sizes_.repositories; first += kCreatedAtOnce) {
      const auto create = [&](txn::Transaction& txn) -> absl::Status {
        for (int64_t n = first; n < std::min(first + kCreatedAtOnce, sizes_.repositories); ++n) {
          REPOTXN_ASSIGN_OR_RETURN(
              const auto path, txn::RepositoryPath::Parse(absl::StrCat("g", n / 1000, "/r", n)));
          REPOTXN_ASSIGN_OR_RETURN(ids_[static_cast<size_t>(n)], txn.CreateRepository(path, {}));
        }
        return absl::OkStatus();
      };
      REPOTXN_RETURN_IF_ERROR(store_->Run({}, create).status);
    }
    return store_->Checkpoint();
  }

  absl::Status Visit(int64_t visit) {
    const RepositoryId& id = ids_[static_cast<size_t>(visit) % ids_.size()];
    for (int64_t n = 0; n < kCommitsPerVisit; ++n) {
      txn::RunOptions run;
      if (n == 0) run.begin.request_id = absl::StrCat("visit-", visit);
      const auto branch = refs::RefName::Literal(absl::StrCat("refs/heads/b", visit, "-", n));
      const refs::RefUpdate update{.name = refs::RefName::Head(),
                                   .value = refs::RefValue::Symbolic(branch),
                                   .no_deref = true};
      REPOTXN_RETURN_IF_ERROR(
          store_->Run(run, [&](txn::Transaction& txn) { return txn.UpdateRef(id, update); })
              .status);
    }
    return absl::OkStatus();
  }

  absl::Status CommitAndSample() {
    std::atomic<int64_t> visits{0};
    const int64_t visits_per_sample = (sizes_.commits - 1) / (kCommitsPerVisit * kSamples) + 1;
    const int committers = static_cast<int>(std::min<int64_t>(kCommitters, sizes_.repositories));
    const Work work = [&](int, int64_t) { return Visit(visits++); };
    absl::PrintF("%8s %10s %10s %10s %10s %10s\n", "seconds", "commits", "commits/s", "RSS MiB",
                 "meta/ MiB", "heap MiB");
    double resident_max[2] = {}, meta_max[2] = {};
    for (int64_t sample = 0; sample < kSamples; ++sample) {
      const LoadResult load = RunLoad(committers, absl::Hours(24), work, visits_per_sample);
      REPOTXN_RETURN_IF_ERROR(load.status);
      const double resident = ResidentMebibytes(getpid()),
                   meta = DirectoryMebibytes(root_ + "/meta");
      absl::PrintF(
          "%8d %10d %10.0f %10.1f %10.1f %10.1f\n", absl::ToInt64Seconds(absl::Now() - started_),
          visits * kCommitsPerVisit,
          static_cast<double>(load.done * kCommitsPerVisit) / absl::ToDoubleSeconds(load.elapsed),
          resident, meta, HeapBytes() / (1 << 20));
      static_cast<void>(std::fflush(stdout));
      const int64_t half = 2 * sample / kSamples;
      resident_max[half] = std::max(resident_max[half], resident);
      meta_max[half] = std::max(meta_max[half], meta);
    }
    Report("largest RSS, first half of the commits", resident_max[0], "MiB");
    Report("largest RSS, second half", resident_max[1], "MiB");
    Report("largest meta/, first half of the commits", meta_max[0], "MiB");
    Report("largest meta/, second half", meta_max[1], "MiB");
    return store_->Checkpoint();
  }

  // The server spreads these over hours, so a short idle measurement does not include them.
  absl::Status MeasurePasses() {
    absl::SleepFor(absl::Seconds(sizes_.retention_seconds + 1));  // until expiry has finished
    REPOTXN_ASSIGN_OR_RETURN(const absl::Duration reconcile,
                             CpuTimeOf(getpid(), [&] { return store_->Reconcile({}).status(); }));
    REPOTXN_ASSIGN_OR_RETURN(const absl::Duration housekeeping,
                             CpuTimeOf(getpid(), [&] { return store_->RunHousekeeping(); }));
    Report("CPU of reconciliation, each repository",
           absl::ToDoubleMicroseconds(reconcile / sizes_.repositories), "us");
    Report("CPU of housekeeping, each repository",
           absl::ToDoubleMicroseconds(housekeeping / sizes_.repositories), "us");
    return absl::OkStatus();
  }

  absl::Status MeasureIdleServer() {
    REPOTXN_ASSIGN_OR_RETURN(ServerProcess server, ServerProcess::Start(root_, {}));
    absl::SleepFor(absl::Seconds(3));  // opening is followed by a compaction
    const absl::Duration idle = absl::Seconds(sizes_.idle_seconds);
    const auto wait = [idle] {
      absl::SleepFor(idle);
      return absl::OkStatus();
    };
    REPOTXN_ASSIGN_OR_RETURN(const absl::Duration cpu, CpuTimeOf(server.pid(), wait));
    Report("CPU of an idle repotxnd", 100 * absl::FDivDuration(cpu, idle), "% of a core");
    Report("RSS of an idle repotxnd", ResidentMebibytes(server.pid()), "MiB");
    return server.Stop();
  }

  const std::string root_, table_file_;
  const Sizes sizes_;
  const absl::Time started_ = absl::Now();
  std::unique_ptr<txn::Store> store_;
  std::vector<RepositoryId> ids_;
  nlohmann::json table_ = nlohmann::json::array();
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) try {
  namespace bench = repotxn::bench;
  const auto sizes = bench::TakeSizes(&argc, argv);
  const absl::Status status =
      sizes.ok() ? bench::GrowthBench(bench::OptionsOfProgram(&argc, argv, true), *sizes).Run()
                 : sizes.status();
  if (status.ok()) return bench::ExitCodeOf(bench::CheckNoErrorWasLogged());
  absl::FPrintF(stderr, "growth_bench: %s\n", status.message());
  return sizes.ok() ? 1 : 2;
} catch (const std::exception& error) {
  absl::FPrintF(stderr, "growth_bench: %s\n", error.what());
  return 1;
}
