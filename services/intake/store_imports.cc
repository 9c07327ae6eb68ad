#include "services/intake/store_imports.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "objects/child/git_program.h"
#include "objects/config/served_settings.h"
#include "objects/error_detail.h"
#include "objects/format/git_path.h"
#include "objects/read/alternates.h"
#include "services/intake/import_check.h"
#include "services/intake/stream_format.h"
#include "services/intake/unpacked_repository.h"
#include "services/replica/replica_role.h"
#include "storage/status_macros.h"
#include "txn/apply/ref_storage_check.h"
#include "txn/format/entry_effects.h"
#include "txn/format/layout.h"
#include "txn/read_only.h"
#include "txn/staging/live_objects.h"
#include "txn/staging/manifest_builder.h"
#include "txn/staging/staged_changes.h"
#include "txn/state/leftovers.h"
#include "txn/store.h"
#include "wal/format/format_level.h"
#include "wal/format/manifest_codec.h"

namespace repotxn::txn {
namespace {

using storage::StorePath;

// An upload stops when less than this is free, so that it does not make pushes fail.
constexpr int64_t kImportRoomBytes = 16 << 20;
constexpr size_t kImportFindingsMax = 100;
// Bounds what a file's content takes in a log entry, apart from inline bytes.
constexpr int64_t kImportBytesPerFile = 128;

void LimitImportFindings(std::vector<AdoptionFinding>* findings) {
  if (findings->size() <= kImportFindingsMax) return;
  const size_t more = findings->size() - kImportFindingsMax;
  findings->resize(kImportFindingsMax);
  findings->push_back({"", absl::StrCat("and ", more, " more")});
}

}  // namespace

absl::Status ImportReport::ToStatus() const {
  if (verdict == ImportVerdict::kImported || verdict == ImportVerdict::kImportable)
    return absl::OkStatus();
  std::string message = absl::StrCat("cannot import ", path);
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
        check_(owner.root_, &unpacked_, options, &report_) {
    report_.path = path.text();
  }
  ~Job() { RemoveTemporary(fs_, scratch_, owner_.root_->leftovers()); }
  Job(const Job&) = delete;
  Job& operator=(const Job&) = delete;

  absl::StatusOr<ImportReport> Run(const ByteSource& stream) {
    REPOTXN_RETURN_IF_ERROR(Receive(stream));
    const absl::Status status = ImportReceived();
    if (IsFaultOfImportedRepository(status) && !has_tried_commit_) {
      const std::string said = objects::ErrorDetail(status, "stderr");
      report_.verdict = ImportVerdict::kRefused;
      report_.refusals.push_back(
          {"", absl::StrCat(
                   status.message(), said.empty() ? "" : ": ", said,
                   options_.is_restore
                       ? ""
                       : "; correct the source (`git fsck` shows damage) and import it again")});
    } else {
      REPOTXN_RETURN_IF_ERROR(status);
    }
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

  absl::Status ImportReceived() {
    REPOTXN_RETURN_IF_ERROR(check_.Load());
    report_.format = unpacked_.format();
    report_.ref_format = options_.ref_format.value_or(unpacked_.ref_format());
    report_.refs = std::max<int64_t>(std::ssize(unpacked_.refs()) - 1, 0);
    REPOTXN_RETURN_IF_ERROR(CheckPath());
    if (report_.verdict != ImportVerdict::kImportable || options_.mode == ImportMode::kCheckPath)
      return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(Step("indexing objects"));
    REPOTXN_RETURN_IF_ERROR(BorrowFromLenders());
    REPOTXN_RETURN_IF_ERROR(check_.IndexObjects());
    REPOTXN_RETURN_IF_ERROR(Step("verifying objects"));
    REPOTXN_RETURN_IF_ERROR(check_.Judge());
    if (report_.verdict == ImportVerdict::kRefused) return absl::OkStatus();
    if (!lookalike_.IsZero()) return CompareObjects();
    // `git fsck` has not seen the borrowed objects, and the survey does not check their types.
    if (!lenders_.empty()) REPOTXN_RETURN_IF_ERROR(unpacked_.CheckConnected());
    REPOTXN_RETURN_IF_ERROR(Step("storing packs"));
    REPOTXN_RETURN_IF_ERROR(StagePacks());
    REPOTXN_RETURN_IF_ERROR(Step("committing"));
    return Commit();
  }

  absl::Status CheckPath() {
    REPOTXN_ASSIGN_OR_RETURN(const auto transaction, owner_.transactions_->Begin({}));
    const absl::StatusOr<RepositoryId> existing = transaction->OpenRepository(path_);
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
      free = transaction->CreateRepository(path_, {}).status();
    }
    if (absl::IsAlreadyExists(free)) {
      RefusePath(free.message());
      return absl::OkStatus();
    }
    REPOTXN_RETURN_IF_ERROR(free);
    const absl::Status supported = CheckIsSupported();
    if (absl::IsFailedPrecondition(supported)) {
      report_.verdict = ImportVerdict::kRefused;
      report_.refusals.push_back({"", std::string(supported.message())});
      return absl::OkStatus();
    }
    REPOTXN_RETURN_IF_ERROR(supported);
    report_.verdict = ImportVerdict::kImportable;
    return absl::OkStatus();
  }

  // kFailedPrecondition if Git or a node of the cluster is too old for the repository.
  absl::Status CheckIsSupported() const {
    // Git also has to read the source, to verify it.
    for (const RefFormat format : {unpacked_.ref_format(), report_.ref_format}) {
      REPOTXN_RETURN_IF_ERROR(RequireGitFor(format));
    }
    if (!owner_.role_->is_replica()) return absl::OkStatus();
    // Only the commit may raise the level, because no node can be downgraded afterwards.
    return static_cast<ReplicaRole*>(owner_.role_)
        ->levels()
        ->CheckMembers(
            std::max(wal::FormatLevelOfPath(path_.text()), wal::FormatLevelOf(report_.ref_format)));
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
    const StorePath own = unpacked_.directory() / "objects";
    return storage::WriteFile(fs_, own / "info/alternates",
                              objects::FormatAlternates(own, directories));
  }

  absl::Status StagePacks() {
    REPOTXN_ASSIGN_OR_RETURN(const auto packs, unpacked_.CollectPacks(check_.open_objects()));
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
      REPOTXN_RETURN_IF_ERROR(staged->Seal());
      packs_.push_back(std::move(staged));
    }
    return absl::OkStatus();
  }

