#include "services/backup/backup_writer.h"

#include <algorithm>
#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/cleanup/cleanup.h"
#include "absl/container/flat_hash_map.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/format/git_path.h"
#include "objects/read/file_check.h"
#include "refs/ref_storage.h"
#include "services/backup/copy_check.h"
#include "services/backup_directory/data_files.h"
#include "services/backup_directory/directory_index.h"
#include "services/backup_directory/directory_session.h"
#include "services/backup_directory/entry_stream.h"
#include "services/scan/copy_walk.h"
#include "services/shared/local_consumers.h"
#include "storage/base/checksum.h"
#include "storage/base/errno_status.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/retention/log_holds.h"

namespace repotxn::txn::backup {
namespace {

constexpr int kPassesMax = 8;
// Bounds the table of copied files to about 60 MiB.
constexpr size_t kTwinsMax = 500'000;
// Other files of this size are recognized by size and time, like packs.
constexpr int64_t kBulkFileBytesMin = 16 << 20;
// A data file of which less than this share is still needed is replaced, so that it can be freed.
constexpr int64_t kUsedShareDivisor = 4;
constexpr int64_t kReplacedFileBytesMin = 1 << 20;
constexpr absl::Duration kPublicationPoll = absl::Milliseconds(50);
constexpr int kPublicationPollsMax = 1200;

bool IsCopiedPackFile(absl::string_view name) {
  const objects::GitPath file = objects::ClassifyPath(name);
  return file.format && absl::c_linear_search(objects::kPackFiles, file.kind);
}

// Looks up the bulk files of the previous backup, in the order in which they were written.
class PreviousBulkFiles {
 public:
  void Open(Directory* directory, const Descriptor& previous) {
    in_ = DataReader::OpenStream(directory, previous.bulk);
    item_ = {};
  }

  const Item* Find(const storage::StorePath& path) {
    while (in_ != nullptr && IsVisitedBefore(item_.file.path, path)) {
      // Whatever cannot be looked up is copied again.
      if (in_->AtEnd().value_or(true) || !Advance().ok()) in_.reset();
    }
    return item_.file.path == path ? &item_ : nullptr;
  }

 private:
  absl::Status Advance() {
    REPOTXN_ASSIGN_OR_RETURN(const std::string record, in_->ReadRecord());
    REPOTXN_ASSIGN_OR_RETURN(item_, DecodeItem(record));
    return absl::OkStatus();
  }

  std::unique_ptr<PieceReader> in_;
  Item item_;
};

// One attempt: a checkpoint, the rows, the files, and the entries since the checkpoint.
class BackupPass {
 public:
  BackupPass(BackupSource* source, Directory* directory, DirectorySession* session,
             ProgressMeter* meter)
      : source_(source),
        store_(source->root()->file_system()),
        directory_(directory),
        meter_(meter),
        data_(directory, session),
        files_(&data_),
        bulk_(&data_),
        check_(source->inspector(), [meter](int64_t) { return meter->Add(0); }) {}

  void ShareWith(const Descriptor& previous, std::map<FileId, DataFileUse> files) {
    expected_bytes_ = previous.info.bytes;
    previous_.Open(directory_, previous);
    WarnOnFailure("cannot read the previous backup", data_.ShareWith(previous, std::move(files)));
  }

  // The data is durable on return. It is a usable backup only if obstacle() is OK.
  absl::StatusOr<Descriptor> Run() {
    const FileHold hold(source_->state()->registry(), HoldOwner::kBackup);
    REPOTXN_RETURN_IF_ERROR(meter_->Begin("taking a checkpoint"));
    // A store in trouble needs a backup most. As in recovery, the last checkpoint will do.
    const absl::Status checkpointed = source_->checkpointer()->Checkpoint();
    WarnOnFailure("the backup starts from an earlier checkpoint", checkpointed);
    result_.base = source_->checkpointer()->AppliedPosition();
    REPOTXN_RETURN_IF_ERROR(meter_->Begin("copying the store", expected_bytes_));
    REPOTXN_RETURN_IF_ERROR(check_.Begin());
    REPOTXN_RETURN_IF_ERROR(CopyRows());
    REPOTXN_RETURN_IF_ERROR(CopyFiles());
    REPOTXN_ASSIGN_OR_RETURN(result_.files, files_.Finish());
    REPOTXN_ASSIGN_OR_RETURN(result_.bulk, bulk_.Finish());
    REPOTXN_RETURN_IF_ERROR(ChooseEnd());
    REPOTXN_RETURN_IF_ERROR(meter_->Begin("copying the log"));
    REPOTXN_ASSIGN_OR_RETURN(
        result_.log, data_.AddExtent(0, [this](FrameWriter* out) { return CopyEntries(out); }));
    if (!obstacle_.ok()) REPOTXN_RETURN_IF_ERROR(checkpointed);  // Another pass would meet it too.
    REPOTXN_RETURN_IF_ERROR(check_.Finish(&result_.info));
    REPOTXN_RETURN_IF_ERROR(meter_->Begin("syncing"));
    REPOTXN_ASSIGN_OR_RETURN(result_.data, data_.Publish());
    result_.info.bytes_written = data_.bytes_written();
    return std::move(result_);
  }

