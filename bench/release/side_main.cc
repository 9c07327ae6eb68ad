// One release's side of the library rows of release_bench.py, which runs two of these in turns.
//
//   release_side --dir DIR [GIT-DIR[@REV]]
//
// It prints one line for each row, with its name, the seconds of a turn and its text, and then an
// empty line. It answers each command on standard input with the requests done, the nanoseconds
// they took, and the nanoseconds of CPU time:
//
//   open NAME PLACE   prepares a row in the new directory DIR/PLACE
//   turn SECONDS      takes one turn of that row
//   finish            closes its store
#include <algorithm>
#include <functional>
#include <iostream>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/libgit2/real_history.h"
#include "bench/release/turns.h"
#include "bench/support/program.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

struct ReleaseRow {
  std::string name, text;
  double turn_seconds = 0;
  std::function<std::unique_ptr<Turns>()> make;
};

// A writer's turn ends with a checkpoint, which would dominate a short one.
double TurnSecondsOf(const Workload& workload) {
  if (workload.repositories > 1) return 3;
  if (workload.call == HostCall::kCommit || workload.allows_conflicts) return 2;
  return workload.writes() ? 0.5 : 0.2;
}

void AddHostRows(const std::vector<HostRow>& hosted, std::vector<ReleaseRow>* rows) {
  for (const HostRow& row : hosted) {
    // AddRefRows() has the same load, in more shapes.
    if (row.workload.call == HostCall::kMoveRef) continue;
    rows->push_back(
        {row.name, row.text, TurnSecondsOf(row.workload), [row] { return NewHostTurns(row); }});
    if (!row.name.starts_with("ReadFile/") && !row.name.starts_with("FarAncestor/")) continue;
    rows->push_back({"First" + row.name, row.text + ", as the first request", 0.5,
                     [row] { return NewFirstRequestTurns(row); }});
  }
}

// These are the shapes of commit_bench. Those with 64 threads get longer turns, because they are
// the headline.
void AddRefRows(const History* history, std::vector<ReleaseRow>* rows) {
  const auto add = [&](const char* suffix, const char* text, double seconds,
                       StoreCommitters::Shape shape) {
    rows->push_back({absl::StrCat("MoveRef/", shape.committers, suffix),
                     absl::StrCat("move a ref, ", shape.committers, text),
                     shape.committers == 64 ? 2 * seconds : seconds,
                     [=] { return NewRefTurns(history, shape); }});
  };
  for (const int n : {1, 4, 16, 64, 256}) add("", " blocking", 0.5, {.committers = n});
  for (const int n : {1, 4, 16, 64, 256})
    add("x1024", " blocking, 1,024 repositories", 1, {.committers = n, .partitions = 1024});
  for (const int n : {64, 256})
    add("async", " asynchronous", 0.5, {.committers = n, .is_async = true});
}

void AddRecoveryRows(const History& history, std::vector<ReleaseRow>* rows) {
  const auto add = [&](const HostRow& row, int64_t entries) {
    rows->push_back({row.name, row.text, 0, [=] { return NewRecoveryTurns(row, entries); }});
  };
  add({"Recover/refs", "recover a ref update", history, MovingRefs(history, 64)}, 64'000);
  add({"Recover/files", "recover a commit of a file", history, CommittingFiles(16, 16)}, 1'600);
}

absl::StatusOr<std::vector<ReleaseRow>> ListRows(const Options& options, const History* history) {
  std::vector<ReleaseRow> rows;
  std::vector<HostRow> hosted = SyntheticRows(*history, /*is_quick=*/false);
  hosted.push_back(
      {"CommitThenGit", "commit a file, then Git reads it", *history, CommittingFiles(1, 1)});
  hosted.back().workload.is_read_by_git = true;
  AddHostRows(hosted, &rows);
  AddRefRows(history, &rows);
  AddRecoveryRows(*history, &rows);
  for (size_t n = 0; n < options.operands.size(); ++n) {
    const std::string key = absl::StrCat("history", n + 1);
    REPOTXN_ASSIGN_OR_RETURN(
        hosted, RowsOfHistory(options.operands[n], key, options.directory + "/" + key));
    AddHostRows(hosted, &rows);
  }
  if (options.operands.empty()) return rows;
  REPOTXN_ASSIGN_OR_RETURN(const RealHistory large,
                           MakeHistoryWithLargeIndex(options.directory + "/large.git"));
  const Workload reads{.call = HostCall::kReadFile, .requests = large.files};
  AddHostRows({{"ReadFileLargeIndex", "read a file, with an index of 9 MB", large.copy, reads}},
              &rows);
  return rows;
}

absl::Status ServeCommands(const std::vector<ReleaseRow>& rows, const std::string& directory) {
  std::unique_ptr<Turns> turns;
  for (std::string command; std::cin >> command;) {
    TurnCost cost;
    if (std::string name, place;
        command == "open" && turns == nullptr && std::cin >> name >> place) {
      const auto row = std::ranges::find(rows, name, &ReleaseRow::name);
      if (row == rows.end()) return absl::NotFoundError("no row is named " + name);
      turns = row->make();
      REPOTXN_RETURN_IF_ERROR(turns->Open(absl::StrCat(directory, "/", place)));
    } else if (double seconds = 0; command == "turn" && turns != nullptr && std::cin >> seconds) {
      REPOTXN_ASSIGN_OR_RETURN(cost, turns->Take(absl::Seconds(seconds)));
    } else if (command == "finish" && turns != nullptr) {
      REPOTXN_ASSIGN_OR_RETURN(cost, turns->Finish());
      turns.reset();
    } else {
      return absl::InvalidArgumentError("unexpected command " + command);
    }
    REPOTXN_RETURN_IF_ERROR(CheckNoErrorWasLogged());
    std::cout << cost.done << ' ' << absl::ToInt64Nanoseconds(cost.elapsed) << ' '
              << absl::ToInt64Nanoseconds(cost.cpu) << '\n'
              << std::flush;
  }
  return absl::OkStatus();
}

absl::Status RunSide(const Options& options) {
  REPOTXN_ASSIGN_OR_RETURN(const History history,
                           MakeHistory(options.directory + "/history.git", 256));
  REPOTXN_ASSIGN_OR_RETURN(const auto rows, ListRows(options, &history));
  for (const ReleaseRow& row : rows)
    std::cout << row.name << ' ' << row.turn_seconds << ' ' << row.text << '\n';
  std::cout << '\n' << std::flush;
  return ServeCommands(rows, options.directory);
}

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  namespace bench = repotxn::bench;
  return bench::ExitCodeOf(bench::RunSide(
      bench::OptionsOfProgram(&argc, argv, /*needs_directory=*/true, /*takes_operands=*/true)));
}
