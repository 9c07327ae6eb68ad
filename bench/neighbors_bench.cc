// What does a slow reader or a large repository cost the other repositories of its store?
//
// A bystander commits objects at a fixed rate, alone and beside each neighbor. bench/README.md says
// what the figures include.
#include <sys/resource.h>

#include <algorithm>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <memory>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "bench/support/load.h"
#include "bench/support/program.h"
#include "storage/status_macros.h"
#include "txn/git_operations.h"
#include "txn/repository_objects.h"
#include "txn/store.h"

namespace repotxn::bench {
namespace {

constexpr int kCommitsPerSecond = 50;
// A prime, so that the counts do not fall into step with the merges.
constexpr int kCommitsPerPackCount = 23;
constexpr int64_t kBlobBytes = 32 << 20;

enum class Kind : uint8_t { kNone, kStream, kSilentUpstream, kTrickle, kBatches };

absl::Duration CpuOf(clockid_t clock) {
  timespec time = {};
  clock_gettime(clock, &time);
  return absl::DurationFromTimespec(time);
}

absl::Duration CpuWithChildren() {
  rusage children = {};
  getrusage(RUSAGE_CHILDREN, &children);
  return CpuOf(CLOCK_PROCESS_CPUTIME_ID) + absl::DurationFromTimeval(children.ru_utime) +
         absl::DurationFromTimeval(children.ru_stime);
}

absl::StatusOr<double> BytesWritten() {
  std::ifstream io("/proc/self/io");
  std::string label;
  for (double bytes = 0; io >> label >> bytes;) {
    if (label == "wchar:") return bytes;
  }
  return absl::UnavailableError("cannot read /proc/self/io");
}

// Removed packs count too, since Git and each listing still meet them.
int64_t PacksOnDisk(const std::string& repository) {
  return std::ranges::count_if(std::filesystem::directory_iterator(repository + "/objects/pack"),
                               [](const auto& file) { return file.path().extension() == ".pack"; });
}

absl::Status CommitFile(txn::Store& store, int64_t number) {
  const auto body = [&](txn::Transaction& txn) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto id,
                             txn.EnsureRepository(*txn::RepositoryPath::Parse("bystander"), {}));
    REPOTXN_ASSIGN_OR_RETURN(auto* const git, txn.Objects(id));
    const auto branch = refs::RefName::Literal("refs/heads/main");
    REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue tip, txn.ReadRef(id, branch));
    REPOTXN_ASSIGN_OR_RETURN(
        const ObjectId tree,
        git->EditTree(tip.oid(), {objects::TreeEdit::Put("f", absl::StrCat(number))}));
    const objects::Identity me{"Bench", "bench@example.org", 1700000000};
    objects::Commit commit{tree, {}, me, me, "m\n"};
    if (tip.is_object()) commit.parents = {tip.oid()};
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId oid, git->WriteCommit(commit));
    return txn.UpdateRef(id, {.name = branch, .value = refs::RefValue::Object(oid)});
  };
  return store.Run({}, body).status;
}

absl::Status RunBystander(txn::Store& store, const std::string& root, int64_t commits,
                          benchmark::UserCounters& counters) {
  std::vector<double> latencies, packs;
  absl::Duration own_cpu, counting_cpu;
  const absl::Duration cpu_before = CpuWithChildren();
  const absl::Time start = absl::Now();
  for (int64_t n = 0; n < commits; ++n) {
    absl::SleepFor(start + absl::Seconds(n) / kCommitsPerSecond - absl::Now());
    const absl::Duration before = CpuOf(CLOCK_THREAD_CPUTIME_ID);
    const absl::Time begun = absl::Now();
    REPOTXN_RETURN_IF_ERROR(CommitFile(store, n + 1));
    latencies.push_back(absl::ToDoubleMilliseconds(absl::Now() - begun));
    const absl::Duration after = CpuOf(CLOCK_THREAD_CPUTIME_ID);
    own_cpu += after - before;
    if (n % kCommitsPerPackCount != 0) continue;
    packs.push_back(static_cast<double>(PacksOnDisk(root + "/repositories/bystander.git")));
    counting_cpu += CpuOf(CLOCK_THREAD_CPUTIME_ID) - after;
  }
  counters["all_cpu"] =
      absl::ToDoubleMicroseconds((CpuWithChildren() - cpu_before - counting_cpu) / commits);
  counters["own_cpu"] = absl::ToDoubleMicroseconds(own_cpu / commits);
  counters["packs"] = Median(packs);
  counters["most_packs"] = std::ranges::max(packs);
  std::ranges::sort(latencies);
  counters["p99"] = latencies[latencies.size() * 99 / 100];
  counters["worst"] = latencies.back();
  return absl::OkStatus();
}

