#include "storage/bucket/directory_bucket.h"

#include <algorithm>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "storage/bucket/bucket_rules.h"
#include "storage/fs/private_modes.h"
#include "storage/fs/tree_walk.h"
#include "storage/posix_file_system.h"
#include "storage/random.h"
#include "storage/status_macros.h"

namespace repotxn::storage {
namespace {

constexpr int64_t kObjectReadBytes = 256 << 10;
constexpr int kUploadCreationsMax = 100;

// An upload is written to NAME~MICROSECONDS~RANDOM, which is not an object name. It stands beside
// its target, so nobody removes that directory meanwhile.
StorePath NewUploadPath(absl::string_view name) {
  return StorePath::Literal(absl::StrCat(name, "~", absl::ToUnixMicros(Clock::System()->Now()), "~",
                                         absl::Hex(NextUint64(*SystemRandom()))));
}

std::optional<absl::Time> UploadBeginning(const StorePath& path) {
  const std::vector<absl::string_view> parts = absl::StrSplit(path.Name(), '~');
  int64_t microseconds = 0;
  if (parts.size() != 3 || parts[2].empty() || !absl::SimpleAtoi(parts[1], &microseconds)) {
    return std::nullopt;
  }
  return absl::FromUnixMicros(microseconds);
}

// kNotFound and kFailedPrecondition mean something else for a bucket than for a file.
absl::Status AsBucketError(absl::string_view url, const absl::Status& status) {
  if (status.ok()) return status;
  const bool keeps_code = absl::IsPermissionDenied(status) || absl::IsResourceExhausted(status) ||
                          absl::IsCancelled(status);
  return {keeps_code ? status.code() : absl::StatusCode::kUnavailable,
          absl::StrCat(url, ": ", status.message())};
}

absl::StatusOr<std::optional<FileInfo>> StatObjectFile(FileSystem& fs, const StorePath& path) {
  const absl::StatusOr<FileInfo> info = fs.Stat(path);
  if (info.ok() && info->kind == FileKind::kRegular) return *info;
  if (info.ok() || absl::IsNotFound(info.status()) || absl::IsFailedPrecondition(info.status())) {
    return std::nullopt;
  }
  return info.status();
}

// Removes the file and the directories that this empties, durably.
absl::Status RemoveObjectFile(FileSystem& fs, const StorePath& path) {
  if (const absl::Status removed = fs.Remove(path); !absl::IsNotFound(removed)) {
    REPOTXN_RETURN_IF_ERROR(removed);
  }
  for (StorePath directory = path.Parent(); !directory.IsRoot(); directory = directory.Parent()) {
    if (absl::Status synced = fs.SyncDirectory(directory); !absl::IsNotFound(synced)) {
      if (!synced.ok() || !fs.RemoveDirectory(directory).ok()) return synced;
    }
  }
  return fs.SyncDirectory(StorePath());
}

class DirectoryUpload final : public BucketUpload {
 public:
  DirectoryUpload(std::shared_ptr<FileSystem> fs, std::string url, absl::string_view name,
                  CancellationToken cancel)
      : fs_(std::move(fs)),
        url_(std::move(url)),
        target_(StorePath::Literal(name)),
        temporary_(NewUploadPath(name)),
        cancel_(std::move(cancel)) {}

  ~DirectoryUpload() override {
    file_.reset();
    if (!is_renamed_) {
      IgnoreBecause(RemoveObjectFile(*fs_, temporary_), "DeleteAbandonedUploads() tries again");
    }
  }

  absl::Status Begin() {
    // Another user may remove an empty directory between its creation and that of the file.
    absl::Status created = Create();
    for (int i = 1; i < kUploadCreationsMax && absl::IsNotFound(created); ++i) created = Create();
    return AsBucketError(url_, created);
  }

  absl::Status Append(absl::string_view bytes) override {
    status_.Update(CheckNotCancelled(cancel_));
    if (status_.ok()) status_ = AsBucketError(url_, file_->Append(bytes));
    return status_;
  }

