#include "txn/apply/snapshot_maker.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/child/git_program.h"
#include "objects/format/git_path.h"
#include "objects/read/alternates.h"
#include "refs/ref_backend.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/apply/exclusive_snapshot.h"
#include "txn/apply/private_files.h"
#include "txn/apply/ref_storage_check.h"
#include "txn/format/layout.h"
#include "txn/disk/leftovers.h"

namespace repotxn::txn {
namespace {

// Snapshots of each kind, shared and exclusive, that are kept although nobody reads them just now.
constexpr size_t kKeptMax = 256;

absl::Status LinkTree(storage::FileSystem& fs, const storage::StorePath& from,
                      const storage::StorePath& to, int64_t* refs) {
  storage::TreeWalk walk(fs, from);
  while (walk.Next()) {
    if (IsLeftOutOfSnapshots(walk.relative())) {
      walk.Prune();
      continue;
    }
    const storage::StorePath& source = walk.path();
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath target, walk.PathBelow(to));
    if (walk.kind() == storage::FileKind::kDirectory) {
      const absl::Status made = fs.MakeDirectory(target);
      if (!made.ok() && !absl::IsAlreadyExists(made)) return made;
    } else if (walk.kind() == storage::FileKind::kRegular) {
      *refs += absl::StartsWith(walk.relative(), "refs/") ? 1 : 0;
      absl::Status linked = fs.Link(source, target);
      if (absl::IsAlreadyExists(linked)) {
        // A skeleton has a directory where a reftable repository has its stub refs/heads.
        REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(fs, target));
        linked = fs.Link(source, target);
      }
      if (absl::IsResourceExhausted(linked)) linked = CopyTree(fs, source, target);  // EMLINK
      REPOTXN_RETURN_IF_ERROR(linked);
    }
  }
  return walk.status();
}

}  // namespace

// Git appends to or truncates reflogs and its state, and a link shares the inode. Objects are borrowed.
bool IsLeftOutOfSnapshots(absl::string_view name) {
  const objects::PathArea area = objects::AreaOfPath(name);
  return area == objects::PathArea::kObjects || area == objects::PathArea::kReflogs ||
         area == objects::PathArea::kGitState || objects::HasLockSuffix(name);
}

class SnapshotMaker::Directory final : public SnapshotDirectory {
 public:
  Directory(SnapshotMaker* maker, storage::StorePath path, std::string absolute_path, const RepositoryState& repository,
            std::string absolute_objects)
      : maker_(maker),
        path_(std::move(path)),
        absolute_path_(std::move(absolute_path)),
        format_(repository.format()),
        objects_(repository.directory() / "objects"),
        absolute_objects_(std::move(absolute_objects)) {
    maker_->live_.fetch_add(1, std::memory_order_relaxed);
  }
  ~Directory() override {
    RemoveTemporary(*maker_->fs_, path_, maker_->materializer_->leftovers());
    maker_->live_.fetch_sub(1, std::memory_order_relaxed);
  }

  const std::string& absolute_path() const override { return absolute_path_; }
  const storage::StorePath& path() const override { return path_; }
  wal::Lsn lsn() const override { return lsn_; }
  ObjectFormat format() const override { return format_; }
  std::vector<std::string> GitSettings() const override { return maker_->derived_.SettingsFor(objects_, format_); }
  void set_lsn(wal::Lsn lsn) { lsn_ = lsn; }
  const std::string& absolute_objects() const { return absolute_objects_; }

 private:
  SnapshotMaker* const maker_;
  const storage::StorePath path_;
  const std::string absolute_path_;
  const ObjectFormat format_;
  const storage::StorePath objects_;  // of the live repository
  const std::string absolute_objects_;
  wal::Lsn lsn_;
};

const std::string& LiveObjectsOf(const SnapshotDirectory& snapshot) {
  return dynamic_cast<const SnapshotMaker::Directory&>(snapshot).absolute_objects();
}

SnapshotMaker::SnapshotMaker(storage::FileSystem* fs, Materializer* materializer,
                             const Publisher* publisher, uint64_t opening)
    : fs_(fs),
      materializer_(materializer),
      publisher_(publisher),
      opening_(opening),
      derived_(fs) {}

SnapshotMaker::~SnapshotMaker() = default;

