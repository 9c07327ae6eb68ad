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
#include "txn/staging/active_transaction.h"
#include "txn/staging/child_limits.h"
#include "txn/apply/lent_packs.h"
#include "txn/apply/private_files.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/staged_view.h"
#include "txn/staging/visible_objects.h"
#include "txn/disk/leftovers.h"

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

absl::StatusOr<std::unique_ptr<WriteDirectories>> WriteDirectories::Make(ActiveTransaction& txn,
                                                                         const std::vector<StagedRepository*>& repositories,
                                                                         const WriteSnapshotOptions& options) {
  std::unique_ptr<WriteDirectories> made(new WriteDirectories(txn, /*is_view=*/false));
  for (const StagedRepository* repository : repositories) {
    REPOTXN_RETURN_IF_ERROR(made->AddPart(*repository));
  }
  REPOTXN_RETURN_IF_ERROR(made->LinkAtOneLsn());
  REPOTXN_RETURN_IF_ERROR(made->HoldParts());
  for (Part& part : made->parts_) {
    REPOTXN_RETURN_IF_ERROR(made->ShowStaged(&part));
    if (HasStagedObjects(txn.changes())) REPOTXN_RETURN_IF_ERROR(ShowObjects(txn, part.id, part.path));
    REPOTXN_RETURN_IF_ERROR(made->HideLostObjects(&part));
    REPOTXN_RETURN_IF_ERROR(BreakHardLinks(txn.fs(), part.path));
    REPOTXN_RETURN_IF_ERROR(CheckConfigFiles(txn.fs(), part.path));
    if (options.with_copied_logs && part.live != nullptr) {
      for (const char* name : {"logs", "FETCH_HEAD"}) {
        REPOTXN_RETURN_IF_ERROR(CopyTree(txn.fs(), part.live->directory() / name, part.path / name));
      }
    }
    REPOTXN_RETURN_IF_ERROR(made->TakeFirstLook(&part));
  }
  return made;
}

absl::StatusOr<std::unique_ptr<WriteDirectories>> WriteDirectories::MakeView(ActiveTransaction& txn,
                                                                             const StagedRepository& repository, ViewUse use) {
  const bool is_for_capture = use == ViewUse::kCapture;
  std::unique_ptr<WriteDirectories> made(new WriteDirectories(txn, /*is_view=*/true));
  REPOTXN_RETURN_IF_ERROR(made->AddPart(repository));
  Part& part = made->parts_.front();
  if (RepositoryState* const live = part.live.get()) {
    const storage::MutexLock latch(live->latch());
    REPOTXN_RETURN_IF_ERROR(txn.applier().snapshots()->LinkAt(live, txn.committed().committed_lsn(), part.path));
    part.image = live->disk_refs();
  }
  made->lsn_ = txn.snapshot_lsn();
  REPOTXN_RETURN_IF_ERROR(made->HoldParts());
  REPOTXN_RETURN_IF_ERROR(made->ShowStaged(&part));
  REPOTXN_RETURN_IF_ERROR(ShowObjects(txn, part.id, part.path));
  REPOTXN_RETURN_IF_ERROR(CheckConfigFiles(txn.fs(), part.path));
  REPOTXN_ASSIGN_OR_RETURN(const auto visible, WithVisiblePools(txn, {part.id}));
  // A command that only reads pays for the links only if its own transaction has taken objects away.
  if (is_for_capture || HasStagedLoss(txn.changes(), visible)) REPOTXN_RETURN_IF_ERROR(made->HideLostObjects(&part));
  if (use == ViewUse::kScratch) made->Discard();
  if (use == ViewUse::kRead) {
    REPOTXN_ASSIGN_OR_RETURN(part.before, ReadDirectoryState(txn.fs(), part.path));
  }
  if (!is_for_capture) return made;
  REPOTXN_RETURN_IF_ERROR(BreakHardLinksForGit(txn.fs(), part.path, part.image->backend().format()));
  REPOTXN_RETURN_IF_ERROR(made->TakeFirstLook(&part));
  return made;
}