  absl::Status Finish() override {
    status_.Update(CheckNotCancelled(cancel_));
    if (status_.ok()) status_ = AsBucketError(url_, Publish());
    return status_.ok() ? std::exchange(status_, UploadEndedError()) : status_;
  }

 private:
  absl::Status Create() {
    REPOTXN_RETURN_IF_ERROR(MakeDirectories(*fs_, temporary_.Parent(), kPrivateDirectoryMode));
    REPOTXN_ASSIGN_OR_RETURN(file_,
                             fs_->OpenForWrite(temporary_, OpenMode::kCreateNew, kPrivateFileMode));
    return absl::OkStatus();
  }

  absl::Status Publish() {
    REPOTXN_RETURN_IF_ERROR(file_->Sync());
    REPOTXN_RETURN_IF_ERROR(file_->Close());
    // Whoever created an ancestor may not have synced it yet.
    for (StorePath at = target_.Parent(); !at.IsRoot(); at = at.Parent()) {
      REPOTXN_RETURN_IF_ERROR(fs_->SyncDirectory(at.Parent()));
    }
    REPOTXN_RETURN_IF_ERROR(fs_->Rename(temporary_, target_));
    is_renamed_ = true;
    return fs_->SyncDirectory(target_.Parent());
  }

  const std::shared_ptr<FileSystem> fs_;
  const std::string url_;
  const StorePath target_;
  const StorePath temporary_;
  const CancellationToken cancel_;
  std::unique_ptr<WritableFile> file_;
  absl::Status status_;  // The first error stays, so that a partial object is never published.
  bool is_renamed_ = false;
};

class DirectoryBucket final : public Bucket {
 public:
  using RootOpener = std::function<absl::StatusOr<std::shared_ptr<FileSystem>>()>;

  DirectoryBucket(std::string url, RootOpener open_root)
      : url_(std::move(url)), open_root_(std::move(open_root)) {}

  std::string url() const override { return url_; }

  absl::StatusOr<std::unique_ptr<BucketUpload>> Put(absl::string_view name,
                                                    const CancellationToken& cancel) override {
    REPOTXN_RETURN_IF_ERROR(CheckObjectName(name));
    REPOTXN_ASSIGN_OR_RETURN(auto fs, OpenRoot(cancel));
    auto upload = std::make_unique<DirectoryUpload>(std::move(fs), url_, name, cancel);
    REPOTXN_RETURN_IF_ERROR(upload->Begin());
    return upload;
  }

  absl::Status Get(absl::string_view name, int64_t offset, int64_t size, Sink sink,
                   const CancellationToken& cancel) override {
    REPOTXN_RETURN_IF_ERROR(CheckObjectRange(name, offset, size));
    REPOTXN_ASSIGN_OR_RETURN(const auto fs, OpenRoot(cancel));
    const StorePath path = StorePath::Literal(name);
    const auto info = StatObjectFile(*fs, path);
    if (!info.ok()) return AsBucketError(url_, info.status());
    if (!info->has_value()) return NoSuchObjectError(url_, name);
    const int64_t end = offset + size;
    if ((*info)->size < end) return ObjectTooShortError(url_, name, end);
    const auto file = fs->OpenForRead(path);
    if (absl::IsNotFound(file.status())) return NoSuchObjectError(url_, name);
    if (!file.ok()) return AsBucketError(url_, file.status());

    for (std::string buffer; offset < end; offset += std::ssize(buffer)) {
      REPOTXN_RETURN_IF_ERROR(CheckNotCancelled(cancel));
      buffer.resize(static_cast<size_t>(std::min(end - offset, kObjectReadBytes)));
      const absl::StatusOr<size_t> read = (*file)->ReadAt(offset, absl::MakeSpan(buffer));
      if (!read.ok()) return AsBucketError(url_, read.status());
      if (*read < buffer.size()) return ObjectTooShortError(url_, name, end);
      REPOTXN_RETURN_IF_ERROR(sink(buffer));
    }
    return absl::OkStatus();
  }

