// A backup directory in a bucket. Each file is uploaded under its final name as it is written.
#include <algorithm>
#include <cstdint>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "services/backup_directory/bucket_lease.h"
#include "services/backup_directory/directory.h"
#include "services/backup_directory/directory_session.h"
#include "storage/base/check.h"
#include "storage/base/sync.h"
#include "storage/bucket/bucket_file.h"
#include "storage/status_macros.h"

namespace repotxn::txn::backup {
namespace {

// An archiver holds no lease, so only its age shows that an upload was abandoned.
constexpr absl::Duration kAbandonedUploadAge = absl::Hours(24);

std::string FolderPrefix(const storage::StorePath& folder) {
  return folder.IsRoot() ? "" : folder.text() + "/";
}

class BucketDirectory final : public Directory {
 public:
  BucketDirectory(std::shared_ptr<storage::Bucket> bucket, storage::CancellationToken cancel)
      : bucket_(std::move(bucket)), cancel_(std::move(cancel)) {}

  absl::StatusOr<std::unique_ptr<DirectorySession>> Begin(
      DirectorySession::Purpose purpose) override {
    using enum DirectorySession::Purpose;
    REPOTXN_RETURN_IF_ERROR(outage());
    {
      // What was listed before the lease may have been pruned since.
      const storage::MutexLock lock(&mutex_);
      sizes_.clear();
    }
    if (purpose == kArchive) return std::make_unique<Session>(this, nullptr);
    auto lease = BucketLease::Take(bucket_.get(), purpose, cancel_);
    if (lease.ok()) return std::make_unique<Session>(this, *std::move(lease));
    // A reader checks all that it reads, so the lease only spares it a failure.
    const bool cannot_write =
        absl::IsPermissionDenied(lease.status()) || absl::IsResourceExhausted(lease.status());
    if (purpose == kRead && cannot_write) return std::make_unique<Session>(this, nullptr);
    return lease.status();
  }

  absl::StatusOr<std::vector<std::string>> List(const storage::StorePath& folder,
                                                absl::string_view prefix) override {
    std::vector<std::string> names;
    const auto add = [&](const storage::StorePath& path, int64_t size) {
      if (path.Parent() != folder) return absl::OkStatus();
      names.emplace_back(path.Name());
      Remember(path, size);
      return absl::OkStatus();
    };
    REPOTXN_RETURN_IF_ERROR(Scan(absl::StrCat(FolderPrefix(folder), prefix), add));
    std::sort(names.begin(), names.end());
    return names;
  }

  absl::Status Walk(const storage::StorePath& folder, Visitor visit) override {
    return Scan(FolderPrefix(folder), [&](const storage::StorePath& path, int64_t size) {
      // The root may also hold every pack of the store.
      if (!folder.IsRoot()) Remember(path, size);
      return visit(path);
    });
  }

  absl::StatusOr<int64_t> SizeOf(const storage::StorePath& path) override {
    {
      const storage::MutexLock lock(&mutex_);
      REPOTXN_RETURN_IF_ERROR(outage_);
      if (const auto known = sizes_.find(path); known != sizes_.end()) return known->second;
    }
    const auto object = storage::StatObject(*bucket_, path.text(), cancel_);
    REPOTXN_RETURN_IF_ERROR(NoteRead(object.status()));
    return object->size;
  }

  absl::StatusOr<std::unique_ptr<storage::ReadableFile>> OpenForRead(
      const storage::StorePath& path) override {
    REPOTXN_ASSIGN_OR_RETURN(const int64_t size, SizeOf(path));
    return std::make_unique<File>(this,
                                  storage::OpenBucketFile(bucket_, path.text(), size, cancel_));
  }

  absl::Status Mark(const storage::StorePath& path) override {
    REPOTXN_RETURN_IF_ERROR(outage());
    return storage::PutBytes(*bucket_, path.text(), "", cancel_);
  }

  absl::Status Remove(const storage::StorePath& path) override {
    {
      const storage::MutexLock lock(&mutex_);
      REPOTXN_RETURN_IF_ERROR(outage_);
      sizes_.erase(path);
    }
    return bucket_->Delete(path.text(), cancel_);
  }

  bool is_bucket() const override { return true; }

  absl::Status outage() const override {
    const storage::MutexLock lock(&mutex_);
    return outage_;
  }