  // Why the entries since the checkpoint cannot be replayed. The next checkpoint covers them.
  const absl::Status& obstacle() const { return obstacle_; }

 private:
  using TwinKey = std::pair<wal::PartitionId, std::string>;  // The string is a SHA-256.

  absl::Status Count(int64_t bytes) {
    result_.info.bytes += bytes;
    return meter_->Add(bytes);
  }

  absl::Status CopyRows() {
    StreamWriter rows(&data_);
    const auto add = [&](absl::string_view key, absl::string_view value) {
      check_.NoteRow(key);
      REPOTXN_RETURN_IF_ERROR(rows.AppendRecord(key));
      REPOTXN_RETURN_IF_ERROR(rows.AppendRecord(value));
      return Count(std::ssize(key) + std::ssize(value));
    };
    REPOTXN_RETURN_IF_ERROR(VisitCopiedRows(*source_->state()->metadata(), "", add));
    // The applied position is left out, so that an idle store's backups share their data. So are
    // replicated consumers: on the restored node, a lost one would hide its successor.
    wal::Positions named;
    REPOTXN_ASSIGN_OR_RETURN(named.consumers, LocalConsumers(source_->state()->metadata(),
                                                             source_->positions()->positions()));
    REPOTXN_RETURN_IF_ERROR(add(kBackupConsumersKey, wal::EncodePositions(named)));
    for (const absl::string_view name : kRetentionFileNames) {
      const auto text = storage::ReadFile(*store_, layout::Metadata() / name);
      if (absl::IsNotFound(text.status())) continue;
      // An empty file stands for the longest time, as an unreadable one does.
      REPOTXN_RETURN_IF_ERROR(add(absl::StrCat(kRetentionRowPrefix, name), text.value_or("")));
    }
    REPOTXN_ASSIGN_OR_RETURN(result_.rows, rows.Finish());
    return absl::OkStatus();
  }

  absl::Status CopyFiles() {
    const std::shared_ptr<CopyView> view = source_->views()->Open();
    const auto copy = [&](const CopiedItem& item, absl::Time modified) {
      const RepositoryFile file = SplitRepositoryFile(item.path);
      REPOTXN_RETURN_IF_ERROR(check_.Visit(*view, file, item.kind));
      return IsRemovedPack(file) ? absl::OkStatus() : CopyItem(*view, item, modified, file.name);
    };
    const auto skips_nothing = [](const storage::StorePath&) { return false; };
    REPOTXN_RETURN_IF_ERROR(VisitCopiedItems(*view, layout::Repositories(), skips_nothing, copy));
    return check_.EndWalk(*view);
  }

  // Such a pack is only kept for readers, and may hold a secret that was pruned on purpose.
  bool IsRemovedPack(const RepositoryFile& file) const {
    const std::string pack = objects::PackOfFile(file.name);
    return source_->state()->packs().IsRemoved(file.id, pack, result_.base.lsn);
  }

