// RunGit(): one command in a directory that shows the transaction's view of a repository.
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "objects/child/id_file.h"
#include "objects/child/pack_threads.h"
#include "storage/status_macros.h"
#include "txn/calls/git_runner.h"
#include "txn/calls/object_calls.h"
#include "txn/calls/stream_wait.h"
#include "txn/disk/leftovers.h"
#include "txn/git_operations.h"
#include "txn/staging/written_packs.h"

namespace repotxn::txn {
namespace {

constexpr size_t kCommandInputPieceBytes = 64 << 10;

// Runs one command. Its input, index and work tree lie in a directory beside the view, where no
// capture looks.
class CommandRun {
 public:
  CommandRun(ActiveTransaction& txn, const RepositoryId& id, const GitOptions& options)
      : txn_(txn),
        fs_(txn.fs()),
        id_(id),
        options_(options),
        aside_(txn.applier().snapshots()->NewPath()) {}
  ~CommandRun() {
    if (!absolute_aside_.empty()) RemoveTemporary(fs_, aside_, txn_.committed().root().leftovers());
  }
  CommandRun(const CommandRun&) = delete;
  CommandRun& operator=(const CommandRun&) = delete;

  absl::StatusOr<GitRun> Run(std::vector<std::string> arguments) {
    REPOTXN_ASSIGN_OR_RETURN(objects::InputSource input, SaveInput());
    REPOTXN_RETURN_IF_ERROR(MakeView());
    const FileHold listed = view_->HoldListedPacks(arguments);
    objects::GitCommand command = Command(std::move(arguments));
    if (options_.checkout.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(const std::string directory, IndexDirectory());
      command.environment.emplace_back("GIT_INDEX_FILE", directory + "/index");
    } else {
      REPOTXN_RETURN_IF_ERROR(CheckOut());
      EnterWorkTree(&command);
    }
    for (const auto& variable : options_.environment) command.environment.push_back(variable);

    GitRun run;
    run.changes.id = id_;
    const ByteSink collect = StringSink(&run.output, options_.output_bytes_max);
    REPOTXN_ASSIGN_OR_RETURN(
        const objects::GitResult result,
        AwaitGit(txn_, id_, options_.stages_changes, command, std::move(input), options_.timeout,
                 options_.output ? options_.output : collect));
    if (!options_.allows_failure) REPOTXN_RETURN_IF_ERROR(CheckGitSucceeded(command, result));
    run.exit_code = result.exit_code;
    run.errors = result.errors;
    if (options_.stages_changes && result.exit_code == 0) {
      REPOTXN_RETURN_IF_ERROR(CheckLeavesNoCommitBehind());
      REPOTXN_ASSIGN_OR_RETURN(run.changes, Capture());
    } else if (options_.stages_changes) {
      REPOTXN_RETURN_IF_ERROR(RemoveWorkTreeState());
      REPOTXN_RETURN_IF_ERROR(view_->CheckUnchanged(
          absl::StrCat("the command has failed halfway, with exit code ", result.exit_code),
          WriteDirectories::Changes::kRefsAndFiles));
    } else if (use() == ViewUse::kRead) {
      REPOTXN_RETURN_IF_ERROR(RemoveWorkTreeState());
      REPOTXN_RETURN_IF_ERROR(view_->EndReading("set stages_changes or discards_changes"));
    }
    return run;
  }

 private:
  ViewUse use() const {
    if (options_.stages_changes) return ViewUse::kCapture;
    return options_.discards_changes ? ViewUse::kScratch : ViewUse::kRead;
  }

  absl::Status EnsureAside() {
    if (!absolute_aside_.empty()) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(absolute_aside_, fs_.AbsolutePath(aside_));
    return fs_.MakeDirectory(aside_);
  }

  absl::StatusOr<std::string> IndexDirectory() {
    if (view_->exclusive() != nullptr) return fs_.AbsolutePath(view_->exclusive()->aside());
    REPOTXN_RETURN_IF_ERROR(EnsureAside());
    return absolute_aside_;
  }

