#include "txn/apply/copy_view.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "refs/packed_refs.h"
#include "refs/ref_storage.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/fs/tree_walk.h"
#include "storage/random.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn {
namespace {

absl::Status HoldFile(storage::FileSystem& fs, const storage::StorePath& from,
                      const storage::StorePath& to) {
  absl::Status linked = fs.Link(from, to);
  if (linked.ok() || storage::IsOutOfSpace(linked)) return linked;
  // Too many links, or a file of another owner.
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs.Stat(from));
  REPOTXN_ASSIGN_OR_RETURN(const std::string content,
                           storage::ReadFile(fs, from, refs::kPackedRefsBytesMax));
  return storage::WriteFile(fs, to, content, info.mode);
}

absl::Status HoldEntries(storage::FileSystem& fs, const storage::StorePath& from,
                         const storage::StorePath& to) {
  // A repository that has lost its directory must not fail the copy of the others.
  storage::TreeWalk walk(fs, from,
                         {.vanished = storage::Vanished::kMissing, .skips_long_paths = true});
  while (walk.Next()) {
    if (!refs::MayBeRefStorage(walk.relative())) {
      walk.Prune();
      continue;
    }
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath target, walk.PathBelow(to));
    if (walk.kind() == storage::FileKind::kDirectory) {
      REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs.Stat(walk.path()));
      REPOTXN_RETURN_IF_ERROR(fs.MakeDirectory(target, info.mode | 0700));
    } else if (walk.kind() != storage::FileKind::kOther) {
      REPOTXN_RETURN_IF_ERROR(HoldFile(fs, walk.path(), target));
    }
  }
  return walk.status();
}

}  // namespace

CopyView::CopyView(storage::FileSystem* fs, Leftovers* leftovers)
    : fs_(fs),
      leftovers_(leftovers),
      root_(layout::Staging() /
            absl::StrCat("held-refs-", absl::Hex(storage::NextUint64(*storage::SystemRandom())))) {}

CopyView::~CopyView() {
  if (has_files_) RemoveTemporary(*fs_, root_, leftovers_);
}