absl::StatusOr<wal::Lsn> SnapshotMaker::LinkInto(RepositoryState* repository, const storage::StorePath& directory,
                                                 std::shared_ptr<const refs::RefImage>* image) {
  const storage::MutexLock latch(repository->latch());
  const wal::Lsn target = publisher_->committed_lsn();
  REPOTXN_RETURN_IF_ERROR(LinkAt(repository, target, directory));
  if (image != nullptr) *image = repository->disk_refs();
  return target;
}

absl::Status SnapshotMaker::LinkAt(RepositoryState* repository, wal::Lsn target,
                                   const storage::StorePath& directory) {
  const absl::Status materialized = materializer_->MaterializeRepository(repository, target);
  // If damage was the obstacle, this error names the way back.
  if (IsSettledAfter(materialized) || storage::HasVanished(materialized)) REPOTXN_RETURN_IF_ERROR(repository->CheckDirectory());
  REPOTXN_RETURN_IF_ERROR(materialized);
  REPOTXN_RETURN_IF_ERROR(RequireGitFor(repository->disk_refs()->backend().format()));
  // The disk equals `target` until the latch is released.
  int64_t refs = 0;
  REPOTXN_RETURN_IF_ERROR(LinkTree(*fs_, repository->directory(), directory, &refs));
  repository->NoteRefsLinked(refs);
  if (repository->HaveLinksCostARewrite()) {
    const storage::MutexLock lock(&costly_mutex_);
    costly_.insert(repository->id());
  }
  return absl::OkStatus();
}

absl::flat_hash_set<RepositoryId> SnapshotMaker::TakeCostly() {
  const storage::MutexLock lock(&costly_mutex_);
  return std::exchange(costly_, {});
}

storage::StorePath SnapshotMaker::NewPath() {
  return layout::Snapshots() /
         absl::StrCat(absl::Hex(opening_, absl::kZeroPad16), "-", count_.fetch_add(1));
}

absl::Status SnapshotMaker::MakeObjectsOnly(const RepositoryState& repository,
                                            const storage::StorePath& directory) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string live,
                           fs_->AbsolutePath(repository.directory() / "objects"));
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, directory / "objects/info"));
  return storage::WriteFile(*fs_, directory / "objects/info/alternates",
                            objects::AbsoluteAlternateLine(live));
}

absl::StatusOr<std::shared_ptr<const SnapshotDirectory>> SnapshotMaker::Make(
    RepositoryState* repository) {
  const storage::StorePath path = NewPath();
  REPOTXN_ASSIGN_OR_RETURN(const std::string absolute, fs_->AbsolutePath(path));
  REPOTXN_ASSIGN_OR_RETURN(const std::string objects, fs_->AbsolutePath(repository->directory() / "objects"));
  auto directory = std::make_shared<Directory>(this, path, absolute, *repository, objects);
  REPOTXN_RETURN_IF_ERROR(MakeObjectsOnly(*repository, path));
  REPOTXN_ASSIGN_OR_RETURN(const wal::Lsn lsn, LinkInto(repository, path));
  directory->set_lsn(lsn);
  made_.fetch_add(1, std::memory_order_relaxed);
  return std::shared_ptr<const SnapshotDirectory>(std::move(directory));
}

std::shared_ptr<const SnapshotDirectory> SnapshotMaker::FindOrBeginBuilding(RepositoryState* repository) {
  // Fixed before the wait, so that later commits cannot keep a reader waiting. In this order: changed_lsn() then covers
  // every entry up to `committed`.
  const wal::Lsn committed = publisher_->committed_lsn();
  const wal::Lsn needed = std::min(committed, repository->changed_lsn());
  const storage::MutexLock lock(&mutex_);
  while (true) {
    const auto it = newest_.find(repository->id());
    if (it != newest_.end() && needed <= it->second.directory->lsn() && it->second.invalidations == invalidations_.load()) {
      shared_.fetch_add(1, std::memory_order_relaxed);
      it->second.idle_rounds = 0;
      return it->second.directory;
    }
    if (building_.insert(repository->id()).second) return nullptr;
    built_.Wait(&mutex_);
  }
}

