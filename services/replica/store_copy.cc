// The receiving side.
#include "services/replica/store_copy.h"

#include <algorithm>
#include <functional>
#include <list>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "services/replica/copy_files.h"
#include "services/replica/copy_history.h"
#include "services/replica/copy_repositories.h"
#include "services/scan/disputes.h"
#include "services/shared/consumer_backlog.h"
#include "services/shared/local_consumers.h"
#include "services/replica/promised_epoch.h"
#include "storage/base/errno_status.h"
#include "storage/base/guarded_call.h"
#include "storage/base/worker.h"
#include "storage/fs/private_modes.h"
#include "storage/kv/metadata_store.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"
#include "txn/format/layout.h"
#include "txn/format/store_file.h"
#include "txn/retention/consumer_table.h"
#include "txn/state/stored_level.h"
#include "wal/log/payload_journal.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::txn {
namespace {

// A witness that lags a moment behind the source is asked for another checkpoint.
constexpr int kWitnessCheckpointsMax = 3;
constexpr size_t kCopiedRowsAtOnce = 10'000;
constexpr absl::Duration kKeepAlivePeriod = absl::Seconds(15);  // Far below kCopySilenceMax.

// COPY holds the name of the wanted source, which may be empty, one of these reasons and a newline.
// An earlier release takes any source if there is a reason.
constexpr absl::string_view kCopyToRepair = "";
constexpr absl::string_view kCopyAfterDamage = "(damaged)";
constexpr absl::string_view kCopyToCatchUp = "(behind)";

struct CopyRequest {
  wal::NodeName source;
  absl::string_view reason;
};

absl::StatusOr<CopyRequest> ReadCopyRequest(storage::FileSystem& fs) {
  const auto text = storage::ReadFile(fs, layout::CopyMarker());
  if (absl::IsNotFound(text.status())) {
    REPOTXN_ASSIGN_OR_RETURN(const bool has_store, storage::Exists(fs, layout::Repositories()));
    return CopyRequest{{}, has_store ? kCopyAfterDamage : kCopyToCatchUp};
  }
  REPOTXN_RETURN_IF_ERROR(text.status());
  absl::string_view rest = *text;
  // A crash may have cut the text short.
  const bool is_whole = absl::ConsumeSuffix(&rest, "\n");
  const absl::string_view reason = absl::ConsumeSuffix(&rest, kCopyAfterDamage) || !is_whole ? kCopyAfterDamage
                                   : rest == kCopyToCatchUp                                  ? kCopyToCatchUp
                                                                                             : kCopyToRepair;
  // Whatever else stands there: a copy is wanted.
  return CopyRequest{wal::NodeName::Parse(rest).value_or(wal::NodeName()), reason};
}

absl::Status WriteCopyRequest(storage::FileSystem& fs, const CopyRequest& request) {
  REPOTXN_RETURN_IF_ERROR(
      storage::WriteFileSynced(fs, layout::CopyMarker(), absl::StrCat(request.source.text(), request.reason, "\n")));
  return fs.SyncDirectory(storage::StorePath());
}

absl::Status AddDisputesOf(CopySession* node, std::set<RepositoryId>* disputes) {
  return node->VisitRows(kDisputeRowPrefix, [&](absl::string_view key, absl::string_view) {
    const auto id = RepositoryId::FromBytes(key.substr(kDisputeRowPrefix.size()));
    if (id.ok()) disputes->insert(*id);
    return id.status();
  });
}

// Adds the consumers that the node's own meta/ has and that are not replicated, so that they learn of the entries that a copy skips.
absl::Status AddLocalConsumersAsLost(storage::FileSystem& fs, wal::Positions* positions, storage::MetadataBatch* batch) {
  REPOTXN_ASSIGN_OR_RETURN(const auto metadata, storage::MetadataStore::OpenWith(&fs, layout::Metadata(), {.start_read_only = true}));
  REPOTXN_ASSIGN_OR_RETURN(const wal::Positions old, ConsumerTable::Load(metadata.get()));
  REPOTXN_ASSIGN_OR_RETURN(const auto local, LocalConsumers(metadata.get(), old));
  for (const wal::ConsumerPosition& consumer : local)
    wal::AddLostConsumer(positions, consumer.name, consumer.acknowledged.lsn);
  return metadata->Scan(kLostConsumersPrefix, storage::PrefixEnd(kLostConsumersPrefix),
                        [batch](absl::string_view key, absl::string_view value) {
                          batch->Put(key, value);
                          return true;
                        });
}

class Receiver {
 public:
  Receiver(storage::FileSystem* fs, storage::Random* random, const Replication& replication, const wal::NodeName& from,
           const CopyOptions& options)
      : fs_(fs), random_(random), replication_(replication), from_(from), options_(options),
        source_(replication.link, from, CopySession::Role::kSource) {}

