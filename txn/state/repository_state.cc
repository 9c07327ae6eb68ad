#include "txn/state/repository_state.h"

#include <algorithm>
#include <set>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "refs/ref_backend.h"
#include "refs/ref_walk.h"
#include "storage/fs/tree_walk.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/damage.h"
#include "txn/format/layout.h"
#include "txn/format/lost_race.h"
#include "txn/read_only.h"
#include "txn/ref_selection.h"
#include "txn/state/file_listing.h"
#include "txn/state/inventory_check.h"
#include "txn/state/inventory_table.h"
#include "storage/base/mutex_breaks.h"
#include "txn/state/usability.h"

namespace repotxn::txn {
namespace {

// Every listing copies the refs that are not written yet, so more than these do not wait for packs.
constexpr size_t kRefsBehindPacksMax = 1024;
// Estimates of the memory for an open repository, and for each loose ref or item of its inventory.
constexpr size_t kOpenRepositoryBytes = 4096, kOpenItemBytes = 320;
// Parsing fewer refs costs less than reading the row of their summary.
constexpr size_t kSummarizedRefsMin = 100;

void KeepSummary(const InventoryTable* table, const RepositoryId& id, const refs::RefImage& image,
                 const std::optional<refs::BulkSummary>& known) {
  const std::optional<refs::BulkSummary> summary = image.summary();
  if (!summary || summary == known || summary->digest.count < kSummarizedRefsMin) return;
  if (table != nullptr && table->options().note_summary) table->options().note_summary(id, *summary);
}

absl::StatusOr<FileState> ReadFileOnDisk(storage::FileSystem& fs, const storage::StorePath& directory, absl::string_view path,
                                         storage::FileInfo* seen = nullptr) {
  REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath file, directory.Child(path));
  const auto info = fs.Stat(file);
  if (absl::IsNotFound(info.status()) || absl::IsFailedPrecondition(info.status())) return FileState{};
  if (!info.ok()) return info.status();
  if (info->kind == storage::FileKind::kDirectory) {
    return FileState{FileState::Kind::kDirectory, 0755, nullptr};
  }
  if (info->kind != storage::FileKind::kRegular) {
    return absl::InvalidArgumentError("symlink or special file in a repository");
  }
  if (seen != nullptr) *seen = *info;
  auto content = storage::ReadFile(fs, file);
  if (absl::IsNotFound(content.status())) return FileState{};
  if (!content.ok()) return content.status();
  return FileState{FileState::Kind::kFile, info->mode,
                   std::make_shared<const std::string>(*std::move(content))};
}

}  // namespace

RepositoryState::RepositoryState(storage::FileSystem* fs, StorePacks* packs, const RepositoryId& id,
                                 const ClosedRepository& closed, std::shared_ptr<std::atomic<int64_t>> set_aside_count,
                                 InventoryTable* inventories)
    : PackCounts(closed.packs_added, closed.were_packs_counted),
      fs_(fs),
      packs_(packs),
      own_packs_(packs->Pin(id)),
      id_(id),
      partition_(closed.partition),
      format_(closed.format),
      directory_(layout::RepositoryDirectory(id)),
      inventories_(inventories),
      access_(inventories == nullptr ? Allowed::kWrites : Allowed::kNothing),
      objects_removed_(closed.objects_removed.value()),
      versions_(closed.changed, closed.materialized),
      set_aside_(std::move(set_aside_count)) {
  if (inventories == nullptr) inventory_.Load(std::nullopt);
}

std::optional<ClosedRepository> RepositoryState::AsClosed() const {
  const storage::MutexLock lock(&mutex_);
  const bool is_at_rest = versions_.empty() && set_aside_.fault().ok() && !set_aside_.owes_directory_work() &&
                          !versions_.has_unfinished_batch() && (objects_ == nullptr || objects_.use_count() == 1);
  if (!is_at_rest || inventory_.unstored() != nullptr || inventory_.is_damaged()) return std::nullopt;
  return ClosedRepository{.partition = partition_,
                          .format = format_,
                          .were_packs_counted = were_packs_counted(),
                          .packs_added = packs_added(),
                          .objects_removed = objects_removed(),
                          .changed = versions_.changed_lsn(),
                          .materialized = versions_.materialized_lsn()};
}

std::optional<int64_t> RepositoryState::Suspend() {
  if (!AsClosed()) return std::nullopt;
  std::shared_ptr<objects::ObjectLookup> objects;  // It ends after the mutex is released.
  size_t bytes = kOpenRepositoryBytes;
  {
    const storage::MutexLock lock(&mutex_);
    if (inventory_.get() == nullptr) return std::nullopt;
    inventory_.Expire();
    AnnounceVerdict();
    objects.swap(objects_);
    bytes += kOpenItemBytes * inventory_.get()->items().size();
    if (const auto& disk = versions_.disk()) bytes += disk->bulk_bytes() + kOpenItemBytes * disk->singles().size();
  }
  packs_->CloseAll(id_);
  return static_cast<int64_t>(bytes);
}