absl::Status CopyView::Hold(const RepositoryId& id) {
  {
    const storage::MutexLock lock(&mutex_);
    if (!failure_.ok() || held_.contains(id)) return absl::OkStatus();
    has_files_ = true;
  }
  const storage::StorePath directory = HeldDirectory(id);
  absl::Status status = storage::RemoveTree(*fs_, directory);  // An attempt on a full disk.
  if (status.ok()) status = storage::MakeDirectories(*fs_, directory);
  if (status.ok()) status = HoldEntries(*fs_, layout::RepositoryDirectory(id), directory);
  if (storage::IsOutOfSpace(status)) return status;
  const storage::MutexLock lock(&mutex_);
  if (status.ok()) {
    held_.insert(id);
  } else {
    failure_.Update(absl::UnavailableError(absl::StrCat(
        "cannot keep the refs of repository ", id.ToHex(), " for the copy: ", status.message())));
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> CopyView::IsHeld(const RepositoryId& id) const {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_RETURN_IF_ERROR(failure_);
  return held_.contains(id);
}

template <typename Read>
auto CopyView::ReadRefStorage(const RepositoryId& id, Read read) {
  using Result = decltype(read(root_));
  absl::StatusOr<bool> is_held = IsHeld(id);
  if (is_held.ok() && !*is_held) {
    Result live = read(layout::RepositoryDirectory(id));
    // A batch holds before it writes, so the result is good unless there is a hold now.
    is_held = IsHeld(id);
    if (is_held.ok() && !*is_held) return live;
  }
  return is_held.ok() ? read(HeldDirectory(id)) : Result(is_held.status());
}

template <typename Read>
auto CopyView::ReadPath(const storage::StorePath& path, Read read) {
  const RepositoryFile part = SplitRepositoryFile(path);
  if (!refs::MayBeRefStorage(part.name)) return read(path);
  return ReadRefStorage(
      part.id, [&](const storage::StorePath& directory) { return read(directory / part.name); });
}

absl::StatusOr<std::vector<storage::DirectoryEntry>> CopyView::List(
    const storage::StorePath& path) {
  const auto list = [this](const storage::StorePath& place) { return fs_->List(place); };
  const std::optional<RepositoryId> id = RepositoryOfDirectory(path);
  if (!id) return ReadPath(path, list);
  REPOTXN_ASSIGN_OR_RETURN(std::vector<storage::DirectoryEntry> entries, list(path));
  REPOTXN_ASSIGN_OR_RETURN(const bool is_held, IsHeld(*id));
  if (!is_held) return entries;
  REPOTXN_ASSIGN_OR_RETURN(const auto held, list(HeldDirectory(*id)));
  std::erase_if(entries, [](const auto& entry) { return refs::MayBeRefStorage(entry.name); });
  entries.insert(entries.end(), held.begin(), held.end());
  std::sort(entries.begin(), entries.end(),
            [](const auto& a, const auto& b) { return a.name < b.name; });
  return entries;
}

absl::StatusOr<storage::FileInfo> CopyView::Stat(const storage::StorePath& path) {
  return ReadPath(path, [this](const storage::StorePath& place) { return fs_->Stat(place); });
}

absl::StatusOr<std::string> CopyView::ReadLink(const storage::StorePath& path) {
  return ReadPath(path, [this](const storage::StorePath& place) { return fs_->ReadLink(place); });
}

absl::StatusOr<std::unique_ptr<storage::ReadableFile>> CopyView::OpenForRead(
    const storage::StorePath& path) {
  return ReadPath(path, [this](const storage::StorePath& place) {
    return gate_ != nullptr ? gate_->Stream(place) : fs_->OpenForRead(place);
  });
}

absl::Status CopyView::CheckLinkedFiles(const RepositoryId& id, ObjectFormat format) {
  return ReadRefStorage(id, [&](const storage::StorePath& directory) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const refs::RefBackend* const backend,
                             refs::RefBackend::Detect(*fs_, directory));
    if (!backend->traits().has_linked_files) return absl::OkStatus();
    return backend->Load(*fs_, directory, format).status();
  });
}

std::shared_ptr<CopyView> CopyViews::Open() {
  auto view = std::make_shared<CopyView>(fs_, leftovers_);
  view->gate_ = gate_.load();
  {
    const storage::MutexLock lock(&mutex_);
    std::erase_if(views_, [](const auto& each) { return each.expired(); });
    views_.push_back(view);
  }
  // A batch that has begun has not seen the view.
  for (const std::shared_ptr<RepositoryState>& repository : repositories_->All()) {
    const storage::MutexLock latch(repository->latch());
  }
  return view;
}

absl::Status CopyViews::BeforeBatch(const RepositoryId& id, const RepositoryState::Batch& batch) {
  const bool removes_unlogged =
      batch.ref_format || (!batch.refs.empty() && batch.disk->backend().traits().has_linked_files);
  if (!removes_unlogged || REPOTXN_PLANT("txn.copy_without_hold")) return absl::OkStatus();
  return BeforeRewrite(id);
}

bool CopyViews::HasOpenView() {
  const storage::MutexLock lock(&mutex_);
  return std::ranges::any_of(views_, [](const auto& each) { return !each.expired(); });
}

absl::Status CopyViews::BeforeRewrite(const RepositoryId& id) {
  std::vector<std::weak_ptr<CopyView>> views;
  {
    const storage::MutexLock lock(&mutex_);
    views = views_;
  }
  for (const std::weak_ptr<CopyView>& each : views) {
    if (const std::shared_ptr<CopyView> view = each.lock()) REPOTXN_RETURN_IF_ERROR(view->Hold(id));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
