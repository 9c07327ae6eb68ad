#include "txn/state/repository_state.h"

#include <algorithm>
#include <set>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "refs/ref_backend.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/read_only.h"
#include "txn/ref_selection.h"

namespace repotxn::txn {
namespace {

// Between two tries of a directory that cannot be written.
constexpr absl::Duration kFirstPatience = absl::Milliseconds(200);
constexpr absl::Duration kLastPatience = absl::Minutes(1);

// Background rounds rewrite a bulk of refs of at least this size at a bounded rate,
constexpr size_t kLargeBulkBytes = 1 << 20;
constexpr double kBulkBytesPerSecond = 16 << 20;
// unless there is a changed ref for every so many of its refs.
constexpr size_t kBulkRefsPerChangedRef = 8;

constexpr const char* kFormatName = "";  // in formats_

// What belongs to refs, objects or Git itself and is no file of the API.
bool IsHiddenFromListing(absl::string_view directory, absl::string_view name) {
  return directory.empty() && !CheckWritablePath(name).ok();
}

}  // namespace

RepositoryState::RepositoryState(storage::FileSystem* fs, const CondemnedFiles* condemned,
                                 std::shared_ptr<objects::OpenPacks> open_packs, const RepositoryId& id,
                                 const ClosedRepository& closed, std::shared_ptr<std::atomic<int64_t>> set_aside_count)
    : fs_(fs),
      condemned_(condemned),
      open_packs_(std::move(open_packs)),
      id_(id),
      partition_(closed.partition),
      format_(closed.format),
      directory_(layout::RepositoryDirectory(id)),
      set_aside_count_(std::move(set_aside_count)),
      packs_added_(closed.packs_added),
      were_packs_counted_(closed.were_packs_counted),
      objects_removed_(closed.objects_removed.value()),
      changed_lsn_(closed.changed),
      materialized_lsn_(closed.materialized) {}

RepositoryState::~RepositoryState() { SetFault(absl::OkStatus()); }

void RepositoryState::SetFault(absl::Status fault) {
  if (set_aside_count_ != nullptr && fault.ok() != fault_.ok()) set_aside_count_->fetch_add(fault.ok() ? -1 : 1);
  fault_ = std::move(fault);
}

std::optional<ClosedRepository> RepositoryState::AsClosed() const {
  const storage::MutexLock lock(&mutex_);
  const bool is_at_rest = refs_.empty() && files_.empty() && formats_.empty() && young_packs_.empty() && fault_.ok() &&
                          !owes_directory_work_ && unfinished_target_ == wal::Lsn::Zero() && (objects_ == nullptr || objects_.use_count() == 1);
  if (!is_at_rest) return std::nullopt;
  return ClosedRepository{.partition = partition_,
                          .format = format_,
                          .were_packs_counted = were_packs_counted(),
                          .packs_added = packs_added(),
                          .objects_removed = objects_removed(),
                          .changed = changed_lsn_,
                          .materialized = materialized_lsn_};
}

absl::Status RepositoryState::EnsureImage() {
  {
    const storage::MutexLock lock(&mutex_);
    if (disk_ != nullptr) return absl::OkStatus();
  }
  const storage::MutexLock latch(&latch_);
  return LoadImage();
}

absl::Status RepositoryState::LoadImage() {
  {
    const storage::MutexLock lock(&mutex_);
    if (disk_ != nullptr) return absl::OkStatus();
  }
  return ReloadImage();
}

absl::Status RepositoryState::ReloadImage() {
  REPOTXN_RETURN_IF_ERROR(CheckNotPurged());
  REPOTXN_RETURN_IF_ERROR(CheckCreated());
  // The latch is held: nobody writes the directory meanwhile.
  REPOTXN_ASSIGN_OR_RETURN(std::shared_ptr<const refs::RefImage> disk, refs::LoadRefImage(*fs_, directory_, format_));
  for (const auto& [name, fault] : disk->faults()) {
    // Tables from Git may hold names such as ORIG_HEAD, which a store does not keep.
    if (!absl::IsDataLoss(fault) && !absl::StartsWith(name, "refs/")) continue;
    storage::LogWarning(absl::StrCat("unreadable ref in repository ", id_.ToHex(), ": ", fault.message()));
  }
  const storage::MutexLock lock(&mutex_);
  disk_ = std::move(disk);
  loose_refs_bound_ = kLooseRefsUnknown;
  return absl::OkStatus();
}

absl::StatusOr<refs::RefValue> RepositoryState::ReadRef(const refs::RefName& name, wal::Lsn at) {
  {
    const storage::MutexLock lock(&mutex_);
    if (disk_ != nullptr) return ReadLoadedRef(name, at);
  }
  REPOTXN_RETURN_IF_ERROR(EnsureImage());
  const storage::MutexLock lock(&mutex_);
  return ReadLoadedRef(name, at);
}

absl::StatusOr<refs::RefValue> RepositoryState::ReadLoadedRef(const refs::RefName& name, wal::Lsn at) const {
  if (const auto* version = refs_.FindAt(name.view(), at)) return version->state.value;
  return disk_->Read(name.text());
}

absl::StatusOr<std::vector<refs::NamedRef>> RepositoryState::ListRefs(absl::string_view prefix,
                                                                     wal::Lsn at) {
  REPOTXN_RETURN_IF_ERROR(EnsureImage());
  std::map<std::string, refs::RefValue> newer;
  std::shared_ptr<const refs::RefImage> disk;
  {
    const storage::MutexLock lock(&mutex_);
    disk = disk_;
    const auto& chains = refs_.chains();
    for (auto it = chains.lower_bound(prefix);
         it != chains.end() && absl::StartsWith(it->first, prefix); ++it) {
      if (const auto* version = VersionTable<RefState>::NewestAt(it->second, at)) {
        newer.emplace(it->first, version->state.value);
      }
    }
  }
  std::vector<refs::NamedRef> listed;
  absl::Status status;
  const auto add = [&](absl::string_view name, const refs::RefValue& value) {
    if (value.is_absent() || name == refs::kHeadText) return;
    auto parsed = refs::RefName::Parse(name);
    if (REPOTXN_NEVER(!parsed.ok())) return;
    listed.push_back(refs::NamedRef{*std::move(parsed), value});
  };
  auto next = newer.begin();
  disk->Walk(prefix, "", [&](absl::string_view name, const refs::RefValue& value) {
    for (; next != newer.end() && absl::string_view(next->first) < name; ++next) {
      add(next->first, next->second);
    }
    if (next != newer.end() && absl::string_view(next->first) == name) {
      add(next->first, next->second);
      ++next;
    } else if (disk->faults().empty() || !disk->faults().contains(std::string(name))) {
      add(name, value);  // a damaged file hides what is packed
    }
    return true;
  });
  for (; next != newer.end(); ++next) add(next->first, next->second);
  return listed;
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
    disk = disk_;
    changed = changed_lsn_;
    for_each_match(refs_.chains(), [&](const std::string& name, const auto& chain) {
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
  for (const auto& [name, fault] : disk_->faults()) {
    if (absl::IsDataLoss(fault) && refs_.FindAt(name, at) == nullptr) return fault;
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
  const auto& chains = refs_.chains();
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
  const VersionTable<RefState>* const newer = &refs_;
  disk_->Walk(prefix, after, [&](absl::string_view found, const refs::RefValue&) {
    if (found <= after) return true;
    if (best && absl::string_view(*best) <= found) return false;
    if (newer->FindAt(found, at) != nullptr) return true;  // decided by its version, above
    best = std::string(found.data(), found.size());
    return false;
  });
  return best;
}

absl::StatusOr<FileState> RepositoryState::ReadFileOnDisk(absl::string_view path) {
  REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath file, directory_.Child(path));
  const auto info = fs_->Stat(file);
  if (absl::IsNotFound(info.status()) || absl::IsFailedPrecondition(info.status())) return FileState{};
  if (!info.ok()) return info.status();
  if (info->kind == storage::FileKind::kDirectory) {
    return FileState{FileState::Kind::kDirectory, 0755, nullptr};
  }
  if (info->kind != storage::FileKind::kRegular) {
    return absl::InvalidArgumentError("symlink or special file in a repository");
  }
  auto content = storage::ReadFile(*fs_, file);
  if (absl::IsNotFound(content.status())) return FileState{};
  if (!content.ok()) return content.status();
  return FileState{FileState::Kind::kFile, info->mode,
                   std::make_shared<const std::string>(*std::move(content))};
}

absl::StatusOr<const refs::RefBackend*> RepositoryState::BackendOnDisk() {
  if (const auto disk = disk_refs()) return &disk->backend();
  REPOTXN_RETURN_IF_ERROR(CheckNotPurged());
  return refs::RefBackend::Detect(*fs_, directory_);
}

absl::StatusOr<RefFormat> RepositoryState::RefFormatAt(wal::Lsn at) {
  const auto find = [&]() -> std::optional<RefFormat> {
    const storage::MutexLock lock(&mutex_);
    if (const auto* version = formats_.FindAt(kFormatName, at)) return version->state.format;
    return disk_ == nullptr ? std::nullopt : std::optional(disk_->backend().format());
  };
  if (const auto format = find()) return *format;
  REPOTXN_RETURN_IF_ERROR(CheckCreated());
  const storage::MutexLock latch(&latch_);
  if (const auto format = find()) return *format;
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefBackend* const backend, BackendOnDisk());
  return backend->format();
}

absl::StatusOr<bool> RepositoryState::HoldsRefStorage(absl::string_view path, wal::Lsn at) {
  if (refs::RefBackend::OwnerOf(path) == nullptr) return false;
  {
    const storage::MutexLock lock(&mutex_);
    // After a crash, the conversion may have begun in an earlier process.
    const auto* const format = formats_.FindAt(kFormatName, at);
    if (is_converting_ || (format != nullptr && format->lsn > converted_lsn_)) return true;
  }
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefBackend* const backend, BackendOnDisk());
  return backend->Owns(path);
}

absl::StatusOr<FileState> RepositoryState::ReadFileUnlessRefStorage(absl::string_view path, wal::Lsn at) {
  REPOTXN_ASSIGN_OR_RETURN(const bool is_hidden, HoldsRefStorage(path, at));
  return is_hidden ? FileState{} : ReadFileOnDisk(path);
}

absl::StatusOr<FileState> RepositoryState::ReadFile(absl::string_view path, wal::Lsn at) {
  const auto find = [&]() -> std::optional<FileState> {
    const storage::MutexLock lock(&mutex_);
    const auto* version = files_.FindAt(path, at);
    return version == nullptr ? std::nullopt : std::optional<FileState>(version->state);
  };
  if (auto state = find()) return *std::move(state);
  REPOTXN_RETURN_IF_ERROR(CheckCreated());
  absl::StatusOr<FileState> on_disk;
  if (refs::RefBackend::OwnerOf(path) == nullptr) {
    on_disk = ReadFileOnDisk(path);
  } else {
    const storage::MutexLock latch(&latch_);
    on_disk = ReadFileUnlessRefStorage(path, at);
  }
  // Overwritten meanwhile: the materializer has captured what stood there.
  if (auto state = find()) return *std::move(state);
  REPOTXN_RETURN_IF_ERROR(CheckNotPurged());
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
  const storage::MutexLock latch(&latch_);  // the disk equals one LSN
  REPOTXN_RETURN_IF_ERROR(CheckNotPurged());
  REPOTXN_RETURN_IF_ERROR(CheckCreated());
  auto listed = fs_->List(directory);
  if (!listed.ok() && !absl::IsNotFound(listed.status()) &&
      !absl::IsFailedPrecondition(listed.status())) {
    return listed.status();
  }
  std::set<std::string> names;
  if (listed.ok()) {
    for (const storage::DirectoryEntry& entry : *listed) {
      REPOTXN_ASSIGN_OR_RETURN(const bool is_hidden, HoldsRefStorage(prefix + entry.name, at));
      if (!is_hidden) names.insert(entry.name);
    }
  }
  std::set<std::string> present, absent;
  {
    const storage::MutexLock lock(&mutex_);
    const auto& chains = files_.chains();
    for (auto it = chains.lower_bound(prefix);
         it != chains.end() && absl::StartsWith(it->first, prefix); ++it) {
      const auto* version = VersionTable<FileState>::NewestAt(it->second, at);
      if (version == nullptr) continue;
      const std::string rest = it->first.substr(prefix.size());
      const size_t slash = rest.find('/');
      if (version->state.kind != FileState::Kind::kAbsent) {
        present.insert(rest.substr(0, slash));
      } else if (slash == std::string::npos) {
        absent.insert(rest);
      }
    }
  }
  for (const std::string& name : absent) names.erase(name);
  names.insert(present.begin(), present.end());
  std::vector<std::string> result;
  for (const std::string& name : names) {
    if (!IsHiddenFromListing(path, name)) result.push_back(name);
  }
  return result;
}

absl::StatusOr<std::shared_ptr<objects::ObjectLookup>> RepositoryState::Objects() {
  REPOTXN_RETURN_IF_ERROR(CheckNotPurged());
  uint64_t dropped = 0;
  {
    const storage::MutexLock lock(&mutex_);
    if (owes_directory_work_) return fault_;  // A committed pack or link may be missing.
    if (objects_ != nullptr) return objects_;
    dropped = lookups_dropped_;
  }
  objects::ObjectLookup::Options options;
  options.format = format_;
  options.open_packs = open_packs_;
  options.is_condemned = [condemned = condemned_](const storage::StorePath& file) { return condemned->Contains(file); };
  REPOTXN_ASSIGN_OR_RETURN(auto opened,
                           objects::ObjectLookup::Open(fs_, directory_ / "objects", options));
  const storage::MutexLock lock(&mutex_);
  // It may have read the chain before an unlink. That suits this caller, whose snapshot is older, but no later one.
  if (dropped != lookups_dropped_) return opened;
  if (objects_ == nullptr) objects_ = std::move(opened);
  return objects_;
}

void RepositoryState::DropObjectLookup() {
  std::shared_ptr<objects::ObjectLookup> dropped;  // closes its packs after the mutex is released
  const storage::MutexLock lock(&mutex_);
  dropped.swap(objects_);
  ++lookups_dropped_;
  SetCruft(Cruft::kUnknown);
}

void RepositoryState::SetCruft(Cruft cruft) {
  cruft_.store(cruft);
  ++cruft_changes_;
}

bool RepositoryState::MayHaveCruftPack() {
  if (const Cruft known = cruft_.load(); known != Cruft::kUnknown) return known == Cruft::kSome;
  uint64_t changes = 0;
  {
    const storage::MutexLock lock(&mutex_);
    if (owes_directory_work_) return true;
    changes = cruft_changes_;
  }
  const auto entries = fs_->List(directory_ / "objects/pack");
  if (!entries.ok()) return true;
  const bool has_cruft = std::any_of(entries->begin(), entries->end(), [](const storage::DirectoryEntry& entry) {
    return absl::EndsWith(entry.name, ".mtimes");
  });
  const storage::MutexLock lock(&mutex_);
  if (changes != cruft_changes_) return true;
  cruft_.store(has_cruft ? Cruft::kSome : Cruft::kNone);
  return has_cruft;
}

void RepositoryState::NoteCruftPackAdded() {
  const storage::MutexLock lock(&mutex_);
  SetCruft(Cruft::kSome);
}

absl::Status RepositoryState::NoteAlternatesChanged(const storage::StorePath& /*objects*/) {
  DropObjectLookup();
  return absl::OkStatus();
}

absl::Status RepositoryState::CheckCreated() const {
  absl::Status fault;
  {
    const storage::MutexLock lock(&mutex_);
    if (!owes_directory_work_) return absl::OkStatus();
    fault = fault_;
  }
  return refs::HasHead(*fs_, directory_, format_) ? absl::OkStatus() : fault;
}

absl::Status RepositoryState::CheckNotPurged() const {
  return is_purged_.load() ? absl::AbortedError("repository was purged after the snapshot of the transaction")
                           : absl::OkStatus();
}

void RepositoryState::NotePackAdded(absl::string_view name, wal::Lsn lsn, PackBefore before) {
  packs_added_.fetch_add(1, std::memory_order_relaxed);
  std::shared_ptr<objects::ObjectLookup> objects;
  {
    const storage::MutexLock lock(&mutex_);
    const auto young = young_packs_.find(std::string_view(name.data(), name.size()));
    if (young != young_packs_.end() && before != PackBefore::kCondemned) {
      // Two entries that add the same pack may do their directory work in either order.
      young->second.lsn = std::min(young->second.lsn, lsn);
    } else if (before != PackBefore::kLive) {
      young_packs_.insert_or_assign(std::string(name.data(), name.size()),
                                    YoungPack{lsn, before == PackBefore::kCondemned});
    }
    objects = objects_;
  }
  if (objects != nullptr) objects->NotePackAdded(name);
}

absl::StatusOr<bool> RepositoryState::HadPackAt(absl::string_view name, wal::Lsn at) const {
  const storage::MutexLock lock(&mutex_);
  const auto young = young_packs_.find(std::string_view(name.data(), name.size()));
  if (young == young_packs_.end() || young->second.lsn <= at) return true;
  if (young->second.was_condemned) {
    return absl::AbortedError("a pack was removed and added again concurrently");
  }
  return false;
}

void RepositoryState::NotePackRemoved(absl::string_view name) {
  std::shared_ptr<objects::ObjectLookup> objects;
  {
    const storage::MutexLock lock(&mutex_);
    young_packs_.erase(std::string(name));
    if (cruft_.load() == Cruft::kSome) SetCruft(Cruft::kUnknown);
    objects = objects_;
  }
  if (objects != nullptr) objects->NotePackRemoved(name);
}

int64_t RepositoryState::Publish(const RepositoryEffects& effects, wal::Lsn lsn) {
  const storage::MutexLock lock(&mutex_);
  const int64_t before = refs_.bytes() + files_.bytes();
  for (const auto& [name, state] : effects.refs) {
    refs_.Publish(name, lsn, state, refs::InheritPackedLine);
    if (!state.is_packed) ++loose_refs_bound_;
  }
  dirty_refs_.store(std::ssize(refs_.dirty()), std::memory_order_relaxed);
  for (const auto& [path, state] : effects.files) {
    if (path == kReadOnlyMarker) switched_at_.store(lsn.value());
    const auto* const newest = files_.FindAt(path, lsn);
    files_.Publish(path, lsn, newest == nullptr ? state : state.After(newest->state));
  }
  if (effects.ref_format) formats_.Publish(kFormatName, lsn, {*effects.ref_format});
  changed_lsn_ = lsn;
  return refs_.bytes() + files_.bytes() - before;
}

absl::StatusOr<RepositoryState::Batch> RepositoryState::CollectBatch(wal::Lsn target) {
  REPOTXN_RETURN_IF_ERROR(CheckNotPurged());
  {
    const storage::MutexLock lock(&mutex_);
    if (owes_directory_work_) return fault_;
  }
  REPOTXN_RETURN_IF_ERROR(LoadImage());
  const storage::MutexLock lock(&mutex_);
  Batch batch;
  // A snapshot may have been ahead of a round that began before it, and may have failed half way: the disk never goes back.
  batch.target = std::max({target, materialized_lsn_, unfinished_target_});
  static_cast<Changes&>(batch) = ChangesAt(batch.target);
  batch.disk = disk_;
  batch.is_rewrite = unfinished_target_ != wal::Lsn::Zero();
  unfinished_target_ = batch.target;
  return batch;
}

absl::Status RepositoryState::CaptureFileBases(const Batch& batch, wal::Lsn oldest) {
  for (const auto& [path, version] : batch.files) {
    {
      const storage::MutexLock lock(&mutex_);
      if (!files_.NeedsBase(path, oldest)) continue;
    }
    absl::StatusOr<FileState> base = ReadFileUnlessRefStorage(path, oldest);
    // No file of ours, and about to be moved away: there was nothing.
    if (absl::IsInvalidArgument(base.status())) base = FileState{};
    REPOTXN_RETURN_IF_ERROR(base.status());
    const storage::MutexLock lock(&mutex_);
    files_.CaptureBase(path, wal::Lsn::Zero(), *std::move(base));
  }
  if (batch.ref_format) {
    const storage::MutexLock lock(&mutex_);
    is_converting_ = true;
  }
  return absl::OkStatus();
}

void RepositoryState::FinishBatch(const Batch& batch, std::shared_ptr<const refs::RefImage> disk,
                                  wal::Lsn oldest) {
  const storage::MutexLock lock(&mutex_);
  for (const auto& [name, version] : batch.refs) {
    if (version.lsn > oldest && refs_.NeedsBase(name, oldest)) {
      refs_.CaptureBase(name, wal::Lsn::Zero(), RefState{disk_->Find(name)});
    }
  }
  if (batch.ref_format) {
    if (formats_.NeedsBase(kFormatName, oldest)) formats_.CaptureBase(kFormatName, wal::Lsn::Zero(), {disk_->backend().format()});
    formats_.Materialized(kFormatName, batch.target, oldest);
    converted_lsn_ = batch.ref_format->lsn;
    is_converting_ = false;
    loose_refs_bound_ = kLooseRefsUnknown;
  }
  disk_ = std::move(disk);
  for (const auto& [name, version] : batch.refs) refs_.Materialized(name, batch.target, oldest);
  for (const auto& [path, version] : batch.files) files_.Materialized(path, batch.target, oldest);
  dirty_refs_.store(std::ssize(refs_.dirty()), std::memory_order_relaxed);
  materialized_lsn_ = batch.target;
  unfinished_target_ = wal::Lsn::Zero();
  SetFault(absl::OkStatus());
  patience_ = absl::ZeroDuration();
}

absl::StatusOr<std::vector<refs::NamedRef>> RepositoryState::NewestLooseRefs() {
  REPOTXN_RETURN_IF_ERROR(EnsureImage());
  std::map<std::string, refs::RefValue> loose;
  {
    const storage::MutexLock lock(&mutex_);
    if (formats_.has_dirty() || !disk_->backend().traits().needs_packing) {
      loose_refs_bound_ = 0;
      return std::vector<refs::NamedRef>();
    }
    loose = disk_->singles();
    for (const auto& dirty : refs_.dirty()) {
      const std::string& name = dirty->first;
      const RefState& newest = dirty->second.back().state;
      if (newest.is_packed || newest.value.is_absent()) {
        loose.erase(name);
      } else {
        loose.insert_or_assign(name, newest.value);
      }
    }
    loose_refs_bound_ = std::ssize(loose);
  }
  std::vector<refs::NamedRef> refs;
  for (auto& [name, value] : loose) {
    if (!value.is_object() || name == refs::kHeadText) continue;
    auto parsed = refs::RefName::Parse(name);
    if (REPOTXN_NEVER(!parsed.ok())) continue;
    refs.push_back(refs::NamedRef{*std::move(parsed), value});
  }
  return refs;
}

int64_t RepositoryState::loose_refs_bound() const {
  const storage::MutexLock lock(&mutex_);
  return loose_refs_bound_;
}

bool RepositoryState::ShouldPostponeBatch(absl::Duration now) const {
  const storage::MutexLock lock(&mutex_);
  return now < next_batch_ && fault_.ok() && unfinished_target_ == wal::Lsn::Zero() && !files_.has_dirty() &&
         !formats_.has_dirty() && refs_.has_dirty() && refs_.dirty().size() * kBulkRefsPerChangedRef < disk_->bulk_size();
}

void RepositoryState::NoteBulkWritten(size_t bytes, absl::Duration now) {
  if (bytes < kLargeBulkBytes) return;
  const storage::MutexLock lock(&mutex_);
  next_batch_ = now + absl::Seconds(static_cast<double>(bytes) / kBulkBytesPerSecond);
}

std::shared_ptr<const refs::RefImage> RepositoryState::disk_refs() const {
  const storage::MutexLock lock(&mutex_);
  return disk_;
}

void RepositoryState::Trim(wal::Lsn oldest) {
  const storage::MutexLock lock(&mutex_);
  refs_.TrimClean(oldest);
  files_.TrimClean(oldest);
  formats_.TrimClean(oldest);
  std::erase_if(young_packs_, [oldest](const auto& pack) { return pack.second.lsn <= oldest; });
}

RepositoryState::Changes RepositoryState::DirtyAt(wal::Lsn target) const {
  const storage::MutexLock lock(&mutex_);
  return ChangesAt(target);
}

RepositoryState::Changes RepositoryState::ChangesAt(wal::Lsn target) const {
  Changes changes{refs_.DirtyAt(target), files_.DirtyAt(target)};
  // A conversion is not repeated because a later one is due: it would remove files that are ordinary ones by then.
  const auto* const format = formats_.has_dirty() ? formats_.FindAt(kFormatName, target) : nullptr;
  if (format != nullptr && format->lsn > converted_lsn_) changes.ref_format = *format;
  return changes;
}

absl::Status RepositoryState::fault() const {
  const storage::MutexLock lock(&mutex_);
  return fault_;
}

bool RepositoryState::SetAside(const absl::Status& fault, absl::Duration now) {
  const storage::MutexLock lock(&mutex_);
  const bool is_new = fault_.ok();
  SetFault(fault);
  patience_ = std::clamp(2 * patience_, kFirstPatience, kLastPatience);
  next_try_ = now + patience_;
  return is_new;
}

void RepositoryState::SetOwesDirectoryWork(bool owes) {
  const storage::MutexLock lock(&mutex_);
  owes_directory_work_ = owes;
  SetCruft(Cruft::kUnknown);
  if (owes) return;
  // What it could not show before comes with its next batch; without one there is nothing amiss any more.
  if (!refs_.has_dirty() && !files_.has_dirty() && !formats_.has_dirty()) SetFault(absl::OkStatus());
  next_try_ = absl::ZeroDuration();
}

bool RepositoryState::IsWorthATry(absl::Duration now) const {
  const storage::MutexLock lock(&mutex_);
  return fault_.ok() || now >= next_try_;
}

bool RepositoryState::has_dirty() const {
  const storage::MutexLock lock(&mutex_);
  return refs_.has_dirty() || files_.has_dirty() || formats_.has_dirty();
}

bool RepositoryState::keeps_versions() const {
  const storage::MutexLock lock(&mutex_);
  return !refs_.empty() || !files_.empty() || !formats_.empty() || !young_packs_.empty();
}

wal::Lsn RepositoryState::next_trim() const {
  const storage::MutexLock lock(&mutex_);
  wal::Lsn next = std::min({refs_.next_trim(), files_.next_trim(), formats_.next_trim()});
  for (const auto& [name, pack] : young_packs_) next = std::min(next, pack.lsn);
  return next;
}

int64_t RepositoryState::dirty_bytes() const {
  const storage::MutexLock lock(&mutex_);
  return refs_.dirty_bytes() + files_.dirty_bytes();
}

int64_t RepositoryState::overlay_bytes() const {
  const storage::MutexLock lock(&mutex_);
  return refs_.bytes() + files_.bytes();
}

wal::Lsn RepositoryState::changed_lsn() const {
  const storage::MutexLock lock(&mutex_);
  return changed_lsn_;
}

wal::Lsn RepositoryState::materialized_lsn() const {
  const storage::MutexLock lock(&mutex_);
  return materialized_lsn_;
}

}  // namespace repotxn::txn