absl::Status RepositoryState::EnsureImage() {
  REPOTXN_RETURN_IF_ERROR(CheckReadable());
  if (Lock(&versions_)->disk() != nullptr) return absl::OkStatus();
  const storage::MutexLock latch(&latch_);
  return LoadImage();
}

absl::Status RepositoryState::LoadImage() {
  return disk_refs() != nullptr ? absl::OkStatus() : ReloadImage();
}

absl::Status RepositoryState::ReloadImage() {
  REPOTXN_RETURN_IF_ERROR(CheckNotPurged());
  REPOTXN_RETURN_IF_ERROR(CheckCreated());
  // The latch is held: nobody writes the directory meanwhile.
  REPOTXN_ASSIGN_OR_RETURN(std::shared_ptr<const refs::RefImage> disk, refs::LoadRefImage(*fs_, directory_, format_));
  for (const auto& [name, fault] : disk->faults()) {
    // Tables from Git may hold names such as ORIG_HEAD, which a store does not keep.
    if (!absl::IsDataLoss(fault) && !absl::StartsWith(name, "refs/")) continue;
    // A power cut tears the files of recent commits, which are about to be written again.
    if (Lock(&versions_)->refs().chains().contains(name)) continue;
    storage::LogWarning(
        absl::StrCat("unreadable ref in repository ", id_.ToHex(), ": ", fault.message(), ": ", absl::CHexEscape(name)));
  }
  const storage::MutexLock lock(&mutex_);
  SetPackedBytes(disk->packed_bytes());
  versions_.SetDisk(std::move(disk));
  inventory_.Doubt();
  AnnounceVerdict();
  return absl::OkStatus();
}

