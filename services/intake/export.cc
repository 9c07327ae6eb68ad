#include "services/export.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "objects/git_stream.h"
#include "services/intake/source_directory.h"
#include "services/intake/stream_format.h"
#include "services/intake/unpacked_repository.h"
#include "storage/log.h"
#include "storage/os/host_programs.h"
#include "storage/posix_file_system.h"
#include "storage/status_macros.h"
#include "txn/store.h"

namespace repotxn::txn {
namespace {

using storage::StorePath;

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
    if (packer_ != nullptr) return std::optional<StreamItem>();
    REPOTXN_ASSIGN_OR_RETURN(std::optional<StreamItem> file, files_.Next());
    if (file) return file;
    objects::GitCommand command;
    command.repository = snapshot_->absolute_path();
    command.arguments = {"pack-objects", "-q", "--all", "--delta-base-offset", "--stdout"};
    command.settings = snapshot_->GitSettings();
    command.settings.emplace_back("pack.windowMemory=256m");
    command.is_check = true;  // Replace refs must not hide the objects that they replace.
    command.lock_fd = lock_descriptor_;
    command.cancellation = options_.cancellation;
    REPOTXN_ASSIGN_OR_RETURN(packer_, objects::GitStream::Start(command, nullptr, absl::Hours(24)));
    return std::optional<StreamItem>(StreamItem{
        std::string(kUnindexedPack), 0644, [this](absl::Span<char> out) { return ReadPack(out); }});
  }

  absl::StatusOr<size_t> ReadPack(absl::Span<char> out) {
    REPOTXN_ASSIGN_OR_RETURN(const size_t got, packer_->Read(out));
    if (got > 0) return got;
    REPOTXN_ASSIGN_OR_RETURN(const objects::GitResult result, packer_->Finish());
    if (result.exit_code == 0) return size_t{0};
    if (result.exit_code > 128)
      return absl::UnavailableError("git pack-objects was killed by a signal");
    return absl::DataLossError(
        absl::StrCat("cannot pack the objects: ",
                     objects::SanitisedErrors(result.errors, objects::kErrorLinesMax,
                                              snapshot_->absolute_path())));
  }

  const std::shared_ptr<const SnapshotDirectory> snapshot_;
  const std::unique_ptr<storage::FileSystem> fs_;
  const int lock_descriptor_;
  const ExportOptions options_;
  SourceDirectory files_;
  std::unique_ptr<objects::GitStream> packer_;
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
        unpacker_(fs_.get(), unpacked_.directory()) {}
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
    const auto made = fs_->Stat(target_);
    return storage::MakeDirectories(*fs_, unpacked_.directory(),
                                    made.ok() ? made->mode | 0700 : 0755);
  }

  absl::Status Write(absl::string_view bytes) override { return unpacker_.Write(bytes); }

  absl::Status Finish() override {
    REPOTXN_RETURN_IF_ERROR(unpacker_.Finish());
    REPOTXN_RETURN_IF_ERROR(CheckHasOnlyUnindexedPack());
    storage::ReportProgress(options_.progress, {"verifying objects"});
    REPOTXN_RETURN_IF_ERROR(unpacked_.Load());
    REPOTXN_RETURN_IF_ERROR(unpacked_.CompleteObjects());
    REPOTXN_RETURN_IF_ERROR(unpacked_.CheckConnected());
    storage::ReportProgress(options_.progress, {"syncing"});
    // The permissions of a directory that the caller made may be what keeps the copy private.
    if (const auto made = fs_->Stat(target_); made.ok()) {
      REPOTXN_RETURN_IF_ERROR(fs_->SetPermissions(unpacked_.directory(), made->mode | 0700));
    }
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
  // Indexing hashes that pack. Any other object would be believed to be what its name says.
  absl::Status CheckHasOnlyUnindexedPack() const {
    const auto listed = fs_->List(unpacked_.directory() / "objects");
    if (!listed.ok()) return absl::IsNotFound(listed.status()) ? absl::OkStatus() : listed.status();
    for (const storage::DirectoryEntry& item : *listed) {
      const std::string path = absl::StrCat("objects/", item.name);
      if (path == kUnindexedPack) continue;
      return absl::InvalidArgumentError(
          absl::StrCat("the export has ", path, ": expected only ", kUnindexedPack));
    }
    return absl::OkStatus();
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
  REPOTXN_ASSIGN_OR_RETURN(auto snapshot, store.ReadSnapshot(path));
  REPOTXN_ASSIGN_OR_RETURN(auto fs, storage::OpenPosixFileSystem(snapshot->absolute_path()));
  auto exported = std::make_unique<SnapshotExport>(std::move(snapshot), std::move(fs),
                                                   store.lock_descriptor(), options);
  REPOTXN_RETURN_IF_ERROR(exported->Scan());
  return std::unique_ptr<RepositoryExport>(std::move(exported));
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
  REPOTXN_RETURN_IF_ERROR(storage::MakeRootDirectory(parent));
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