class Neighbor {
 public:
  Neighbor(txn::Store& store, Kind kind, int64_t batch)
      : store_(store),
        kind_(kind),
        batch_(batch),
        refs_(kind == Kind::kTrickle   ? 5 * batch
              : kind == Kind::kBatches ? batch
                                       : 0) {}

  absl::Status Prepare() {
    const auto create = [&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(id_, txn.CreateRepository(path_, {}));
      const std::string content(kind_ == Kind::kStream ? kBlobBytes : 1, 'x');
      REPOTXN_ASSIGN_OR_RETURN(blob_, txn::WriteBlobStream(txn, id_, objects::TextSource(content)));
      REPOTXN_ASSIGN_OR_RETURN(other_, txn::WriteBlobStream(txn, id_, objects::TextSource("y")));
      return absl::OkStatus();
    };
    REPOTXN_RETURN_IF_ERROR(store_.Run({}, create).status);
    for (int64_t first = 0; first < refs_; first += batch_)
      REPOTXN_RETURN_IF_ERROR(SetRefs(first, batch_, blob_));
    return absl::OkStatus();
  }

  // Works until `stop`, which comes after about `length`.
  absl::Status Run(const std::stop_token& stop, absl::Duration length) {
    if (kind_ == Kind::kNone) return absl::OkStatus();
    if (refs_ > 0) return Write(stop);
    const absl::Status ended = Wait(stop, 10 * length + absl::Minutes(1));
    if (stop.stop_requested()) return absl::OkStatus();
    return absl::InternalError("the neighbor ended early: " + ended.ToString());
  }

  int64_t commits() const { return commits_; }

 private:
  absl::Status SetRefs(int64_t first, int64_t count, const ObjectId& value) {
    const auto body = [&](txn::Transaction& txn) -> absl::Status {
      for (int64_t n = first; n < first + count; ++n) {
        const auto name = refs::RefName::Literal(absl::StrCat("refs/tags/t", n));
        REPOTXN_RETURN_IF_ERROR(
            txn.UpdateRef(id_, {.name = name, .value = refs::RefValue::Object(value)}));
      }
      return absl::OkStatus();
    };
    return store_.Run({}, body).status;
  }

  absl::Status Write(const std::stop_token& stop) {
    for (absl::Time due = absl::Now(); !stop.stop_requested(); ++commits_) {
      if (kind_ == Kind::kBatches) {
        REPOTXN_RETURN_IF_ERROR(SetRefs(0, batch_, commits_ % 2 == 0 ? other_ : blob_));
        due += absl::Seconds(2);
      } else {
        REPOTXN_RETURN_IF_ERROR(SetRefs(commits_ * 601 % refs_, 1, other_));
        if (commits_ % 16 == 0) REPOTXN_RETURN_IF_ERROR(store_.ReadSnapshot(path_).status());
        due += absl::Seconds(1) / 16;
      }
      absl::SleepFor(due - absl::Now());
    }
    return absl::OkStatus();
  }

  // Makes one call that would take `time`.
  absl::Status Wait(const std::stop_token& stop, absl::Duration time) {
    txn::BeginOptions options;
    options.cancellation = stop;
    if (kind_ == Kind::kStream) options.access = txn::Access::kReadOnly;
    REPOTXN_ASSIGN_OR_RETURN(const auto reader, store_.Begin(options));
    if (kind_ == Kind::kStream) {
      return txn::ReadBlobStream(*reader, id_, blob_, [&](absl::string_view bytes) {
        absl::SleepFor(time * std::ssize(bytes) / kBlobBytes);
        return absl::OkStatus();
      });
    }
    const txn::GitOptions git{
        .stages_changes = true, .timeout = time, .environment = {{"GIT_ALLOW_PROTOCOL", "ext"}}};
    const std::string upstream = absl::StrCat("ext::sleep ", absl::ToInt64Seconds(time));
    return txn::RunGit(*reader, id_, {"fetch", upstream}, git).status();
  }

