#include "txn/export.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/child/id_file.h"
#include "objects/read/object_links.h"
#include "objects/read/object_lookup.h"
#include "refs/ref_backend.h"
#include "services/intake/export_search.h"
#include "services/intake/source_directory.h"
#include "services/intake/stored_export.h"
#include "services/intake/stream_format.h"
#include "services/intake/streamed_pack.h"
#include "services/intake/unpacked_repository.h"
#include "storage/fs/private_modes.h"
#include "storage/log.h"
#include "storage/os/host_programs.h"
#include "storage/posix_file_system.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"
#include "txn/format/layout.h"
#include "txn/store.h"

namespace repotxn::txn {
namespace {

using storage::StorePath;

// Lists what `waiting` reaches in `repository` without Git, which stops at an object that it cannot
// parse.
absl::StatusOr<std::string> ListReachedObjects(storage::FileSystem& fs, const StorePath& repository,
                                               ObjectFormat format, std::vector<ObjectId> waiting,
                                               const storage::CancellationToken& cancellation) {
  REPOTXN_ASSIGN_OR_RETURN(const auto lookup, objects::ObjectLookup::Open(
                                                  &fs, repository / "objects", {.format = format}));
  REPOTXN_ASSIGN_OR_RETURN(const auto shallow, objects::ReadShallow(fs, repository, format));
  absl::flat_hash_set<ObjectId> seen(waiting.begin(), waiting.end());
  std::string lines;
  while (!waiting.empty()) {
    if (cancellation.stop_requested()) return absl::CancelledError("the export was cancelled");
    const ObjectId oid = waiting.back();
    waiting.pop_back();
    absl::StrAppend(&lines, oid.ToHex(), "\n");
    REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectType type, lookup->Type(oid));
    if (type == objects::ObjectType::kBlob) continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto object, lookup->ReadAtMost(oid, objects::kLinkingBytesMax));
    REPOTXN_ASSIGN_OR_RETURN(auto links, objects::ParseObjectLinks(type, object.content, format));
    if (shallow.contains(oid) && links.size() > 1) links.resize(1);
    for (const ObjectId& link : links) {
      if (seen.insert(link).second) waiting.push_back(link);
    }
  }
  return lines;
}

// Streams the files of a snapshot directory, then a pack that Git makes from its refs.
class SnapshotExport final : public RepositoryExport {
 public:
  SnapshotExport(std::shared_ptr<const SnapshotDirectory> snapshot,
                 std::unique_ptr<storage::FileSystem> fs, int lock_descriptor,
                 const ExportOptions& options)
      : snapshot_(std::move(snapshot)),
        fs_(std::move(fs)),
        lock_descriptor_(lock_descriptor),
        options_(options),
        files_(fs_.get(), StorePath(), {.cancellation = options.cancellation, .is_snapshot = true}),
        encoder_([this] { return Next(); }) {}

  absl::Status Scan() { return files_.Scan(); }
  void set_search(std::optional<ExportSearch> search) { search_ = std::move(search); }
  // Makes Git run in `staging`, which has the objects but none of the files of the repository.
  void PackIn(std::shared_ptr<ObjectStaging> staging, const RepositoryId& id) {
    staging_ = std::move(staging);
    id_ = id;
  }
  wal::Lsn lsn() const override { return snapshot_->lsn(); }
  ByteSource source() override {
    return [this](absl::Span<char> out) -> absl::StatusOr<size_t> {
      if (options_.cancellation.stop_requested())
        return absl::CancelledError("the export was cancelled");
      REPOTXN_ASSIGN_OR_RETURN(const size_t got, encoder_.Read(out));
      bytes_ += static_cast<int64_t>(got);
      storage::ReportProgress(options_.progress,
                              {"copying", bytes_, 0, storage::Progress::Unit::kBytes});
      return got;
    };
  }

 private:
  absl::StatusOr<std::optional<StreamItem>> Next() {
    if (has_pack_) return std::optional<StreamItem>();
    REPOTXN_ASSIGN_OR_RETURN(std::optional<StreamItem> file, files_.Next());
    if (file) return file;
    has_pack_ = true;
    REPOTXN_ASSIGN_OR_RETURN(ByteSource pack, OpenPack());
    return std::optional(StreamItem{std::string(kUnindexedPack), 0644, std::move(pack)});
  }