absl::Status RepositoryState::LoadInventory() {
  if (Lock(&inventory_)->is_loaded()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(std::optional<RepositoryInventory> stored, inventories_->Load(id_));
  const storage::MutexLock lock(&mutex_);
  inventory_.Load(std::move(stored));
  AnnounceVerdict();
  return absl::OkStatus();
}

absl::StatusOr<std::optional<RepositoryInventory>> RepositoryState::Inventory() {
  REPOTXN_RETURN_IF_ERROR(LoadInventory());
  const storage::MutexLock lock(&mutex_);
  return inventory_.get() == nullptr ? std::nullopt : std::optional(*inventory_.get());
}

absl::StatusOr<std::optional<InventorySummary>> RepositoryState::SummaryOfInventory() {
  REPOTXN_RETURN_IF_ERROR(LoadInventory());
  const storage::MutexLock lock(&mutex_);
  return inventory_.get() == nullptr ? std::nullopt : std::optional(inventory_.get()->Summary());
}

std::optional<std::pair<wal::Lsn, std::string>> RepositoryState::UnstoredInventory() const {
  const storage::MutexLock lock(&mutex_);
  const RepositoryInventory* const inventory = inventory_.unstored();
  if (inventory == nullptr || is_purged_.load()) return std::nullopt;
  return std::pair(inventory->lsn, inventory->Encode());
}

void RepositoryState::AnnounceVerdict() {
  const bool allows_writes = inventory_.is_writable() && !inventory_.has_unread_refs();
  access_.store(allows_writes ? Allowed::kWrites : inventory_.is_readable() ? Allowed::kReads : Allowed::kNothing);
  const bool was_blocked = std::exchange(is_announced_blocked_, inventory_.is_damaged());
  if (was_blocked && !is_announced_blocked_) ++recoveries_;
  if ((!was_blocked && !is_announced_blocked_) || is_purged_.load()) return;
  inventories_->SetBlocked(id_, inventory_.damage().empty() ? inventory_.corrupt() : inventory_.damage());
}

absl::Status RepositoryState::CheckAccess(Allowed wanted) {
  if (inventories_ != nullptr && inventories_->options().before_first_use) inventories_->options().before_first_use(id_);
  const auto check = [&] {
    REPOTXN_RETURN_IF_ERROR(LoadInventory());
    if (access_.load() >= wanted) return absl::OkStatus();
    const storage::MutexLock latch(&latch_);
    return CheckAccessLatched(wanted);
  };
  absl::Status status = check();
  return absl::IsDataLoss(status) && inventories_->AwaitRepair(id_) ? check() : status;
}

absl::Status RepositoryState::CheckAccessLatched(Allowed wanted) {
  REPOTXN_RETURN_IF_ERROR(LoadInventory());
  // It repeats only if an entry has replaced the inventory meanwhile.
  while (access_.load() < wanted) {
    {
      const storage::MutexLock lock(&mutex_);
      if (inventory_.is_compared() && inventory_.is_damaged()) {
        const auto& damage = inventory_.damage().empty() ? inventory_.corrupt() : inventory_.damage();
        return MarkUnusable(inventory_.damage().empty() ? Unusable::kWritesBlocked : Unusable::kReadsBlocked,
                            BlockedError(id_, damage.front(), inventories_->options().is_replica));
      }
    }
    REPOTXN_RETURN_IF_ERROR(CompareLatched(wanted == Allowed::kReads ? RefComparison::kSizes : RefComparison::kChecksums).status());
  }
  return absl::OkStatus();
}

absl::Status RepositoryState::CheckDirectory() {
  REPOTXN_RETURN_IF_ERROR(CheckAccessLatched(Allowed::kReads));
  std::optional<ExpectedDirectory> expected = Expected();
  if (!expected) return absl::OkStatus();
  expected->has_packs = false;  // Git fails when it misses an object, but not when it misses a ref or a hook.
  REPOTXN_ASSIGN_OR_RETURN(const auto damage, CompareItems(*fs_, directory_, *expected));
  const auto disk = disk_refs();
  const bool has_unread_refs = Lock(&inventory_)->has_unread_refs();
  if (damage.empty() && disk != nullptr && !has_unread_refs &&
      disk->FindChangedFile(*fs_, directory_, kQuickRefFileBytesMax).value_or("?").empty()) {
    return absl::OkStatus();
  }
  REPOTXN_RETURN_IF_ERROR(CompareLatched(damage.empty() ? RefComparison::kChecksums : RefComparison::kEachRef).status());
  return CheckAccessLatched(Allowed::kReads);
}

absl::StatusOr<std::vector<FileDamage>> RepositoryState::CompareWithInventory() {
  REPOTXN_RETURN_IF_ERROR(LoadInventory());
  const storage::MutexLock latch(&latch_);
  return CompareLatched(RefComparison::kEachRef);
}

std::optional<ExpectedDirectory> RepositoryState::Expected() const {
  const storage::MutexLock lock(&mutex_);
  if (inventory_.get() == nullptr) return std::nullopt;
  ExpectedDirectory expected{*inventory_.get()};
  for (const auto& dirty : versions_.refs().dirty()) {
    expected.unwritten_refs.emplace(dirty->first, dirty->second.back().state.value);
  }
  for (const auto& dirty : versions_.files().dirty()) expected.unwritten_files.insert(dirty->first);
  for (const FileDamage& earlier : inventory_.damage()) expected.suspects.insert(earlier.file);
  expected.has_packs = !set_aside_.owes_directory_work();
  return expected;
}

absl::StatusOr<std::vector<FileDamage>> RepositoryState::CompareLatched(RefComparison comparison) {
  REPOTXN_RETURN_IF_ERROR(CheckNotPurged());
  REPOTXN_RETURN_IF_ERROR(CheckCreated());
  // Both are read before the disk, which may be ahead of an earlier state of the log.
  const bool is_conclusive = inventories_ == nullptr || inventories_->is_caught_up();
  const uint64_t starts = Lock(&inventory_)->starts();
  std::optional<ExpectedDirectory> expected = Expected();
  // A comparison is how the store learns that an operator has put files back.
  if (!expected) {
    packs_->Relist(id_);
    return std::vector<FileDamage>();
  }
  // Sample hooks are most of the files of an imported repository. Nothing runs them, and whoever reads one compares it.
  expected->has_samples = comparison == RefComparison::kEachRef;
  const bool is_summarized = expected->inventory.refs.count >= kSummarizedRefsMin && inventories_->options().summary_of;
  const KnownRefs known = [this, summary = is_summarized ? inventories_->options().summary_of(id_) : std::nullopt] {
    const storage::MutexLock lock(&mutex_);
    return KnownRefs{versions_.disk(), inventory_.is_image_right(), versions_.has_unfinished_batch(), summary};
  }();
  const bool knows_large_files = known.is_right && std::cmp_greater(known.image->bulk_bytes(), kQuickRefFileBytesMax);
  if (!knows_large_files) comparison = std::max(comparison, RefComparison::kChecksums);
  REPOTXN_ASSIGN_OR_RETURN(ComparedDirectory found, CompareDirectory(*fs_, directory_, format_, *expected, known, comparison, [this] {
                             return inventories_->options().changed_ref_files(id_);
                           }));
  if (!found.damage.empty() && !is_conclusive) return NotCaughtUpError();
  if (found.image != nullptr) KeepSummary(inventories_, id_, *found.image, known.summary);
  packs_->Relist(id_);
  const storage::MutexLock lock(&mutex_);
  // What was found says nothing about an inventory that came meanwhile.
  if (starts != inventory_.starts()) return std::vector<FileDamage>();
  if (found.image != nullptr) SetPackedBytes(found.image->packed_bytes());
  if (found.image != known.image) versions_.SetDisk(std::move(found.image));
  inventory_.NoteCompared(found.damage, found.is_image_right, /*has_unread_refs=*/comparison == RefComparison::kSizes);
  AnnounceVerdict();
  return std::move(found.damage);
}

void RepositoryState::NoteCorruptItems(std::vector<FileDamage> corrupt) {
  const storage::MutexLock lock(&mutex_);
  if (inventory_.get() == nullptr) return;
  inventory_.NoteCorrupt(std::move(corrupt));
  AnnounceVerdict();
}

absl::Status RepositoryState::CheckFileOnDisk(absl::string_view path, const FileState& found, const storage::FileInfo& info) {
  REPOTXN_RETURN_IF_ERROR(LoadInventory());
  InventoryItem item;
  {
    const storage::MutexLock lock(&mutex_);
    const InventoryItem* const known = inventory_.get() == nullptr ? nullptr : inventory_.get()->Find(path);
    // If the file has a version, the inventory describes a later state than the one that was read.
    if (known == nullptr || versions_.files().chains().contains(path)) return absl::OkStatus();
    item = *known;
  }
  std::optional<DamageKind> kind = DamageKind::kMissing;
  if (found.content != nullptr) kind = CompareItem(item, {std::ssize(*found.content), found.mode, storage::Sha256(*found.content)});
  if (!kind) {
    if (IsReadByComparison(path, item)) Lock(&inventory_)->KeepFile(std::string(path), {item, info, found});
    return absl::OkStatus();
  }
  REPOTXN_RETURN_IF_ERROR(CheckNotPurged());
  if (!inventories_->is_caught_up()) return NotCaughtUpError();
  const FileDamage damage = MakeDamage(*kind, path);
  const storage::MutexLock lock(&mutex_);
  inventory_.AddDamage(damage);
  AnnounceVerdict();
  return BlockedError(id_, damage, inventories_->options().is_replica);
}

bool RepositoryState::HasOldValuesOf(absl::Span<const wal::RefChange> changes) {
  if (inventories_ == nullptr || !inventories_->is_caught_up()) return true;
  if (access_.load() == Allowed::kNothing) {
    const storage::MutexLock latch(&latch_);
    if (!CheckAccessLatched(Allowed::kReads).ok()) return true;
  }
  const storage::MutexLock lock(&mutex_);
  if (inventory_.get() == nullptr || versions_.disk() == nullptr) return true;
  for (const wal::RefChange& change : changes) {
    const auto* const version = versions_.refs().FindAt(change.name, wal::Lsn::Max());
    const refs::RefValue own = version != nullptr ? version->state.value : versions_.disk()->Find(change.name);
    if (!own.SameAs(refs::RefValue::FromLogged(change.old_value).value_or(own))) return false;
  }
  return true;
}

std::map<std::string, refs::RefValue> RepositoryState::RefVersionsAt(wal::Lsn at) const {
  std::map<std::string, refs::RefValue> values;
  const storage::MutexLock lock(&mutex_);
  for (const auto& [name, chain] : versions_.refs().chains()) {
    // A base was captured from the disk, which may be damaged.
    const auto* const version = VersionTable<RefState>::NewestAt(chain, at);
    if (version != nullptr && version->lsn != wal::Lsn::Zero()) values.emplace(name, version->state.value);
  }
  return values;
}

absl::StatusOr<refs::RefValue> RepositoryState::ReadRef(const refs::RefName& name, wal::Lsn at) {
  {
    const storage::MutexLock lock(&mutex_);
    if (versions_.disk() != nullptr && access_.load() != Allowed::kNothing) return ReadLoadedRef(name, at);
  }
  REPOTXN_RETURN_IF_ERROR(EnsureImage());
  const storage::MutexLock lock(&mutex_);
  return ReadLoadedRef(name, at);
}

absl::StatusOr<refs::RefValue> RepositoryState::ReadLoadedRef(const refs::RefName& name, wal::Lsn at) const {
  if (const auto* version = versions_.refs().FindAt(name.view(), at)) return version->state.value;
  return versions_.disk()->Read(name.text());
}

absl::StatusOr<std::vector<refs::NamedRef>> RepositoryState::ListRefs(absl::string_view prefix,
                                                                     wal::Lsn at) {
  return refs::CollectRefs<refs::NamedRef>(
      SIZE_MAX, [&](refs::RefImage::Visitor visit) { return WalkRefs(prefix, "", SIZE_MAX, at, visit); });
}

absl::Status RepositoryState::WalkRefs(absl::string_view prefix, absl::string_view from, size_t expected, wal::Lsn at,
                                       refs::RefImage::Visitor visit) {
  REPOTXN_RETURN_IF_ERROR(EnsureImage());
  std::string start(std::max(prefix, from));
  // Each round copies the versions of a stretch of names. It takes the image anew under the same lock, because a batch may
  // have moved versions to the disk since the last round. Doubling keeps the rounds few if many of the names are absent.
  for (size_t stretch = expected;; stretch *= 2) {
    std::vector<std::pair<std::string, refs::RefValue>> newer;
    std::optional<std::string> end;
    std::shared_ptr<const refs::RefImage> disk;
    {
      const storage::MutexLock lock(&mutex_);
      disk = versions_.disk();
      const auto& chains = versions_.refs().chains();
      size_t seen = 0;
      for (auto it = chains.lower_bound(start); !end && it != chains.end() && absl::StartsWith(it->first, prefix); ++it) {
        if (seen++ == stretch) {
          end = it->first;
        } else if (const auto* version = VersionTable<RefState>::NewestAt(it->second, at)) {
          newer.emplace_back(it->first, version->state.value);
        }
      }
    }
    const auto walk_disk = [&](const auto& each) {
      disk->Walk(prefix, start, [&](absl::string_view name, const refs::RefValue& value) {
        if (end && name >= *end) return false;
        // A damaged file hides what is packed.
        return (!disk->faults().empty() && disk->faults().contains(std::string(name))) || each(name, value);
      });
    };
    if (!refs::WalkOverlaid(prefix, newer.begin(), newer.end(), refs::kViewOfPair, walk_disk, visit) || !end) {
      return absl::OkStatus();
    }
    start = *std::move(end);
  }
}

absl::StatusOr<RefSelection> RepositoryState::SelectRefs(const std::vector<std::string>& prefixes, wal::Lsn at) {
  REPOTXN_RETURN_IF_ERROR(EnsureImage());
  std::vector<refs::RefList::Override> loose, unreadable, newer;
  std::shared_ptr<const refs::RefImage> disk;
  wal::Lsn changed;
  const auto for_each_match = [&prefixes](const auto& map, const auto& visit) {
    for (const std::string& prefix : prefixes) {
      for (auto it = map.lower_bound(prefix); it != map.end() && absl::StartsWith(it->first, prefix); ++it) {
        if (it->first != refs::kHeadText) visit(it->first, it->second);
      }
    }
  };
  {
    const storage::MutexLock lock(&mutex_);
    disk = versions_.disk();
    changed = versions_.changed_lsn();
    for_each_match(versions_.refs().chains(), [&](const std::string& name, const auto& chain) {
      if (const auto* version = VersionTable<RefState>::NewestAt(chain, at)) newer.push_back({name, version->state.value});
    });
  }
  for_each_match(disk->singles(), [&](const std::string& name, const refs::RefValue& value) { loose.push_back({name, value}); });
  for_each_match(disk->faults(), [&](const std::string& name, const absl::Status&) { unreadable.push_back({name, {}}); });
  RefSelection selection{refs::RefList(disk, prefixes), changed, !disk->faults().empty()};
  selection.refs.Apply(std::move(loose));
  selection.refs.Apply(std::move(unreadable));
  selection.refs.Apply(std::move(newer));
  return selection;
}

absl::Status RepositoryState::CheckRefsAreReadable(wal::Lsn at) {
  REPOTXN_RETURN_IF_ERROR(EnsureImage());
  const storage::MutexLock lock(&mutex_);
  for (const auto& [name, fault] : versions_.disk()->faults()) {
    if (absl::IsDataLoss(fault) && versions_.refs().FindAt(name, at) == nullptr) return fault;
  }
  return absl::OkStatus();
}

absl::StatusOr<std::optional<std::string>> RepositoryState::NextRefBelow(absl::string_view name,
                                                                         absl::string_view after,
                                                                         wal::Lsn at) {
  REPOTXN_RETURN_IF_ERROR(EnsureImage());
  const std::string prefix = absl::StrCat(name, "/");
  const storage::MutexLock lock(&mutex_);
  std::optional<std::string> best;
  const auto& chains = versions_.refs().chains();
  for (auto it = chains.lower_bound(std::max<absl::string_view>(prefix, after));
       it != chains.end() && absl::StartsWith(it->first, prefix); ++it) {
    if (absl::string_view(it->first) <= after) continue;
    const auto* version = VersionTable<RefState>::NewestAt(it->second, at);
    if (version != nullptr && !version->state.value.is_absent()) {
      best = it->first;
      break;
    }
  }
  // By pointer: the analysis does not see that the mutex is held while the visitor runs.
  const VersionTable<RefState>* const newer = &versions_.refs();
  versions_.disk()->Walk(prefix, after, [&](absl::string_view found, const refs::RefValue&) {
    if (found <= after) return true;
    if (best && absl::string_view(*best) <= found) return false;
    if (newer->FindAt(found, at) != nullptr) return true;  // decided by its version, above
    best = std::string(found.data(), found.size());
    return false;
  });
  return best;
}

std::optional<FileState> RepositoryState::RecallFile(absl::string_view path) {
  InventoryState::KnownFile known;
  {
    const storage::MutexLock lock(&mutex_);
    const InventoryState::KnownFile* const found = inventory_.FindFile(path);
    // Without a version, the newest content is that of every snapshot in use.
    if (found == nullptr || versions_.files().chains().contains(path) || is_purged_.load()) return std::nullopt;
    known = *found;
  }
  // Git and the hooks read the file itself, so its damage has to show at once.
  if (!fs_->LooksUnchanged(directory_ / path, known.info)) return std::nullopt;
  return std::move(known.state);
}

absl::StatusOr<const refs::RefBackend*> RepositoryState::BackendOnDisk() {
  if (const auto disk = disk_refs()) return &disk->backend();
  REPOTXN_RETURN_IF_ERROR(CheckNotPurged());
  return refs::RefBackend::Detect(*fs_, directory_);
}

absl::StatusOr<RefFormat> RepositoryState::RefFormatAt(wal::Lsn at) {
  if (const auto format = Lock(&versions_)->RefFormatAt(at)) return *format;
  REPOTXN_RETURN_IF_ERROR(CheckCreated());
  const storage::MutexLock latch(&latch_);
  if (const auto format = Lock(&versions_)->RefFormatAt(at)) return *format;
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefBackend* const backend, BackendOnDisk());
  return backend->format();
}

