#include "txn/staging/write_directories.h"

#include <algorithm>
#include <stop_token>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/cleanup/cleanup.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "objects/config/config_rules.h"
#include "objects/write/repository_skeleton.h"
#include "storage/base/check.h"
#include "storage/base/client_message.h"
#include "storage/os/child_group.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/staging/child_limits.h"
#include "txn/apply/lent_packs.h"
#include "txn/apply/private_files.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/staged_changes.h"
#include "txn/staging/staged_view.h"
#include "txn/staging/call_errors.h"
#include "txn/staging/visible_objects.h"
#include "txn/state/committed_state.h"
#include "txn/state/leftovers.h"

namespace repotxn::txn {
namespace {

// Holds the latches of the repositories that exist, in id order.
class Latches {
 public:
  explicit Latches(const std::vector<WriteDirectories::Part>& parts) ABSL_NO_THREAD_SAFETY_ANALYSIS
      : parts_(parts) {
    for (const WriteDirectories::Part& part : parts_) {
      if (part.live != nullptr) part.live->latch()->Lock();
    }
  }
  ~Latches() ABSL_NO_THREAD_SAFETY_ANALYSIS {
    for (auto part = parts_.rbegin(); part != parts_.rend(); ++part) {
      if (part->live != nullptr) part->live->latch()->Unlock();
    }
  }
  Latches(const Latches&) = delete;
  Latches& operator=(const Latches&) = delete;

