#include "services/intake/store_imports.h"

#include <algorithm>
#include <memory>
#include <new>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "objects/error_detail.h"
#include "objects/format/git_path.h"
#include "objects/read/alternates.h"
#include "objects/read/object_lookup.h"
#include "objects/read/object_set.h"
#include "services/intake/import_check.h"
#include "services/intake/import_confinement.h"
#include "services/intake/import_update.h"
#include "services/intake/ref_budget.h"
#include "services/intake/stream_format.h"
#include "services/intake/unpacked_repository.h"
#include "services/scan/scan_copy.h"
#include "storage/base/client_message.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/apply/ref_storage_check.h"
#include "txn/calls/moved_path.h"
#include "txn/disk/leftovers.h"
#include "txn/format/layout.h"
#include "txn/read_only.h"
#include "txn/staging/active_transaction.h"
#include "txn/staging/delta_records.h"
#include "txn/staging/live_objects.h"
#include "txn/staging/manifest_builder.h"
#include "txn/state/file_hold.h"
#include "txn/store.h"
#include "wal/format/manifest_codec.h"

namespace repotxn::txn {
namespace {

// Half a minute, after which the sender would take the server for dead.
constexpr int kRoomPollsMax = 600;
using storage::StorePath;

// An upload stops when less than this is free, so that it does not make pushes fail.
constexpr int64_t kImportRoomBytes = 16 << 20;
constexpr size_t kImportFindingsMax = 100;
// Bounds what a file's content takes in a log entry, apart from inline bytes.
constexpr int64_t kImportBytesPerFile = 128;

void LimitImportFindings(std::vector<AdoptionFinding>* findings) {
  if (findings->size() <= kImportFindingsMax) return;
  const size_t more = findings->size() - kImportFindingsMax;
  // A note about a password must not be lost among those about refs.
  std::stable_partition(findings->begin(), findings->end(),
                        [](const AdoptionFinding& finding) { return finding.path == "config"; });
  findings->resize(kImportFindingsMax);
  findings->push_back({"", absl::StrCat("and ", more, " more")});
}

}  // namespace

absl::Status ImportReport::ToStatus() const {
  if (verdict == ImportVerdict::kImported || verdict == ImportVerdict::kImportable)
    return absl::OkStatus();
  if (verdict == ImportVerdict::kAlreadyThere && is_update) return absl::OkStatus();
  std::string message = absl::StrCat(is_update ? "cannot update " : "cannot import ", path);
  if (verdict == ImportVerdict::kAlreadyThere)
    absl::StrAppend(&message, ": it already exists, with the same refs");
  if (!refusals.empty()) {
    absl::StrAppend(&message, ": ", refusals[0].path, refusals[0].path.empty() ? "" : ": ",
                    refusals[0].reason);
  }
  return verdict == ImportVerdict::kRefused ? absl::FailedPreconditionError(message)
                                            : absl::AlreadyExistsError(message);
}

// One import. The slow steps run before its transaction begins, so the idle lease does not limit
// them.
class StoreImports::Job {
 public:
  Job(const StoreImports& owner, const RepositoryPath& path, const ImportOptions& options)
      : owner_(owner),
        fs_(*owner.root_->file_system()),
        path_(path),
        options_(options),
        id_(owner.outcomes_->NewTransactionId()),
        scratch_(layout::Staging() / absl::StrCat("import-", id_.ToHex())),
        unpacked_(
            &fs_, scratch_,
            {.lock_fd = owner.root_->lock_descriptor(), .cancellation = options.cancellation}),
        check_(owner.root_, &unpacked_, options, &report_),
        confinement_(&fs_, &unpacked_, options, &report_),
        stored_objects_(owner.state_, scratch_ / "stored") {
    report_.path = path.text();
  }
  ~Job() { RemoveTemporary(fs_, scratch_, owner_.root_->leftovers()); }
  Job(const Job&) = delete;
  Job& operator=(const Job&) = delete;

