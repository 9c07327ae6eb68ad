#include "txn/state/store_root.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/fs/private_modes.h"
#include "storage/os/lock_holders.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/format/store_file.h"
#include "txn/packs/pack_keeper.h"
#include "txn/state/open_checks.h"
#include "txn/state/stored_level.h"
#include "wal/format/era.h"

namespace repotxn::txn {
namespace {

constexpr absl::Duration kLockPoll = absl::Milliseconds(20);

std::vector<storage::StorePath> TopDirectories() {
  return {layout::Repositories(),  layout::Repositories() / "@id",
          layout::Log(),           layout::Payload(),
          layout::Staging(),       layout::Snapshots(),
          layout::PendingDelete(), layout::LostFound(),
          layout::Metadata()};
}

// The root may be a volume that is open to every account, and that only its owner could close.
absl::Status MakeTopDirectory(storage::FileSystem& fs, const storage::StorePath& directory) {
  if (!directory.Parent().IsRoot()) return storage::MakeDirectories(fs, directory);
  return storage::MakeDirectories(fs, directory, storage::kPrivateDirectoryMode);
}

}  // namespace

StoreRoot::StoreRoot(const Environment& environment, std::shared_ptr<storage::FileSystem> owned,
                     const StoreOptions& options)
    : owned_file_system_(std::move(owned)),
      keeper_(std::make_unique<PackKeeper>(environment.file_system, &space_, &leftovers_,
                                           options.overlay_bytes_high / 4,
                                           options.reserve_bytes > 0)),
      evictable_(keeper_->file_system(),
                 !options.bucket.url.empty() || options.bucket.bucket != nullptr ||
                     options.bucket.cache_bytes > 0,
                 &leftovers_),
      fs_(&evictable_),
      clock_(environment.clock),
      random_(environment.random),
      options_(options),
      writes_as_first_release_(environment.writes_as_first_release),
      space_(fs_, clock_, options.reserve_bytes) {}

StoreRoot::~StoreRoot() = default;

absl::Status StoreRoot::LockRoot() {
  storage::Mutex mutex(storage::MutexRank::kLeaf);
  storage::CondVar never;
  const absl::Duration until = clock_->Monotonic() + options_.lock_wait;
  while (true) {
    auto lock = fs_->Lock(layout::LockFile(), absl::StrCat(storage::CurrentProcessId(), "\n"));
    if (lock.ok()) {
      lock_ = *std::move(lock);
      lock_descriptor_.store(lock_->descriptor());
      return absl::OkStatus();
    }
    if (!absl::IsUnavailable(lock.status()) || clock_->Monotonic() >= until) {
      return lock.status();
    }
    // A process that ends, or its last Git child, gives no signal: look again.
    const storage::MutexLock wait(&mutex);
    never.WaitFor(&mutex, kLockPoll);
  }
}

void StoreRoot::ReleaseLock() {
  const storage::MutexLock lock(&level_mutex_);
  lock_descriptor_.store(-1);
  lock_.reset();
}

absl::Status StoreRoot::CreateRoot(const Replication* replication) {
  // Only an empty root, or what a creation that died left: empty directories of ours.
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs_->List(storage::StorePath()));
  for (const storage::DirectoryEntry& entry : entries) {
    const auto ours = TopDirectories();
    const bool is_ours = std::any_of(ours.begin(), ours.end(), [&](const storage::StorePath& path) {
      return path.text() == entry.name;
    });
    const bool is_known = entry.name == layout::LockFile().text() ||
                          entry.name == layout::NodeFile().text() ||
                          entry.name == layout::EtcdPrefixFile().text();
    if (!is_ours && !is_known && entry.name != "lost+found") {
      return absl::FailedPreconditionError("directory is neither empty nor a store");
    }
  }
  for (const storage::StorePath& directory : TopDirectories()) {
    REPOTXN_RETURN_IF_ERROR(MakeTopDirectory(*fs_, directory));
  }
  // Replicas are one store.
  store_id_ = replication != nullptr ? replication->store : storage::NewId<StoreId>(*random_);
  incarnation_ = replication != nullptr ? replication->store : storage::NewId<StoreId>(*random_);
  // A new node may be about to join a cluster of any level, so only the members can raise it.
  const wal::FormatLevel level = is_replica_ ? wal::kBaseFormatLevel : optional_level();
  const storage::StorePath temporary = layout::Staging() / "STORE";
  REPOTXN_RETURN_IF_ERROR(
      storage::WriteFileSynced(*fs_, temporary, StoreFileContent(store_id_, incarnation_, level)));
  REPOTXN_RETURN_IF_ERROR(fs_->SyncDirectory(layout::Repositories()));
  REPOTXN_RETURN_IF_ERROR(fs_->SyncDirectory(storage::StorePath()));
  REPOTXN_RETURN_IF_ERROR(fs_->Rename(temporary, layout::StoreFile()));
  return fs_->SyncDirectory(storage::StorePath());
}