  // `name` is the path in the repository.
  absl::Status CopyItem(CopyView& view, const CopiedItem& found, absl::Time modified,
                        const std::string& name) {
    Item item{found, 0, {}, false};
    if (found.kind != storage::FileKind::kRegular) {
      item.file.size = 0;
      REPOTXN_RETURN_IF_ERROR(files_.AppendRecord(EncodeItem(item)));
      return Count(0);
    }
    // Refs are shared only by their content. A large packed-refs changes little at a time, and a
    // damaged table may be put right without a new size or time.
    // A file that may be evicted is not downloaded again for each backup.
    const bool is_bundled = source_->state()->gate() != nullptr &&
                            found.size >= kBundledDerivedBytesMin && !StemOfFile(name).empty();
    const bool is_bulk = IsCopiedPackFile(name) || is_bundled ||
                         (found.size >= kBulkFileBytesMin && !refs::MayBeRefStorage(name));
    // The age of an object decides when it may be pruned.
    if (is_bulk || absl::StrContains(found.path.text(), ".git/objects/")) {
      item.modified_ns = absl::ToUnixNanos(modified);
    }
    if (is_bulk && (ShareBulkFile(&item) || ShareWithTwin(&item))) {
      check_.NoteShared(found.size);
      ++result_.info.files;
      REPOTXN_RETURN_IF_ERROR(bulk_.AppendRecord(EncodeItem(item)));
      return Count(found.size);
    }
    const auto file = view.OpenForRead(found.path);
    if (storage::HasVanished(file.status())) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(file.status());
    // The name may belong to another file by now. No file changes in place during a backup.
    REPOTXN_ASSIGN_OR_RETURN(item.file.size, (*file)->Size());
    ++result_.info.files;
    if (is_bulk) return CopyBulkFile(**file, std::move(item));
    REPOTXN_RETURN_IF_ERROR(files_.AppendRecord(EncodeItem(item)));
    const auto append = [this](absl::string_view piece) { return files_.Append(piece); };
    return CopyContent(**file, item.file.size, append).status();
  }

  // Returns whether what it has copied is intact.
  absl::StatusOr<bool> CopyContent(const storage::ReadableFile& file, int64_t size,
                                   PieceSink sink) {
    std::optional<storage::Sha256Stream> digest;
    if (check_.wants_digest()) digest.emplace();
    const auto copy = [&](absl::string_view piece) {
      if (digest) digest->Update(piece);
      REPOTXN_RETURN_IF_ERROR(sink(piece));
      return Count(std::ssize(piece));
    };
    REPOTXN_RETURN_IF_ERROR(ReadPieces(file, size, copy));
    return check_.NoteCopied(size, digest ? digest->Finish() : "");
  }

  // The forks of a network have hard links to the same packs, which their inventories show. An
  // equal pack of an unrelated repository is another file, and is read to find its damage.
  bool ShareWithTwin(Item* item) const {
    const InventoryItem* const expected = check_.expected();
    if (expected == nullptr || expected->size != item->file.size) return false;
    const auto twin = twins_.find(TwinKey(check_.partition(), expected->sha256()));
    if (twin != twins_.end()) item->extent = twin->second;
    return twin != twins_.end();
  }

  // Only a copy whose digest this pass has compared may stand for another file.
  void NoteTwin(const Item& item) {
    if (check_.expected() != nullptr && !item.is_damaged && twins_.size() < kTwinsMax)
      twins_.emplace(TwinKey(check_.partition(), check_.expected()->sha256()), item.extent);
  }

  bool ShareBulkFile(Item* item) {
    const Item* const old = previous_.Find(item->file.path);
    if (old == nullptr || old->is_damaged || old->file.size != item->file.size ||
        old->modified_ns != item->modified_ns || !data_.Share(old->extent)) {
      return false;
    }
    item->extent = old->extent;
    return true;
  }

  absl::Status CopyBulkFile(const storage::ReadableFile& file, Item item) {
    const auto fill = [&](FrameWriter* out) {
      const auto append = [out](absl::string_view piece) { return out->Append(piece); };
      REPOTXN_ASSIGN_OR_RETURN(const bool is_intact, CopyContent(file, item.file.size, append));
      item.is_damaged = !is_intact;
      return absl::OkStatus();
    };
    REPOTXN_ASSIGN_OR_RETURN(item.extent, data_.AddExtent(item.file.size, fill));
    NoteTwin(item);
    return bulk_.AppendRecord(EncodeItem(item));
  }