absl::StatusOr<bool> RepositoryState::HoldsRefStorage(absl::string_view path, wal::Lsn at) {
  if (refs::RefBackend::OwnerOf(path) == nullptr) return false;
  if (Lock(&versions_)->IsConvertingAt(at)) return true;
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefBackend* const backend, BackendOnDisk());
  return backend->Owns(path);
}

absl::StatusOr<FileState> RepositoryState::ReadFileUnlessRefStorage(absl::string_view path, wal::Lsn at) {
  REPOTXN_ASSIGN_OR_RETURN(const bool is_hidden, HoldsRefStorage(path, at));
  return is_hidden ? FileState{} : ReadFileOnDisk(*fs_, directory_, path);
}

absl::StatusOr<FileState> RepositoryState::ReadFile(absl::string_view path, wal::Lsn at) {
  const auto find = [&]() -> std::optional<FileState> {
    const storage::MutexLock lock(&mutex_);
    const auto* version = versions_.files().FindAt(path, at);
    return version == nullptr ? std::nullopt : std::optional<FileState>(version->state);
  };
  if (auto state = find()) return *std::move(state);
  REPOTXN_RETURN_IF_ERROR(CheckCreated());
  if (auto state = RecallFile(path)) return *std::move(state);
  absl::StatusOr<FileState> on_disk;
  storage::FileInfo info;
  if (refs::RefBackend::OwnerOf(path) == nullptr) {
    on_disk = ReadFileOnDisk(*fs_, directory_, path, &info);
  } else {
    const storage::MutexLock latch(&latch_);
    on_disk = ReadFileUnlessRefStorage(path, at);
  }
  // Overwritten meanwhile: the materializer has captured what stood there.
  if (auto state = find()) return *std::move(state);
  REPOTXN_RETURN_IF_ERROR(CheckNotPurged());
  if (on_disk.ok()) REPOTXN_RETURN_IF_ERROR(CheckFileOnDisk(path, *on_disk, info));
  return on_disk;
}

