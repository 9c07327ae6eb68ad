#include "txn/apply/materializer.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/format/derived_path.h"
#include "objects/format/git_path.h"
#include "objects/read/alternates.h"
#include "objects/write/repository_skeleton.h"
#include "refs/ref_backend.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/apply/live_ref_directory.h"
#include "txn/apply/replayed_packs.h"
#include "txn/format/layout.h"
#include "txn/repository_path.h"
#include "txn/packs/pack_keeper.h"
#include "wal/log/payload_store.h"

namespace repotxn::txn {
namespace {

constexpr uint32_t kSkeletonPermissions = 0644;
// Reconciliation finds the failed paths beyond this number.
constexpr size_t kOwedPathsMax = 1000;
constexpr absl::Duration kPathRetryDelay = absl::Seconds(1);
// Some thousands of changed refs may wait with a repository's packs. Each round walks over them.
constexpr int64_t kBytesBehindPacksMax = 1 << 20;
// No repository path begins like this.
constexpr absl::string_view kOwedDirectory = "@id/";

storage::StorePath SkeletonPath(const RepositoryId& id) {
  return layout::Staging() / absl::StrCat("skeleton-", id.ToHex());
}

// Whether a failed stat means that nothing is at the path, as below a file or a symlink.
bool IsAbsent(const absl::Status& status) {
  return absl::IsNotFound(status) || absl::IsFailedPrecondition(status) || absl::IsInvalidArgument(status);
}

// Whether a failed link means that the file can only be copied.
bool NeedsCopy(const absl::Status& status) {
  return (absl::IsResourceExhausted(status) && !storage::IsOutOfSpace(status)) || absl::IsFailedPrecondition(status);
}

// The refs of a batch that were changed after `after`, sorted by name.
std::vector<refs::RefWrite> RefWritesOf(const RepositoryState::Batch& batch, std::optional<wal::Lsn> after) {
  std::vector<refs::RefWrite> writes;
  writes.reserve(batch.refs.size());
  for (const auto& [name, version] : batch.refs) {
    if (!after || version.lsn > *after) writes.push_back({&name, &version.state});
  }
  std::sort(writes.begin(), writes.end(), [](const auto& a, const auto& b) { return *a.name < *b.name; });
  return writes;
}

// A ref to a missing or damaged object stays unpeeled, as it does in Git.
absl::StatusOr<ObjectId> PeelIfTag(RepositoryState* repository, const ObjectId& oid) {
  REPOTXN_ASSIGN_OR_RETURN(const auto objects, repository->Objects());
  const auto peeled = objects->Peel(oid);
  if (absl::IsNotFound(peeled.status()) || absl::IsDataLoss(peeled.status())) return ObjectId();
  REPOTXN_RETURN_IF_ERROR(peeled.status());
  return peeled->tags > 0 ? peeled->oid : ObjectId();
}

}  // namespace

Materializer::Materializer(storage::FileSystem* fs, RepositoryTable* repositories, RowSpace* rows,
                           const SnapshotRegistry* registry, FileChecksums* checksums, Leftovers* leftovers,
                           PackKeeper* keeper)
    : fs_(fs), repositories_(repositories), rows_(rows), registry_(registry), checksums_(checksums), leftovers_(leftovers),
      keeper_(keeper), replayed_packs_(std::make_unique<ReplayedPacks>(fs, &writer_)) {}

Materializer::~Materializer() = default;

void Materializer::NoteWritten(const RepositoryId& id, absl::string_view path, std::optional<absl::string_view> content) {
  if (checksums_ != nullptr) checksums_->NoteWritten(id, path, content);
}

absl::Status Materializer::WriteFiles(const RepositoryState& repository,
                                      const RepositoryState::Batch& batch, const refs::RefBackend& backend) {
  auto changes = batch.files;
  // Recovery may replay changes from a time when the backend's directory was an ordinary one.
  std::erase_if(changes, [&backend](const auto& change) { return backend.Owns(change.first); });
  // Removals from the leaves up, then directories and files from the root down.
  std::sort(changes.begin(), changes.end(),
            [](const auto& a, const auto& b) { return a.first < b.first; });
  const storage::StorePath& directory = repository.directory();
  for (auto change = changes.rbegin(); change != changes.rend(); ++change) {
    const FileState& state = change->second.state;
    if (state.kind != FileState::Kind::kAbsent && !state.replaces_file) continue;
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath path, directory.Child(change->first));
    const auto info = fs_->Stat(path);
    if (IsAbsent(info.status())) continue;
    REPOTXN_RETURN_IF_ERROR(info.status());
    if (info->kind == storage::FileKind::kDirectory) {
      if (!state.replaces_file) REPOTXN_RETURN_IF_ERROR(writer_.ClearObstacle(path));
    } else {
      REPOTXN_RETURN_IF_ERROR(fs_->Remove(path));
    }
  }
  for (const auto& [name, version] : changes) {
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath path, directory.Child(name));
    if (version.state.kind == FileState::Kind::kDirectory) {
      REPOTXN_RETURN_IF_ERROR(writer_.EnsureDirectory(directory, path));
    } else if (version.state.kind == FileState::Kind::kFile) {
      REPOTXN_RETURN_IF_ERROR(
          writer_.ReplaceFile(directory, path, *version.state.content, version.state.mode));
      NoteWritten(repository.id(), name, *version.state.content);
      continue;
    }
    NoteWritten(repository.id(), name, std::nullopt);
  }
  return absl::OkStatus();
}