absl::Status WriteDirectories::HoldParts() {
  REPOTXN_ASSIGN_OR_RETURN(std::vector<RepositoryId> ids, WithVisiblePools(txn_, ids_));
  hold_ = FileHold(txn_.committed().registry(), std::move(ids), {HoldOwner::kTransaction, HoldStrength::kFiles, lsn_});
  // A view may serve a download, which outlasts the snapshot.
  hold_.BindTo(txn_.id(), is_view_ ? HoldEnd::kAbort : HoldEnd::kSnapshotEnd);
  return HoldPacksOf(txn_, ids_);
}

absl::Status WriteDirectories::ShowStaged(Part* part) {
  const StagedRepository& repository = txn_.changes().repositories.at(part->id);
  if (part->live == nullptr) {
    REPOTXN_ASSIGN_OR_RETURN(part->image, refs::LoadRefImage(txn_.fs(), part->path, part->format));
  }
  for (const refs::RefName& name : repository.refs.StagedNames()) {
    part->staged_refs.emplace(name.text(), *repository.refs.Staged(name));
  }
  // A write snapshot has moved the transaction to what it linked. A view may have linked newer entries.
  const bool is_ahead = is_view_ && part->live != nullptr && part->live->changed_lsn() > lsn_;
  REPOTXN_ASSIGN_OR_RETURN(part->image, ShowRefsAndFiles(txn_, repository, {part->path, part->image, is_ahead}, part->staged_refs));
  return absl::OkStatus();
}

absl::Status WriteDirectories::HideLostObjects(Part* part) {
  REPOTXN_ASSIGN_OR_RETURN(auto ids, WithVisiblePools(txn_, {part->id}));
  const bool has_staged_loss = HasStagedLoss(txn_.changes(), ids);
  if (has_staged_loss) {
    REPOTXN_ASSIGN_OR_RETURN(ids, LinkGraph(txn_).Chain(part->id));
  }
  REPOTXN_RETURN_IF_ERROR(HoldPacksOf(txn_, ids));
  REPOTXN_ASSIGN_OR_RETURN(auto directories, ObjectDirectories(txn_, ids));
  return LendPacksIfNeeded(txn_.committed(), {part->path, part->format, std::move(directories), lsn_, has_staged_loss,
                                              StagedPackRemovals(txn_.changes())});
}

absl::Status WriteDirectories::TakeFirstLook(Part* part) {
  storage::FileSystem& fs = txn_.fs();
  REPOTXN_ASSIGN_OR_RETURN(part->before, ReadDirectoryState(fs, part->path));
  REPOTXN_ASSIGN_OR_RETURN(part->refs, refs::RefCopy::Open(fs, part->path, part->format, part->image.get()));
  part->image = nullptr;
  return absl::OkStatus();
}

WriteDirectories::~WriteDirectories() {
  for (const Part& part : parts_) RemoveTemporary(txn_.fs(), part.path, txn_.committed().root().leftovers());
}

absl::StatusOr<std::string> WriteDirectories::ChangedPath(const Part& part, const DirectoryState& before) const {
  REPOTXN_ASSIGN_OR_RETURN(const DirectoryState after, ReadDirectoryState(txn_.fs(), part.path));
  // A reader may compute with temporary objects, because it cannot store anything that names them.
  return FirstDifference(DiffDirectories(before, after, part.format), !txn_.is_read_only());
}