bool RepositoryState::IsKnownWritable(wal::Lsn at) const {
  // An entry is published before any snapshot includes it, so this load sees every switch up to `at`.
  const uint64_t switched = switched_at_.load();
  return at.value() >= switched && writable_before_.load() > switched;
}

absl::StatusOr<bool> RepositoryState::IsReadOnly(wal::Lsn at) {
  if (IsKnownWritable(at)) return false;
  REPOTXN_ASSIGN_OR_RETURN(const FileState marker, ReadFile(kReadOnlyMarker, at));
  if (marker.kind == FileState::Kind::kFile) return true;
  writable_before_.store(at.value() + 1);
  return false;
}

absl::StatusOr<std::vector<std::string>> RepositoryState::ListDirectory(absl::string_view path,
                                                                       wal::Lsn at) {
  storage::StorePath directory = directory_;
  if (!path.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(directory, directory_.Child(path));
  }
  const std::string prefix = path.empty() ? "" : absl::StrCat(path, "/");
  REPOTXN_RETURN_IF_ERROR(LoadInventory());
  const auto list = [&]() -> absl::StatusOr<std::set<std::string>> {
    REPOTXN_RETURN_IF_ERROR(CheckCreated());
    const auto listed = storage::ListOrEmpty(*fs_, directory, storage::Vanished::kMissingOrReplaced);
    REPOTXN_RETURN_IF_ERROR(CheckNotPurged());
    REPOTXN_RETURN_IF_ERROR(listed.status());
    std::set<std::string> found;
    for (const storage::DirectoryEntry& entry : *listed) found.insert(entry.name);
    return found;
  };
  // Every push lists the hooks, and must not wait for a batch. None writes where there are no versions, and a version that
  // comes meanwhile stays, because it is newer than `at`.
  if (!path.empty() && refs::RefBackend::OwnerOf(path) == nullptr && !HasFileVersionsBelow(path)) {
    if (auto names = list(); names.ok() && !HasFileVersionsBelow(path)) return CompleteListing(path, *std::move(names), at);
  }
  const storage::MutexLock latch(&latch_);  // the disk equals one LSN
  REPOTXN_ASSIGN_OR_RETURN(std::set<std::string> names, list());
  for (auto name = names.begin(); name != names.end();) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_hidden, HoldsRefStorage(prefix + *name, at));
    name = is_hidden ? names.erase(name) : std::next(name);
  }
  return CompleteListing(path, std::move(names), at);
}