  // An entry links packs and moves directories before it becomes visible, so the copy may have seen
  // the work of every entry that is durable now.
  absl::Status ChooseEnd() {
    const wal::Lsn started = source_->NewestStarted();
    Publisher* const publisher = source_->state()->publisher();
    const std::atomic<bool> never{false};
    for (int timeouts = 0; publisher->committed_lsn() < started;) {
      REPOTXN_RETURN_IF_ERROR(meter_->Add(0));
      const Publisher::Wake wake = publisher->AwaitChange(started, kPublicationPoll, never);
      if (wake == Publisher::Wake::kTimedOut) ++timeouts;
      if (wake == Publisher::Wake::kFailed || timeouts == kPublicationPollsMax) {
        return absl::UnavailableError("the store has stopped following its log");
      }
    }
    result_.end = publisher->committed_position();
    result_.info.lsn = result_.end.lsn;
    result_.info.time = source_->root()->clock()->Now();
    result_.format_level = source_->root()->format_level();
    return absl::OkStatus();
  }

  absl::Status CopyEntries(FrameWriter* out) {
    if (result_.base == result_.end) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const auto cursor, source_->log()->Follow(result_.base.lsn.Next()));
    for (wal::Lsn lsn = result_.base.lsn; lsn < result_.end.lsn; lsn = lsn.Next()) {
      REPOTXN_ASSIGN_OR_RETURN(const wal::DecodedEntry entry, cursor->Next());
      check_.NoteEntry(entry.manifest);
      absl::Status written =
          AdoptsDirectory(entry.manifest)
              ? absl::AbortedError(
                    "repositories are being adopted or their damage accepted; try again afterwards")
              : WriteEntry(store_, EncodeStoredEntry(entry), [&](absl::string_view piece) {
                  REPOTXN_RETURN_IF_ERROR(out->Append(piece));
                  return Count(std::ssize(piece));
                });
      if (written.ok()) continue;
      if (!absl::IsAborted(written) && !absl::IsDataLoss(written)) return written;
      obstacle_ = written;
      break;
    }
    return absl::OkStatus();
  }

  BackupSource* const source_;
  storage::FileSystem* const store_;
  Directory* const directory_;
  ProgressMeter* const meter_;
  DataWriter data_;
  StreamWriter files_, bulk_;
  CopyCheck check_;
  PreviousBulkFiles previous_;
  absl::flat_hash_map<TwinKey, Extent> twins_;
  int64_t expected_bytes_ = 0;
  Descriptor result_;
  absl::Status obstacle_;
};

std::map<FileId, DataFileUse> ShareableFiles(const DirectoryIndex& index,
                                             const Descriptor& previous) {
  std::map<FileId, DataFileUse> files = previous.data;
  std::erase_if(files, [&index](const auto& file) {
    const DataFileUse& use = file.second;
    return (use.size >= kReplacedFileBytesMin && use.used < use.size / kUsedShareDivisor) ||
           !index.ProblemOfData(file.first, use.size, DirectoryIndex::Marked::kAvoid).empty();
  });
  return files;
}

absl::StatusOr<Descriptor> RunPasses(BackupSource* source, Directory* directory,
                                     DirectorySession* session, const DirectoryIndex& index,
                                     const CreateBackupOptions& options) {
  ProgressMeter meter(options.control);
  const auto previous =
      std::find_if(index.backups().rbegin(), index.backups().rend(),
                   [&index](const auto& each) { return index.IsConfirmed(each); });
  std::optional<Descriptor> attempt;
  for (int passes = 1;; ++passes) {
    BackupPass pass(source, directory, session, &meter);
    if (attempt) {
      pass.ShareWith(*attempt, attempt->data);
    } else if (!options.full && previous != index.backups().rend()) {
      pass.ShareWith(*previous, ShareableFiles(index, *previous));
    }
    REPOTXN_ASSIGN_OR_RETURN(Descriptor result, pass.Run());
    if (attempt) result.info.bytes_written += attempt->info.bytes_written;
    if (pass.obstacle().ok()) return result;
    if (passes == kPassesMax) return pass.obstacle();
    attempt = std::move(result);
  }
}

absl::Status NoteCompleted(Directory* directory, const std::string& id) {
  const absl::Status noted = directory->Mark(CompletedDirectory() / id);
  if (!directory->is_bucket()) {
    WarnOnFailure("the backup is complete, but cannot be noted in completed/", noted);
    return absl::OkStatus();
  }
  REPOTXN_RETURN_IF_ERROR(noted);  // DirectoryIndex::IsConfirmed() needs the note.
  // A note that follows the pruning of its backup would look like the loss of a descriptor.
  REPOTXN_ASSIGN_OR_RETURN(const bool remains, HasFile(directory, DescriptorPath(id)));
  if (remains) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(directory->Remove(CompletedDirectory() / id));
  return absl::UnavailableError(
      "the backup was stalled, and has been pruned in favor of newer ones");
}

absl::Status WriteDescriptor(Directory* directory, DirectorySession* session,
                             const Descriptor& descriptor) {
  const storage::StorePath path = DescriptorPath(descriptor.info.id);
  REPOTXN_RETURN_IF_ERROR(session->Confirm());
  REPOTXN_ASSIGN_OR_RETURN(auto output, session->Create(path));
  // Its name is no file id, so its checksum has no seed.
  FrameWriter file(std::move(output), /*id=*/0);
  REPOTXN_RETURN_IF_ERROR(file.AppendFrame(EncodeDescriptor(descriptor)).status());
  REPOTXN_RETURN_IF_ERROR(file.Close());
  REPOTXN_RETURN_IF_ERROR(session->Publish());
  // Only this second check proves that every prune which can see the data also sees the descriptor.
  if (absl::Status confirmed = session->Confirm(); !confirmed.ok()) {
    WarnOnFailure("cannot remove the unfinished backup", directory->Remove(path));
    return confirmed;
  }
  return NoteCompleted(directory, descriptor.info.id);
}

}  // namespace

