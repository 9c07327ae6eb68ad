// The copy that hooks see lies beside a tree of hard links to the same state. The store replaces
// linked files by rename, so that tree keeps the old values and costs no copy.
#include "txn/hook_directory.h"

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "objects/child/pack_threads.h"
#include "objects/format/git_path.h"
#include "objects/format/pack_index.h"
#include "objects/write/quarantine.h"
#include "objects/write/repository_skeleton.h"
#include "refs/ref_copy.h"
#include "refs/ref_reader.h"
#include "storage/base/check.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/apply/private_files.h"
#include "txn/calls/capture_copy.h"
#include "txn/directory_state.h"
#include "txn/disk/leftovers.h"
#include "txn/fork_network.h"
#include "txn/staging/busy_copy_refs.h"
#include "txn/staging/captured_objects.h"
#include "txn/staging/file_rules.h"
#include "txn/staging/shallow_file.h"
#include "txn/staging/staged_objects.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {
namespace {

// Collected files wait in memory until they are materialized.
constexpr int64_t kHookFileBytesMax = 2 * kFileBytesMax;
// A background job may remove a file while the copy is being read.
constexpr int kCollectAttemptsMax = 3;

void NoteDropped(absl::string_view path, absl::string_view why, HookWrites* writes) {
  writes->dropped.push_back(absl::StrCat(path, " (", why, ")"));
}

void NoteForeign(const ForeignChange& change, HookWrites* writes) {
  const ForeignKind kind = change.kind;
  if (kind == ForeignKind::kReflog || kind == ForeignKind::kLockFile ||
      kind == ForeignKind::kObjectFile) {
    return;
  }
  writes->is_damaged |= kind == ForeignKind::kAlternates || kind == ForeignKind::kUnreadableRef ||
                        kind == ForeignKind::kKindChanged;
  NoteDropped(change.path, change.reason.empty() ? ForeignKindText(kind) : change.reason, writes);
}

// Who may see a repository's objects is for its administrator to say.
absl::Status CheckIsNotSharingMark(absl::string_view path) {
  if (path.substr(0, path.find('/')) != kSharingMarker) return absl::OkStatus();
  return absl::InvalidArgumentError("reserved for the sharing mark: use `repo share`");
}

// The copy and the stagings that it makes may be destroyed after the store.
StagedObjects::Context ContextThatHolds(const std::shared_ptr<StagedObjects>& pushed) {
  StagedObjects::Context context = pushed->context();
  context.store_handle = pushed;
  return context;
}

class HookCopy final : public HookDirectory {
 public:
  explicit HookCopy(std::shared_ptr<StagedObjects> pushed)
      : context_(ContextThatHolds(pushed)),
        fs_(*context_.fs),
        live_(pushed->live()),
        format_(pushed->format()),
        transaction_id_(pushed->transaction_id()),
        original_(context_.snapshots->NewPath()),
        copy_(context_.snapshots->NewPath()),
        pushed_(std::move(pushed)) {}

  ~HookCopy() override {
    for (const storage::StorePath& path : {original_, copy_}) {
      RemoveTemporary(fs_, path, context_.leftovers);
    }
  }