bool RepositoryState::HasFileVersionsBelow(absl::string_view prefix) const {
  const storage::MutexLock lock(&mutex_);
  const auto& chains = versions_.files().chains();
  const auto first = chains.lower_bound(prefix);
  return first != chains.end() && absl::StartsWith(first->first, prefix);
}

std::vector<std::string> RepositoryState::CompleteListing(absl::string_view path, std::set<std::string> names,
                                                          wal::Lsn at) const {
  const storage::MutexLock lock(&mutex_);
  return ListingAt(at, path, std::move(names), versions_.files(), inventory_.get());
}

absl::StatusOr<std::shared_ptr<objects::ObjectLookup>> RepositoryState::Objects() {
  REPOTXN_RETURN_IF_ERROR(CheckNotPurged());
  const uint64_t unlinks = packs_->unlinks();
  {
    const storage::MutexLock lock(&mutex_);
    if (set_aside_.owes_directory_work()) return MarkUnusable(Unusable::kDeferred, set_aside_.fault());
    if (objects_ != nullptr && unlinks_seen_ >= unlinks) return objects_;
  }
  auto opened = packs_->OpenLookup(id_, format_);
  if (!opened.ok()) return is_purged_.load() ? CheckNotPurged() : opened.status();
  const storage::MutexLock lock(&mutex_);
  if (objects_ == nullptr || unlinks_seen_ < unlinks) {
    objects_.swap(*opened);
    unlinks_seen_ = unlinks;
  }
  return objects_;
}