  absl::StatusOr<ImportReport> Run(const ByteSource& stream) {
    // Imports are faster than uploads, and would fill a disk that is smaller than the store.
    PackGate* const gate = owner_.state_->gate();
    for (int polls = 0; gate != nullptr && polls < kRoomPollsMax && gate->IsMakingRoom(); ++polls) {
      REPOTXN_RETURN_IF_ERROR(Step("waiting for uploads"));
      absl::SleepFor(absl::Milliseconds(50));
    }
    REPOTXN_RETURN_IF_ERROR(Receive(stream));
    const absl::Status status = ImportWithinMemory();
    if (IsFaultOfImportedRepository(status) && !has_tried_commit_) {
      // The report goes to the client as it is, so the host reads the rest in its log.
      if (storage::HasHostText(status))
        storage::LogWarning(absl::StrCat("cannot import ", path_.text(), ": ", status.message()));
      const std::string said = objects::ErrorDetail(status, "stderr");
      report_.verdict = ImportVerdict::kRefused;
      report_.refusals.push_back(
          {"", absl::StrCat(
                   storage::ClientMessage(status), said.empty() ? "" : ": ", said,
                   options_.is_restore || absl::IsOutOfRange(status)
                       ? ""
                       : "; correct the source (`git fsck` shows damage) and import it again")});
    } else {
      REPOTXN_RETURN_IF_ERROR(status);
    }
    report_.refs = std::max<int64_t>(std::ssize(unpacked_.refs()) - 1, 0);
    LimitImportFindings(&report_.refusals);
    LimitImportFindings(&report_.notes);
    return std::move(report_);
  }

 private:
  absl::Status Step(const char* step, int64_t bytes = 0) const {
    storage::ReportProgress(options_.progress, {step, bytes, 0,
                                                bytes > 0 ? storage::Progress::Unit::kBytes
                                                          : storage::Progress::Unit::kItems});
    if (options_.cancellation.stop_requested())
      return absl::CancelledError("the import was cancelled");
    return owner_.root_->CheckNotClosed();
  }