  absl::Status StageFiles(Transaction& transaction, StagedRepository* repository) const {
    for (const auto& [name, file] : check_.files()) {
      if (options_.is_restore) {
        repository->files[name] = file;
      } else if (file.kind == FileState::Kind::kDirectory) {
        REPOTXN_RETURN_IF_ERROR(
            AboutImported(name, transaction.MakeDirectory(repository->id, name)));
      } else if (name == "config" || !objects::UnsupportedHookMessage(name).empty()) {
        // PutFile() refuses what the server does not support. The survey keeps it, with a note.
        repository->files[name] = file;
      } else {
        REPOTXN_RETURN_IF_ERROR(AboutImported(
            name, transaction.PutFile(repository->id, name, {*file.content, file.mode})));
      }
    }
    return absl::OkStatus();
  }

  absl::Status Stage(Transaction& transaction) {
    transaction.SetActor(options_.actor, options_.origin);
    CreateOptions create;
    create.format = unpacked_.format();
    create.ref_format = unpacked_.ref_format();
    const refs::RefValue& head = unpacked_.refs().front().value;
    if (head.is_symbolic()) create.head_target = head.target().text();
    REPOTXN_ASSIGN_OR_RETURN(created_, transaction.CreateRepository(path_, create));
    StagedRepository* const repository =
        &TransactionManager::ChangesOf(transaction)->repositories[created_];
    repository->is_fork = true;  // Its refs go straight to packed-refs.
    for (const std::shared_ptr<StagedObjects>& pack : packs_) {
      REPOTXN_RETURN_IF_ERROR(StagePacked({pack->pack_name()}, pack, repository));
    }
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
      if (options_.is_restore && IsFaultOfImportedRepository(staged)) {
        // Adoption takes refs that no transaction may write, such as a/b beside a. The survey has
        // found their objects.
        const auto absent = [](const refs::RefName&) { return refs::RefValue::Absent(); };
        staged = repository->refs.Stage(update, absent).status();
      }
      REPOTXN_RETURN_IF_ERROR(AboutImported(ref.name.view(), staged));
    }
    return options_.also_stage ? options_.also_stage(transaction, created_) : absl::OkStatus();
  }

  // The survey may have found objects in a pool from which a lender has been unlinked since.
  absl::Status CheckSameAlternates(Transaction& transaction, const RepositoryId& lender) const {
    REPOTXN_RETURN_IF_ERROR(transaction.Alternates(lender).status());
    if (owner_.state_->unlinks() == unlinks_seen_) return absl::OkStatus();
    return absl::FailedPreconditionError("alternates were unlinked during the import");
  }

  // The commit has the same limits, but a dry run does not get that far.
  absl::Status CheckEntryFits(Transaction& transaction) const {
    const StagedChanges& changes = *TransactionManager::ChangesOf(transaction);
    REPOTXN_ASSIGN_OR_RETURN(const wal::Manifest outline,
                             BuildManifest(*owner_.root_, changes, nullptr));
    int64_t bytes = std::ssize(wal::EncodeManifest(outline));
    for (const auto& [name, file] : changes.repositories.at(created_).files) {
      const int64_t size = file.content == nullptr ? 0 : std::ssize(*file.content);
      bytes += kImportBytesPerFile + (size <= wal::kInlineContentBytesMax ? size : 0);
    }
    if (bytes <= wal::kManifestBytesMax &&
        std::ssize(outline.operations) <= wal::kManifestOperationsMax)
      return absl::OkStatus();
    return absl::OutOfRangeError(
        "its refs and small files do not fit in one log entry of 256 MiB, so some must be left "
        "out and pushed later");
  }

  absl::Status Commit() {
    RunOptions run;
    run.begin.transaction_id = id_;
    run.begin.cancellation = options_.cancellation;
    bool is_staged = false;
    const CommitResult result =
        owner_.transactions_->Run(run, [&](Transaction& transaction) -> absl::Status {
          is_staged = false;
          REPOTXN_RETURN_IF_ERROR(Stage(transaction));
          REPOTXN_RETURN_IF_ERROR(CheckEntryFits(transaction));
          is_staged = true;
          return options_.mode == ImportMode::kDryRun ? absl::CancelledError("dry run")
                                                      : absl::OkStatus();
        });
    if (is_staged && options_.mode == ImportMode::kDryRun) return absl::OkStatus();
    has_tried_commit_ = is_staged;
    if (result.committed()) {
      report_.verdict = ImportVerdict::kImported;
      report_.id = created_;
      report_.lsn = result.lsn;
      return absl::OkStatus();
    }
    if (result.outcome == CommitOutcome::kUnknown) {
      return absl::UnknownError(
          absl::StrCat("the outcome of the import is unknown: ", result.status.message()));
    }
    // Another import may have won the path.
    if (absl::IsAlreadyExists(result.status)) REPOTXN_RETURN_IF_ERROR(CheckPath());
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
  std::vector<std::shared_ptr<StagedObjects>> packs_;
  RepositoryId lookalike_;  // At the path, with the same HEAD, if neither has refs.
  RepositoryId created_;
  bool has_tried_commit_ = false;  // From then on an error is the store's, not the repository's.
  ImportReport report_;
  ImportCheck check_;
};

absl::StatusOr<ImportReport> StoreImports::Import(const RepositoryPath& path,
                                                  const ByteSource& stream,
                                                  const ImportOptions& options) {
  REPOTXN_RETURN_IF_ERROR(root_->CheckNotClosed());
  REPOTXN_RETURN_IF_ERROR(role_->CheckNotOutsideCluster());
  REPOTXN_RETURN_IF_ERROR(root_->space()->CheckNotFull());
  if (options.ref_format) REPOTXN_RETURN_IF_ERROR(CheckIsRefFormat(*options.ref_format));
  return Job(*this, path, options).Run(stream);
}

}  // namespace repotxn::txn