absl::Status RepositoryState::CheckCreated() const {
  absl::Status fault;
  {
    const storage::MutexLock lock(&mutex_);
    if (!set_aside_.owes_directory_work()) return absl::OkStatus();
    fault = set_aside_.fault();
  }
  // The work of a purged repository is never done, so its fault would never pass.
  REPOTXN_RETURN_IF_ERROR(CheckNotPurged());
  return refs::HasHead(*fs_, directory_, format_) ? absl::OkStatus() : MarkUnusable(Unusable::kDeferred, fault);
}

absl::Status RepositoryState::CheckNotDeferred() const {
  REPOTXN_RETURN_IF_ERROR(CheckNotPurged());
  const storage::MutexLock lock(&mutex_);
  return set_aside_.owes_directory_work() ? MarkUnusable(Unusable::kDeferred, set_aside_.fault()) : absl::OkStatus();
}

absl::Status RepositoryState::CheckObjectsAreInPlace() const {
  const storage::MutexLock lock(&mutex_);
  if (!set_aside_.may_lack_objects()) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(CheckNotPurged());
  return MarkUnusable(Unusable::kDeferred, set_aside_.fault());
}

void RepositoryState::NotePurged() {
  is_purged_.store(true);
  Lock(&set_aside_)->StopCounting();
  packs_->SetFault(id_, absl::OkStatus());
  packs_->Reload(id_);
}

absl::Status RepositoryState::CheckNotPurged() const {
  if (!is_purged_.load()) return absl::OkStatus();
  return MarkUnusable(Unusable::kPurged, LostToPurge("repository was purged after the snapshot of the transaction", id()));
}