  absl::Status List(absl::string_view prefix, Visitor visit,
                    const CancellationToken& cancel) override {
    return VisitFiles(prefix, cancel, [&](FileSystem& fs, const StorePath& path) {
      if (!CheckObjectName(path.text()).ok()) return absl::OkStatus();
      const auto info = StatObjectFile(fs, path);
      if (!info.ok() || !info->has_value()) return AsBucketError(url_, info.status());
      return visit({path.text(), (*info)->size, (*info)->modified});
    });
  }

  absl::Status Delete(absl::string_view name, const CancellationToken& cancel) override {
    REPOTXN_RETURN_IF_ERROR(CheckObjectName(name));
    REPOTXN_ASSIGN_OR_RETURN(const auto fs, OpenRoot(cancel));
    const StorePath path = StorePath::Literal(name);
    const auto info = StatObjectFile(*fs, path);
    if (!info.ok() || !info->has_value()) return AsBucketError(url_, info.status());
    return AsBucketError(url_, RemoveObjectFile(*fs, path));
  }

  absl::Status DeleteAbandonedUploads(absl::string_view prefix, absl::Time before,
                                      const CancellationToken& cancel) override {
    return VisitFiles(prefix, cancel, [&](FileSystem& fs, const StorePath& path) {
      const std::optional<absl::Time> began = UploadBeginning(path);
      if (!began.has_value() || *began >= before) return absl::OkStatus();
      return AsBucketError(url_, RemoveObjectFile(fs, path));
    });
  }

 private:
  // Each call opens the root anew. A descriptor that was kept would show a removed directory as
  // empty, and would prevent unmounting its disk.
  absl::StatusOr<std::shared_ptr<FileSystem>> OpenRoot(const CancellationToken& cancel) const {
    REPOTXN_RETURN_IF_ERROR(CheckNotCancelled(cancel));
    auto fs = open_root_();
    if (fs.ok()) return fs;
    if (absl::IsNotFound(fs.status()) || absl::IsFailedPrecondition(fs.status())) {
      return absl::FailedPreconditionError(
          absl::StrCat(url_, ": no such directory; create it, or mount its disk"));
    }
    return AsBucketError(url_, fs.status());
  }

  absl::Status VisitFiles(absl::string_view prefix, const CancellationToken& cancel,
                          absl::FunctionRef<absl::Status(FileSystem&, const StorePath&)> visit) {
    REPOTXN_RETURN_IF_ERROR(CheckObjectPrefix(prefix));
    REPOTXN_ASSIGN_OR_RETURN(const auto fs, OpenRoot(cancel));
    const size_t slash = prefix.rfind('/');
    TreeWalk walk(*fs, StorePath::Literal(prefix.substr(0, slash == prefix.npos ? 0 : slash)),
                  {.vanished = Vanished::kMissingOrReplaced});
    while (walk.Next()) {
      REPOTXN_RETURN_IF_ERROR(CheckNotCancelled(cancel));
      const bool matches = absl::StartsWith(walk.path().text(), prefix);
      if (matches && walk.kind() == FileKind::kRegular) {
        REPOTXN_RETURN_IF_ERROR(visit(*fs, walk.path()));
      } else if (!matches || !CheckObjectName(walk.path().text()).ok()) {
        // This includes lost+found, which only root may read.
        walk.Prune();
      }
    }
    return AsBucketError(url_, walk.status());
  }

  const std::string url_;
  const RootOpener open_root_;
};

}  // namespace

std::shared_ptr<Bucket> NewDirectoryBucket(FileSystem* fs) {
  return std::make_shared<DirectoryBucket>(
      absl::StrCat("file://", fs->AbsolutePath(StorePath()).value_or("/")),
      [fs] { return std::shared_ptr<FileSystem>(fs, [](FileSystem*) {}); });
}

std::shared_ptr<Bucket> NewHostDirectoryBucket(const std::string& root) {
  return std::make_shared<DirectoryBucket>(absl::StrCat("file://", root),
                                           [root] { return OpenPosixShare(root); });
}

}  // namespace repotxn::storage
