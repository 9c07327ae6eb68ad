// The receiving side.
#include "services/replica/store_copy.h"

#include <algorithm>
#include <list>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "services/replica/copy_files.h"
#include "services/replica/copy_history.h"
#include "services/shared/consumer_backlog.h"
#include "storage/kv/metadata_store.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"
#include "txn/format/layout.h"
#include "txn/format/store_file.h"
#include "txn/retention/consumer_table.h"
#include "txn/state/stored_level.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::txn {
namespace {

// A witness that lags a moment behind the source is asked for another checkpoint.
constexpr int kWitnessCheckpointsMax = 3;
constexpr size_t kCopiedRowsAtOnce = 10'000;
// Content of COPY. It is not a node name, so any source will do.
constexpr absl::string_view kCopyAfterDamage = "(damaged)\n";

absl::StatusOr<bool> ReplacesDamagedStore(storage::FileSystem& fs) {
  const auto text = storage::ReadFile(fs, layout::CopyMarker());
  if (absl::IsNotFound(text.status())) return storage::Exists(fs, layout::Repositories());
  REPOTXN_RETURN_IF_ERROR(text.status());
  // A crash may have cut the text short.
  return *text == kCopyAfterDamage || !absl::EndsWith(*text, "\n");
}

class Receiver {
 public:
  Receiver(storage::FileSystem* fs, storage::Random* random, const Replication& replication, const wal::NodeName& from)
      : fs_(fs), random_(random), replication_(replication), from_(from),
        source_(replication.link, from, CopySession::Role::kSource) {}

  absl::StatusOr<CopiedStore> Run(const std::vector<wal::NodeName>& witnesses, bool is_source_chosen) {
    REPOTXN_ASSIGN_OR_RETURN(const auto lock, fs_->Lock(layout::LockFile(), "copies the store\n"));
    // The level of a member never falls. If its files cannot be read, the source's level applies.
    format_level_ = ReadStoredLevel(*fs_).value_or(wal::kBaseFormatLevel);
    REPOTXN_ASSIGN_OR_RETURN(copied_.position, source_.Begin());
    const std::vector<FileCopier::Witness> present = BeginWitnesses(witnesses, is_source_chosen);
    const storage::StorePath rows = layout::Staging() / "copied-meta";  // 1
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, rows));
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, rows));
    REPOTXN_ASSIGN_OR_RETURN(const auto metadata, storage::MetadataStore::Open(fs_, rows));
    REPOTXN_RETURN_IF_ERROR(BringRows(metadata.get()));
    REPOTXN_ASSIGN_OR_RETURN(const wal::NodeName wanted, WantedSource(fs_));  // 2
    REPOTXN_ASSIGN_OR_RETURN(const bool is_damaged, ReplacesDamagedStore(*fs_));
    REPOTXN_RETURN_IF_ERROR(is_damaged ? AskForCopyAfterDamage(fs_) : AskForCopy(fs_, wanted));
    const FileCopier::Options options{.is_source_chosen = is_source_chosen,
                                      .keeps_history = is_damaged && !LogEndsAt(*fs_, copied_.position)};
    const storage::StorePath backup =
        layout::LostFound() / absl::StrCat("repair-copy-", absl::Hex(storage::NextUint64(*random_), absl::kZeroPad16));
    REPOTXN_RETURN_IF_ERROR(BringFiles(metadata.get(), present, backup, options));
    const storage::StorePath log = layout::Staging() / "copied-log";
    REPOTXN_RETURN_IF_ERROR(BringConsumers(metadata.get(), witnesses, log));
    REPOTXN_RETURN_IF_ERROR(metadata->Close());
    if (options.keeps_history) REPOTXN_RETURN_IF_ERROR(SaveHistory(*fs_, backup));
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, layout::Metadata()));  // 3
    REPOTXN_RETURN_IF_ERROR(fs_->Rename(rows, layout::Metadata()));
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, layout::Log()));
    REPOTXN_RETURN_IF_ERROR(fs_->Rename(log, layout::Log()));
    return Finish();  // 4
  }

 private:
  std::vector<FileCopier::Witness> BeginWitnesses(const std::vector<wal::NodeName>& nodes, bool is_source_chosen) {
    std::vector<FileCopier::Witness> present;
    for (const wal::NodeName& node : nodes) {
      CopySession& session = witnesses_.emplace_back(replication_.link, node, CopySession::Role::kWitness);
      absl::StatusOr<wal::LogPosition> position = session.Begin();
      for (int i = 1; i < kWitnessCheckpointsMax && position.ok() && position->lsn < copied_.position.lsn; ++i) {
        position = session.Begin();
      }
      if (!position.ok()) continue;
      // An operator names the source to choose between two logs, and a node that is ahead may have the other one.
      const bool is_ahead = !is_source_chosen && position->lsn > copied_.position.lsn;
      present.push_back({&session, is_ahead || *position == copied_.position});
    }
    return present;
  }

  absl::Status BringRows(storage::MetadataStore* metadata) {
    storage::MetadataBatch batch;
    const auto visit = [&](absl::string_view key, absl::string_view value) -> absl::Status {
      if (!absl::StartsWith(key, kScrubRowPrefix) && !absl::StartsWith(key, kSharedPrefix)) batch.Put(key, value);
      if (batch.edits().size() < kCopiedRowsAtOnce) return absl::OkStatus();
      REPOTXN_RETURN_IF_ERROR(metadata->Write(batch, storage::MetadataSync::kUnsynced));
      batch.Clear();
      return absl::OkStatus();
    };
    REPOTXN_RETURN_IF_ERROR(source_.VisitRows("", visit));
    ConsumerTable positions(metadata, wal::Positions());
    return positions.AdvanceApplied(copied_.position, std::move(batch)).status();
  }

  absl::Status BringFiles(storage::MetadataStore* metadata, const std::vector<FileCopier::Witness>& witnesses,
                          const storage::StorePath& backup, const FileCopier::Options& options) {
    REPOTXN_ASSIGN_OR_RETURN(FileCopier::Result files, FileCopier(fs_, metadata, &source_, backup, options).Run(witnesses));
    copied_.files_sent = files.files_sent;
    copied_.files_kept = files.files_kept;
    for (const auto& [id, damage] : files.damage) {
      copied_.files_damaged += std::ssize(damage);
      REPOTXN_RETURN_IF_ERROR(ScrubRecords(metadata).SetDamage(id, damage));
    }
    files.used.insert(&source_);
    for (CopySession* const node : files.used) {
      REPOTXN_ASSIGN_OR_RETURN(const wal::Lsn newest, node->End());
      copied_.complete_at = std::max(copied_.complete_at, newest);
      format_level_ = std::max(format_level_, node->format_level());
    }
    if (files.has_unheld_refs && format_level_ >= wal::kReftableFormatLevel) {
      return absl::UnavailableError("the copy session on a witness expired while its refs were being copied");
    }
    return absl::OkStatus();
  }

  absl::Status BringConsumers(storage::MetadataStore* metadata, std::vector<wal::NodeName> nodes,
                              const storage::StorePath& log) {
    nodes.insert(nodes.begin(), from_);
    REPOTXN_ASSIGN_OR_RETURN(const ConsumerBacklog backlog,
                             CopyConsumerBacklog(fs_, random_, replication_, nodes, copied_.position, log));
    if (backlog.rows.empty()) return absl::OkStatus();
    wal::Positions positions;
    storage::MetadataBatch batch;
    SharedTable::Seed(backlog.rows, backlog.log_start, &positions, &batch);
    return ConsumerTable(metadata, std::move(positions)).AdvanceApplied(copied_.position, std::move(batch)).status();
  }

  absl::StatusOr<CopiedStore> Finish() {
    const auto clean = fs_->Remove(layout::CleanMarker());
    if (!clean.ok() && !absl::IsNotFound(clean)) return clean;
    REPOTXN_RETURN_IF_ERROR(
        storage::WriteFileSynced(*fs_, layout::StoreFile(), StoreFileContent(replication_.store, replication_.store, format_level_)));
    REPOTXN_RETURN_IF_ERROR(fs_->SyncAll());
    REPOTXN_RETURN_IF_ERROR(fs_->Remove(layout::CopyMarker()));
    REPOTXN_RETURN_IF_ERROR(fs_->SyncDirectory(storage::StorePath()));
    return copied_;
  }

  storage::FileSystem* const fs_;
  storage::Random* const random_;
  const Replication& replication_;
  const wal::NodeName from_;
  CopySession source_;
  std::list<CopySession> witnesses_;
  CopiedStore copied_;
  wal::FormatLevel format_level_ = wal::kBaseFormatLevel;
};

}  // namespace

