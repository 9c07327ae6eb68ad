#include "fuzz/scenario/store/readers.h"

#include <utility>

#include "fuzz/scenario/observer.h"
#include "fuzz/scenario/row_view.h"
#include "fuzz/scenario/scheduler.h"
#include "storage/status_macros.h"

namespace repotxn::scenario {

std::string Readers::Add(const Call& call, const std::string& path, wal::Lsn seen_at) {
  const std::string& name = call.arguments[0];
  const txn::RepositoryPath parsed = *txn::RepositoryPath::Parse(path);
  Reader reader;
  reader.id = recorder_.names().IdOf(name);
  absl::Status status;
  if (call.verb != Verb::kHold) {
    const auto directory =
        call.verb == Verb::kPin ? store_.PinSnapshot(parsed) : store_.ReadSnapshot(parsed);
    status = directory.status();
    if (status.ok()) reader = {*directory, directory->get(), reader.id};
  } else {
    const auto files = store_.KeepFilesOf(parsed);
    status = files.status();
    if (status.ok()) reader.hold = *files;
  }
  const Scheduler::NoPause no_pause;
  if (status.ok()) status = NoteInUse(reader.id);
  // After a commit during a pause, nobody knows which repositories the reader has seen.
  if (store_.committed_lsn() != seen_at) return kSkipped;
  recorder_.Require(status, InfoOf(call.verb).name, call.line);
  if (!status.ok()) return recorder_.WordFor(status);
  if (reader.directory != nullptr) {
    auto shown = ReadBareRepository(disk_.files(), reader.directory->path());
    if (!recorder_.Require(shown.status(), "reading a snapshot", call.line)) return kSkipped;
    reader.shown = *std::move(shown);
    recorder_.history().observations.push_back(
        {true, seen_at.value(), reader.shown, recorder_.Tick(), call.line, name});
  }
  readers_.push_back(std::move(reader));
  return "ok";
}

absl::Status Readers::NoteInUse(const RepositoryId& id) {
  in_use_.insert(id);
  txn::BeginOptions options;
  options.access = txn::Access::kReadOnly;
  REPOTXN_ASSIGN_OR_RETURN(const auto txn, store_.Begin(options));
  REPOTXN_ASSIGN_OR_RETURN(const auto pools, txn->Alternates(id));
  for (const RepositoryId& pool : pools) REPOTXN_RETURN_IF_ERROR(NoteInUse(pool));
  return absl::OkStatus();
}

absl::Status Readers::CheckDirectory(const Reader& reader) {
  REPOTXN_ASSIGN_OR_RETURN(const Rows shown,
                           ReadBareRepository(disk_.files(), reader.directory->path()));
  if (shown != reader.shown) return absl::DataLossError("it now shows " + ListResult(shown));
  if (purged_.contains(reader.id)) return absl::OkStatus();
  return WalkWithGit(reader.directory->absolute_path(), shown);
}

void Readers::Drop(int line) {
  in_use_.clear();
  for (const Reader& reader : std::exchange(readers_, {})) {
    // Closing ends the hold.
    if (reader.directory != nullptr && !recorder_.faults().is_closing())
      recorder_.Require(CheckDirectory(reader), "a kept snapshot", line);
  }
}

}  // namespace repotxn::scenario