  absl::StatusOr<ByteSource> OpenPack() {
    // Git's --all would add the HEADs in worktrees/, whose objects may have been pruned.
    REPOTXN_ASSIGN_OR_RETURN(const auto* backend, refs::RefBackend::Detect(*fs_, StorePath()));
    REPOTXN_ASSIGN_OR_RETURN(const auto image,
                             backend->Load(*fs_, StorePath(), snapshot_->format()));
    std::vector<ObjectId> tips;
    image->Walk("", "", [&tips](absl::string_view, const refs::RefValue& value) {
      if (value.is_object()) tips.push_back(value.oid());
      return true;
    });
    objects::GitCommand command;
    command.repository = staging_ ? staging_->absolute_path() : snapshot_->absolute_path();
    command.arguments = {"--revs"};
    command.settings = snapshot_->GitSettings();
    command.lock_fd = lock_descriptor_;
    command.cancellation = options_.cancellation;
    if (search_ && staging_ == nullptr)
      return search_->OpenPack(command, objects::RevisionLines(tips));
    absl::StatusOr<ByteSource> pack = OpenStreamedPack(command, objects::RevisionLines(tips));
    if (staging_ == nullptr || !absl::IsDataLoss(pack.status())) return pack;

    const std::string root(absl::StripSuffix(snapshot_->absolute_path(), snapshot_->path().text()));
    REPOTXN_ASSIGN_OR_RETURN(const auto store, storage::OpenPosixFileSystem(root));
    auto listed = ListReachedObjects(*store, layout::RepositoryDirectory(id_), snapshot_->format(),
                                     std::move(tips), options_.cancellation);
    // Git has named the object that is missing.
    if (!listed.ok()) return absl::IsNotFound(listed.status()) ? pack.status() : listed.status();
    command.arguments.clear();
    return OpenStreamedPack(command, *std::move(listed));
  }

  const std::shared_ptr<const SnapshotDirectory> snapshot_;
  const std::unique_ptr<storage::FileSystem> fs_;
  const int lock_descriptor_;
  const ExportOptions options_;
  SourceDirectory files_;
  std::shared_ptr<ObjectStaging> staging_;
  std::optional<ExportSearch> search_;
  RepositoryId id_;
  bool has_pack_ = false;
  StreamEncoder encoder_;
  int64_t bytes_ = 0;
};

class StagedExportDirectory final : public ExportDirectory {
 public:
  // `parent` is rooted at the directory that holds `target` and `scratch`.
  StagedExportDirectory(std::unique_ptr<storage::FileSystem> parent, StorePath target,
                        StorePath scratch, const ExportOptions& options)
      : fs_(std::move(parent)),
        target_(std::move(target)),
        scratch_(std::move(scratch)),
        options_(options),
        unpacked_(fs_.get(), scratch_ / "data", {.cancellation = options.cancellation}),
        unpacker_(fs_.get(), unpacked_.directory(), /*is_from_store=*/true) {}
  ~StagedExportDirectory() override {
    if (lock_ == nullptr) return;
    if (const absl::Status removed = storage::RemoveTree(*fs_, scratch_); !removed.ok()) {
      storage::LogWarning(
          absl::StrCat("cannot remove the temporary files of an export: ", removed.message()));
    }
  }

  absl::Status Prepare() {
    REPOTXN_RETURN_IF_ERROR(CheckTargetIsFree());
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, scratch_, 0700));
    auto lock = fs_->Lock(scratch_ / "lock", "");
    if (absl::IsUnavailable(lock.status()))
      return absl::UnavailableError("another export is writing this directory");
    REPOTXN_ASSIGN_OR_RETURN(lock_, std::move(lock));
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, scratch_ / "data"));
    // Where chmod is refused, only the mode at creation can make the copy as private as the target.
    return storage::MakeDirectories(*fs_, unpacked_.directory(), ModeOfCopy());
  }

  absl::Status Write(absl::string_view bytes) override { return unpacker_.Write(bytes); }

  absl::Status Finish() override {
    REPOTXN_RETURN_IF_ERROR(unpacker_.Finish());
    REPOTXN_RETURN_IF_ERROR(unpacked_.CheckHasOnlyUnindexedPack());
    storage::ReportProgress(options_.progress, {"verifying objects"});
    REPOTXN_RETURN_IF_ERROR(unpacked_.LoadFormats());
    REPOTXN_RETURN_IF_ERROR(unpacked_.LoadRefs());
    REPOTXN_RETURN_IF_ERROR(unpacked_.CompleteObjects());
    REPOTXN_RETURN_IF_ERROR(unpacked_.CheckConnected());
    storage::ReportProgress(options_.progress, {"syncing"});
    REPOTXN_RETURN_IF_ERROR(fs_->SetPermissions(unpacked_.directory(), ModeOfCopy()));
    REPOTXN_RETURN_IF_ERROR(fs_->SyncAll());
    REPOTXN_RETURN_IF_ERROR(CheckTargetIsFree());
    if (const absl::Status renamed = fs_->Rename(unpacked_.directory(), target_); !renamed.ok()) {
      return absl::Status(
          renamed.code(),
          absl::StrCat(renamed.message(), "; if the directory is a mount point, export below it"));
    }
    return fs_->SyncDirectory(StorePath());
  }

  bool is_empty() const override {
    return std::none_of(unpacked_.refs().begin(), unpacked_.refs().end(),
                        [](const refs::NamedRef& ref) { return ref.value.is_object(); });
  }

 private:
  // A directory that the caller has made decides what the group may do.
  uint32_t ModeOfCopy() const {
    const auto made = fs_->Stat(target_);
    if (!made.ok()) return storage::kPrivateDirectoryMode;
    return (made->mode | 0700) & ~storage::kAccessOfOthers;
  }

  absl::Status CheckTargetIsFree() const {
    const auto listed = fs_->List(target_);
    if (listed.ok() ? listed->empty() : absl::IsNotFound(listed.status())) return absl::OkStatus();
    if (absl::IsPermissionDenied(listed.status())) return listed.status();
    return absl::AlreadyExistsError(
        absl::StrCat(target_.text(), " already exists: expected a new or empty directory"));
  }

  const std::unique_ptr<storage::FileSystem> fs_;
  const StorePath target_;
  const StorePath scratch_;
  const ExportOptions options_;
  std::unique_ptr<storage::FileLock> lock_;
  UnpackedRepository unpacked_;
  StreamUnpacker unpacker_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<RepositoryExport>> OpenExport(Store& store,
                                                             const RepositoryPath& path,
                                                             const ExportOptions& options) {
  // The source of an export may be deleted next, so it is not answered without etcd.
  if (!options.allows_stale_reads)
    REPOTXN_RETURN_IF_ERROR(
        CatchUpWithCluster(store, absl::InfiniteFuture(), options.cancellation));
  REPOTXN_ASSIGN_OR_RETURN(auto snapshot, store.ReadSnapshot(path, kLocalRead));
  REPOTXN_ASSIGN_OR_RETURN(auto fs, storage::OpenPosixFileSystem(snapshot->absolute_path()));
  auto exported = std::make_unique<SnapshotExport>(std::move(snapshot), std::move(fs),
                                                   store.lock_descriptor(), options);
  REPOTXN_RETURN_IF_ERROR(exported->Scan());
  // The snapshot stays valid if the repository has been moved or deleted since.
  exported->set_search(ExportSearch::Plan(store, path).value_or(std::nullopt));
  return std::unique_ptr<RepositoryExport>(std::move(exported));
}

