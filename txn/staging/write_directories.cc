#include "txn/staging/write_directories.h"

#include <forward_list>
#include <stop_token>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/cleanup/cleanup.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "objects/config/config_rules.h"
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
#include "wal/format/note_fields.h"

namespace repotxn::txn {
namespace {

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

// OK if no `path` differs.
absl::Status RefuseLostChange(const std::string& path, const RepositoryId& id, absl::string_view remedy) {
  if (path.empty()) return absl::OkStatus();
  const absl::Status lost =
      absl::FailedPreconditionError(absl::StrCat("Git has changed the repository, and the change would be lost: ", remedy));
  return storage::WithHostText(lost, absl::StrCat(" (", absl::Utf8SafeCHexEscape(path), " in repository ", id.ToHex(), ")"));
}

DirectoryState BaselineOf(const ExclusiveSnapshot& snapshot) {
  const std::string prefix = snapshot.directory().path().text() + "/";
  DirectoryState state;
  for (const auto& [path, info] : snapshot.entries()) {
    if (!path.text().starts_with(prefix)) continue;
    DirectoryItem& item = state[path.text().substr(prefix.size())] = {info.kind, 0, 0, 0, 0, {}};
    if (info.kind == storage::FileKind::kRegular) item = {info.kind, info.mode, info.size, info.inode, info.link_count, info.modified};
  }
  return state;
}

bool HasStagedLoss(const StagedChanges& changes, const std::vector<RepositoryId>& ids) {
  return absl::c_any_of(ids, [&changes](const RepositoryId& id) {
    const StagedRepository* const staged = changes.Find(id);
    return staged != nullptr && (staged->has_operation<wal::UnlinkAlternate>() || !staged->removed_objects.empty());
  });
}

// Whether our children may use the configuration files of a directory. The errors are those of objects::CheckRepositoryConfig().
absl::Status CheckConfigFiles(storage::FileSystem& fs, const storage::StorePath& directory) {
  for (const char* name : {"config", "config.worktree"}) {
    const auto text = storage::ReadFile(fs, directory / name);
    if (absl::IsNotFound(text.status())) continue;
    if (!text.ok()) return text.status();
    REPOTXN_RETURN_IF_ERROR(objects::CheckRepositoryConfig(*text));
  }
  return absl::OkStatus();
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

absl::StatusOr<std::unique_ptr<WriteDirectories>> WriteDirectories::Make(ActiveTransaction& txn,
                                                                         const std::vector<StagedRepository*>& repositories,
                                                                         const WriteSnapshotOptions& options) {
  std::unique_ptr<WriteDirectories> made(new WriteDirectories(txn, /*is_view=*/false));
  for (const StagedRepository* repository : repositories) REPOTXN_RETURN_IF_ERROR(made->AddCopy(*repository));
  REPOTXN_RETURN_IF_ERROR(made->LinkAtOneLsn());
  REPOTXN_RETURN_IF_ERROR(made->HoldFiles());
  for (auto& [id, copy] : made->copies_) {
    REPOTXN_RETURN_IF_ERROR(made->ShowStaged(id, ViewUse::kCapture));
    REPOTXN_RETURN_IF_ERROR(BreakHardLinks(txn.fs(), copy.path()));
    REPOTXN_RETURN_IF_ERROR(CheckConfigFiles(txn.fs(), copy.path()));
    if (options.with_copied_logs && copy.live() != nullptr) {
      for (const char* name : {"logs", "FETCH_HEAD"}) {
        REPOTXN_RETURN_IF_ERROR(CopyTree(txn.fs(), copy.live()->directory() / name, copy.path() / name));
      }
    }
    REPOTXN_RETURN_IF_ERROR(copy.TakeBaseline());
  }
  return made;
}

absl::StatusOr<std::unique_ptr<WriteDirectories>> WriteDirectories::MakeView(ActiveTransaction& txn,
                                                                             const StagedRepository& repository, ViewUse use) {
  std::unique_ptr<WriteDirectories> made(new WriteDirectories(txn, /*is_view=*/true));
  REPOTXN_RETURN_IF_ERROR(made->AddCopy(repository));
  PrivateCopy& copy = made->copies_.at(repository.id);
  if (copy.live() != nullptr) REPOTXN_RETURN_IF_ERROR(copy.LinkNewest().status());
  REPOTXN_RETURN_IF_ERROR(made->HoldFiles());
  REPOTXN_RETURN_IF_ERROR(made->ShowStaged(repository.id, use));
  REPOTXN_RETURN_IF_ERROR(CheckConfigFiles(txn.fs(), copy.path()));
  if (use == ViewUse::kCapture) {
    REPOTXN_RETURN_IF_ERROR(BreakHardLinksForGit(txn.fs(), copy.path(), copy.image()->backend().format()));
  }
  if (use == ViewUse::kScratch) {
    made->Discard();
  } else {
    REPOTXN_RETURN_IF_ERROR(copy.TakeBaseline());
  }
  return made;
}

absl::StatusOr<std::unique_ptr<WriteDirectories>> WriteDirectories::MakeReusedView(ActiveTransaction& txn,
                                                                                   const StagedRepository& repository) {
  REPOTXN_ASSIGN_OR_RETURN(const auto visible, WithVisiblePools(txn, {repository.id}));
  static_assert(wal::kNoteFields == 9, "If a view shows the staged change, it needs a copy.");
  if (repository.live == nullptr || !repository.refs.StagedNames().empty() || !repository.files.empty() || repository.ref_format ||
      HasStagedObjects(txn.changes()) || HasStagedLoss(txn.changes(), visible)) {
    return MakeView(txn, repository, ViewUse::kRead);
  }
  std::unique_ptr<WriteDirectories> made(new WriteDirectories(txn, /*is_view=*/true));
  made->ids_ = {repository.id};
  REPOTXN_RETURN_IF_ERROR(made->HoldFiles());
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, LinkGraph(txn).Chain(repository.id));
  REPOTXN_ASSIGN_OR_RETURN(auto borrowed, ObjectDirectories(txn, chain));
  REPOTXN_ASSIGN_OR_RETURN(made->exclusive_, txn.applier().snapshots()->Acquire(repository.live.get(), made->lsn_, std::move(borrowed)));
  if (made->exclusive_ == nullptr) return MakeView(txn, repository, ViewUse::kRead);
  if (!made->exclusive_->is_reused()) REPOTXN_RETURN_IF_ERROR(CheckConfigFiles(txn.fs(), made->exclusive_->directory().path()));
  return made;
}

absl::Status WriteDirectories::EndReading(absl::string_view remedy) {
  REPOTXN_DCHECK(is_view_);
  if (exclusive_ == nullptr) return CheckUnchanged(remedy);
  if (exclusive_->IsUntouched()) {
    txn_.applier().snapshots()->Release(std::move(exclusive_));
    return absl::OkStatus();
  }
  // Even a change that is allowed, such as an index, must not reach the next command.
  const SnapshotDirectory& directory = exclusive_->directory();
  REPOTXN_ASSIGN_OR_RETURN(const DirectoryState after, ReadDirectoryState(txn_.fs(), directory.path()));
  const auto difference = DiffDirectories(BaselineOf(*exclusive_), after, directory.format());
  return RefuseLostChange(FirstDifference(difference, !txn_.is_read_only()), ids_.front(), remedy);
}

absl::Status WriteDirectories::AddCopy(const StagedRepository& repository) {
  REPOTXN_DCHECK(ids_.empty() || ids_.back() < repository.id);
  ids_.push_back(repository.id);
  PrivateCopy& copy =
      copies_.try_emplace(repository.id, txn_.committed().root(), txn_.applier().snapshots(), repository.live, repository.format())
          .first->second;
  return repository.created ? copy.Create(repository.created->head_target) : copy.Create();
}

// The analysis cannot follow a list of latches.
absl::Status WriteDirectories::LinkAtOneLsn() ABSL_NO_THREAD_SAFETY_ANALYSIS {
  std::forward_list<storage::MutexLock> latches;  // It releases them in reverse order.
  for (const auto& [id, copy] : copies_) {
    if (copy.live() != nullptr) latches.emplace_front(copy.live()->latch());
  }
  const ScopedSnapshot target(txn_.committed().registry());
  REPOTXN_RETURN_IF_ERROR(txn_.Validate());
  for (auto& [id, copy] : copies_) {
    if (copy.live() != nullptr) REPOTXN_RETURN_IF_ERROR(copy.LinkAt(target.lsn()));
  }
  txn_.MoveSnapshot(target);
  return absl::OkStatus();
}

absl::Status WriteDirectories::HoldFiles() {
  lsn_ = txn_.snapshot_lsn();
  REPOTXN_ASSIGN_OR_RETURN(std::vector<RepositoryId> ids, WithVisiblePools(txn_, ids_));
  hold_ = FileHold(txn_.committed().registry(), std::move(ids), {HoldOwner::kTransaction, HoldStrength::kFiles, lsn_});
  // A view may serve a download, which outlasts the snapshot.
  hold_.BindTo(txn_.id(), is_view_ ? HoldEnd::kAbort : HoldEnd::kSnapshotEnd);
  return HoldPacksOf(txn_, ids_);
}

absl::Status WriteDirectories::ShowStaged(const RepositoryId& id, ViewUse use) {
  const StagedRepository& repository = txn_.changes().repositories.at(id);
  PrivateCopy& copy = copies_.at(id);
  RefValues staged_refs;
  for (const refs::RefName& name : repository.refs.StagedNames()) staged_refs.emplace(name.text(), *repository.refs.Staged(name));
  // A write snapshot has moved the transaction to what it linked. A view may have linked newer entries.
  const bool is_ahead = is_view_ && copy.live() != nullptr && copy.live()->changed_lsn() > lsn_;
  REPOTXN_ASSIGN_OR_RETURN(auto image, ShowRefsAndFiles(txn_, repository, {copy.path(), copy.image(), is_ahead}, staged_refs));
  copy.set_image(std::move(image));
  if (is_view_ || HasStagedObjects(txn_.changes())) REPOTXN_RETURN_IF_ERROR(ShowObjects(txn_, id, copy.path()));
  return HideLostObjects(id, use);
}

absl::Status WriteDirectories::HideLostObjects(const RepositoryId& id, ViewUse use) {
  REPOTXN_ASSIGN_OR_RETURN(auto ids, WithVisiblePools(txn_, {id}));
  const bool has_staged_loss = HasStagedLoss(txn_.changes(), ids);
  // A command that only reads pays for the links only if its own transaction has taken objects away.
  if (use != ViewUse::kCapture && !has_staged_loss) return absl::OkStatus();
  if (has_staged_loss) {
    REPOTXN_ASSIGN_OR_RETURN(ids, LinkGraph(txn_).Chain(id));
  }
  REPOTXN_RETURN_IF_ERROR(HoldPacksOf(txn_, ids));
  REPOTXN_ASSIGN_OR_RETURN(auto directories, ObjectDirectories(txn_, ids));
  return LendPacksIfNeeded(txn_.committed(), {copy(id).path(), copy(id).format(), std::move(directories), lsn_, has_staged_loss,
                                              StagedPackRemovals(txn_.changes())});
}

absl::Status WriteDirectories::NoteStepBegins() {
  if (is_settled()) return absl::OkStatus();
  for (const auto& [id, copy] : copies_) {
    REPOTXN_ASSIGN_OR_RETURN(DirectoryState state, ReadDirectoryState(txn_.fs(), copy.path()));
    before_step_[id] = std::move(state);
  }
  return absl::OkStatus();
}

absl::Status WriteDirectories::CheckUnchanged(absl::string_view remedy, Changes which) const {
  REPOTXN_DCHECK(exclusive_ == nullptr);
  if (fate_ == Fate::kDiscarded) return absl::OkStatus();
  for (const auto& [id, copy] : copies_) {
    const bool is_in_step = which == Changes::kAllInStep && before_step_.contains(id);
    REPOTXN_ASSIGN_OR_RETURN(const DirectoryState after, ReadDirectoryState(txn_.fs(), copy.path()));
    const auto difference = DiffDirectories(is_in_step ? before_step_.at(id) : copy.baseline(), after, copy.format());
    // A reader may compute with temporary objects, because it cannot store anything that names them.
    const std::string path =
        which == Changes::kRefsAndFiles ? FirstChangedRefOrFile(difference) : FirstDifference(difference, !txn_.is_read_only());
    REPOTXN_RETURN_IF_ERROR(RefuseLostChange(path, id, remedy));
  }
  return absl::OkStatus();
}

void WriteDirectories::NoteCaptured(std::vector<CopyChanges> captured) {
  REPOTXN_DCHECK(!is_settled() && captured.size() == ids_.size());
  fate_ = Fate::kCaptured;
  before_step_.clear();
  for (size_t i = 0; i < ids_.size(); ++i) copies_.at(ids_[i]).Accept(std::move(captured[i]));
}

void WriteDirectories::NoteUse() const {
  if (handle_ != nullptr && txn_.is_in_step()) ++txn_.changes().reads_of_staged;
}

objects::GitCommand WriteDirectories::Command(const RepositoryId& id, std::vector<std::string> arguments) const {
  NoteUse();
  objects::GitCommand command = copy(id).Command(std::move(arguments));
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
  const auto id = absl::c_find_if(ids_, [&](const RepositoryId& each) { return absolute_path(each) == command.repository; });
  if (id == ids_.end()) return absl::InvalidArgumentError("command runs outside of the write snapshot");
  REPOTXN_RETURN_IF_ERROR(CheckConfigFiles(txn_.fs(), copy(*id).path()));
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