  txn::Store& store_;
  const Kind kind_;
  const int64_t batch_, refs_;
  const txn::RepositoryPath path_ = *txn::RepositoryPath::Parse("neighbor");
  RepositoryId id_;
  ObjectId blob_, other_;
  int64_t commits_ = 0;
};

class NeighborsBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    Add(Kind::kNone, "Alone", "");
    Add(Kind::kStream, "Stream", "a slow stream");
    Add(Kind::kSilentUpstream, "SilentUpstream", "a silent upstream");
    Add(Kind::kTrickle, "Trickle", absl::StrCat("commits to ", 5 * batch(), " refs"));
    Add(Kind::kBatches, "Batches", absl::StrCat("batches of ", batch(), " refs"));
    return questions_;
  }

 private:
  int64_t batch() const { return options().quick ? 10'000 : 100'000; }

  void Add(Kind kind, const std::string& name, const std::string& text) {
    Register(name, [this, kind](benchmark::State& state) {
      const std::string root = Directory("store");
      const absl::StatusOr<LoadResult> result = MeasureBeside(kind, root, state.counters);
      std::filesystem::remove_all(root);
      return result.value_or(LoadResult{.status = result.status()});
    });
    if (kind == Kind::kNone) return;
    const auto ask = [&](const char* what, const char* unit, const char* counter) {
      questions_.push_back(
          {absl::StrCat("beside ", text, ": ", what), unit, name, "alone", "Alone", counter});
    };
    ask("CPU per commit, its thread", "us", "own_cpu");
    ask("CPU per commit, with background and neighbor", "us", "all_cpu");
    ask("packs, median", "", "packs");
    ask("packs, most", "", "most_packs");
    ask("p99", "ms", "p99");
    ask("worst latency", "ms", "worst");
    // A neighbor that commits nothing lacks these counters, and so gets no rows.
    ask("the neighbor's commits", "/s", "neighbor_rate");
    ask("written for each of those", "B", "neighbor_bytes");
  }

  absl::StatusOr<LoadResult> MeasureBeside(Kind kind, const std::string& root,
                                           benchmark::UserCounters& counters) {
    txn::StoreOptions defaults;
    defaults.create_if_missing = true;
    REPOTXN_ASSIGN_OR_RETURN(const auto store, txn::Store::Open(root, defaults));
    Neighbor neighbor(*store, kind, batch());
    REPOTXN_RETURN_IF_ERROR(neighbor.Prepare());
    REPOTXN_RETURN_IF_ERROR(CommitFile(*store, 0));
    REPOTXN_RETURN_IF_ERROR(store->Checkpoint());

    const absl::Duration length = Length(120, 3);
    LoadResult result{.done = 1 + absl::ToInt64Seconds(length * kCommitsPerSecond)};
    REPOTXN_ASSIGN_OR_RETURN(const double before, BytesWritten());
    absl::Status worked;
    {
      const std::jthread thread(
          [&](const std::stop_token& stop) { worked = neighbor.Run(stop, length); });
      AddTo(&result, [&] { return RunBystander(*store, root, result.done, counters); });
    }
    REPOTXN_RETURN_IF_ERROR(worked);
    // Writes that were only put off count too.
    REPOTXN_RETURN_IF_ERROR(store->Checkpoint());
    REPOTXN_ASSIGN_OR_RETURN(const double after, BytesWritten());
    if (kind == Kind::kNone) bytes_alone_ = after - before;
    if (const auto commits = static_cast<double>(neighbor.commits()); commits > 0) {
      counters["neighbor_rate"] = commits / absl::ToDoubleSeconds(result.elapsed);
      counters["neighbor_bytes"] = (after - before - bytes_alone_) / commits;
    }
    result.status.Update(store->Close());
    return result;
  }

  std::vector<Question> questions_;
  double bytes_alone_ = 0;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  auto options = repotxn::bench::OptionsOfProgram(&argc, argv, /*needs_directory=*/true);
  // One round takes ten minutes.
  if (!options.has_rounds) options.rounds = 1;
  repotxn::bench::NeighborsBench program(options);
  return repotxn::bench::RunProgram(&program, options);
}