  absl::Status Receive(const ByteSource& stream) {
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs_, unpacked_.directory()));
    StreamUnpacker unpacker(&fs_, unpacked_.directory(), options_.is_restore);
    std::string buffer(kStreamChunkBytes, '\0');
    for (int64_t received = 0, checked_at = 0;;) {
      REPOTXN_ASSIGN_OR_RETURN(const size_t got, stream(absl::MakeSpan(buffer)));
      if (got == 0) return unpacker.Finish();
      received += static_cast<int64_t>(got);
      if (received - checked_at >= kImportRoomBytes / 4) {
        REPOTXN_RETURN_IF_ERROR(owner_.root_->space()->CheckRoomFor(kImportRoomBytes));
        checked_at = received;
      }
      REPOTXN_RETURN_IF_ERROR(Step("copying", received));
      REPOTXN_RETURN_IF_ERROR(unpacker.Write(absl::string_view(buffer).substr(0, got)));
    }
  }

  // Memory grows with the source's refs, and its sender must learn that nothing was written.
  absl::Status ImportWithinMemory() {
    try {
      return ImportReceived();
    } catch (const std::bad_alloc&) {
      if (has_tried_commit_) throw;
      return absl::OutOfRangeError(
          "the server ran out of memory; an import needs about 2 KiB for each ref, so add memory, "
          "or leave some refs out and push them later");
    }
  }

  absl::Status ImportReceived() {
    // An update logs only the refs that differ, and a ref that is left out is not logged.
    REPOTXN_ASSIGN_OR_RETURN(const bool exists, HasRepositoryAtPath());
    REPOTXN_RETURN_IF_ERROR(check_.Load(/*logs_all_refs=*/!exists && !options_.leaves_out));
    report_.format = unpacked_.format();
    report_.ref_format = options_.ref_format.value_or(unpacked_.ref_format());
    REPOTXN_RETURN_IF_ERROR(CheckPath(options_.updates));
    if (report_.verdict != ImportVerdict::kImportable || options_.mode == ImportMode::kCheckPath)
      return absl::OkStatus();
    if (options_.is_confined) REPOTXN_RETURN_IF_ERROR(Confine());
    if (report_.verdict == ImportVerdict::kRefused) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(Step("indexing objects"));
    REPOTXN_RETURN_IF_ERROR(report_.is_update ? BorrowStoredObjects() : BorrowFromLenders());
    REPOTXN_RETURN_IF_ERROR(check_.IndexObjects());
    REPOTXN_RETURN_IF_ERROR(Step("verifying objects"));
    REPOTXN_RETURN_IF_ERROR(check_.Judge());
    if (report_.verdict == ImportVerdict::kRefused) return absl::OkStatus();
    if (!lookalike_.IsZero()) return CompareObjects();
    // `git fsck` has not seen the borrowed objects, and the survey does not check their types.
    if (!lenders_.empty()) REPOTXN_RETURN_IF_ERROR(unpacked_.CheckConnected());
    std::vector<ObjectId> not_copied = check_.open_objects();
    REPOTXN_RETURN_IF_ERROR(report_.is_update ? CompareWithStoredObjects(&not_copied)
                                              : CheckRefsFit());
    REPOTXN_RETURN_IF_ERROR(Step("storing packs"));
    REPOTXN_RETURN_IF_ERROR(StagePacks(not_copied));
    REPOTXN_RETURN_IF_ERROR(Step("committing"));
    return Commit();
  }

  absl::Status Confine() {
    REPOTXN_ASSIGN_OR_RETURN(const auto transaction, owner_.transactions_->Begin({}));
    REPOTXN_RETURN_IF_ERROR(confinement_.Apply(*transaction, updated_));
    if (!report_.refusals.empty()) report_.verdict = ImportVerdict::kRefused;
    return absl::OkStatus();
  }

  absl::StatusOr<bool> HasRepositoryAtPath() const {
    REPOTXN_ASSIGN_OR_RETURN(const auto transaction, owner_.transactions_->Begin({}));
    return !absl::IsNotFound(transaction->OpenRepository(path_).status());
  }

  absl::Status CheckPath(bool may_update) {
    REPOTXN_ASSIGN_OR_RETURN(const auto transaction, owner_.transactions_->Begin({}));
    const absl::StatusOr<RepositoryId> existing = transaction->OpenRepository(path_);
    if (existing.ok() && may_update) return CheckUpdate(*transaction, *existing);
    absl::Status free = existing.status();
    if (existing.ok()) {
      REPOTXN_ASSIGN_OR_RETURN(const bool is_same, HasSameRefs(*transaction, *existing));
      if (is_same && unpacked_.refs().size() == 1) {
        // Only its objects tell a pool without refs from an empty repository.
        report_.verdict = ImportVerdict::kImportable;
        lookalike_ = *existing;
        return absl::OkStatus();
      }
      if (is_same) {
        REPOTXN_ASSIGN_OR_RETURN(report_.ref_format, transaction->ReadRefFormat(*existing));
        report_.verdict = ImportVerdict::kAlreadyThere;
        report_.id = *existing;
        return absl::OkStatus();
      }
      free =
          absl::AlreadyExistsError("a repository with different refs already exists at this path");
    } else if (absl::IsNotFound(free)) {
      const absl::Status moved = CheckNotUpdateOfMoved(*transaction);
      if (absl::IsNotFound(moved)) {
        report_.verdict = ImportVerdict::kPathTaken;
        // The new path may lie outside what a confined sender may see.
        report_.refusals.push_back({"", options_.is_confined ? storage::ClientMessage(moved)
                                                             : std::string(moved.message())});
        return absl::OkStatus();
      }
      REPOTXN_RETURN_IF_ERROR(moved);
      free = transaction->CreateRepository(path_, {}).status();
    }
    if (absl::IsAlreadyExists(free)) {
      RefusePath(free.message());
      return absl::OkStatus();
    }
    REPOTXN_RETURN_IF_ERROR(free);
    return AcceptIfSupported();
  }

  // An update creates the repository only in passing, whereas a plain import means to.
  absl::Status CheckNotUpdateOfMoved(Transaction& transaction) const {
    if (!options_.updates || transaction.OpenRepository(path_).ok()) return absl::OkStatus();
    return CheckNotMovedAway(transaction, path_);
  }

  absl::Status AcceptIfSupported() {
    // Git also has to read the source, to verify it. kFailedPrecondition means that it is too old.
    absl::Status supported = RequireGitFor(unpacked_.ref_format());
    if (supported.ok()) supported = RequireGitFor(report_.ref_format);
    if (absl::IsFailedPrecondition(supported)) {
      report_.verdict = ImportVerdict::kRefused;
      report_.refusals.push_back({"", std::string(supported.message())});
      return absl::OkStatus();
    }
    REPOTXN_RETURN_IF_ERROR(supported);
    report_.verdict = ImportVerdict::kImportable;
    return absl::OkStatus();
  }

  absl::Status CheckUpdate(Transaction& transaction, const RepositoryId& id) {
    report_.is_update = true;
    updated_ = id;
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryInfo info, transaction.Describe(id));
    if (info.format != unpacked_.format()) {
      RefusePath("a repository with another object format already exists at this path");
      return absl::OkStatus();
    }
    REPOTXN_ASSIGN_OR_RETURN(const RefFormat stored, transaction.ReadRefFormat(id));
    report_.ref_format = options_.ref_format.value_or(stored);
    if (options_.mode == ImportMode::kCheckPath) {
      REPOTXN_ASSIGN_OR_RETURN(report_.needs, FindImportNeeds(transaction, id, unpacked_));
    } else {
      REPOTXN_ASSIGN_OR_RETURN(const auto listed, transaction.ListRefs(id, ""));
      for (const auto& [name, value] : listed) {
        if (value.is_object()) stored_tips_.push_back(value.oid());
      }
    }
    return AcceptIfSupported();
  }

  void RefusePath(absl::string_view why) {
    report_.verdict = ImportVerdict::kPathTaken;
    report_.refusals.push_back(
        {"", absl::StrCat(why, "; import it at another path, or move what is in the way")});
  }

  // The repository is already there if `lookalike_` has every object that an import would copy.
  absl::Status CompareObjects() {
    REPOTXN_ASSIGN_OR_RETURN(const auto transaction, owner_.transactions_->Begin({}));
    bool has_all = true;
    REPOTXN_RETURN_IF_ERROR(unpacked_.ForEachObject([&](const ObjectId& oid) -> absl::Status {
      if (has_all &&
          !std::binary_search(check_.open_objects().begin(), check_.open_objects().end(), oid)) {
        REPOTXN_ASSIGN_OR_RETURN(has_all, transaction->ObjectExists(lookalike_, oid));
      }
      return absl::OkStatus();
    }));
    if (has_all) {
      report_.verdict = ImportVerdict::kAlreadyThere;
      report_.id = lookalike_;
      REPOTXN_ASSIGN_OR_RETURN(report_.ref_format, transaction->ReadRefFormat(lookalike_));
    } else {
      RefusePath("a repository that lacks some of its objects already exists at this path");
    }
    return absl::OkStatus();
  }

  absl::StatusOr<bool> HasSameRefs(Transaction& transaction, const RepositoryId& id) const {
    const std::vector<refs::NamedRef>& ours = unpacked_.refs();
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryInfo info, transaction.Describe(id));
    REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue head,
                             transaction.ReadRef(id, refs::RefName::Head()));
    REPOTXN_ASSIGN_OR_RETURN(const auto theirs, transaction.ListRefs(id, ""));
    return info.format == unpacked_.format() && ours.size() == theirs.size() + 1 &&
           ours[0].value.SameAs(head) &&
           std::equal(theirs.begin(), theirs.end(), ours.begin() + 1,
                      [](const auto& their, const refs::NamedRef& our) {
                        return their.first == our.name && their.second.SameAs(our.value);
                      });
  }

  absl::Status BorrowFromLenders() {
    if (options_.lenders.empty()) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const auto transaction, owner_.transactions_->Begin({}));
    borrowed_at_ = transaction->snapshot_lsn();
    std::vector<StorePath> directories;
    for (const RepositoryPath& lender : options_.lenders) {
      const absl::StatusOr<RepositoryId> id = transaction->OpenRepository(lender);
      if (absl::IsNotFound(id.status())) {
        return absl::FailedPreconditionError(
            absl::StrCat("lender ", lender.text(), " does not exist"));
      }
      REPOTXN_RETURN_IF_ERROR(id.status());
      if (std::find(lenders_.begin(), lenders_.end(), *id) != lenders_.end()) continue;
      // Git would still find pruned objects in packs that await deletion.
      REPOTXN_RETURN_IF_ERROR(owner_.state_->CheckNoObjectsRemoved(*id, borrowed_at_));
      lenders_.push_back(*id);
      report_.lenders.push_back(lender.text());
      directories.push_back(layout::RepositoryDirectory(*id) / "objects");
    }
    REPOTXN_ASSIGN_OR_RETURN(borrowed_packs_,
                             owner_.state_->Hold(lenders_, {.since = kCurrentFiles}));
    return BorrowFrom(directories);
  }

  // Links keep the objects from a repack, and make no chain of alternates longer.
  absl::Status BorrowStoredObjects() {
    REPOTXN_ASSIGN_OR_RETURN(borrowed_packs_,
                             owner_.state_->Hold({updated_}, {.since = kCurrentFiles}));
    // While the snapshot is in use, the store remembers every later removal of objects.
    borrowed_at_ = snapshot_.emplace(owner_.state_->registry()).lsn();
    const StorePath objects = stored_objects_.directory() / "objects";
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs_, objects / "pack"));
    REPOTXN_ASSIGN_OR_RETURN(chain_, owner_.state_->ChainOf(updated_, borrowed_at_));
    for (const RepositoryId& id : chain_) {
      REPOTXN_RETURN_IF_ERROR(
          stored_objects_.LinkObjects(id, unpacked_.format(), borrowed_at_,
                                      [this](int64_t) { return Step("indexing objects"); }));
    }
    std::sort(chain_.begin(), chain_.end());
    return BorrowFrom({objects});
  }

  // Adds the received objects that the repository has already to the sorted `not_copied`.
  absl::Status CompareWithStoredObjects(std::vector<ObjectId>* not_copied) {
    const StorePath directory = stored_objects_.directory() / "objects";
    REPOTXN_ASSIGN_OR_RETURN(const auto stored,
                             objects::ObjectSet::Open(fs_, {directory}, unpacked_.format()));
    REPOTXN_ASSIGN_OR_RETURN(
        const auto lookup,
        objects::ObjectLookup::Open(&fs_, directory, {.format = unpacked_.format()}));
    // The sender of an incremental stream has found a common tip. A shallow history may have none.
    bool is_related = options_.is_incremental || options_.overwrites || stored_tips_.empty() ||
                      !unpacked_.shallow().empty();
    REPOTXN_RETURN_IF_ERROR(unpacked_.ForEachObject([&](const ObjectId& oid) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(const bool is_stored, stored->Holds(oid));
      if (!is_stored) return absl::OkStatus();
      not_copied->push_back(oid);
      --report_.objects;
      if (is_related) return absl::OkStatus();
      REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectType type, lookup->Type(oid));
      is_related = type == objects::ObjectType::kCommit;
      return absl::OkStatus();
    }));
    std::sort(not_copied->begin(), not_copied->end());
    is_unrelated_ = !is_related;
    // `git fsck` has not seen the stored objects, and the survey does not check their types.
    return report_.objects == 0 ? absl::OkStatus() : unpacked_.CheckConnected(stored_tips_);
  }

  absl::Status BorrowFrom(const std::vector<StorePath>& directories) {
    const StorePath own = unpacked_.directory() / "objects";
    return storage::WriteFile(fs_, own / "info/alternates",
                              objects::FormatAlternates(own, directories));
  }

  PackOrigin OriginOf(const UnpackedRepository::Pack& pack, const StagedObjects& staged) const {
    if (IsSmallPack(staged.AddPackTo({}), unpacked_.format())) return PackOrigin::kSmall;
    if (pack.is_joined) return PackOrigin::kJoined;
    // The packs of a backup may be of any origin.
    return options_.is_restore ? PackOrigin::kUnknown : PackOrigin::kSearched;
  }

  absl::Status StagePacks(const std::vector<ObjectId>& not_copied) {
    REPOTXN_ASSIGN_OR_RETURN(const auto packs, unpacked_.CollectPacks(not_copied));
    for (const UnpackedRepository::Pack& pack : packs) {
      REPOTXN_RETURN_IF_ERROR(Step("storing packs"));
      REPOTXN_ASSIGN_OR_RETURN(
          auto staged, owner_.transactions_->stager()->StageObjectsOf(
                           id_, nullptr, unpacked_.format(), {.shallow = unpacked_.shallow()}));
      for (const objects::PathKind kind : objects::kPackFiles) {
        REPOTXN_RETURN_IF_ERROR(
            fs_.Link(StorePath() / objects::PackFileName(pack.stem.text(), kind),
                     staged->directory() / objects::PackFilePath(pack.name, kind)));
      }
      staged->UsePack(pack.name);
      // The commit proves the links again if objects were pruned or unlinked since.
      if (report_.is_update) staged->NoteLinksChecked(borrowed_at_, chain_);
      REPOTXN_RETURN_IF_ERROR(staged->Seal());
      const PackOrigin origin = OriginOf(pack, *staged);
      packs_.emplace_back(std::move(staged), origin);
    }
    return absl::OkStatus();
  }

  absl::Status StageFiles(Transaction& transaction, StagedRepository* repository) const {
    for (const auto& [name, file] : check_.files()) {
      if (options_.is_restore) {
        repository->files[name] = file;
      } else {
        REPOTXN_RETURN_IF_ERROR(StageImportedFile(transaction, repository->id, name, file));
      }
    }
    return absl::OkStatus();
  }

  absl::Status AddPacks(StagedRepository* repository) const {
    for (const auto& [pack, origin] : packs_)
      REPOTXN_RETURN_IF_ERROR(StagePacked({pack->pack_name()}, pack, origin, repository));
    return absl::OkStatus();
  }

  ImportedState source() const {
    return {unpacked_.refs(), check_.files(), report_.left_out, options_.source_id};
  }
  const RepositoryId& target() const { return report_.is_update ? updated_ : created_; }

  absl::Status StageUpdate(Transaction& transaction) {
    update_ = {};
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, transaction.OpenRepository(path_));
    if (id != updated_)
      return absl::UnavailableError("the repository was replaced during the update");
    REPOTXN_RETURN_IF_ERROR(confinement_.CheckIsCurrent(transaction));
    REPOTXN_ASSIGN_OR_RETURN(const bool is_read_only, IsReadOnly(transaction, id));
    REPOTXN_ASSIGN_OR_RETURN(const RefFormat format, transaction.ReadRefFormat(id));
    REPOTXN_RETURN_IF_ERROR(
        AddPacks(&ActiveTransaction::Of(transaction).changes().repositories.at(id)));
    REPOTXN_ASSIGN_OR_RETURN(update_, StageImportUpdate(transaction, id, source(), options_));
    report_.ref_format = options_.ref_format.value_or(format);
    REPOTXN_RETURN_IF_ERROR(transaction.SetRefFormat(id, report_.ref_format));
    is_up_to_date_ =
        update_.refs == 0 && update_.files == 0 && packs_.empty() && report_.ref_format == format;
    // A mistyped path or an emptied source must not replace every ref.
    if (is_unrelated_ && update_.refs > 0) {
      update_.conflicts = {{"",
                            "the repository at this path shares no commit with the source; check "
                            "the path, or use --overwrite"}};
    }
    if (is_read_only && !is_up_to_date_) {
      update_.conflicts.push_back(
          {"", "the repository is read-only; use `repo read-only PATH off`"});
    }
    return update_.conflicts.empty() ? absl::OkStatus()
                                     : absl::AlreadyExistsError("the update has conflicts");
  }

  // Completes the report of an update that was committed or rehearsed.
  void ReportUpdate() {
    report_.changed_refs = update_.refs;
    report_.changed_files = update_.files;
    report_.notes.insert(report_.notes.begin(), update_.notes.begin(), update_.notes.end());
    if (!is_up_to_date_) return;
    report_.verdict = ImportVerdict::kAlreadyThere;
    report_.id = updated_;
    report_.lsn = wal::Lsn();
  }

  absl::Status StageCreation(Transaction& transaction) {
    REPOTXN_RETURN_IF_ERROR(CheckNotUpdateOfMoved(transaction));
    CreateOptions create;
    create.format = unpacked_.format();
    create.ref_format = unpacked_.ref_format();
    const refs::RefValue& head = unpacked_.refs().front().value;
    if (head.is_symbolic()) create.head_target = head.target().text();
    REPOTXN_ASSIGN_OR_RETURN(created_, transaction.CreateRepository(path_, create));
    StagedRepository* const repository =
        &ActiveTransaction::Of(transaction).changes().repositories[created_];
    repository->is_fork = true;  // Its refs go straight to packed-refs.
    REPOTXN_RETURN_IF_ERROR(AddPacks(repository));
    REPOTXN_RETURN_IF_ERROR(StageFiles(transaction, repository));
    // After the files, because it edits `config`.
    REPOTXN_RETURN_IF_ERROR(transaction.SetRefFormat(created_, report_.ref_format));
    for (const RepositoryId& lender : lenders_) {
      // The commit checks for removals since the packs were staged; this covers the time before.
      REPOTXN_RETURN_IF_ERROR(owner_.state_->CheckNoObjectsRemoved(lender, borrowed_at_));
      REPOTXN_RETURN_IF_ERROR(CheckSameAlternates(transaction, lender));
      REPOTXN_RETURN_IF_ERROR(transaction.LinkAlternate(created_, lender));
    }
    for (const refs::NamedRef& ref : unpacked_.refs()) {
      if (ref.name.IsHead() && head.is_symbolic()) continue;
      refs::RefUpdate update{.name = ref.name, .value = ref.value};
      update.no_deref = true;
      absl::Status staged = transaction.UpdateRef(created_, update);
      if ((options_.is_restore || ref.name.IsHead()) &&
          (IsFaultOfImportedRepository(staged) || objects::IsTagChainTooLong(staged))) {
        // Adoption takes refs that no transaction may write, such as a/b beside a. The survey has
        // found their objects.
        REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue old, transaction.ReadRef(created_, ref.name));
        staged = repository->refs.StageAt(ref.name, old, std::nullopt, ref.value);
      }
      REPOTXN_RETURN_IF_ERROR(AboutImported(ref.name.view(), staged));
    }
    if (!options_.keeps_record && !options_.updates) return absl::OkStatus();
    return RecordOfImport(source()).Write(transaction, created_);
  }

  // The survey may have found objects in a pool from which a lender has been unlinked since.
  absl::Status CheckSameAlternates(Transaction& transaction, const RepositoryId& lender) const {
    REPOTXN_RETURN_IF_ERROR(transaction.Alternates(lender).status());
    if (owner_.state_->unlinks() == unlinks_seen_) return absl::OkStatus();
    return absl::FailedPreconditionError("alternates were unlinked during the import");
  }

  absl::Status CheckRefsFit() const {
    RefBudget budget;
    for (const refs::NamedRef& ref : unpacked_.refs()) budget.Add(ref.name.view(), ref.value);
    return budget.Check();
  }

  // The commit has the same limits, but a dry run does not get that far.
  absl::Status CheckEntryFits(Transaction& transaction) const {
    const ActiveTransaction& txn = ActiveTransaction::Of(transaction);
    REPOTXN_ASSIGN_OR_RETURN(const wal::Manifest outline, BuildManifest(txn, nullptr));
    int64_t bytes = wal::EncodedManifestBytes(outline);
    for (const auto& [name, file] : txn.changes().repositories.at(target()).files) {
      const int64_t size = file.content == nullptr ? 0 : std::ssize(*file.content);
      bytes += kImportBytesPerFile + (size <= wal::kInlineContentBytesMax ? size : 0);
    }
    if (bytes <= wal::kManifestBytesMax &&
        std::ssize(outline.operations) <= wal::kManifestOperationsMax)
      return absl::OkStatus();
    return ImportExceedsEntry();
  }

  absl::Status Commit() {
    RunOptions run;
    run.begin.transaction_id = id_;
    run.is_id_new = true;
    run.begin.cancellation = options_.cancellation;
    bool is_staged = false;
    const CommitResult result =
        owner_.transactions_->Run(run, [&](Transaction& transaction) -> absl::Status {
          is_staged = false;
          transaction.SetActor(options_.actor, options_.origin);
          REPOTXN_RETURN_IF_ERROR(report_.is_update ? StageUpdate(transaction)
                                                    : StageCreation(transaction));
          if (options_.also_stage)
            REPOTXN_RETURN_IF_ERROR(options_.also_stage(transaction, target()));
          REPOTXN_RETURN_IF_ERROR(CheckEntryFits(transaction));
          has_tried_commit_ = is_staged = true;
          return options_.mode == ImportMode::kDryRun ? absl::CancelledError("dry run")
                                                      : absl::OkStatus();
        });
    has_tried_commit_ = is_staged;
    if (result.committed()) {
      report_.verdict = ImportVerdict::kImported;
      report_.id = target();
      report_.lsn = result.lsn;
    }
    // The cluster has not confirmed what the body found.
    if (result.outcome == CommitOutcome::kNotCommitted && absl::IsUnavailable(result.status))
      return result.status;
    if (result.committed() || (is_staged && options_.mode == ImportMode::kDryRun)) {
      if (report_.is_update) ReportUpdate();
      return absl::OkStatus();
    }
    if (!update_.conflicts.empty()) {
      report_.verdict = ImportVerdict::kPathTaken;
      report_.refusals = std::move(update_.conflicts);
      return absl::OkStatus();
    }
    if (result.outcome == CommitOutcome::kUnknown) {
      return storage::Rewrapped(absl::StatusCode::kUnknown,
                                "the outcome of the import is unknown: ", result.status);
    }
    if (report_.is_update && is_staged && !objects::ErrorDetail(result.status, "oid").empty()) {
      // A sender answers this refusal by sending all objects.
      report_.verdict = ImportVerdict::kRefused;
      report_.refusals.push_back(
          {"", "housekeeping pruned an object that the update needs; run the command again"});
      return absl::OkStatus();
    }
    // Another import may have won the path.
    if (absl::IsAlreadyExists(result.status))
      REPOTXN_RETURN_IF_ERROR(CheckPath(/*may_update=*/false));
    if (!lookalike_.IsZero()) return CompareObjects();
    return report_.verdict == ImportVerdict::kImportable ? result.status : absl::OkStatus();
  }

  const StoreImports& owner_;
  storage::FileSystem& fs_;
  const RepositoryPath& path_;
  const ImportOptions& options_;
  const TransactionId id_;
  const StorePath scratch_;
  const uint64_t unlinks_seen_ = owner_.state_->unlinks();
  UnpackedRepository unpacked_;
  std::vector<RepositoryId> lenders_;
  wal::Lsn borrowed_at_;
  FileHold borrowed_packs_;
  std::vector<std::pair<std::shared_ptr<StagedObjects>, PackOrigin>> packs_;
  RepositoryId lookalike_;  // At the path, with the same HEAD, if neither has refs.
  RepositoryId created_;
  RepositoryId updated_;
  std::vector<ObjectId> stored_tips_;
  StagedUpdate update_;
  bool is_unrelated_ = false;
  bool is_up_to_date_ = false;
  bool has_tried_commit_ = false;  // From then on an error is the store's, not the repository's.
  ImportReport report_;
  ImportCheck check_;
  ImportConfinement confinement_;
  // Of an update: links to all objects that the repository had at `borrowed_at_`, and their owners.
  ScanCopy stored_objects_;
  std::optional<ScopedSnapshot> snapshot_;
  std::vector<RepositoryId> chain_;
};

absl::StatusOr<ImportReport> StoreImports::Import(const RepositoryPath& path,
                                                  const ByteSource& stream,
                                                  const ImportOptions& options) {
  REPOTXN_RETURN_IF_ERROR(root_->CheckNotClosed());
  REPOTXN_RETURN_IF_ERROR(role_->CheckNotOutsideCluster());
  REPOTXN_RETURN_IF_ERROR(root_->space()->CheckNotFull());
  if (options.ref_format) REPOTXN_RETURN_IF_ERROR(CheckIsRefFormat(*options.ref_format));
  REPOTXN_RETURN_IF_ERROR(transactions_->pipeline()->CatchUp(options.cancellation));
  return Job(*this, path, options).Run(stream);
}

}  // namespace repotxn::txn