absl::Status WriteDirectories::NoteStepBegins() {
  if (is_settled()) return absl::OkStatus();
  for (Part& part : parts_) {
    REPOTXN_ASSIGN_OR_RETURN(part.before_step, ReadDirectoryState(txn_.fs(), part.path));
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
    REPOTXN_ASSIGN_OR_RETURN(const DirectoryState after, ReadDirectoryState(txn_.fs(), part.path));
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
  part.path = txn_.applier().snapshots()->NewPath();
  REPOTXN_ASSIGN_OR_RETURN(part.absolute_path, txn_.fs().AbsolutePath(part.path));
  ids_.push_back(part.id);
  parts_.push_back(part);  // from here on the destructor removes it
  if (part.live != nullptr) return txn_.applier().snapshots()->MakeObjectsOnly(*part.live, part.path);
  return objects::WriteSkeleton(txn_.fs(), part.path, part.format, part.created_head);
}

absl::Status WriteDirectories::LinkAtOneLsn() {
  const Latches latches(parts_);
  const ScopedSnapshot target(txn_.committed().registry());
  REPOTXN_RETURN_IF_ERROR(LinkAll(target.lsn()));
  txn_.MoveSnapshot(target);
  lsn_ = target.lsn();
  return absl::OkStatus();
}

// The latches are held, which the analysis cannot see of a list.
absl::Status WriteDirectories::LinkAll(wal::Lsn target) ABSL_NO_THREAD_SAFETY_ANALYSIS {
  REPOTXN_RETURN_IF_ERROR(txn_.Validate());
  for (Part& part : parts_) {
    if (part.live == nullptr) continue;
    REPOTXN_RETURN_IF_ERROR(txn_.applier().snapshots()->LinkAt(part.live.get(), target, part.path));
    REPOTXN_DCHECK(part.live->materialized_lsn() == target);
    part.image = part.live->disk_refs();
  }
  return absl::OkStatus();
}

void WriteDirectories::NoteUse() const {
  if (handle_ != nullptr && txn_.is_in_step()) ++txn_.changes().reads_of_staged;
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
  if (part.live != nullptr)
    command.settings = txn_.applier().snapshots()->GitSettingsFor(part.live->directory() / "objects", part.format);
  command.arguments = std::move(arguments);
  command.lock_fd = txn_.committed().root().lock_descriptor();
  command.cancellation = txn_.limit().cancellation;
  return command;
}

FileHold WriteDirectories::HoldListedPacks(const std::vector<std::string>& arguments) const {
  static constexpr absl::string_view kWords[] = {"fsck", "fsck-objects", "--batch-all-objects", "pack-redundant"};
  if (absl::c_find_first_of(arguments, kWords) == arguments.end()) return FileHold();
  FileHold hold(txn_.committed().registry(), hold_.repositories(),
                {HoldOwner::kTransaction, HoldStrength::kFiles, wal::Lsn::Zero()});
  hold.BindTo(txn_.id(), HoldEnd::kAbort);
  for (const RepositoryId& id : hold.repositories()) {
    // This waits for a deletion that has already begun.
    if (const auto live = txn_.committed().FindState(id)) {
      const storage::MutexLock latch(live->latch());
    }
  }
  return hold;
}

absl::StatusOr<objects::GitResult> WriteDirectories::Run(const objects::GitCommand& command,
                                                         std::string input,
                                                         const objects::RunLimits& limits) {
  REPOTXN_RETURN_IF_ERROR(txn_.committed().root().CheckNotClosed());
  REPOTXN_RETURN_IF_ERROR(txn_.record()->CheckNotAborted());
  REPOTXN_RETURN_IF_ERROR(txn_.limit().Check());
  const auto part = std::find_if(parts_.begin(), parts_.end(), [&command](const Part& each) {
    return each.absolute_path == command.repository;
  });
  if (part == parts_.end()) {
    return absl::InvalidArgumentError("command runs outside of the write snapshot");
  }
  REPOTXN_RETURN_IF_ERROR(CheckConfigFiles(txn_.fs(), part->path));
  REPOTXN_RETURN_IF_ERROR(CheckIsNotMaintenance(command.arguments));
  NoteUse();
  const FileHold listed = HoldListedPacks(command.arguments);
  // A transaction is not idle while its child works.
  txn_.committed().registry()->EnterChild(txn_.id());
  const auto leave = absl::MakeCleanup(
      [this] { txn_.committed().registry()->LeaveChild(txn_.id(), txn_.committed().root().clock()->Monotonic()); });
  // This is no call of the transaction, but an abort from outside must end the child all the same.
  storage::ChildScope* const outer = storage::ChildScope::MakeCurrent(txn_.life().children());
  const auto restore = absl::MakeCleanup([outer] { storage::ChildScope::MakeCurrent(outer); });
  // The caller may have given the command a token of its own, and either one ends it.
  storage::CancellationSource either;
  const auto stop = [&either] { either.request_stop(); };
  const std::stop_callback by_command(command.cancellation, stop), by_transaction(txn_.limit().cancellation, stop);
  objects::GitCommand limited = command;
  limited.cancellation = either.get_token();
  objects::RunLimits within = limits;
  within.timeout = TimeLeft(txn_.limit(), limits.timeout);
  return objects::RunGit(limited, objects::TextSource(std::move(input)), within);
}

}  // namespace repotxn::txn
