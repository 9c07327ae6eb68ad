// The copy that hooks see lies beside a tree of hard links to the same state. The store replaces
// linked files by rename, so that tree keeps the old files and costs no copy.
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
#include "refs/ref_backend.h"
#include "refs/ref_copy.h"
#include "refs/ref_reader.h"
#include "storage/base/check.h"
#include "storage/fs/tree_walk.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/apply/private_files.h"
#include "txn/directory_state.h"
#include "txn/fork_network.h"
#include "txn/staging/busy_copy_refs.h"
#include "txn/staging/file_rules.h"
#include "txn/staging/private_copy.h"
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
        original_(NewCopy(live_)),
        copy_(NewCopy(live_)),
        pushed_(std::move(pushed)) {}

  absl::Status Fill(const std::vector<ObjectId>& shallow, const RefValues& first_refs) {
    REPOTXN_RETURN_IF_ERROR(copy_.Create());
    if (live_ == nullptr) {
      REPOTXN_RETURN_IF_ERROR(WriteFirstRefs(first_refs));
    } else {
      const ScopedSnapshot snapshot(context_.registry.get());
      REPOTXN_ASSIGN_OR_RETURN(shown_, original_.LinkNewest());
      REPOTXN_ASSIGN_OR_RETURN(hold_, HoldSince(shown_, HoldStrength::kFiles));
    }
    REPOTXN_RETURN_IF_ERROR(copy_.CopyFrom(original_));
    const storage::StorePath packs = copy_.path() / "objects/pack";
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs_, packs));
    if (!context_.options.borrowed.empty())
      REPOTXN_RETURN_IF_ERROR(objects::BorrowFrom(fs_, copy_.path(), context_.options.borrowed));
    REPOTXN_RETURN_IF_ERROR(pushed_->WritePack());
    // The staged pack becomes a live file by hard link, so hooks must not reach it.
    REPOTXN_RETURN_IF_ERROR(CopyTree(fs_, pushed_->directory() / "objects/pack", packs));
    REPOTXN_RETURN_IF_ERROR(ExtendShallowFile(fs_, copy_.path(), shallow));
    return copy_.TakeBaseline();
  }

  const std::string& absolute_path() const override { return copy_.absolute_path(); }
  std::vector<std::string> GitSettings() const override { return copy_.Command().settings; }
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
      return !copy->copy_.is_withdrawn() && copy->shown_ < live_->changed_lsn();
    };
    if (std::ranges::none_of(copies, is_behind)) return absl::OkStatus();
    PrivateCopy linked = NewCopy(live_);
    const ScopedSnapshot snapshot(context_.registry.get());
    REPOTXN_ASSIGN_OR_RETURN(const wal::Lsn lsn, linked.LinkNewest());
    REPOTXN_ASSIGN_OR_RETURN(const AllRefs newest, ReadAllRefs(fs_, linked.path(), format_));
    for (HookCopy* const copy : copies) {
      if (!is_behind(copy)) continue;
      if (const absl::Status status = copy->Follow(newest, lsn); !status.ok())
        copy->Withdraw(status);
    }
    return absl::OkStatus();
  }

 private:
  PrivateCopy NewCopy(std::shared_ptr<RepositoryState> live) const {
    return PrivateCopy(context_.state->root(), context_.snapshots, std::move(live), format_);
  }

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

  absl::Status LoadImageIfDropped() {
    if (copy_.image() != nullptr) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const auto image, refs::LoadRefImage(fs_, original_.path(), format_));
    for (PrivateCopy* const each : {&original_, &copy_}) each->set_image(image);
    return absl::OkStatus();
  }

  // Changes the refs that others have changed, and leaves those that only this copy has written.
  absl::Status Follow(const AllRefs& newest, wal::Lsn lsn) {
    // The repository has another image by now. Many copies may stay for an hour, and each would
    // keep all refs in memory.
    const absl::Cleanup drop_image = [this] {
      for (PrivateCopy* const each : {&original_, &copy_}) each->set_image(nullptr);
    };
    REPOTXN_RETURN_IF_ERROR(LoadImageIfDropped());
    // The packs of the new values may still wait in memory, where Git cannot see them.
    REPOTXN_ASSIGN_OR_RETURN(newest_hold_, HoldSince(lsn, HoldStrength::kOnDisk));
    // A mirror would take the removal of a damaged ref for a deletion.
    const std::vector<CapturedRef> changes = copy_.RefChangesTo(newest.values, newest.damaged);
    refs::RefReader reader(fs_, copy_.path(), format_);
    std::vector<std::string> overwritten;
    for (const CapturedRef& ref : changes) {
      REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue own, reader.Read(ref.name));
      if (!own.SameAs(ref.before) && !own.SameAs(ref.after)) overwritten.push_back(ref.name.text());
    }
    const absl::Status written = WriteRefsWithGit(copy_.Command(), changes);
    for (const CapturedRef& ref : changes) {
      // Whichever of the changes a failed Git has made, they are not the hooks' writes.
      copy_.NoteOwnWrite(ref.name,
                         written.ok() ? ref.after : reader.Read(ref.name).value_or(ref.before));
    }
    overwritten_.insert(overwritten.begin(), overwritten.end());
    shown_ = lsn;
    return written;
  }

  // Keeps programs from acting on the old refs.
  void Withdraw(const absl::Status& why) {
    const bool is_withdrawn = copy_.Withdraw().ok();
    storage::LogWarning(absl::StrCat("the hooks of transaction ", transaction_id_.ToHex(),
                                     is_withdrawn ? " can no longer use" : " have old refs in",
                                     " their copy of the repository, because it cannot follow "
                                     "later pushes: ",
                                     why.message()));
  }

  absl::Status WriteFirstRefs(const RefValues& values) {
    REPOTXN_RETURN_IF_ERROR(original_.Create());
    std::map<std::string, refs::RefState> states;
    for (const auto& [name, value] : values)
      states[name] = {.value = value, .is_packed = value.is_object() && name != "HEAD"};
    // Only a change of the format peels tags.
    const auto peel = [](const ObjectId&) -> absl::StatusOr<ObjectId> { return ObjectId(); };
    REPOTXN_ASSIGN_OR_RETURN(auto image,
                             refs::WriteCopiedRefs(fs_, original_.path(), original_.image(), states,
                                                   RefFormat::kFiles, peel));
    original_.set_image(std::move(image));
    return absl::OkStatus();
  }

  // Whether the client is told that this change was dropped.
  bool IsWorthNoting(const ForeignChange& change, const DirectoryState& state) const {
    const ForeignKind kind = change.kind;
    if (kind == ForeignKind::kSymlink || kind == ForeignKind::kSpecialFile) {
      // These are listed whether or not they are new.
      const auto known = copy_.baseline().find(change.path);
      return known == copy_.baseline().end() || known->second.kind != state.at(change.path).kind;
    }
    return kind != ForeignKind::kReflog && kind != ForeignKind::kLockFile &&
           kind != ForeignKind::kObjectFile;
  }

  absl::StatusOr<HookWrites> CollectOnce(const TransactionId& id) {
    REPOTXN_RETURN_IF_ERROR(LoadImageIfDropped());
    REPOTXN_ASSIGN_OR_RETURN(CopyChanges changes, copy_.Compare());
    DirectoryDifference& difference = changes.paths;
    HookWrites writes;
    for (const ForeignChange& change : difference.foreign) {
      if (!IsWorthNoting(change, changes.state)) continue;
      NoteDropped(change.path, change.reason.empty() ? ForeignKindText(change.kind) : change.reason,
                  &writes);
    }
    is_damaged_ = writes.is_damaged = changes.is_damaged();
    if (is_damaged_) return writes;
    writes.refs = changes.refs;
    if (difference.packed_refs_touched) DropInheritedDamage(&writes.refs);
    for (const std::string& name : overwritten_)
      NoteDropped(name, "it changed while the hook ran", &writes);
    REPOTXN_RETURN_IF_ERROR(CollectFiles(difference, changes.state, &writes));
    for (std::string& path : difference.made_directories) {
      absl::Status allowed = CheckDirectoryCreation(path);
      allowed.Update(CheckIsNotSharingMark(path));
      if (!allowed.ok()) NoteDropped(path, allowed.message(), &writes);
      if (allowed.ok()) writes.made_directories.push_back(std::move(path));
    }
    writes.removed_directories = std::move(difference.removed_directories);
    REPOTXN_ASSIGN_OR_RETURN(
        writes.objects, CollectObjects(id, difference.loose_objects, std::move(difference.packs)));

    copy_.Accept(std::move(changes));
    overwritten_.clear();
    for (const HookWrites::File& file : writes.files) collected_files_[file.path] = file.after;
    has_collected_ = true;
    // Later objects find the pushed ones in the copy, if it has a live repository to commit them
    // to.
    if (live_ != nullptr) pushed_ = nullptr;
    return writes;
  }

  // The baseline has the refs that were committed. If the live files had lost one unnoticed, a hook
  // that packs refs would seem to have deleted it.
  void DropInheritedDamage(std::vector<CapturedRef>* changes) {
    refs::RefReader reader(fs_, original_.path(), format_);
    std::erase_if(*changes, [&](const CapturedRef& ref) {
      return ref.before.SameAs(original_.image()->Find(ref.name.text())) &&
             ref.after.SameAs(reader.Read(ref.name).value_or(ref.before));
    });
  }

  // The file at the last collection, or else when the copy was made.
  absl::StatusOr<std::optional<FileValue>> ReadBefore(const std::string& path) {
    if (const auto known = collected_files_.find(path); known != collected_files_.end()) {
      return known->second;
    }
    absl::StatusOr<FileValue> value = original_.ReadFile(path);
    if (absl::IsNotFound(value.status())) return std::optional<FileValue>();
    REPOTXN_RETURN_IF_ERROR(value.status());
    return std::optional<FileValue>(*std::move(value));
  }

  absl::Status AddFile(const std::string& path, std::optional<FileValue> after,
                       HookWrites* writes) {
    // An unreadable file must not fail the collection over a write that is dropped anyway.
    absl::StatusOr<std::optional<FileValue>> before = ReadBefore(path);
    const auto read_old = [&]() -> absl::StatusOr<std::string> {
      REPOTXN_RETURN_IF_ERROR(before.status());
      return *before ? (*before)->content : "";
    };
    const RepositoryFormats formats{format_, copy_.ref_format()};
    absl::Status allowed =
        after ? CheckFileWrite(path, after->content, after->mode, formats, read_old)
              : CheckFileRemoval(path, formats);
    allowed.Update(CheckIsNotSharingMark(path));
    if (!allowed.ok()) {
      NoteDropped(path, allowed.message(), writes);
      return absl::OkStatus();
    }
    REPOTXN_RETURN_IF_ERROR(before.status());
    if (*before != after) writes->files.push_back({path, *std::move(before), std::move(after)});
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
      REPOTXN_ASSIGN_OR_RETURN(FileValue value, copy_.ReadFile(path));
      REPOTXN_RETURN_IF_ERROR(AddFile(path, std::move(value), writes));
    }
    return absl::OkStatus();
  }

  absl::Status LinkFile(const storage::StorePath& from, const storage::StorePath& to,
                        const std::string& path) {
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath source, from.Child(path));
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath target, to.Child(path));
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs_, target.Parent()));
    return fs_.Link(source, target);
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
          copy_.path().Child(objects::PackFilePath(stem, objects::PathKind::kPackIndex)));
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

  // Packs the new and the pushed objects. Git runs in a directory of its own, since hooks may have
  // changed the copy's configuration or removed the pushed pack from it.
  absl::StatusOr<std::shared_ptr<ObjectStaging>> CollectObjects(
      const TransactionId& id, const std::vector<std::string>& loose,
      std::vector<std::string> packs) {
    const std::string pushed_pack = pushed_ != nullptr ? pushed_->pack_name() : "";
    std::erase(packs, pushed_pack);
    REPOTXN_ASSIGN_OR_RETURN(packs, PacksWithNewObjects(packs));
    if (loose.empty() && packs.empty()) return std::shared_ptr<ObjectStaging>();
    if (!pushed_pack.empty()) {
      REPOTXN_RETURN_IF_ERROR(pushed_->WritePack());
      packs.push_back(pushed_pack);
    }
    PrivateCopy gathered = NewCopy(nullptr);
    REPOTXN_RETURN_IF_ERROR(gathered.Create());
    for (const std::string& name : loose)
      REPOTXN_RETURN_IF_ERROR(LinkFile(copy_.path(), gathered.path(), "objects/" + name));
    for (const std::string& stem : packs) {
      const storage::StorePath& from = stem == pushed_pack ? pushed_->directory() : copy_.path();
      for (const auto kind : {objects::PathKind::kPack, objects::PathKind::kPackIndex})
        REPOTXN_RETURN_IF_ERROR(LinkFile(from, gathered.path(), objects::PackFilePath(stem, kind)));
    }
    StagedObjects::Context context = context_;
    context.options = {};
    REPOTXN_ASSIGN_OR_RETURN(context.options.shallow,
                             storage::ReadOrEmpty(fs_, copy_.path() / "shallow"));
    context.options.borrowed = context_.options.borrowed;
    // The objects of an earlier collection may not be committed yet.
    if (has_collected_) context.options.borrowed.push_back(copy_.path() / "objects");
    // No repository has this id, so the commit checks again what was found in those directories.
    if (!context.options.borrowed.empty()) context.links_from = {RepositoryId()};
    REPOTXN_ASSIGN_OR_RETURN(const auto staged, StagedObjects::Create(context, id, live_, format_));
    const std::string threads =
        objects::PackThreadsSetting(objects::OwnPackThreadsIn(staged->absolute_path()));
    REPOTXN_ASSIGN_OR_RETURN(const PrivateCopy::Pack pack,
                             gathered.PackObjects(loose, packs, {threads}, {}));
    // The objects are on our disk already, so their size has no limit.
    REPOTXN_RETURN_IF_ERROR(staged->IndexPack(pack.bytes, {.pack_bytes_max = 0}));
    return std::shared_ptr<ObjectStaging>(staged);
  }

  const StagedObjects::Context context_;
  storage::FileSystem& fs_;
  const std::shared_ptr<RepositoryState> live_;
  const ObjectFormat format_;
  const TransactionId transaction_id_;
  FileHold hold_, newest_hold_;
  wal::Lsn shown_;  // The refs have every change up to this entry.
  PrivateCopy original_, copy_;
  std::shared_ptr<StagedObjects> pushed_;

  // The files at the last collection, where they differ from those of `original_`.
  std::map<std::string, std::optional<FileValue>> collected_files_;
  bool has_collected_ = false;
  bool is_damaged_ = false;
  // The refs in which Follow() has replaced a write of the hooks since the last collection.
  std::set<std::string> overwritten_;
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
