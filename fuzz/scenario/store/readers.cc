#include "fuzz/scenario/store/readers.h"

#include <utility>

#include "fuzz/scenario/check/observer.h"
#include "fuzz/scenario/model/row_view.h"
#include "fuzz/scenario/run/scheduler.h"
#include "fuzz/scenario/store/settings.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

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
  reader.verb = call.verb;
  reader.begun = recorder_.Monotonic();
  std::set<RepositoryId>& chain = reader.chain;
  if (status.ok()) status = NoteInUse(reader.id, &chain);
  if (status.ok()) status = NoteTips(&reader);
  if (status.ok()) status = NotePacks(&reader);
  std::erase_if(reader.packs, [&](const NamedPacks& named) { return !chain.contains(named.id); });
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

std::string Readers::AddForAll(const Call& call) {
  const auto files = store_.KeepFiles();
  if (!recorder_.Require(files.status(), "hold-all", call.line))
    return recorder_.WordFor(files.status());
  const Scheduler::NoPause no_pause;
  Reader reader{*files};
  const absl::Status noted = NotePacks(&reader);
  if (store_.committed_lsn() != **files || !recorder_.Require(noted, "hold-all", call.line))
    return kSkipped;
  holds_all_ = true;
  readers_.push_back(std::move(reader));
  return "ok";
}

absl::Status Readers::NotePacks(Reader* reader) {
  // A pin lets merged packs go.
  if (reader->verb == Verb::kPin) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(reader->packs, ListNamedPacks(store_, disk_));
  // A repository that is set aside may not have got its packs yet.
  if (recorder_.faults().is_disturbed()) reader->packs.clear();
  return absl::OkStatus();
}

absl::Status Readers::NoteTips(Reader* reader) {
  if (recorder_.faults().is_disturbed()) return absl::OkStatus();
  txn::BeginOptions reading;
  reading.access = txn::Access::kReadOnly;
  REPOTXN_ASSIGN_OR_RETURN(const auto txn, store_.Begin(reading));
  REPOTXN_ASSIGN_OR_RETURN(const auto refs, txn->ListRefs(reader->id, ""));
  for (const auto& [name, value] : refs) reader->tips.insert(WordOf(value));
  return absl::OkStatus();
}

absl::Status Readers::CheckObjects(const Reader& reader) {
  // On a full disk, a pack that was merged goes before its replacement is written.
  if (reader.verb == Verb::kPin && recorder_.faults().is_disturbed()) return absl::OkStatus();
  std::vector<storage::StorePath> directories;
  for (const RepositoryId& id : reader.chain) {
    if (purged_.contains(id)) return absl::OkStatus();
    directories.push_back(txn::layout::RepositoryDirectory(id) / "objects");
  }
  // Git finds only the pools that are linked now. An unlink copies what the refs reached lately.
  if (recorder_.Monotonic() < reader.begun + kHistoryObjectsKept)
    directories = {txn::layout::RepositoryDirectory(reader.id) / "objects"};
  return CheckSamplesAreStored(disk_.files(), disk_.bucket().objects(), directories, reader.tips);
}

void Readers::CheckPacks(int line) {
  if (recorder_.faults().is_closing()) return;
  for (const Reader& reader : readers_) {
    recorder_.Require(CheckObjects(reader), "the object check of a reader", line);
    for (const NamedPacks& named : reader.packs) {
      // The purge of a network's last member takes the pool with it.
      const bool is_purged_pool =
          !purged_.empty() && IsNetwork(recorder_.names().NameOf(named.id)) &&
          !disk_.files().Stat(txn::layout::RepositoryDirectory(named.id)).ok();
      if (purged_.contains(named.id) || is_purged_pool) continue;
      recorder_.Require(CheckPacksExist(named, disk_, reader.verb != Verb::kHoldAll),
                        "the pack check of a reader", line);
    }
  }
}

absl::Status Readers::NoteInUse(const RepositoryId& id, std::set<RepositoryId>* chain) {
  chain->insert(id);
  in_use_.insert(id);
  txn::BeginOptions options;
  options.access = txn::Access::kReadOnly;
  REPOTXN_ASSIGN_OR_RETURN(const auto txn, store_.Begin(options));
  REPOTXN_ASSIGN_OR_RETURN(const auto pools, txn->Alternates(id));
  for (const RepositoryId& pool : pools) REPOTXN_RETURN_IF_ERROR(NoteInUse(pool, chain));
  return absl::OkStatus();
}

absl::Status Readers::CheckDirectory(const Reader& reader) {
  REPOTXN_ASSIGN_OR_RETURN(const Rows shown,
                           ReadBareRepository(disk_.files(), reader.directory->path()));
  if (shown != reader.shown) return absl::DataLossError("it now shows " + ListResult(shown));
  if (purged_.contains(reader.id)) return absl::OkStatus();
  std::shared_ptr<const void> packs;
  if (CurrentSettings().has_bucket && reader.verb == Verb::kPin) {
    REPOTXN_ASSIGN_OR_RETURN(packs, store_.KeepFilesById(reader.id));
  }
  return WalkWithGit(reader.directory->absolute_path(), shown);
}

void Readers::Drop(int line) {
  CheckPacks(line);
  holds_all_ = false;
  in_use_.clear();
  for (const Reader& reader : std::exchange(readers_, {})) {
    // Closing ends the hold.
    if (reader.directory != nullptr && !recorder_.faults().is_closing())
      recorder_.Require(CheckDirectory(reader), "a kept snapshot", line);
  }
}

}  // namespace repotxn::scenario