void RepositoryState::ApplyToInventory(const InventoryChange& change, wal::Lsn lsn) {
  if (inventories_ == nullptr) return;
  inventory_.Apply(change, lsn, inventories_->options().begins_at_creation);
  if (change.start == InventoryChange::Start::kNone) return;
  if (inventory_.get() == nullptr) inventories_->NoteMissing();
  AnnounceVerdict();
}

void RepositoryState::PublishInventory(const InventoryChange& change, wal::Lsn lsn) {
  const storage::MutexLock lock(&mutex_);
  ApplyToInventory(change, lsn);
}

int64_t RepositoryState::Publish(const RepositoryEffects& effects, wal::Lsn lsn, const InventoryChange* change) {
  const storage::MutexLock lock(&mutex_);
  if (change != nullptr) ApplyToInventory(*change, lsn);
  const int64_t bytes = versions_.Publish(effects, lsn, [&](const std::string& path) {
    if (path == kReadOnlyMarker) switched_at_.store(lsn.value());
  });
  SetDirtyRefs(std::ssize(versions_.refs().dirty()));
  return bytes;
}

absl::StatusOr<RepositoryState::Batch> RepositoryState::CollectBatch(wal::Lsn target) {
  REPOTXN_RETURN_IF_ERROR(CheckNotDeferred());
  REPOTXN_RETURN_IF_ERROR(LoadImage());
  return Lock(&versions_)->BeginBatch(target, storage::MutexBreaks(&mutex_));
}

absl::Status RepositoryState::CaptureFileBases(const Batch& batch, wal::Lsn oldest) {
  for (const auto& [path, version] : batch.files) {
    if (!Lock(&versions_)->files().NeedsBase(path, oldest)) continue;
    absl::StatusOr<FileState> base = ReadFileUnlessRefStorage(path, oldest);
    // No file of ours, and about to be moved away: there was nothing.
    if (absl::IsInvalidArgument(base.status())) base = FileState{};
    REPOTXN_RETURN_IF_ERROR(base.status());
    Lock(&versions_)->CaptureFileBase(path, *std::move(base));
  }
  if (batch.ref_format) Lock(&versions_)->BeginConversion();
  return absl::OkStatus();
}

void RepositoryState::FinishBatch(const Batch& batch, std::shared_ptr<const refs::RefImage> disk,
                                  wal::Lsn oldest) {
  if (const auto before = disk_refs()) KeepSummary(inventories_, id_, *disk, before->summary());
  const storage::MutexLock lock(&mutex_);
  SetPackedBytes(disk->packed_bytes());
  versions_.FinishBatch(batch, std::move(disk), oldest, storage::MutexBreaks(&mutex_));
  SetDirtyRefs(std::ssize(versions_.refs().dirty()));
  set_aside_.NoteBatchWritten();
}

void RepositoryState::Trim(wal::Lsn oldest) { Lock(&versions_)->Trim(oldest, storage::MutexBreaks(&mutex_)); }

absl::StatusOr<std::vector<refs::NamedRef>> RepositoryState::NewestLooseRefs() {
  REPOTXN_RETURN_IF_ERROR(EnsureImage());
  const std::map<std::string, refs::RefValue> loose = Lock(&versions_)->NewestLooseRefs();
  std::vector<refs::NamedRef> refs;
  for (const auto& [name, value] : loose) {
    if (!value.is_object() || name == refs::kHeadText) continue;
    auto parsed = refs::RefName::Parse(name);
    if (REPOTXN_NEVER(!parsed.ok())) continue;
    refs.push_back(refs::NamedRef{*std::move(parsed), value});
  }
  return refs;
}

bool RepositoryState::ShouldPostponeBatch(absl::Duration now, bool lacks_packs) const {
  const storage::MutexLock lock(&mutex_);
  const size_t dirty = versions_.refs().dirty().size();
  return set_aside_.fault().ok() && !versions_.has_unfinished_batch() && versions_.has_only_dirty_refs() &&
         ((lacks_packs && dirty <= kRefsBehindPacksMax) || (pacing_.IsDelayed(now) && BatchPacing::AreFew(dirty, versions_.disk()->bulk_size())));
}

void RepositoryState::NoteBulkWritten(size_t bytes, absl::Duration now) {
  if (BatchPacing::IsLarge(bytes)) Lock(&pacing_)->NoteLargeWrite(bytes, now);
}

void RepositoryState::SetOwesDirectoryWork(bool owes, bool changes_objects) {
  const storage::MutexLock lock(&mutex_);
  set_aside_.SetOwesDirectoryWork(owes, versions_.has_dirty(), changes_objects);
  packs_->SetFault(id_, set_aside_.may_lack_objects() ? MarkUnusable(Unusable::kDeferred, set_aside_.fault()) : absl::OkStatus());
}

}  // namespace repotxn::txn
