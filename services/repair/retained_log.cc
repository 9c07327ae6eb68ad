#include "services/repair/retained_log.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "objects/write/repository_skeleton.h"
#include "refs/ref_name.h"
#include "services/verify/closed_store.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "wal/format/manifest_codec.h"
#include "wal/log/payload_store.h"

namespace repotxn::txn {
namespace {

absl::StatusOr<wal::LogPosition> StartOfRetainedLog(const std::vector<wal::ScannedFile>& files) {
  const wal::SegmentHeader* first = nullptr;
  for (const wal::ScannedFile& file : files) {
    if (file.header && (first == nullptr || file.header->is_recovered())) first = &*file.header;
  }
  if (first == nullptr) return absl::DataLossError("the log is lost too: no segment has a header");
  // Trimming renames or removes a segment. One that still has its number may be needed.
  if (absl::c_any_of(files,
                     [&](const auto& file) { return file.number == first->previous_number; })) {
    return absl::DataLossError(
        absl::StrCat("the header of log segment ", first->previous_number, " is damaged"));
  }
  return wal::LogPosition{first->first_lsn.Previous(), first->previous_chain};
}

class RetainedLogReader {
 public:
  RetainedLogReader(storage::FileSystem* fs, RetainedLog* log)
      : fs_(fs), payloads_(fs, layout::Payload()), log_(log) {}

  absl::Status Read(const storage::ReadableFile& file, uint64_t salt,
                    const wal::ScannedEntry& scanned) {
    REPOTXN_ASSIGN_OR_RETURN(const verify::LogRecord record,
                             verify::ReadLogRecord(*fs_, file, salt, scanned));
    if (!record.entry) {
      // A checkpoint removed the manifest, so everything up to here is on disk. The entry may have
      // overwritten whatever the earlier ones say.
      log_->start = record.header.lsn;
      log_->rows.clear();
      log_->repositories.clear();
      return absl::OkStatus();
    }
    const wal::DecodedEntry& entry = *record.entry;
    REPOTXN_RETURN_IF_ERROR(ValidateManifest(entry.manifest));
    const auto read_content = [&](const wal::PutFile& put) {
      return ReadContent(entry.transaction_id, put.content.payload);
    };
    EntryEffects effects;
    REPOTXN_RETURN_IF_ERROR(FillEffectsToPublish(entry.manifest, read_content, &effects));
    DropPackedRefs(entry.dropped, &effects);
    AddRows(effects, entry.lsn);
    AddChanges(effects, entry.transaction_id);
    for (const wal::CreateRepository& created : effects.created) {
      REPOTXN_RETURN_IF_ERROR(AddCreation(created, entry.manifest));
    }
    return absl::OkStatus();
  }

 private:
  // Null if a checkpoint removed the payload.
  absl::StatusOr<std::shared_ptr<const std::string>> ReadContent(const TransactionId& id,
                                                                 const wal::PayloadFile& file) {
    absl::StatusOr<std::string> content = file.inline_bytes;
    if (!file.is_inline()) content = payloads_.Read(id, file);
    if (absl::IsNotFound(content.status())) return std::shared_ptr<const std::string>();
    REPOTXN_RETURN_IF_ERROR(content.status());
    return std::make_shared<const std::string>(*std::move(content));
  }

  void AddRows(const EntryEffects& effects, wal::Lsn lsn) {
    log_->newest_time = std::max(log_->newest_time, effects.created_at);
    for (const wal::AddPack& pack : effects.packs)
      log_->rows.erase(RemovedPackKey(pack.id, pack.name));
    for (const auto& [key, value] : effects.keys) log_->rows[key] = {lsn, value};
    for (const std::string& key :
         {TransactionKey(effects.outcome->transaction_id), OutcomeKey(lsn)})
      log_->rows[key] = {lsn, Encode(*effects.outcome)};
  }

  LoggedRepository& Change(const RepositoryId& id) {
    LoggedRepository& repository = log_->repositories[id];
    repository.is_creation_done = true;
    return repository;
  }

  void AddChanges(const EntryEffects& effects, const TransactionId& transaction) {
    for (const RepositoryEffects& changed : effects.repositories) {
      LoggedRepository& repository = Change(changed.id);
      if (changed.ref_format) repository.ref_format = changed.ref_format;
      for (const auto& [name, state] : changed.refs) repository.refs[name] = state;
      for (const auto& [path, state] : changed.files) {
        const auto [it, is_first] = repository.files.try_emplace(path, state);
        if (!is_first) it->second = state.After(it->second);
      }
    }
    for (const wal::AddPack& pack : effects.packs)
      Change(pack.id).packs[pack.name] = {pack, transaction, effects.created_at};
    for (const wal::RemovePack& pack : effects.removed_packs)
      Change(pack.id).packs.erase(pack.name);
    for (const wal::ReplaceDerived& file : effects.derived) {
      Change(file.id).derived[file.path] = {file, transaction, effects.created_at};
    }
    for (const ChangedAlternates& changed : effects.alternates)
      Change(changed.id).alternates = changed.alternates;
    for (const RepositoryId& id : effects.purged) Change(id).is_purged = true;
    for (const auto& [id, target] : effects.released) Change(id).released_to = target;
  }

  absl::Status AddCreation(const wal::CreateRepository& created, const wal::Manifest& manifest) {
    LoggedRepository& repository = log_->repositories[created.id];
    repository.created = created;
    repository.is_creation_done = false;
    if (created.is_adopted()) {
      for (const wal::PayloadFile& file : wal::PayloadFilesOf(manifest)) {
        REPOTXN_ASSIGN_OR_RETURN(
            const bool exists,
            storage::Exists(*fs_, payloads_.path(manifest.transaction_id, file.index)));
        if (!exists && !file.is_inline()) repository.is_creation_done = true;
      }
      return absl::OkStatus();
    }
    REPOTXN_ASSIGN_OR_RETURN(const refs::RefName head, refs::RefName::Parse(created.head_target));
    repository.refs.try_emplace("HEAD", RefState{refs::RefValue::Symbolic(head)});
    const auto config =
        std::make_shared<const std::string>(objects::SkeletonConfig(created.format));
    repository.files.try_emplace("config", FileState{FileState::Kind::kFile, 0644, config});
    return absl::OkStatus();
  }

  storage::FileSystem* const fs_;
  wal::PayloadStore payloads_;
  RetainedLog* const log_;
};

}  // namespace

absl::StatusOr<RetainedLog> ReadRetainedLog(storage::FileSystem* fs,
                                            const std::vector<wal::ScannedFile>& files) {
  REPOTXN_ASSIGN_OR_RETURN(const wal::LogPosition start, StartOfRetainedLog(files));
  REPOTXN_ASSIGN_OR_RETURN(const wal::RecoveryPlan plan, wal::PlanRecovery(start, files));
  RetainedLog log;
  log.start = start.lsn;
  log.end = plan.end;
  RetainedLogReader reader(fs, &log);
  for (const wal::RecoveryPlan::Source& source : plan.tail) {
    const auto segment =
        absl::c_find_if(files, [&](const auto& file) { return file.number == source.number; });
    REPOTXN_ASSIGN_OR_RETURN(const auto file,
                             fs->OpenForRead(layout::Log() / wal::SegmentFileName(source.number)));
    for (const wal::ScannedEntry& entry : source.entries) {
      REPOTXN_RETURN_IF_ERROR(reader.Read(*file, segment->header->salt, entry));
    }
  }
  return log;
}

}  // namespace repotxn::txn