absl::StatusOr<CopiedStore> CopyStore(storage::FileSystem* file_system, storage::Random* random,
                                      const Replication& replication, const wal::NodeName& from) {
  return CopyStoreWithWitnesses(file_system, random, replication, from, {});
}

absl::StatusOr<CopiedStore> CopyStoreWithWitnesses(storage::FileSystem* file_system, storage::Random* random,
                                                   const Replication& replication, const wal::NodeName& from,
                                                   const std::vector<wal::NodeName>& witnesses) {
  REPOTXN_ASSIGN_OR_RETURN(const wal::NodeName wanted, WantedSource(file_system));
  return Receiver(file_system, random, replication, from).Run(witnesses, /*is_source_chosen=*/wanted == from);
}

absl::StatusOr<bool> WantsCopy(storage::FileSystem* file_system) {
  return storage::Exists(*file_system, layout::CopyMarker());
}

absl::StatusOr<wal::NodeName> WantedSource(storage::FileSystem* file_system) {
  const auto text = storage::ReadFile(*file_system, layout::CopyMarker());
  if (absl::IsNotFound(text.status())) return wal::NodeName();
  REPOTXN_RETURN_IF_ERROR(text.status());
  // Whatever else stands there: a copy is wanted.
  return wal::NodeName::Parse(absl::StripSuffix(*text, "\n")).value_or(wal::NodeName());
}

absl::Status AskForCopy(storage::FileSystem* file_system, const wal::NodeName& from) {
  REPOTXN_RETURN_IF_ERROR(storage::WriteFileSynced(*file_system, layout::CopyMarker(), from.text() + "\n"));
  return file_system->SyncDirectory(storage::StorePath());
}

absl::Status AskForCopyAfterDamage(storage::FileSystem* file_system) {
  REPOTXN_RETURN_IF_ERROR(storage::WriteFileSynced(*file_system, layout::CopyMarker(), kCopyAfterDamage));
  return file_system->SyncDirectory(storage::StorePath());
}

}  // namespace repotxn::txn