 private:
  class File final : public storage::ReadableFile {
   public:
    File(BucketDirectory* directory, std::unique_ptr<storage::ReadableFile> object)
        : directory_(directory), object_(std::move(object)) {}

    absl::StatusOr<size_t> ReadAt(int64_t offset, absl::Span<char> out) const override {
      REPOTXN_RETURN_IF_ERROR(directory_->outage());
      absl::StatusOr<size_t> read = object_->ReadAt(offset, out);
      REPOTXN_RETURN_IF_ERROR(directory_->NoteRead(read.status()));
      return read;
    }
    absl::StatusOr<int64_t> Size() const override { return object_->Size(); }
    absl::StatusOr<storage::NameStamp> Names() const override { return object_->Names(); }

   private:
    BucketDirectory* const directory_;
    const std::unique_ptr<storage::ReadableFile> object_;
  };

  class Session final : public DirectorySession {
   public:
    Session(BucketDirectory* directory, std::unique_ptr<BucketLease> lease)
        : directory_(directory), lease_(std::move(lease)) {}

    absl::StatusOr<std::unique_ptr<FileOutput>> Create(const storage::StorePath& path) override {
      REPOTXN_RETURN_IF_ERROR(directory_->outage());
      return directory_->bucket_->Put(path.text(), directory_->cancel_);
    }

    // A finished upload is durable already.
    absl::Status Publish() override { return absl::OkStatus(); }

    absl::Status Confirm() override {
      REPOTXN_RETURN_IF_ERROR(directory_->outage());
      return lease_ == nullptr ? absl::OkStatus() : lease_->Confirm();
    }

    absl::StatusOr<std::vector<storage::StorePath>> ListLeftovers() override {
      REPOTXN_DCHECK(lease_ != nullptr);
      REPOTXN_ASSIGN_OR_RETURN(auto leftovers, lease_->ListLeftovers());
      // Temporary files come only with a directory that was copied from a disk.
      REPOTXN_ASSIGN_OR_RETURN(const auto names, directory_->List(TemporaryDirectory(), ""));
      for (const std::string& name : names) {
        if (!ParseSessionName(name.substr(0, name.find('.')))) continue;
        leftovers.push_back(TemporaryDirectory() / name);
      }
      return leftovers;
    }

    absl::Status DropUnfinished() override {
      REPOTXN_DCHECK(lease_ != nullptr);
      for (const auto& folder : {DataDirectory(), BackupsDirectory(), ArchiveDirectory()}) {
        REPOTXN_RETURN_IF_ERROR(directory_->bucket_->DeleteAbandonedUploads(
            FolderPrefix(folder), lease_->taken_at() - kAbandonedUploadAge, directory_->cancel_));
      }
      return absl::OkStatus();
    }

   private:
    BucketDirectory* const directory_;
    const std::unique_ptr<BucketLease> lease_;  // Null for an archiver or a read-only reader.
  };

  absl::Status Scan(const std::string& prefix,
                    absl::FunctionRef<absl::Status(const storage::StorePath&, int64_t)> visit) {
    REPOTXN_RETURN_IF_ERROR(outage());
    const auto visit_object = [&visit](const storage::BucketObject& object) {
      const auto path = storage::StorePath::Parse(object.name);
      return path.ok() ? visit(*path, object.size) : absl::OkStatus();
    };
    return NoteRead(bucket_->List(prefix, visit_object, cancel_));
  }

  void Remember(const storage::StorePath& path, int64_t size) {
    const storage::MutexLock lock(&mutex_);
    sizes_[path] = size;
  }

  // Only the bucket's answer that an object is missing or short says something about the object.
  absl::Status NoteRead(const absl::Status& status) {
    if (status.ok() || absl::IsNotFound(status)) return status;
    if (absl::IsOutOfRange(status)) return absl::DataLossError("file is truncated");
    const storage::MutexLock lock(&mutex_);
    outage_.Update(status);
    return status;
  }

  const std::shared_ptr<storage::Bucket> bucket_;
  const storage::CancellationToken cancel_;
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  absl::Status outage_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_map<storage::StorePath, int64_t> sizes_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace

std::unique_ptr<Directory> DirectoryInBucket(std::shared_ptr<storage::Bucket> bucket,
                                             storage::CancellationToken cancel) {
  return std::make_unique<BucketDirectory>(std::move(bucket), std::move(cancel));
}

}  // namespace repotxn::txn::backup