absl::Status Materializer::MaterializeRepository(RepositoryState* repository, wal::Lsn target) {
  if (HasStaleImage(repository->id())) REPOTXN_RETURN_IF_ERROR(ReloadRefs(repository));
  // `target` is committed, so the packs of its entries have been placed by now.
  if (keeper_ != nullptr && !keeper_->empty() && repository->has_dirty() && !REPOTXN_PLANT("waiting.refs_before_packs"))
    REPOTXN_RETURN_IF_ERROR(keeper_->WriteOutWithPools(repository->id()));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryState::Batch batch, repository->CollectBatch(target));
  REPOTXN_RETURN_IF_ERROR(copy_views_.BeforeBatch(repository->id(), batch));
  std::shared_ptr<const refs::RefImage> disk = batch.disk;
  LiveRefDirectory directory(&writer_, checksums_, repository);
  REPOTXN_RETURN_IF_ERROR(repository->CaptureFileBases(batch, registry_->OldestReader()));
  std::optional<wal::Lsn> converted;
  if (batch.ref_format) {
    converted = batch.ref_format->lsn;
    const auto peel = [repository](const ObjectId& oid) { return PeelIfTag(repository, oid); };
    REPOTXN_ASSIGN_OR_RETURN(disk, refs::ConvertRefs(*disk, RefWritesOf(batch, std::nullopt), peel,
                                                     refs::RefBackend::Of(batch.ref_format->state.format), directory));
  }
  if (!batch.files.empty()) REPOTXN_RETURN_IF_ERROR(WriteFiles(*repository, batch, disk->backend()));
  // A conversion has written these too, but not where their entries place them.
  if (const std::vector<refs::RefWrite> writes = RefWritesOf(batch, converted); !writes.empty()) {
    // After a failure or a crash, nothing is known about the blocks of the old file.
    if (!batch.is_rewrite && directory.replayed() == LiveRefDirectory::Replayed::kNothing && !copy_views_.HasOpenView()) directory.AllowOverwrites();
    REPOTXN_ASSIGN_OR_RETURN(disk, disk->Write(directory, writes, batch.is_rewrite));
  }
  if (checksums_ != nullptr && disk != batch.disk) checksums_->ForgetReplayed(repository->id());
  repository->FinishBatch(batch, std::move(disk), registry_->OldestReader());
  if (!batch.empty()) batches_.fetch_add(1, std::memory_order_relaxed);
  return absl::OkStatus();
}