  // The child is fed by another thread, where the embedder's source must not run.
  absl::StatusOr<objects::InputSource> SaveInput() {
    if (!options_.input) return objects::InputSource();
    REPOTXN_RETURN_IF_ERROR(EnsureAside());
    const storage::StorePath path = aside_ / "input";
    REPOTXN_ASSIGN_OR_RETURN(const auto file,
                             fs_.OpenForWrite(path, storage::OpenMode::kCreateNew));
    std::string piece(kCommandInputPieceBytes, '\0');
    while (true) {
      REPOTXN_RETURN_IF_ERROR(txn_.limit().Check());
      REPOTXN_ASSIGN_OR_RETURN(const size_t size,
                               AwaitSource(txn_, options_.input, absl::MakeSpan(piece)));
      if (size == 0) break;
      REPOTXN_RETURN_IF_ERROR(file->Append(absl::string_view(piece.data(), size)));
    }
    REPOTXN_RETURN_IF_ERROR(file->Close());
    return objects::FileSource(fs_, path);
  }

  absl::Status MakeView() {
    REPOTXN_RETURN_IF_ERROR(txn_.Open(id_));
    REPOTXN_ASSIGN_OR_RETURN(settings_, SettingsForObjects(txn_, id_));
    settings_.insert(settings_.end(), options_.settings.begin(), options_.settings.end());
    REPOTXN_RETURN_IF_ERROR(PackForGit(txn_, id_).status());
    const StagedRepository& repository = txn_.changes().repositories.at(id_);
    if (options_.tracking == ReadTracking::kWholeRepository && repository.live != nullptr)
      REPOTXN_RETURN_IF_ERROR(txn_.handle().ReadWholeRepository(id_));
    // A work tree keeps its state in the view.
    const bool only_reads = use() == ViewUse::kRead && options_.checkout.empty();
    REPOTXN_ASSIGN_OR_RETURN(view_, only_reads
                                        ? WriteDirectories::MakeReusedView(txn_, repository)
                                        : WriteDirectories::MakeView(txn_, repository, use()));
    return absl::OkStatus();
  }

  objects::GitCommand Command(std::vector<std::string> arguments) const {
    objects::GitCommand command;
    command.repository = view_->absolute_path(id_);
    command.arguments = std::move(arguments);
    command.settings = settings_;
    command.lock_fd = txn_.committed().root().lock_descriptor();
    return command;
  }

  absl::Status Prepare(const objects::GitCommand& command, const ByteSink& sink = nullptr) const {
    const ByteSink drop = [](absl::string_view) { return absl::OkStatus(); };
    REPOTXN_ASSIGN_OR_RETURN(
        const objects::GitResult result,
        StreamGit(txn_, command, nullptr, options_.timeout, sink ? sink : drop));
    return CheckGitSucceeded(command, result);
  }

  // Git keeps all state of a linked work tree, such as HEAD, the index and ORIG_HEAD, in a
  // directory that it names after the tree. This name is unique in the store.
  std::string WorkTreeState() const { return absl::StrCat("worktrees/", aside_.Name()); }
  std::string WorkTree() const { return absl::StrCat(absolute_aside_, "/", aside_.Name()); }