  absl::StatusOr<CopiedStore> Run() {
    REPOTXN_ASSIGN_OR_RETURN(const auto lock, fs_->Lock(layout::LockFile(), "copies the store\n"));
    // The copy may save payload files with the old log, and replace some.
    REPOTXN_RETURN_IF_ERROR(wal::ReplayPayloadJournal(*fs_, layout::Payload()));
    REPOTXN_ASSIGN_OR_RETURN(const CopyRequest request, ReadCopyRequest(*fs_));
    const bool is_source_chosen = request.source == from_;
    const std::vector<wal::NodeName>& witnesses = options_.witnesses;
    // The level of a member never falls. If its files cannot be read, the source's level applies.
    format_level_ = ReadStoredLevel(*fs_).value_or(wal::kBaseFormatLevel);
    REPOTXN_ASSIGN_OR_RETURN(copied_.position, source_.Begin());
    const std::vector<FileCopier::Witness> present = BeginWitnesses(witnesses, is_source_chosen);
    storage::Worker keep_alive;
    REPOTXN_RETURN_IF_ERROR(keep_alive.Start([&] {
      while (keep_alive.Sleep(kKeepAlivePeriod) && !source_.IsSessionLost()) {
        // A witness that has forgotten the session is asked for a new one when it is needed.
        for (const FileCopier::Witness& witness : present) static_cast<void>(witness.session->IsSessionLost());
      }
    }));
    // The root may be open to every account.
    for (const storage::StorePath& top : {layout::Repositories(), layout::Payload(), layout::Staging()}) {
      REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, top, storage::kPrivateDirectoryMode));
    }
    const storage::StorePath rows = layout::Staging() / "copied-meta";  // 1
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, rows));
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, rows, storage::kPrivateDirectoryMode));
    REPOTXN_ASSIGN_OR_RETURN(const auto metadata, storage::MetadataStore::Open(fs_, rows));
    REPOTXN_RETURN_IF_ERROR(BringRows(metadata.get()));
    REPOTXN_RETURN_IF_ERROR(WriteCopyRequest(*fs_, request));  // 2
    FileCopier::Options options;
    options.is_source_chosen = is_source_chosen;
    options.keeps_history = request.reason == kCopyAfterDamage && !LogEndsAt(*fs_, copied_.position);
    const storage::StorePath backup =
        layout::LostFound() / absl::StrCat("repair-copy-", absl::Hex(storage::NextUint64(*random_), absl::kZeroPad16));
    REPOTXN_RETURN_IF_ERROR(BringFiles(metadata.get(), present, backup, options, /*replaces=*/request.reason == kCopyToCatchUp));
    const storage::StorePath log = layout::Staging() / "copied-log";
    REPOTXN_RETURN_IF_ERROR(BringConsumers(metadata.get(), witnesses, log));
    REPOTXN_RETURN_IF_ERROR(metadata->Close());
    const auto replace_rows = [&]() -> absl::Status {
      if (options.keeps_history) REPOTXN_RETURN_IF_ERROR(SaveHistory(*fs_, backup));
      REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, layout::Metadata()));  // 3
      return fs_->Rename(rows, layout::Metadata());
    };
    REPOTXN_RETURN_IF_ERROR(KeepPromiseWhile(*fs_, replace_rows));
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, layout::Log()));
    REPOTXN_RETURN_IF_ERROR(fs_->SetPermissions(log, storage::kPrivateDirectoryMode));
    REPOTXN_RETURN_IF_ERROR(fs_->Rename(log, layout::Log()));
    return Finish();  // 4
  }

  bool has_lost_session() const { return source_.IsSessionLost(); }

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
    int64_t repositories = 0;
    const auto visit = [&](absl::string_view key, absl::string_view value) -> absl::Status {
      if (!absl::StartsWith(key, kScrubRowPrefix) && !absl::StartsWith(key, kSharedPrefix)) batch.Put(key, value);
      if (absl::StartsWith(key, "r/")) ++repositories;
      if (batch.edits().size() < kCopiedRowsAtOnce) return absl::OkStatus();
      REPOTXN_RETURN_IF_ERROR(metadata->Write(batch, storage::MetadataSync::kUnsynced));
      batch.Clear();
      return absl::OkStatus();
    };
    REPOTXN_RETURN_IF_ERROR(source_.VisitRows("", visit));
    {
      const storage::MutexLock lock(&progress_mutex_);
      progress_.repositories = repositories;
    }
    ConsumerTable positions(metadata, wal::Positions());
    return positions.AdvanceApplied(copied_.position, std::move(batch)).status();
  }

  absl::Status Advance(int64_t repositories, int64_t bytes) {
    if (options_.cancellation.stop_requested()) return absl::CancelledError("the copy of the store was cancelled");
    const storage::MutexLock lock(&progress_mutex_);
    progress_.repositories_done += repositories;
    progress_.bytes += bytes;
    // The files may include repositories that are newer than the rows.
    progress_.repositories = std::max(progress_.repositories, progress_.repositories_done);
    // This may be one of the threads that copy files.
    return storage::GuardedCall("the progress callback", [this] {
      progress_mutex_.AssertHeld();
      if (options_.progress) options_.progress(progress_);
      return absl::OkStatus();
    });
  }

  absl::Status BringFiles(storage::MetadataStore* metadata, std::vector<FileCopier::Witness> witnesses,
                          const storage::StorePath& backup, FileCopier::Options options, bool replaces) {
    RepositoryCopyOptions first{.replaces = replaces, .streams = options_.streams, .advance = std::bind_front(&Receiver::Advance, this)};
    REPOTXN_ASSIGN_OR_RETURN(first.disputed, Disputes(fs_).List());
    REPOTXN_RETURN_IF_ERROR(AddDisputesOf(&source_, &first.disputed));
    std::erase_if(witnesses, [&](const auto& witness) { return !AddDisputesOf(witness.session, &first.disputed).ok(); });
    REPOTXN_ASSIGN_OR_RETURN(const CopiedRepositories whole, CopyRepositories(fs_, metadata, &source_, first));

    options.done = &whole.done;
    std::set<RepositoryId> begun = {RepositoryId()};
    int64_t counted_bytes = 0;
    options.before_file = [&](const RepositoryId& id) {
      const int64_t bytes = source_.bytes_downloaded() - counted_bytes;
      counted_bytes += bytes;
      return Advance(begun.insert(id).second ? 1 : 0, bytes);
    };
    REPOTXN_ASSIGN_OR_RETURN(FileCopier::Result files,
                             FileCopier(fs_, metadata, &source_, backup, std::move(options)).Run(witnesses, first.disputed));
    copied_.files_sent = whole.files_sent + files.files_sent;
    copied_.files_kept = whole.files_kept + files.files_kept;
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
    wal::Positions positions;
    storage::MetadataBatch batch;
    SharedTable::Seed(backlog.rows, backlog.log_start, &positions, &batch);
    REPOTXN_ASSIGN_OR_RETURN(const bool had_store, storage::Exists(*fs_, layout::StoreFile()));
    if (had_store && !AddLocalConsumersAsLost(*fs_, &positions, &batch).ok()) batch.Put(kLostConsumersPrefix, "");
    return ConsumerTable(metadata, std::move(positions)).AdvanceApplied(copied_.position, std::move(batch)).status();
  }

  absl::StatusOr<CopiedStore> Finish() {
    REPOTXN_RETURN_IF_ERROR(storage::UnlessNotFound(fs_->Remove(layout::CleanMarker())));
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
  const CopyOptions& options_;
  CopySession source_;
  std::list<CopySession> witnesses_;
  CopiedStore copied_;
  wal::FormatLevel format_level_ = wal::kBaseFormatLevel;
  storage::Mutex progress_mutex_{storage::MutexRank::kLifecycle};
  CopyProgress progress_ ABSL_GUARDED_BY(progress_mutex_);
};

}  // namespace