absl::Status Materializer::ReplaceRefs(RepositoryState* repository, const refs::RefBackend& backend,
                                       refs::RefBackend::Content content) {
  REPOTXN_RETURN_IF_ERROR(copy_views_.BeforeRewrite(repository->id()));
  LiveRefDirectory directory(&writer_, checksums_, repository);
  REPOTXN_RETURN_IF_ERROR(backend.Rewrite(directory, repository->format(), content).status());
  return directory.SyncAll();
}

absl::Status Materializer::ReloadRefs(RepositoryState* repository) {
  absl::Status status = repository->ReloadImage();
  const storage::MutexLock lock(&stale_mutex_);
  if (status.ok()) stale_images_.erase(repository->id());
  // Refs that are still damaged have not been replaced.
  if (!status.ok() && !absl::IsDataLoss(status)) stale_images_.insert(repository->id());
  return status;
}

bool Materializer::HasStaleImage(const RepositoryId& id) {
  const storage::MutexLock lock(&stale_mutex_);
  return stale_images_.contains(id);
}

absl::Status Materializer::RemoveLink(absl::string_view path) {
  const storage::StorePath link = layout::RepositoryLink(path);
  const auto info = fs_->Stat(link);
  if (!IsAbsent(info.status())) REPOTXN_RETURN_IF_ERROR(info.status());
  if (!info.ok() || info->kind != storage::FileKind::kSymlink) return absl::OkStatus();
  return fs_->Remove(link);
}

absl::Status Materializer::RemoveGroupDirectory(absl::string_view path) {
  const storage::StorePath directory = layout::Repositories() / path;
  const auto info = fs_->Stat(directory);
  if (!IsAbsent(info.status())) REPOTXN_RETURN_IF_ERROR(info.status());
  if (!info.ok() || info->kind != storage::FileKind::kDirectory) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs_->List(directory));
  return entries.empty() ? fs_->RemoveDirectory(directory) : absl::OkStatus();
}

absl::Status Materializer::RemovePath(absl::string_view path) {
  REPOTXN_RETURN_IF_ERROR(RemoveLink(path));
  return RemoveGroupDirectory(path);
}

absl::Status Materializer::WritePath(absl::string_view path, const std::string& row) {
  REPOTXN_ASSIGN_OR_RETURN(const PathRow decoded, DecodePathRow(row));
  if (!decoded.repository) {
    REPOTXN_RETURN_IF_ERROR(RemoveLink(path));
    return writer_.EnsureDirectory(layout::Repositories(), layout::Repositories() / path);
  }
  const storage::StorePath link = layout::RepositoryLink(path);
  const std::string target = layout::RepositoryLinkTarget(path, *decoded.repository);
  const auto existing = fs_->ReadLink(link);
  if (existing.ok() && *existing == target) return absl::OkStatus();
  const storage::StorePath temporary = writer_.TemporaryPath();
  REPOTXN_RETURN_IF_ERROR(fs_->Symlink(target, temporary));
  return writer_.MoveTemporaryInto(layout::Repositories(), temporary, link);
}

absl::Status Materializer::RepairPath(absl::string_view path, const std::optional<std::string>& row) {
  const storage::MutexLock round(&mutex_);
  return row ? WritePath(path, *row) : RemovePath(path);
}