absl::StatusOr<std::shared_ptr<const SnapshotDirectory>> SnapshotMaker::Share(
    RepositoryState* repository) {
  if (auto found = FindOrBeginBuilding(repository)) return found;
  std::vector<std::shared_ptr<const SnapshotDirectory>> dropped;  // removed outside the mutex, after the waiters have woken
  const auto end_building = absl::MakeCleanup([this, repository] {
    const storage::MutexLock ending(&mutex_);
    building_.erase(repository->id());
    built_.SignalAll();
  });
  const uint64_t invalidations = invalidations_.load();
  REPOTXN_ASSIGN_OR_RETURN(auto made, Make(repository));
  const storage::MutexLock lock(&mutex_);
  if (invalidations != invalidations_.load()) return made;
  Shared& newest = newest_[repository->id()];
  if (newest.directory == nullptr || newest.directory->lsn() < made->lsn() || newest.invalidations != invalidations) {
    dropped.push_back(std::exchange(newest.directory, made));
    newest.idle_rounds = 0;
    newest.invalidations = invalidations;
  }
  if (newest_.size() > kKeptMax) {
    for (auto it = newest_.begin(); it != newest_.end() && newest_.size() > kKeptMax / 2;) {
      if (it->second.directory.use_count() == 1) {
        dropped.push_back(std::move(it->second.directory));
        newest_.erase(it++);
      } else {
        ++it;
      }
    }
  }
  return made;
}

std::unique_ptr<ExclusiveSnapshot> SnapshotMaker::TakeReleased(const storage::StorePath& objects) {
  const storage::MutexLock lock(&mutex_);
  const auto last = std::ranges::find_last_if(released_, [&](const auto& each) { return each->borrowed_.front() == objects; });
  if (last.empty()) return nullptr;
  std::unique_ptr<ExclusiveSnapshot> taken = std::move(last.front());
  released_.erase(last.begin());
  return taken;
}

absl::StatusOr<std::unique_ptr<ExclusiveSnapshot>> SnapshotMaker::Acquire(RepositoryState* repository, wal::Lsn at,
                                                                          std::vector<storage::StorePath> borrowed) {
  REPOTXN_DCHECK(!borrowed.empty() && borrowed.front() == repository->directory() / "objects");
  REPOTXN_RETURN_IF_ERROR(repository->CheckNotPurged());
  if (repository->changed_lsn() > at) return nullptr;
  // Ask this once the directory exists, because it may show entries after `at`.
  const auto shows_state = [&](const ExclusiveSnapshot& each) { return repository->changed_lsn() <= std::min(at, each.directory().lsn()); };
  const uint64_t invalidations = invalidations_.load();
  while (std::unique_ptr<ExclusiveSnapshot> kept = TakeReleased(borrowed.front())) {
    // Its files are links to the live ones. What an operator has done to those must not be blamed on the next command.
    if (shows_state(*kept) && kept->borrowed_ == borrowed && kept->invalidations_ == invalidations && kept->IsUntouched()) {
      shared_.fetch_add(1, std::memory_order_relaxed);
      return kept;
    }
  }
  REPOTXN_ASSIGN_OR_RETURN(auto directory, Make(repository));
  auto made = std::make_unique<ExclusiveSnapshot>(fs_, materializer_->leftovers(), std::move(directory), NewPath());
  if (!shows_state(*made)) return nullptr;
  made->invalidations_ = invalidations;
  REPOTXN_RETURN_IF_ERROR(made->Finish(std::move(borrowed)));
  return made;
}

void SnapshotMaker::Release(std::unique_ptr<ExclusiveSnapshot> snapshot) {
  snapshot->is_reused_ = true;
  snapshot->idle_rounds_ = 0;
  std::unique_ptr<ExclusiveSnapshot> dropped;  // It is removed outside the mutex.
  const storage::MutexLock lock(&mutex_);
  released_.push_back(std::move(snapshot));
  if (released_.size() <= kKeptMax) return;
  dropped = std::move(released_.front());
  released_.erase(released_.begin());
}

void SnapshotMaker::DropUnused(int idle_rounds_max) {
  std::vector<std::shared_ptr<const void>> dropped;
  const storage::MutexLock lock(&mutex_);
  for (std::unique_ptr<ExclusiveSnapshot>& each : released_) {
    if (++each->idle_rounds_ > idle_rounds_max) dropped.emplace_back(std::move(each));
  }
  std::erase(released_, nullptr);
  for (auto it = newest_.begin(); it != newest_.end();) {
    if (it->second.directory.use_count() == 1 && ++it->second.idle_rounds > idle_rounds_max) {
      dropped.push_back(std::move(it->second.directory));
      newest_.erase(it++);
    } else {
      ++it;
    }
  }
}

}  // namespace repotxn::txn