 private:
  const std::vector<WriteDirectories::Part>& parts_;
};

// A ref or file that differs, or an empty string.
std::string FirstChangedRefOrFile(const DirectoryDifference& difference) {
  if (!difference.touched_refs.empty()) return *difference.touched_refs.begin();
  if (difference.packed_refs_touched) return "packed-refs";
  for (const auto* paths : {&difference.put_files, &difference.removed_files, &difference.made_directories,
                            &difference.removed_directories}) {
    if (!paths->empty()) return paths->front();
  }
  return "";
}

// A path that differs, or an empty string.
std::string FirstDifference(const DirectoryDifference& difference, bool counts_objects) {
  if (std::string path = FirstChangedRefOrFile(difference); !path.empty()) return path;
  if (!difference.foreign.empty()) return difference.foreign.front().path;
  return counts_objects && (!difference.loose_objects.empty() || !difference.packs.empty()) ? "objects" : "";
}

absl::Status LostChange(absl::string_view remedy, absl::string_view path, const RepositoryId& id) {
  const absl::Status lost =
      absl::FailedPreconditionError(absl::StrCat("Git has changed the repository, and the change would be lost: ", remedy));
  return storage::WithHostText(lost, absl::StrCat(" (", absl::Utf8SafeCHexEscape(path), " in repository ", id.ToHex(), ")"));
}

bool HasStagedLoss(const StagedChanges& changes, const std::vector<RepositoryId>& ids) {
  return absl::c_any_of(ids, [&changes](const RepositoryId& id) {
    const StagedRepository* const staged = changes.Find(id);
    return staged != nullptr && (staged->has_operation<wal::UnlinkAlternate>() || !staged->removed_objects.empty());
  });
}

}  // namespace

absl::Status CheckIsNotMaintenance(const std::vector<std::string>& arguments) {
  static constexpr struct {
    absl::string_view command;
    absl::string_view subcommand;  // An empty one matches all.
    absl::string_view call;
  } kRows[] = {
      {"gc", "", "Store::RunHousekeeping"},
      {"maintenance", "run", "Store::RunHousekeeping"},
      {"pack-refs", "", "Store::RunHousekeeping"},
      {"refs", "optimize", "Store::RunHousekeeping"},
      {"repack", "", "Transaction::RepackObjects"},
      {"prune", "", "Transaction::RepackObjects"},
      {"prune-packed", "", "Transaction::MergePacks"},
      {"multi-pack-index", "repack", "Transaction::MergePacks"},
      {"multi-pack-index", "expire", "Transaction::MergePacks"},
      {"multi-pack-index", "write", "Transaction::WriteDerivedIndexes"},
      {"commit-graph", "write", "Transaction::WriteDerivedIndexes"},
  };
  for (const auto& row : kRows) {
    if (arguments.empty() || arguments.front() != row.command) continue;
    if (!row.subcommand.empty() && !absl::c_linear_search(arguments, row.subcommand)) continue;
    return absl::FailedPreconditionError(absl::StrCat(
        "`git ", row.command, "` in a snapshot does not maintain the repository: call ", row.call, "() instead"));
  }
  return absl::OkStatus();
}

absl::Status CheckConfigFiles(storage::FileSystem& fs, const storage::StorePath& directory) {
  for (const char* name : {"config", "config.worktree"}) {
    const auto text = storage::ReadFile(fs, directory / name);
    if (absl::IsNotFound(text.status())) continue;
    if (!text.ok()) return text.status();
    REPOTXN_RETURN_IF_ERROR(objects::CheckRepositoryConfig(*text));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<WriteDirectories>> WriteDirectories::Make(
    CommittedState* state, TransactionValidator* validator, SnapshotMaker* snapshots, StagedChanges* changes,
    const std::vector<StagedRepository*>& repositories, const WriteSnapshotOptions& options) {
  std::unique_ptr<WriteDirectories> made(new WriteDirectories(state, validator, snapshots, changes));
  for (const StagedRepository* repository : repositories) {
    REPOTXN_RETURN_IF_ERROR(made->AddPart(*repository));
  }
  REPOTXN_RETURN_IF_ERROR(made->LinkAtOneLsn(changes));
  REPOTXN_RETURN_IF_ERROR(made->HoldParts());
  for (Part& part : made->parts_) {
    REPOTXN_RETURN_IF_ERROR(made->ShowStaged(changes, &part));
    if (HasStagedObjects(*changes)) REPOTXN_RETURN_IF_ERROR(ShowObjects(*state, changes, part.id, part.path));
    REPOTXN_RETURN_IF_ERROR(made->HideLostObjects(changes, &part));
    REPOTXN_RETURN_IF_ERROR(BreakHardLinks(*state->file_system(), part.path));
    REPOTXN_RETURN_IF_ERROR(CheckConfigFiles(*state->file_system(), part.path));
    if (options.with_copied_logs && part.live != nullptr) {
      for (const char* name : {"logs", "FETCH_HEAD"}) {
        REPOTXN_RETURN_IF_ERROR(
            CopyTree(*state->file_system(), part.live->directory() / name, part.path / name));
      }
    }
    REPOTXN_RETURN_IF_ERROR(made->TakeFirstLook(&part));
  }
  return made;
}

absl::StatusOr<std::unique_ptr<WriteDirectories>> WriteDirectories::MakeView(CommittedState* state, SnapshotMaker* snapshots,
                                                                             StagedChanges* changes,
                                                                             const StagedRepository& repository,
                                                                             ViewUse use) {
  const bool is_for_capture = use == ViewUse::kCapture;
  std::unique_ptr<WriteDirectories> made(new WriteDirectories(state, nullptr, snapshots, changes));
  REPOTXN_RETURN_IF_ERROR(made->AddPart(repository));
  Part& part = made->parts_.front();
  if (RepositoryState* const live = part.live.get()) {
    const storage::MutexLock latch(live->latch());
    REPOTXN_RETURN_IF_ERROR(snapshots->LinkAt(live, state->committed_lsn(), part.path));
    part.image = live->disk_refs();
  }
  made->lsn_ = changes->snapshot_lsn;
  REPOTXN_RETURN_IF_ERROR(made->HoldParts());
  REPOTXN_RETURN_IF_ERROR(made->ShowStaged(changes, &part));
  REPOTXN_RETURN_IF_ERROR(ShowObjects(*state, changes, part.id, part.path));
  REPOTXN_RETURN_IF_ERROR(CheckConfigFiles(*state->file_system(), part.path));
  REPOTXN_ASSIGN_OR_RETURN(const auto visible, WithVisiblePools(*state, *changes, {part.id}));
  // A command that only reads pays for the links only if its own transaction has taken objects away.
  if (is_for_capture || HasStagedLoss(*changes, visible)) REPOTXN_RETURN_IF_ERROR(made->HideLostObjects(changes, &part));
  if (use == ViewUse::kScratch) made->Discard();
  if (use == ViewUse::kRead) {
    REPOTXN_ASSIGN_OR_RETURN(part.before, ReadDirectoryState(*state->file_system(), part.path));
  }
  if (!is_for_capture) return made;
  REPOTXN_RETURN_IF_ERROR(BreakHardLinksForGit(*state->file_system(), part.path, part.image->backend().format()));
  REPOTXN_RETURN_IF_ERROR(made->TakeFirstLook(&part));
  return made;
}

absl::Status WriteDirectories::HoldParts() {
  REPOTXN_ASSIGN_OR_RETURN(std::vector<RepositoryId> ids, WithVisiblePools(*state_, *changes_, ids_));
  hold_ = FileHold(state_->registry(), std::move(ids), {HoldOwner::kTransaction, HoldStrength::kFiles, lsn_});
  // A view may serve a download, which outlasts the snapshot.
  hold_.BindTo(changes_->id, validator_ == nullptr ? HoldEnd::kAbort : HoldEnd::kSnapshotEnd);
  return HoldPacksOf(*state_, *changes_, ids_);
}

absl::Status WriteDirectories::ShowStaged(StagedChanges* changes, Part* part) {
  const StagedRepository& repository = changes->repositories.at(part->id);
  if (part->live == nullptr) {
    REPOTXN_ASSIGN_OR_RETURN(part->image, refs::LoadRefImage(*state_->file_system(), part->path, part->format));
  }
  for (const refs::RefName& name : repository.refs.StagedNames()) {
    part->staged_refs.emplace(name.text(), *repository.refs.Staged(name));
  }
  // A write snapshot has moved the transaction to what it linked. A view may have linked newer entries.
  const bool is_ahead = validator_ == nullptr && part->live != nullptr && part->live->changed_lsn() > lsn_;
  REPOTXN_ASSIGN_OR_RETURN(part->image, ShowRefsAndFiles(*state_, changes, repository,
                                                         {part->path, part->image, is_ahead}, part->staged_refs));
  return absl::OkStatus();
}

absl::Status WriteDirectories::HideLostObjects(StagedChanges* changes, Part* part) {
  REPOTXN_ASSIGN_OR_RETURN(auto ids, WithVisiblePools(*state_, *changes, {part->id}));
  const bool has_staged_loss = HasStagedLoss(*changes, ids);
  if (has_staged_loss) {
    REPOTXN_ASSIGN_OR_RETURN(ids, LinkGraph(*state_, changes).Chain(part->id));
  }
  REPOTXN_RETURN_IF_ERROR(HoldPacksOf(*state_, *changes, ids));
  REPOTXN_ASSIGN_OR_RETURN(auto directories, ObjectDirectories(*changes_, ids));
  return LendPacksIfNeeded(*state_, {part->path, part->format, std::move(directories), lsn_, has_staged_loss, StagedPackRemovals(*changes)});
}

absl::Status WriteDirectories::TakeFirstLook(Part* part) {
  storage::FileSystem& fs = *state_->file_system();
  REPOTXN_ASSIGN_OR_RETURN(part->before, ReadDirectoryState(fs, part->path));
  REPOTXN_ASSIGN_OR_RETURN(part->refs, refs::RefCopy::Open(fs, part->path, part->format, part->image.get()));
  part->image = nullptr;
  return absl::OkStatus();
}

WriteDirectories::WriteDirectories(CommittedState* state, TransactionValidator* validator, SnapshotMaker* snapshots,
                                   const StagedChanges* changes)
    : state_(state),
      validator_(validator),
      snapshots_(snapshots),
      changes_(changes) {}

WriteDirectories::~WriteDirectories() {
  for (const Part& part : parts_) RemoveTemporary(*state_->file_system(), part.path, state_->root().leftovers());
}

absl::StatusOr<std::string> WriteDirectories::ChangedPath(const Part& part, const DirectoryState& before) const {
  REPOTXN_ASSIGN_OR_RETURN(const DirectoryState after, ReadDirectoryState(*state_->file_system(), part.path));
  // A reader may compute with temporary objects, because it cannot store anything that names them.
  return FirstDifference(DiffDirectories(before, after, part.format), changes_->access != Access::kReadOnly);
}

absl::Status WriteDirectories::NoteStepBegins() {
  if (is_settled()) return absl::OkStatus();
  for (Part& part : parts_) {
    REPOTXN_ASSIGN_OR_RETURN(part.before_step, ReadDirectoryState(*state_->file_system(), part.path));
  }
  return absl::OkStatus();
}

bool WriteDirectories::MayHaveChangedInStep() const {
  if (fate_ == Fate::kDiscarded) return false;
  return absl::c_any_of(parts_, [this](const Part& part) {
    const absl::StatusOr<std::string> path = ChangedPath(part, part.before_step && !is_settled() ? *part.before_step : part.before);
    return !path.ok() || !path->empty();
  });
}

absl::Status WriteDirectories::CheckUnchanged(absl::string_view remedy) const {
  if (fate_ == Fate::kDiscarded) return absl::OkStatus();
  for (const Part& part : parts_) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string path, ChangedPath(part, part.before));
    if (!path.empty()) return LostChange(remedy, path, part.id);
  }
  return absl::OkStatus();
}

absl::Status WriteDirectories::CheckRefsAndFilesUnchanged(absl::string_view cause) const {
  for (const Part& part : parts_) {
    REPOTXN_ASSIGN_OR_RETURN(const DirectoryState after, ReadDirectoryState(*state_->file_system(), part.path));
    const std::string path = FirstChangedRefOrFile(DiffDirectories(part.before, after, part.format));
    if (!path.empty()) return LostChange(cause, path, part.id);
  }
  return absl::OkStatus();
}

void WriteDirectories::NoteCaptured(std::vector<DirectoryState> captured) {
  REPOTXN_DCHECK(!is_settled() && captured.size() == parts_.size());
  fate_ = Fate::kCaptured;
  for (size_t i = 0; i < parts_.size(); ++i) parts_[i].before = std::move(captured[i]);
}

absl::Status WriteDirectories::AddPart(const StagedRepository& repository) {
  Part part;
  part.id = repository.id;
  part.live = repository.live;
  part.format = repository.format();
  if (repository.created) part.created_head = repository.created->head_target;
  part.path = snapshots_->NewPath();
  REPOTXN_ASSIGN_OR_RETURN(part.absolute_path, state_->file_system()->AbsolutePath(part.path));
  ids_.push_back(part.id);
  parts_.push_back(part);  // from here on the destructor removes it
  if (part.live != nullptr) return snapshots_->MakeObjectsOnly(*part.live, part.path);
  return objects::WriteSkeleton(*state_->file_system(), part.path, part.format, part.created_head);
}

absl::Status WriteDirectories::LinkAtOneLsn(StagedChanges* changes) {
  const Latches latches(parts_);
  const ScopedSnapshot target(state_->registry());
  REPOTXN_RETURN_IF_ERROR(LinkAll(changes, target.lsn()));
  validator_->MoveSnapshot(changes, target);
  lsn_ = target.lsn();
  return absl::OkStatus();
}

// The latches are held, which the analysis cannot see of a list.
absl::Status WriteDirectories::LinkAll(StagedChanges* changes, wal::Lsn target) ABSL_NO_THREAD_SAFETY_ANALYSIS {
  REPOTXN_RETURN_IF_ERROR(validator_->Validate(*changes));
  for (Part& part : parts_) {
    if (part.live == nullptr) continue;
    REPOTXN_RETURN_IF_ERROR(snapshots_->LinkAt(part.live.get(), target, part.path));
    REPOTXN_DCHECK(part.live->materialized_lsn() == target);
    part.image = part.live->disk_refs();
  }
  return absl::OkStatus();
}

void WriteDirectories::NoteUse() const {
  if (handle_ != nullptr && changes_->is_in_step()) ++changes_->reads_of_staged;
}

const WriteDirectories::Part& WriteDirectories::PartOf(const RepositoryId& id) const {
  const auto part = std::find_if(parts_.begin(), parts_.end(),
                                 [&id](const Part& each) { return each.id == id; });
  REPOTXN_DCHECK(part != parts_.end());
  NoteUse();
  return *part;
}

objects::GitCommand WriteDirectories::Command(const RepositoryId& id,
                                              std::vector<std::string> arguments) const {
  objects::GitCommand command;
  const Part& part = PartOf(id);
  command.repository = part.absolute_path;
  if (part.live != nullptr) command.settings = snapshots_->GitSettingsFor(part.live->directory() / "objects", part.format);
  command.arguments = std::move(arguments);
  command.lock_fd = state_->root().lock_descriptor();
  command.cancellation = changes_->limit.cancellation;
  return command;
}

FileHold WriteDirectories::HoldListedPacks(const std::vector<std::string>& arguments) const {
  static constexpr absl::string_view kWords[] = {"fsck", "fsck-objects", "--batch-all-objects", "pack-redundant"};
  if (absl::c_find_first_of(arguments, kWords) == arguments.end()) return FileHold();
  FileHold hold(state_->registry(), hold_.repositories(), {HoldOwner::kTransaction, HoldStrength::kFiles, wal::Lsn::Zero()});
  hold.BindTo(changes_->id, HoldEnd::kAbort);
  for (const RepositoryId& id : hold.repositories()) {
    // This waits for a deletion that has already begun.
    if (const auto live = state_->FindState(id)) {
      const storage::MutexLock latch(live->latch());
    }
  }
  return hold;
}

absl::StatusOr<objects::GitResult> WriteDirectories::Run(const objects::GitCommand& command,
                                                         std::string input,
                                                         const objects::RunLimits& limits) {
  REPOTXN_RETURN_IF_ERROR(state_->root().CheckNotClosed());
  REPOTXN_RETURN_IF_ERROR(changes_->record->CheckNotAborted());
  REPOTXN_RETURN_IF_ERROR(changes_->limit.Check());
  const auto part = std::find_if(parts_.begin(), parts_.end(), [&command](const Part& each) {
    return each.absolute_path == command.repository;
  });
  if (part == parts_.end()) {
    return absl::InvalidArgumentError("command runs outside of the write snapshot");
  }
  REPOTXN_RETURN_IF_ERROR(CheckConfigFiles(*state_->file_system(), part->path));
  REPOTXN_RETURN_IF_ERROR(CheckIsNotMaintenance(command.arguments));
  NoteUse();
  const FileHold listed = HoldListedPacks(command.arguments);
  // A transaction is not idle while its child works.
  state_->registry()->EnterChild(changes_->id);
  const auto leave = absl::MakeCleanup([this] {
    state_->registry()->LeaveChild(changes_->id, state_->root().clock()->Monotonic());
  });
  // This is no call of the transaction, but an abort from outside must end the child all the same.
  storage::ChildScope* const outer = storage::ChildScope::MakeCurrent(changes_->life->children());
  const auto restore = absl::MakeCleanup([outer] { storage::ChildScope::MakeCurrent(outer); });
  // The caller may have given the command a token of its own, and either one ends it.
  storage::CancellationSource either;
  const auto stop = [&either] { either.request_stop(); };
  const std::stop_callback by_command(command.cancellation, stop), by_transaction(changes_->limit.cancellation, stop);
  objects::GitCommand limited = command;
  limited.cancellation = either.get_token();
  objects::RunLimits within = limits;
  within.timeout = TimeLeft(changes_->limit, limits.timeout);
  return objects::RunGit(limited, objects::TextSource(std::move(input)), within);
}

}  // namespace repotxn::txn