Materializer::Round Materializer::MaterializeAll(wal::Lsn target, absl::Duration now, Try which) {
  const storage::MutexLock lock(&mutex_);
  Round round;
  std::map<RepositoryId, wal::Lsn> postponed;
  for (const std::shared_ptr<RepositoryState>& repository : repositories_->TakeDirty()) {
    const storage::MutexLock latch(repository->latch());
    if (!repository->CheckNotPurged().ok()) continue;
    if (which != Try::kAll && !repository->IsWorthATry(now)) {
      repositories_->MarkDirty(repository->id());
      round.behind.push_back(repository);
      continue;
    }
    const bool lacks_packs =
        keeper_ != nullptr && !keeper_->IsWrittenOut(repository->id()) && repository->dirty_bytes() <= kBytesBehindPacksMax;
    if (which == Try::kWhatIsDue && repository->ShouldPostponeBatch(now, lacks_packs)) {
      repositories_->MarkDirty(repository->id());
      // Its own LSN may be days old, and one repository after another would then keep the store's from rising.
      const auto earlier = postponed_.find(repository->id());
      const wal::Lsn shown = std::max(repository->materialized_lsn(), earlier != postponed_.end() ? earlier->second : reached_);
      postponed.emplace(repository->id(), shown);
      round.postponed_at = std::min(round.postponed_at, shown);
      continue;
    }
    const std::shared_ptr<const refs::RefImage> before = repository->disk_refs();
    const absl::Status status = MaterializeRepository(repository.get(), target);
    if (const auto after = repository->disk_refs(); before != nullptr && after != before) {
      repository->NoteBulkWritten(after->written_bytes(), now);
    }
    // A purge does not wait for the latch before it makes reads fail.
    if (!repository->CheckNotPurged().ok() && !has_failed_sync()) continue;
    if (!status.ok() || repository->has_dirty()) repositories_->MarkDirty(repository->id());
    if (absl::IsResourceExhausted(status) || has_failed_sync()) {
      round.status.Update(status);
    } else if (!status.ok()) {
      round.behind.push_back(repository);
      if (repository->SetAside(status, now)) {
        storage::LogError(absl::StrCat("repository ", repository->id().ToHex(), " is set aside: ", status.message()));
      }
    }
  }
  if (round.status.ok()) round.status = MaterializeRows(target, now, which);
  if (!round.status.ok()) return round;
  reached_ = std::max(reached_, target);
  postponed_ = std::move(postponed);
  return round;
}