  absl::Status Fill(const std::vector<ObjectId>& shallow, const RefValues& first_refs) {
    REPOTXN_ASSIGN_OR_RETURN(absolute_path_, fs_.AbsolutePath(copy_));
    if (live_ == nullptr) {
      REPOTXN_RETURN_IF_ERROR(objects::WriteSkeleton(fs_, original_, format_));
      REPOTXN_RETURN_IF_ERROR(WriteFirstRefs(first_refs));
    } else {
      REPOTXN_RETURN_IF_ERROR(fs_.MakeDirectory(original_));
      const ScopedSnapshot snapshot(context_.registry.get());
      REPOTXN_ASSIGN_OR_RETURN(shown_, context_.snapshots->LinkInto(live_.get(), original_));
      REPOTXN_ASSIGN_OR_RETURN(hold_, HoldSince(shown_, HoldStrength::kFiles));
      REPOTXN_RETURN_IF_ERROR(context_.snapshots->MakeObjectsOnly(*live_, copy_));
    }
    REPOTXN_RETURN_IF_ERROR(CopyTree(fs_, original_, copy_));
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs_, copy_ / "objects/pack"));
    if (!context_.options.borrowed.empty())
      REPOTXN_RETURN_IF_ERROR(objects::BorrowFrom(fs_, copy_, context_.options.borrowed));
    REPOTXN_RETURN_IF_ERROR(pushed_->WritePack());
    // The staged pack becomes a live file by hard link, so hooks must not reach it.
    REPOTXN_RETURN_IF_ERROR(
        CopyTree(fs_, pushed_->directory() / "objects/pack", copy_ / "objects/pack"));
    REPOTXN_RETURN_IF_ERROR(ExtendShallowFile(fs_, copy_, shallow));
    REPOTXN_ASSIGN_OR_RETURN(state_, ReadDirectoryState(fs_, copy_));
    const auto live_refs = live_ != nullptr ? live_->disk_refs() : nullptr;
    REPOTXN_ASSIGN_OR_RETURN(refs_, refs::RefCopy::Open(fs_, copy_, format_, live_refs.get()));
    return absl::OkStatus();
  }

  const std::string& absolute_path() const override { return absolute_path_; }
  std::vector<std::string> GitSettings() const override {
    if (live_ == nullptr) return {};
    return context_.snapshots->GitSettingsFor(live_->directory() / "objects", format_);
  }
  std::optional<RepositoryId> repository() const override {
    return live_ != nullptr ? std::optional(live_->id()) : std::nullopt;
  }

  absl::StatusOr<bool> HasObject(const ObjectId& oid) override {
    REPOTXN_RETURN_IF_ERROR(CheckStoreIsOpen());
    if (pushed_ == nullptr)
      return absl::FailedPreconditionError("HasObject() cannot be called after Collect()");
    REPOTXN_ASSIGN_OR_RETURN(const auto lookup, pushed_->AllObjects());
    return lookup->Exists(oid);
  }

  absl::StatusOr<HookWrites> Collect(const TransactionId& id) override {
    REPOTXN_RETURN_IF_ERROR(CheckStoreIsOpen());
    if (is_damaged_) return HookWrites();
    absl::StatusOr<HookWrites> writes = CollectOnce(id);
    for (int i = 1; i < kCollectAttemptsMax && absl::IsNotFound(writes.status()); ++i) {
      writes = CollectOnce(id);
    }
    return writes;
  }

  // As HookDirectory::Refresh(). This copy is one of `copies`.
  absl::Status RefreshAll(const std::vector<HookCopy*>& copies) {
    REPOTXN_RETURN_IF_ERROR(CheckStoreIsOpen());
    REPOTXN_DCHECK(live_ != nullptr);
    const auto is_behind = [this](const HookCopy* copy) {
      return !copy->is_withdrawn_ && copy->shown_ < live_->changed_lsn();
    };
    if (std::ranges::none_of(copies, is_behind)) return absl::OkStatus();
    const storage::StorePath directory = context_.snapshots->NewPath();
    const auto remove =
        absl::MakeCleanup([&] { RemoveTemporary(fs_, directory, context_.leftovers); });
    REPOTXN_RETURN_IF_ERROR(fs_.MakeDirectory(directory));
    const ScopedSnapshot snapshot(context_.registry.get());
    REPOTXN_ASSIGN_OR_RETURN(const wal::Lsn lsn,
                             context_.snapshots->LinkInto(live_.get(), directory));
    REPOTXN_ASSIGN_OR_RETURN(AllRefs read, ReadAllRefs(fs_, directory, format_));
    const auto newest = std::make_shared<const AllRefs>(std::move(read));
    for (HookCopy* const copy : copies) {
      if (!is_behind(copy)) continue;
      if (const absl::Status status = copy->Follow(newest, lsn); !status.ok())
        copy->Withdraw(status);
    }
    return absl::OkStatus();
  }

 private:
  absl::Status CheckStoreIsOpen() const {
    return context_.check_open ? context_.check_open() : absl::OkStatus();
  }

  // The refs at `lsn` may need a pool that was linked after the push took its own hold.
  absl::StatusOr<FileHold> HoldSince(wal::Lsn lsn, HoldStrength strength) const {
    const HoldRequest request{.owner = HoldOwner::kHook, .strength = strength, .since = lsn};
    REPOTXN_ASSIGN_OR_RETURN(FileHold hold, context_.state->Hold({live_->id()}, request));
    hold.BindTo(transaction_id_, HoldEnd::kLoss);
    return hold;
  }

  // How `newest` differs from the refs that this copy has been given or has had collected.
  absl::StatusOr<std::vector<CapturedRef>> ChangesUntil(const RefValues& newest) {
    if (base_refs_ == nullptr) {
      REPOTXN_ASSIGN_OR_RETURN(AllRefs first, ReadAllRefs(fs_, original_, format_));
      base_refs_ = std::make_shared<const AllRefs>(std::move(first));
    }
    RefValues before;
    RefValues after;
    for (const CapturedRef& ref : DiffRefs(base_refs_->values, newest)) {
      before[ref.name.text()] = ref.before;
      after[ref.name.text()] = ref.after;
    }
    for (const auto& [name, value] : collected_refs_) {
      before[name] = value;
      if (const auto found = newest.find(name); found != newest.end()) after[name] = found->second;
    }
    return DiffRefs(before, after);
  }

  // Changes the refs that others have changed, and leaves those that only this copy has written.
  absl::Status Follow(const std::shared_ptr<const AllRefs>& newest, wal::Lsn lsn) {
    // The packs of the new values may still wait in memory, where Git cannot see them.
    REPOTXN_ASSIGN_OR_RETURN(newest_hold_, HoldSince(lsn, HoldStrength::kOnDisk));
    REPOTXN_ASSIGN_OR_RETURN(std::vector<CapturedRef> changes, ChangesUntil(newest->values));
    // A mirror would take the removal of a damaged ref for a deletion.
    std::erase_if(
        changes, [&](const CapturedRef& ref) { return newest->damaged.contains(ref.name.text()); });
    refs::RefReader reader(fs_, copy_, format_);
    std::vector<std::string> overwritten;
    for (const CapturedRef& ref : changes) {
      REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue own, reader.Read(ref.name));
      if (!own.SameAs(ref.before) && !own.SameAs(ref.after)) overwritten.push_back(ref.name.text());
    }
    objects::GitCommand git;
    git.repository = absolute_path_;
    git.settings = GitSettings();
    git.lock_fd = context_.lock_descriptor;
    const absl::Status written = WriteRefsWithGit(git, changes);
    for (const CapturedRef& ref : changes) {
      // Whichever of the changes a failed Git has made, they are not the hooks' writes.
      collected_refs_[ref.name.text()] =
          written.ok() ? ref.after : reader.Read(ref.name).value_or(ref.before);
      followed_.insert(ref.name);
    }
    overwritten_.insert(overwritten.begin(), overwritten.end());
    if (newest->damaged.empty()) base_refs_ = newest;
    shown_ = lsn;
    return written;
  }

  // Git takes no directory without HEAD for a repository, so nothing can act on the old refs.
  void Withdraw(const absl::Status& why) {
    absl::Status removed = fs_.Remove(copy_ / "HEAD");
    if (absl::IsNotFound(removed)) removed = absl::OkStatus();
    is_withdrawn_ = removed.ok();
    storage::LogWarning(absl::StrCat("the hooks of transaction ", transaction_id_.ToHex(),
                                     is_withdrawn_ ? " can no longer use" : " have old refs in",
                                     " their copy of the repository, because it cannot follow "
                                     "later pushes: ",
                                     why.message()));
  }

  // Collects for the transaction `*id`, or only previews if that is null.
  absl::Status WriteFirstRefs(const RefValues& values) {
    std::map<std::string, refs::RefState> states;
    for (const auto& [name, value] : values)
      states[name] = {.value = value, .is_packed = value.is_object() && name != "HEAD"};
    REPOTXN_ASSIGN_OR_RETURN(const auto image, refs::LoadRefImage(fs_, original_, format_));
    // Only a change of the format peels tags.
    const auto peel = [](const ObjectId&) -> absl::StatusOr<ObjectId> { return ObjectId(); };
    return refs::WriteCopiedRefs(fs_, original_, image, states, image->backend().format(), peel)
        .status();
  }

  absl::StatusOr<HookWrites> CollectOnce(const TransactionId& id) {
    REPOTXN_ASSIGN_OR_RETURN(DirectoryState state, ReadDirectoryState(fs_, copy_));
    if (is_withdrawn_) state["HEAD"] = state_.at("HEAD");
    REPOTXN_ASSIGN_OR_RETURN(CopyDifference copy,
                             DiffCopy(fs_, copy_, format_, state_, state, refs_));
    DirectoryDifference& difference = copy.paths;
    HookWrites writes;
    for (const ForeignChange& change : difference.foreign) {
      // Symlinks and special files are listed whether or not they are new.
      const auto known = state_.find(change.path);
      const bool is_noted =
          (change.kind == ForeignKind::kSymlink || change.kind == ForeignKind::kSpecialFile) &&
          known != state_.end() && known->second.kind == state.at(change.path).kind;
      if (!is_noted) NoteForeign(change, &writes);
    }
    if (!writes.is_damaged) REPOTXN_RETURN_IF_ERROR(CollectRefs(difference, &writes));
    if (writes.is_damaged) {
      is_damaged_ = true;
      writes.refs.clear();
      return writes;
    }
    for (CapturedRef& ref : copy.refs) writes.refs.push_back(std::move(ref));
    REPOTXN_RETURN_IF_ERROR(CollectFollowedRefs(&writes));
    REPOTXN_RETURN_IF_ERROR(CollectFiles(difference, state, &writes));
    for (std::string& path : difference.made_directories) {
      absl::Status allowed = CheckDirectoryCreation(path);
      allowed.Update(CheckIsNotSharingMark(path));
      if (!allowed.ok()) NoteDropped(path, allowed.message(), &writes);
      if (allowed.ok()) writes.made_directories.push_back(std::move(path));
    }
    writes.removed_directories = std::move(difference.removed_directories);
    REPOTXN_ASSIGN_OR_RETURN(writes.objects,
                             CollectObjects(id, {difference.loose_objects, difference.packs}));

    state_ = std::move(state);
    overwritten_.clear();
    for (const CapturedRef& ref : writes.refs) collected_refs_[ref.name.text()] = ref.after;
    refs_ = std::move(copy.next);
    for (const HookWrites::File& file : writes.files) collected_files_[file.path] = file.after;
    has_collected_ = true;
    // Later objects find the pushed ones in the copy, if it has a live repository to commit them
    // to.
    if (live_ != nullptr) pushed_ = nullptr;
    return writes;
  }

  // The refs of `directory` that `difference` may have changed. Unreadable ones go to `*damaged`.
  absl::StatusOr<RefValues> ReadRefs(const storage::StorePath& directory,
                                     const DirectoryDifference& difference,
                                     std::set<std::string>* damaged) {
    refs::RefReader reader(fs_, directory, format_);
    RefValues values;
    if (difference.packed_refs_touched) {
      absl::StatusOr<refs::RefListing> listing = reader.List("refs/");
      if (absl::IsDataLoss(listing.status())) {
        damaged->insert("packed-refs");
        return values;
      }
      REPOTXN_RETURN_IF_ERROR(listing.status());
      for (refs::NamedRef& ref : listing->refs) values[ref.name.text()] = std::move(ref.value);
    }
    for (const std::string& text : difference.touched_refs) {
      const absl::StatusOr<refs::RefName> name = refs::RefName::Parse(text);
      if (!name.ok()) continue;  // A directory such as refs/heads.
      const absl::StatusOr<refs::RefValue> value = reader.Read(*name);
      if (absl::IsDataLoss(value.status())) {
        damaged->insert(text);
        continue;
      }
      REPOTXN_ASSIGN_OR_RETURN(values[text], value);
    }
    return values;
  }

  absl::Status CollectRefs(const DirectoryDifference& difference, HookWrites* writes) {
    std::set<std::string> damaged_before, damaged;
    REPOTXN_ASSIGN_OR_RETURN(RefValues before, ReadRefs(original_, difference, &damaged_before));
    REPOTXN_ASSIGN_OR_RETURN(const RefValues after, ReadRefs(copy_, difference, &damaged));
    for (const std::string& name : damaged) {
      NoteForeign({RepositoryId(), ForeignKind::kUnreadableRef, name}, writes);
    }
    for (const auto& [name, value] : collected_refs_) {
      const bool is_listed = difference.packed_refs_touched && name != "HEAD";
      if (is_listed || difference.touched_refs.contains(name)) before[name] = value;
    }
    writes->refs = DiffRefs(before, after);
    return absl::OkStatus();
  }

  // The files of the copy do not tell the hooks' changes from those of Follow(), so the refs that
  // it has changed are compared with the values that it gave them.
  absl::Status CollectFollowedRefs(HookWrites* writes) {
    if (followed_.empty()) return absl::OkStatus();
    std::erase_if(writes->refs,
                  [this](const CapturedRef& ref) { return followed_.contains(ref.name); });
    refs::RefReader reader(fs_, copy_, format_);
    for (const refs::RefName& name : followed_) {
      if (is_withdrawn_ && name.IsHead()) continue;
      const refs::RefValue& before = collected_refs_.at(name.text());
      REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue after, reader.Read(name));
      if (!after.SameAs(before)) writes->refs.push_back({name, before, after});
    }
    std::ranges::sort(writes->refs, {}, [](const CapturedRef& ref) { return ref.name.text(); });
    for (const std::string& name : overwritten_)
      NoteDropped(name, "it changed while the hook ran", writes);
    return absl::OkStatus();
  }

  absl::StatusOr<FileValue> ReadValue(const storage::StorePath& directory,
                                      const std::string& path) {
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath file, directory.Child(path));
    REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs_.Stat(file));
    REPOTXN_ASSIGN_OR_RETURN(std::string content, storage::ReadFile(fs_, file));
    return FileValue{std::move(content), info.mode & 0777};
  }

  // The file at the last collection, or else when the copy was made.
  absl::StatusOr<std::optional<FileValue>> ReadBefore(const std::string& path) {
    if (const auto known = collected_files_.find(path); known != collected_files_.end()) {
      return known->second;
    }
    absl::StatusOr<FileValue> value = ReadValue(original_, path);
    if (absl::IsNotFound(value.status())) return std::optional<FileValue>();
    REPOTXN_RETURN_IF_ERROR(value.status());
    return std::optional<FileValue>(*std::move(value));
  }

  absl::Status AddFile(const std::string& path, std::optional<FileValue> after,
                       HookWrites* writes) {
    const auto read_old = [&]() -> absl::StatusOr<std::string> {
      REPOTXN_ASSIGN_OR_RETURN(const std::optional<FileValue> old, ReadBefore(path));
      return old ? old->content : "";
    };
    const RepositoryFormats formats{format_, refs_.format()};
    absl::Status allowed =
        after ? CheckFileWrite(path, after->content, after->mode, formats, read_old)
              : CheckFileRemoval(path, formats);
    allowed.Update(CheckIsNotSharingMark(path));
    if (!allowed.ok()) {
      NoteDropped(path, allowed.message(), writes);
      return absl::OkStatus();
    }
    REPOTXN_ASSIGN_OR_RETURN(std::optional<FileValue> before, ReadBefore(path));
    if (before != after) writes->files.push_back({path, std::move(before), std::move(after)});
    return absl::OkStatus();
  }

  absl::Status CollectFiles(const DirectoryDifference& difference, const DirectoryState& state,
                            HookWrites* writes) {
    for (const std::string& path : difference.removed_files) {
      REPOTXN_RETURN_IF_ERROR(AddFile(path, std::nullopt, writes));
    }
    int64_t bytes = 0;
    for (const std::string& path : difference.put_files) {
      const int64_t size = state.at(path).size;
      if (size > kFileBytesMax || bytes + size > kHookFileBytesMax) {
        NoteDropped(path, ForeignKindText(ForeignKind::kTooLarge), writes);
        continue;
      }
      bytes += size;
      REPOTXN_ASSIGN_OR_RETURN(FileValue value, ReadValue(copy_, path));
      REPOTXN_RETURN_IF_ERROR(AddFile(path, std::move(value), writes));
    }
    return absl::OkStatus();
  }

  absl::Status LinkObjectFile(const storage::StorePath& from, const storage::StorePath& to,
                              const std::string& name) {
    const std::string path = absl::StrCat("objects/", name);
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath source, from.Child(path));
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath target, to.Child(path));
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs_, target.Parent()));
    return fs_.Link(source, target);
  }

  absl::Status LinkPack(const storage::StorePath& from, const storage::StorePath& to,
                        const std::string& stem) {
    REPOTXN_RETURN_IF_ERROR(
        LinkObjectFile(from, to, "pack/" + objects::PackFileName(stem, objects::PathKind::kPack)));
    return LinkObjectFile(from, to,
                          "pack/" + objects::PackFileName(stem, objects::PathKind::kPackIndex));
  }

  // Leaves out packs without a new object, such as the copy of everything that `git repack -a`
  // makes.
  absl::StatusOr<std::vector<std::string>> PacksWithNewObjects(
      const std::vector<std::string>& stems) {
    if (live_ == nullptr) return stems;
    std::vector<std::string> kept;
    for (const std::string& stem : stems) {
      REPOTXN_ASSIGN_OR_RETURN(const auto known,
                               pushed_ != nullptr ? pushed_->AllObjects() : live_->Objects());
      REPOTXN_ASSIGN_OR_RETURN(
          const storage::StorePath file,
          copy_.Child(objects::PackFilePath(stem, objects::PathKind::kPackIndex)));
      REPOTXN_ASSIGN_OR_RETURN(const auto index, objects::PackIndex::Open(fs_, file, format_));
      bool has_new = false;
      REPOTXN_RETURN_IF_ERROR(index->ForEach([&](const ObjectId& oid, int64_t) {
        has_new = has_new || !known->Exists(oid).value_or(false);
        return absl::OkStatus();
      }));
      if (has_new) kept.push_back(stem);
    }
    return kept;
  }

  // Packs `found` and the pushed objects. Git runs in a directory of its own, since hooks may have
  // changed the copy's configuration or removed the pushed pack from it.
  absl::StatusOr<std::shared_ptr<ObjectStaging>> CollectObjects(const TransactionId& id,
                                                                NewObjects found) {
    const bool has_pushed_pack = pushed_ != nullptr && pushed_->has_pack();
    if (has_pushed_pack) std::erase(found.packs, pushed_->pack_name());
    REPOTXN_ASSIGN_OR_RETURN(found.packs, PacksWithNewObjects(found.packs));
    if (found.empty()) return std::shared_ptr<ObjectStaging>();
    StagedObjects::Context context = context_;
    context.options = {};
    REPOTXN_ASSIGN_OR_RETURN(const auto gathered,
                             StagedObjects::Create(context, id, nullptr, format_));
    for (const std::string& name : found.loose) {
      REPOTXN_RETURN_IF_ERROR(LinkObjectFile(copy_, gathered->directory(), name));
    }
    for (const std::string& stem : found.packs) {
      REPOTXN_RETURN_IF_ERROR(LinkPack(copy_, gathered->directory(), stem));
    }
    if (has_pushed_pack) {
      REPOTXN_RETURN_IF_ERROR(pushed_->WritePack());
      found.packs.push_back(pushed_->pack_name());
      REPOTXN_RETURN_IF_ERROR(
          LinkPack(pushed_->directory(), gathered->directory(), pushed_->pack_name()));
    }
    const absl::StatusOr<FileValue> shallow = ReadValue(copy_, "shallow");
    if (!shallow.ok() && !absl::IsNotFound(shallow.status())) return shallow.status();
    context.options.shallow = shallow.ok() ? shallow->content : "";
    context.options.borrowed = context_.options.borrowed;
    // The objects of an earlier collection may not be committed yet.
    if (has_collected_) context.options.borrowed.push_back(copy_ / "objects");
    // No repository has this id, so the commit checks again what was found in those directories.
    if (!context.options.borrowed.empty()) context.links_from = {RepositoryId()};
    REPOTXN_ASSIGN_OR_RETURN(const auto staged, StagedObjects::Create(context, id, live_, format_));
    objects::GitCommand git;
    git.repository = gathered->absolute_path();
    git.settings = {
        objects::PackThreadsSetting(objects::OwnPackThreadsIn(staged->absolute_path()))};
    git.lock_fd = context_.lock_descriptor;
    REPOTXN_RETURN_IF_ERROR(
        StageNewObjects(&fs_, gathered->directory(), format_, found, git, staged.get()).status());
    return std::shared_ptr<ObjectStaging>(staged);
  }

  const StagedObjects::Context context_;
  storage::FileSystem& fs_;
  const std::shared_ptr<RepositoryState> live_;
  const ObjectFormat format_;
  const TransactionId transaction_id_;
  FileHold hold_, newest_hold_;
  wal::Lsn shown_;  // The refs have every change up to this entry.
  const storage::StorePath original_, copy_;
  std::shared_ptr<StagedObjects> pushed_;
  std::string absolute_path_;

  // The copy at the last collection, and its values where they differ from `original_`.
  DirectoryState state_;
  refs::RefCopy refs_;
  RefValues collected_refs_;
  std::map<std::string, std::optional<FileValue>> collected_files_;
  bool has_collected_ = false;
  bool is_damaged_ = false;

  // The refs of `original_`, except for those in `collected_refs_`. The copies share the last
  // listing, since every push would otherwise read all refs once more for each running job.
  std::shared_ptr<const AllRefs> base_refs_;
  // The refs that Follow() has changed. `collected_refs_` has their values.
  std::set<refs::RefName> followed_;
  std::set<std::string>
      overwritten_;  // Those with a write of the hooks, until the next collection.
  bool is_withdrawn_ = false;
};

}  // namespace

absl::StatusOr<std::unique_ptr<HookDirectory>> HookDirectory::Make(
    const std::shared_ptr<ObjectStaging>& staging, const std::vector<ObjectId>& shallow,
    const RefValues& first_refs) {
  auto staged = std::dynamic_pointer_cast<StagedObjects>(staging);
  if (staged == nullptr)
    return absl::InvalidArgumentError("staged objects belong to another store");
  REPOTXN_RETURN_IF_ERROR(staged->CheckStoreIsOpen());
  auto copy = std::make_unique<HookCopy>(std::move(staged));
  REPOTXN_RETURN_IF_ERROR(copy->Fill(shallow, first_refs));
  return std::unique_ptr<HookDirectory>(std::move(copy));
}

absl::Status HookDirectory::Refresh(absl::Span<HookDirectory* const> copies) {
  std::vector<HookCopy*> own;
  for (HookDirectory* const copy : copies) {
    REPOTXN_DCHECK(copy->repository() == copies.front()->repository());
    own.push_back(static_cast<HookCopy*>(copy));
  }
  return own.empty() ? absl::OkStatus() : own.front()->RefreshAll(own);
}

}  // namespace repotxn::txn