absl::StatusOr<CopiedStore> CopyStore(storage::FileSystem* file_system, storage::Random* random,
                                      const Replication& replication, const wal::NodeName& from, const CopyOptions& options) {
  Receiver receiver(file_system, random, replication, from, options);
  absl::StatusOr<CopiedStore> copied = receiver.Run();
  // The source has restarted, or has not heard of this node for too long.
  if (absl::IsFailedPrecondition(copied.status()) && receiver.has_lost_session()) return absl::UnavailableError(copied.status().message());
  return copied;
}

absl::StatusOr<bool> WantsCopy(storage::FileSystem* file_system) {
  return storage::Exists(*file_system, layout::CopyMarker());
}

absl::StatusOr<wal::NodeName> WantedSource(storage::FileSystem* file_system) {
  REPOTXN_ASSIGN_OR_RETURN(const CopyRequest request, ReadCopyRequest(*file_system));
  return request.source;
}

absl::Status AskForCopy(storage::FileSystem* file_system, const wal::NodeName& from) {
  return WriteCopyRequest(*file_system, {from, kCopyToRepair});
}

absl::Status AskForCopyAfterDamage(storage::FileSystem* file_system) { return AskForCopyKeepingLog(file_system, {}); }

absl::Status AskForCopyKeepingLog(storage::FileSystem* file_system, const wal::NodeName& from) {
  return WriteCopyRequest(*file_system, {from, kCopyAfterDamage});
}

absl::Status AskToCatchUp(storage::FileSystem* file_system) { return WriteCopyRequest(*file_system, {{}, kCopyToCatchUp}); }

}  // namespace repotxn::txn