absl::Status Materializer::MaterializeRows(wal::Lsn target, absl::Duration now, Try which) {
  std::map<std::string, OwedPath> changed;
  const auto on_row = [&](absl::string_view key, const std::optional<std::string>& row) {
    if (absl::ConsumePrefix(&key, "p/")) changed[std::string(key)].row = row;
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(rows_->Materialize(target, registry_->OldestReader(), on_row));
  if (changed.empty() && which != Try::kAll && now < paths_retry_at_) return absl::OkStatus();
  changed.merge(owed_paths_);
  owed_paths_ = std::move(changed);
  absl::Status status = WriteOwedPaths();
  // A full disk fails every round until there is room, so that no checkpoint passes these paths.
  paths_retry_at_ = status.ok() && !owed_paths_.empty() ? now + kPathRetryDelay : now;
  return status;
}

absl::Status Materializer::WriteOwedPaths() {
  std::set<std::string> failed;
  absl::Status no_room;
  const auto note = [&](const std::string& path, OwedPath& owed, const absl::Status& status) {
    if (status.ok()) return;
    failed.insert(path);
    if (absl::IsResourceExhausted(status)) return no_room.Update(status);
    if (!std::exchange(owed.has_failed, true)) storage::LogError(absl::StrCat("cannot write path ", path, ": ", status.message()));
  };
  // Parents before children, and then what has to go, children before parents.
  for (auto& [path, owed] : owed_paths_) {
    if (owed.row) note(path, owed, WritePath(path, *owed.row));
    REPOTXN_RETURN_IF_ERROR(no_room);
  }
  for (auto next = owed_paths_.rbegin(); next != owed_paths_.rend(); ++next) {
    auto& [path, owed] = *next;
    if (owed.row == Encode(PathRow{})) continue;
    note(path, owed, owed.row ? RemoveGroupDirectory(path) : RemovePath(path));
    REPOTXN_RETURN_IF_ERROR(no_room);
    // The directory of a former group stays while something is left in it.
    const auto child = failed.lower_bound(path + "/");
    if (child != failed.end() && child->starts_with(path + "/")) failed.insert(path);
  }
  bool has_caught_up = false;
  std::erase_if(owed_paths_, [&](const auto& owed) {
    const bool is_done = !failed.contains(owed.first);
    has_caught_up |= is_done && owed.second.has_failed;
    return is_done;
  });
  while (owed_paths_.size() > kOwedPathsMax) owed_paths_.erase(owed_paths_.begin());
  // A checkpoint may have passed their entries, so that recovery would not write them again.
  return has_caught_up ? NoteSync(fs_->SyncAll()) : absl::OkStatus();
}

void Materializer::AddOwedPaths(storage::MetadataBatch* rows) {
  const storage::MutexLock lock(&mutex_);
  if (may_have_owed_rows_) rows->DeleteRange(kOwedPathPrefix, storage::PrefixEnd(kOwedPathPrefix));
  for (const auto& owed : owed_paths_) rows->Put(absl::StrCat(kOwedPathPrefix, owed.first), "");
  const storage::MutexLock stale(&stale_mutex_);
  for (const RepositoryId& id : uncondemned_) rows->Put(absl::StrCat(kOwedPathPrefix, kOwedDirectory, id.ToHex()), "");
  may_have_owed_rows_ |= !owed_paths_.empty() || !uncondemned_.empty();
}

absl::Status Materializer::LoadOwedPaths(storage::MetadataStore* metadata, wal::Lsn applied) {
  std::vector<std::string> paths;
  REPOTXN_RETURN_IF_ERROR(metadata->Scan(kOwedPathPrefix, storage::PrefixEnd(kOwedPathPrefix),
                                         [&paths](absl::string_view key, absl::string_view) {
                                           paths.emplace_back(key.substr(kOwedPathPrefix.size()));
                                           return true;
                                         }));
  const storage::MutexLock lock(&mutex_);
  may_have_owed_rows_ = !paths.empty();
  for (const std::string& path : paths) {
    // An older release leaves these rows alone while it goes on, so only the catalogue knows what is right now.
    if (RepositoryPath::Parse(path).ok()) {
      REPOTXN_ASSIGN_OR_RETURN(std::optional<Row> row, rows_->Get(PathKey(path), applied));
      owed_paths_[path].row = row ? std::optional(std::move(row->value)) : std::nullopt;
    } else if (const auto id = RepositoryId::FromHex(absl::StripPrefix(path, kOwedDirectory)); id.ok()) {
      REPOTXN_ASSIGN_OR_RETURN(const std::optional<Row> row, rows_->Get(RepositoryKey(*id), applied));
      const storage::MutexLock stale(&stale_mutex_);
      if (!row) uncondemned_.insert(*id);
    }
  }
  return absl::OkStatus();
}

absl::Status Materializer::StageSkeleton(const wal::CreateRepository& created) {
  if (leftovers_ != nullptr) REPOTXN_RETURN_IF_ERROR(leftovers_->CheckFree(SkeletonPath(created.id)));
  return objects::WriteSkeleton(*fs_, SkeletonPath(created.id), created.format, created.head_target);
}

void Materializer::DiscardSkeleton(const RepositoryId& id) {
  RemoveTemporary(*fs_, SkeletonPath(id), leftovers_);
}

absl::Status Materializer::CreateRepositoryDirectory(const wal::CreateRepository& created) {
  if (created.is_adopted()) return AdoptRepositoryDirectory(created);
  const storage::StorePath directory = layout::RepositoryDirectory(created.id);
  REPOTXN_ASSIGN_OR_RETURN(const bool is_there, storage::Exists(*fs_, directory));
  NoteWritten(created.id, "HEAD", absl::StrCat("ref: ", created.head_target, "\n"));
  NoteWritten(created.id, "config", objects::SkeletonConfig(created.format));
  if (is_there) return RewriteSkeleton(created);
  REPOTXN_ASSIGN_OR_RETURN(const bool is_staged, storage::Exists(*fs_, SkeletonPath(created.id)));
  // Not staged again: after a failure the next attempt would take half a skeleton for a whole one.
  if (!is_staged) return RewriteSkeleton(created);
  return writer_.MoveInto(layout::Repositories(), SkeletonPath(created.id), directory);
}

absl::Status Materializer::RewriteSkeleton(const wal::CreateRepository& created) {
  const storage::StorePath directory = layout::RepositoryDirectory(created.id);
  REPOTXN_RETURN_IF_ERROR(writer_.EnsureDirectory(layout::Repositories(), directory));
  REPOTXN_RETURN_IF_ERROR(refs::PrepareForSkeleton(*fs_, directory));
  for (const objects::SkeletonEntry& entry :
       objects::RepositorySkeleton(created.format, created.head_target)) {
    const storage::StorePath path = directory / entry.path;
    REPOTXN_RETURN_IF_ERROR(entry.is_directory
                                ? writer_.EnsureDirectory(directory, path)
                                : writer_.ReplaceFile(directory, path, entry.content, kSkeletonPermissions));
  }
  return absl::OkStatus();
}

absl::Status Materializer::EnsurePackDirectory(const RepositoryId& id) {
  const storage::StorePath packs = layout::RepositoryDirectory(id) / "objects/pack";
  if (const auto info = fs_->Stat(packs); info.ok() && info->kind == storage::FileKind::kDirectory) return absl::OkStatus();
  return writer_.EnsureDirectory(layout::RepositoryDirectory(id), packs);
}

absl::Status Materializer::PlacePack(const wal::AddPack& pack, const TransactionId& transaction_id,
                                     absl::Time created_at, TransactionPayload* payload) {
  const storage::StorePath packs = layout::RepositoryDirectory(pack.id) / "objects/pack";
  REPOTXN_RETURN_IF_ERROR(EnsurePackDirectory(pack.id));
  for (const objects::PathKind kind : objects::kCruftPackFiles) {
    const wal::PayloadFile* const file = &layout::PayloadFileOf(pack, kind);
    if (file->sha256.empty()) {
      // The times of a cruft pack of the same name: its objects are of now again.
      REPOTXN_RETURN_IF_ERROR(storage::UnlessNotFound(fs_->Remove(packs / objects::PackFileName(pack.name, kind))));
      continue;
    }
    const storage::StorePath source =
        wal::PayloadPath(layout::Payload(), transaction_id, file->index);
    const storage::StorePath target = packs / objects::PackFileName(pack.name, kind);
    REPOTXN_RETURN_IF_ERROR(file->is_inline() ? PlaceInline(*file, payload, target) : PlaceLinked(source, file->size, target));
    REPOTXN_RETURN_IF_ERROR(fs_->SetModified(target, created_at));
  }
  return absl::OkStatus();
}

absl::Status Materializer::PlaceInline(const wal::PayloadFile& file, TransactionPayload* payload,
                                       const storage::StorePath& target) {
  if (const auto temporary = payload != nullptr ? payload->TakeTemporary(file) : std::nullopt) {
    absl::Status moved = writer_.RemoveOnFailure(*temporary, fs_->Rename(*temporary, target));
    if (!storage::HasVanished(moved)) return moved;
  }
  if (REPOTXN_PLANT("txn.skip_payload_restore")) return absl::OkStatus();
  return replayed_packs_->Place(file, target);
}

absl::Status Materializer::PlaceLinked(const storage::StorePath& source, int64_t bytes, const storage::StorePath& target) {
  absl::Status linked = fs_->Link(source, target);
  if (absl::IsAlreadyExists(linked)) linked = RelinkPack(source, target);
  if (!NeedsCopy(linked)) return linked;
  // EMLINK, EXDEV: an independent copy serves as well.
  REPOTXN_PROBE("txn.pack_copied");
  REPOTXN_ASSIGN_OR_RETURN(const std::string content, storage::ReadFile(*fs_, source, bytes));
  return writer_.ReplaceFile(target.Parent(), target, content, kRefFilePermissions);
}

absl::Status Materializer::LinkPayload(const storage::StorePath& root, const storage::StorePath& source, int64_t bytes,
                                       const storage::StorePath& target) {
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo ours, fs_->Stat(source));
  const auto there = fs_->Stat(target);
  // Done before. A rename between two links of one file would leave the temporary name.
  if (there.ok() && there->inode == ours.inode) return absl::OkStatus();
  const storage::StorePath temporary = writer_.TemporaryPath();
  const absl::Status linked = fs_->Link(source, temporary);
  if (NeedsCopy(linked)) {
    // EMLINK, EXDEV: an independent copy serves as well.
    REPOTXN_ASSIGN_OR_RETURN(const std::string content, storage::ReadFile(*fs_, source, bytes));
    return writer_.ReplaceFile(root, target, content, kRefFilePermissions);
  }
  REPOTXN_RETURN_IF_ERROR(linked);
  return writer_.MoveTemporaryInto(root, temporary, target);
}