absl::Status StoreRoot::WipeTemporary() {
  // Renamed first, so that a child that outlived its daemon loses the names it knows before
  // anything is removed.
  for (const storage::StorePath& directory : {layout::Staging(), layout::Snapshots()}) {
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs_->List(directory));
    int number = 0;
    for (const storage::DirectoryEntry& entry : entries) {
      const storage::StorePath path = directory / entry.name;
      storage::StorePath wiped = path;
      if (!absl::StartsWith(entry.name, "wiped-")) {
        do {
          wiped = directory / absl::StrCat("wiped-", number++);
        } while (fs_->Stat(wiped).ok());
        REPOTXN_RETURN_IF_ERROR(fs_->Rename(path, wiped));
      }
      REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, wiped));
    }
  }
  return absl::OkStatus();
}

absl::Status StoreRoot::CheckNotClosed() const {
  return is_closed_.load() ? absl::UnavailableError("store is closed") : absl::OkStatus();
}

absl::StatusOr<bool> StoreRoot::Open(const Replication* replication) {
  is_replica_ = replication != nullptr;
  REPOTXN_ASSIGN_OR_RETURN(const bool wants_copy, storage::Exists(*fs_, layout::CopyMarker()));
  if (wants_copy)
    return absl::FailedPreconditionError("this node must first copy the store from another node");
  REPOTXN_ASSIGN_OR_RETURN(bool is_store, storage::Exists(*fs_, layout::StoreFile()));
  REPOTXN_ASSIGN_OR_RETURN(bool has_data, HasStoreData(*fs_));
  if (!is_store && has_data)
    return absl::DataLossError("STORE is missing: restore it from its copy meta/STORE");
  if (!is_store && !options_.create_if_missing) {
    return absl::NotFoundError("directory does not contain a store");
  }
  REPOTXN_RETURN_IF_ERROR(LockRoot());
  if (!has_data) {
    // The previous holder of the lock may have created the store.
    REPOTXN_ASSIGN_OR_RETURN(is_store, storage::Exists(*fs_, layout::StoreFile()));
    if (is_store) {
      REPOTXN_ASSIGN_OR_RETURN(has_data, HasStoreData(*fs_));
    }
  }
  if (!is_store) REPOTXN_RETURN_IF_ERROR(CreateRoot(replication));
  REPOTXN_ASSIGN_OR_RETURN(const std::string content,
                           storage::ReadFile(*fs_, layout::StoreFile(), 4096));
  REPOTXN_ASSIGN_OR_RETURN(const auto ids, ParseStoreFile(content));
  if (has_data) REPOTXN_RETURN_IF_ERROR(CheckStoreFileCopy(*fs_, content));
  store_id_ = ids.first;
  incarnation_ = ids.second;
  if (replication != nullptr && store_id_ != replication->store) {
    return absl::FailedPreconditionError(
        "the store id in this directory does not match the cluster's; to form a cluster from this "
        "store, set \"store\" in every node's cluster file to the id line of its file STORE");
  }
  // Of a store that one node had before: all nodes tell the same.
  if (is_replica_) incarnation_ = store_id_;
  return has_data;
}

StoreId StoreRoot::IncarnationOfEntry(uint64_t epoch) const {
  if (!is_replica_) return incarnation();
  return wal::IncarnationOfEra(store_id_, std::min(wal::EraOfEpoch(epoch), era()));
}

void StoreRoot::EnterEra(uint32_t era) {
  const storage::MutexLock lock(&era_mutex_);
  if (era <= era_.load()) return;
  newest_incarnation_.store(
      &later_incarnations_.emplace_back(wal::IncarnationOfEra(store_id_, era)));
  era_.store(era);
}