absl::StatusOr<std::unique_ptr<RepositoryExport>> OpenStoredExport(Store& store,
                                                                   const RepositoryPath& path,
                                                                   const ExportOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(auto exported, OpenExport(store, path, options));
  REPOTXN_ASSIGN_OR_RETURN(const auto transaction, store.Begin(LocalReading()));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, transaction->OpenRepository(path));
  REPOTXN_ASSIGN_OR_RETURN(auto staging,
                           store.StageObjects(store.NewTransactionId(), path, ObjectFormat::kSha1));
  REPOTXN_RETURN_IF_ERROR(staging->MakeDirectory());
  static_cast<SnapshotExport&>(*exported).PackIn(std::move(staging), id);
  return exported;
}

absl::StatusOr<std::unique_ptr<ExportDirectory>> ExportDirectory::Create(
    const std::string& directory, const ExportOptions& options) {
  std::string resolved = storage::ResolvedPath(directory);
  while (resolved.ends_with('/')) resolved.pop_back();
  if (!resolved.starts_with('/')) {
    return absl::InvalidArgumentError(
        "invalid directory for an export: expected an absolute path other than /");
  }
  const size_t slash = resolved.rfind('/');
  const std::string parent = resolved.substr(0, std::max<size_t>(slash, 1));
  REPOTXN_ASSIGN_OR_RETURN(StorePath target, StorePath::Parse(resolved.substr(slash + 1)));
  REPOTXN_ASSIGN_OR_RETURN(StorePath scratch,
                           StorePath::Parse(absl::StrCat(".", target.text(), ".exporting")));
  REPOTXN_RETURN_IF_ERROR(storage::MakePrivateHostDirectories(parent));
  REPOTXN_ASSIGN_OR_RETURN(auto fs, storage::OpenPosixShare(parent));
  auto staged = std::make_unique<StagedExportDirectory>(std::move(fs), std::move(target),
                                                        std::move(scratch), options);
  REPOTXN_RETURN_IF_ERROR(staged->Prepare());
  return std::unique_ptr<ExportDirectory>(std::move(staged));
}

absl::StatusOr<wal::Lsn> ExportRepository(Store& store, const RepositoryPath& path,
                                          const std::string& directory,
                                          const ExportOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(const auto exported, OpenExport(store, path, options));
  REPOTXN_ASSIGN_OR_RETURN(const auto target, ExportDirectory::Create(directory, options));
  const ByteSource source = exported->source();
  std::string buffer(kStreamChunkBytes, '\0');
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const size_t got, source(absl::MakeSpan(buffer)));
    if (got == 0) break;
    REPOTXN_RETURN_IF_ERROR(target->Write(absl::string_view(buffer).substr(0, got)));
  }
  REPOTXN_RETURN_IF_ERROR(target->Finish());
  return exported->lsn();
}

}  // namespace repotxn::txn