absl::Status Materializer::ReplaceDerived(const wal::ReplaceDerived& derived, const TransactionId& transaction_id) {
  const storage::StorePath root = layout::RepositoryDirectory(derived.id);
  REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath target, root.Child(derived.path));
  if (!derived.remove) {
    const wal::PayloadFile& file = derived.content.payload;
    return LinkPayload(root, wal::PayloadPath(layout::Payload(), transaction_id, file.index), file.size, target);
  }
  // commit-graphs/ goes with the last file in it.
  const bool is_layered = absl::StartsWith(derived.path, objects::kCommitGraphs);
  return writer_.RemoveFile(is_layered ? target.Parent().Parent() : target.Parent(), target);
}

absl::Status Materializer::WriteAlternates(const ChangedAlternates& changed) {
  const storage::StorePath directory = layout::RepositoryDirectory(changed.id);
  const storage::StorePath objects = directory / "objects";
  if (changed.alternates.empty()) return storage::UnlessNotFound(fs_->Remove(objects / "info/alternates"));
  std::vector<storage::StorePath> targets;
  for (const RepositoryId& id : changed.alternates) {
    targets.push_back(layout::RepositoryDirectory(id) / "objects");
  }
  return writer_.ReplaceFile(directory, objects / "info/alternates",
                     objects::FormatAlternates(objects, targets), kSkeletonPermissions);
}