absl::Status StoreRoot::BeginIncarnation() {
  REPOTXN_DCHECK(!is_replica_ && era() == 0 && is_closed());
  incarnation_ = storage::NewId<StoreId>(*random_);
  // A crash must not leave two files that differ. A missing copy is written at the next opening.
  REPOTXN_ASSIGN_OR_RETURN(const bool has_copy, storage::Exists(*fs_, StoreFileCopy()));
  if (has_copy) REPOTXN_RETURN_IF_ERROR(fs_->Remove(StoreFileCopy()));
  REPOTXN_RETURN_IF_ERROR(fs_->SyncDirectory(layout::Metadata()));
  const std::string content = StoreFileContent(store_id_, incarnation_, format_level());
  const storage::StorePath temporary = layout::Staging() / "STORE";
  REPOTXN_RETURN_IF_ERROR(storage::WriteFileSynced(*fs_, temporary, content));
  REPOTXN_RETURN_IF_ERROR(fs_->Rename(temporary, layout::StoreFile()));
  REPOTXN_RETURN_IF_ERROR(fs_->SyncDirectory(storage::StorePath()));
  return has_copy ? WriteStoreFileCopy(*fs_, content) : absl::OkStatus();
}

absl::Status StoreRoot::PrepareDirectories(absl::FunctionRef<absl::Status()> restore_empty) {
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs_->List(storage::StorePath()));
  const auto has = [&entries](const storage::StorePath& directory) {
    return std::any_of(entries.begin(), entries.end(),
                       [&](const auto& entry) { return entry.name == directory.text(); });
  };
  // These are normally empty, so a copy that has dropped them has dropped others too.
  if (!has(layout::Staging()) || !has(layout::PendingDelete())) {
    REPOTXN_RETURN_IF_ERROR(restore_empty());
  }
  for (const storage::StorePath& directory : TopDirectories()) {
    if (!has(directory)) REPOTXN_RETURN_IF_ERROR(MakeTopDirectory(*fs_, directory));
  }
  return WipeTemporary();
}

wal::FormatLevel StoreRoot::optional_level() const {
  if (writes_as_first_release_) return wal::kBaseFormatLevel;
  if (options_.take_compact_format) return wal::kCompactFormatLevel;
  return is_replica_ ? wal::kJournalFormatLevel : wal::kBaseFormatLevel;
}

absl::Status StoreRoot::RaiseFormatLevel(wal::FormatLevel level) {
  // An attachment has exactly this level. A cluster passes it without a bucket, for its journal.
  if (level == wal::kBucketFormatLevel) evictable_.Enable();
  if (level <= format_level()) return absl::OkStatus();
  const storage::MutexLock lock(&level_mutex_);
  if (level <= format_level()) return absl::OkStatus();
  if (lock_ == nullptr) return absl::UnavailableError("store is closed");
  const absl::Status raised = RaiseStoredLevel(*fs_, level, /*rewrite=*/has_raise_failed_);
  has_raise_failed_ = !raised.ok();
  REPOTXN_RETURN_IF_ERROR(raised);
  format_level_.store(level);
  return absl::OkStatus();
}

absl::Status StoreRoot::RemoveCleanMarker() {
  const absl::Status removed = fs_->Remove(layout::CleanMarker());
  if (absl::IsNotFound(removed)) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(removed);
  return fs_->SyncDirectory(storage::StorePath());
}

absl::Status StoreRoot::WriteCleanMarker(const wal::LogPosition& position) {
  REPOTXN_RETURN_IF_ERROR(
      storage::WriteFileSynced(*fs_, layout::CleanMarker(), CleanMarkerContent(position)));
  return fs_->SyncDirectory(storage::StorePath());
}

absl::Status StoreRoot::Close(absl::FunctionRef<absl::StatusOr<wal::LogPosition>()> shut_down) {
  {
    const storage::MutexLock lock(&close_mutex_);
    while (is_closing_) close_ended_.Wait(&close_mutex_);
    if (is_closed_.exchange(true)) return close_status_;
    is_closing_ = true;
  }
  const absl::StatusOr<wal::LogPosition> position = shut_down();
  absl::Status status = position.ok() ? WriteCleanMarker(*position) : position.status();
  // After a failure files may still be open, so LOCK is held until destruction.
  if (status.ok()) ReleaseLock();
  const storage::MutexLock lock(&close_mutex_);
  close_status_ = status;
  is_closing_ = false;
  close_ended_.SignalAll();
  return status;
}

}  // namespace repotxn::txn