absl::StatusOr<BackupInfo> WriteBackup(BackupSource* source, OwnHistory* history,
                                       Directory* directory, const CreateBackupOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(const BackupSource::Identity identity, source->ReadIdentity());
  REPOTXN_RETURN_IF_ERROR(ClaimDirectory(directory, identity.family));
  REPOTXN_ASSIGN_OR_RETURN(const auto session,
                           directory->Begin(DirectorySession::Purpose::kBackup));
  REPOTXN_ASSIGN_OR_RETURN(const auto index,
                           DirectoryIndex::Load(directory, DirectoryIndex::Scope::kBackups));

  // The directory has to show a split before it gets a backup that looks like the newest.
  REPOTXN_RETURN_IF_ERROR(history->Compare(directory).status());

  const std::string hold = absl::StrCat(kBackupHoldPrefix, FileIdText(NewFileId()));
  REPOTXN_RETURN_IF_ERROR(source->checkpointer()->HoldLog(hold));
  const auto release = absl::MakeCleanup([&] {
    WarnOnFailure("the log is kept until the next backup or restart",
                  source->positions()->Remove(hold));
  });
  REPOTXN_ASSIGN_OR_RETURN(Descriptor descriptor,
                           RunPasses(source, directory, session.get(), index, options));
  REPOTXN_ASSIGN_OR_RETURN(const BackupSource::Identity after, source->ReadIdentity());
  if (after.incarnation != identity.incarnation) {
    return absl::UnavailableError("the cluster accepted a loss during the backup; take it again");
  }

  descriptor.family = identity.family;
  descriptor.sequence = index.backups().empty() ? 1 : index.backups().back().sequence + 1;
  descriptor.info.incarnation = identity.incarnation;
  descriptor.info.id = MakeBackupId(descriptor.info.time, static_cast<uint32_t>(NewFileId() >> 32));
  descriptor.info.bytes_written += std::ssize(EncodeDescriptor(descriptor));
  descriptor.info.bytes_written += static_cast<int64_t>(kFrameHeaderBytes);
  history->Remember(identity.incarnation, descriptor.end);
  REPOTXN_RETURN_IF_ERROR(WriteDescriptor(directory, session.get(), descriptor));
  // Copies of a machine run their nightly jobs at the same time. The later one sees the other here.
  REPOTXN_ASSIGN_OR_RETURN(const auto names, directory->List(BackupsDirectory(), ""));
  if (names.size() > index.backups().size() + index.notes().size() + 1) {
    REPOTXN_RETURN_IF_ERROR(history->Compare(directory).status());
  }
  return descriptor.info;
}

}  // namespace repotxn::txn::backup