absl::Status Materializer::CondemnOnce(const RepositoryId& id) {
  const storage::StorePath directory = layout::RepositoryDirectory(id);
  REPOTXN_ASSIGN_OR_RETURN(const bool is_there, storage::Exists(*fs_, directory));
  if (!is_there) return absl::OkStatus();
  const absl::Status moved = writer_.MoveInto(layout::PendingDelete(), directory,
                                              layout::PendingDelete() / absl::StrCat(id.ToHex(), ".", writer_.NextNumber()));
  // A rename needs space and a writable directory; a removal needs neither.
  return moved.ok() ? moved : storage::RemoveTree(*fs_, directory);
}

absl::Status Materializer::CondemnDirectory(const RepositoryId& id, RepositoryState* state) {
  absl::Status status;
  if (state == nullptr) {
    status = CondemnOnce(id);
  } else {
    // Nobody lists or links it half moved.
    const storage::MutexLock latch(state->latch());
    status = CondemnOnce(id);
  }
  const storage::MutexLock lock(&stale_mutex_);
  if (status.ok()) {
    uncondemned_.erase(id);
  } else {
    uncondemned_.insert(id);
  }
  return status;
}

absl::Status Materializer::EmptyPendingDelete() {
  std::set<RepositoryId> left;
  {
    const storage::MutexLock lock(&stale_mutex_);
    // They stay listed meanwhile, for a checkpoint that runs beside this.
    left = uncondemned_;
  }
  absl::Status condemned;
  for (const RepositoryId& id : left) condemned.Update(CondemnDirectory(id, nullptr));
  const storage::MutexLock lock(&pending_delete_mutex_);
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, layout::PendingDelete()));
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs_->List(layout::PendingDelete()));
  for (const storage::DirectoryEntry& entry : entries) {
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath path, layout::PendingDelete().Child(entry.name));
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, path));
  }
  return condemned;
}

absl::Status Materializer::RelinkPack(const storage::StorePath& source,
                                      const storage::StorePath& target) {
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo ours, fs_->Stat(source));
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo there, fs_->Stat(target));
  if (ours.inode == there.inode) return absl::OkStatus();
  const storage::StorePath temporary = writer_.TemporaryPath();
  REPOTXN_RETURN_IF_ERROR(fs_->Link(source, temporary));
  return writer_.RemoveOnFailure(temporary, fs_->Rename(temporary, target));
}

}  // namespace repotxn::txn