  absl::Status CheckOut() {
    REPOTXN_RETURN_IF_ERROR(EnsureAside());
    REPOTXN_ASSIGN_OR_RETURN(RepositoryObjects* const git, txn_.handle().Objects(id_));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId named, git->Resolve(options_.checkout));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId commit, git->Resolve(named.ToHex() + "^{commit}"));
    // With a detached HEAD, a command such as `git commit` would succeed and move nothing.
    const auto branch = refs::RefName::Parse("refs/heads/" + options_.checkout);
    if (options_.stages_changes && branch.ok()) {
      REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue value, txn_.handle().ReadRef(id_, *branch));
      if (!value.is_absent()) {
        return absl::InvalidArgumentError(absl::StrCat("ambiguous checkout: expected ",
                                                       branch->text(),
                                                       " to move that branch, or a commit id"));
      }
    }
    REPOTXN_RETURN_IF_ERROR(
        Prepare(Command({"worktree", "add", "--quiet", "--detach", WorkTree(), commit.ToHex()})));
    const absl::StatusOr<refs::RefName> name = refs::RefName::Parse(options_.checkout);
    if (!name.ok() || !name->IsBranch()) {
      if (options_.checkout != commit.ToHex()) detached_at_ = commit;
      return absl::OkStatus();
    }
    objects::GitCommand attach = Command({"symbolic-ref", "HEAD", name->text()});
    EnterWorkTree(&attach);
    return Prepare(attach);
  }

  // Whoever checks out a name expects a new commit to move it. Only an id plainly cannot move.
  absl::Status CheckLeavesNoCommitBehind() const {
    if (!detached_at_) return absl::OkStatus();
    objects::GitCommand list = Command({"rev-list", "--max-count=1", "--ignore-missing", "HEAD",
                                        "--not", detached_at_->ToHex(), "--glob=refs/*", "--"});
    EnterWorkTree(&list);
    return Prepare(list, [](absl::string_view found) {
      if (found.empty()) return absl::OkStatus();
      return absl::FailedPreconditionError(
          "Git has made a commit that no ref names: expected a checkout of refs/heads/NAME to move "
          "that branch, or of a commit id");
    });
  }

  void EnterWorkTree(objects::GitCommand* command) const {
    command->environment = {{"GIT_DIR", absl::StrCat(command->repository, "/", WorkTreeState())},
                            {"GIT_WORK_TREE", WorkTree()}};
    // A file `config` in the work tree is not the repository's.
    command->settings.insert(
        command->settings.begin(),
        objects::PackThreadsSetting(objects::OwnPackThreadsIn(command->repository)));
    // It is also the working directory.
    command->repository = WorkTree();
  }

  absl::Status RemoveWorkTreeState() const {
    if (options_.checkout.empty()) return absl::OkStatus();
    const PrivateCopy& copy = view_->copy(id_);
    const std::string made = copy.baseline().contains("worktrees") ? WorkTreeState() : "worktrees";
    return storage::RemoveTree(fs_, copy.path() / made);
  }

  absl::StatusOr<CapturedChanges> Capture() {
    if (txn_.has_ended() || txn_.snapshot_lsn() != view_->lsn())
      return absl::FailedPreconditionError("a callback has ended or extended the transaction");
    REPOTXN_RETURN_IF_ERROR(RemoveWorkTreeState());
    REPOTXN_ASSIGN_OR_RETURN(auto captured, CaptureDirectories(txn_, view_.get()));
    return std::move(captured.front());
  }

  ActiveTransaction& txn_;
  storage::FileSystem& fs_;
  const RepositoryId id_;
  const GitOptions& options_;
  const storage::StorePath aside_;
  std::string absolute_aside_;  // Empty until the directory is needed.
  std::vector<std::string> settings_;
  std::unique_ptr<WriteDirectories> view_;
  // Set if the checkout is a name that does not move with HEAD.
  std::optional<ObjectId> detached_at_;
};

}  // namespace

absl::StatusOr<GitRun> RunGit(Transaction& transaction, const RepositoryId& id,
                              std::vector<std::string> arguments, const GitOptions& options) {
  ActiveTransaction& txn = ActiveTransaction::Of(transaction);
  REPOTXN_RETURN_IF_ERROR(txn.Open(id));
  const auto run = [&]() -> absl::StatusOr<GitRun> {
    if (options.stages_changes && options.discards_changes)
      return absl::InvalidArgumentError("expected stages_changes or discards_changes, not both");
    if (!options.discards_changes) REPOTXN_RETURN_IF_ERROR(CheckIsNotMaintenance(arguments));
    return CommandRun(txn, id, options).Run(std::move(arguments));
  };
  return options.stages_changes ? txn.Write(run, &id) : txn.Read(run, &id);
}

}  // namespace repotxn::txn
