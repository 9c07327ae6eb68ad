#include "protocol/hooks/push_hooks.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "objects/git_child.h"
#include "protocol/hooks/proc_receive.h"
#include "storage/base/check.h"
#include "storage/base/client_message.h"
#include "storage/log.h"
#include "storage/os/host_programs.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"

namespace repotxn::protocol {
namespace {

void AppendUpdateLine(const ObjectId& old_value, const ObjectId& new_value, absl::string_view name,
                      std::string* lines) {
  absl::StrAppend(lines, old_value.ToHex(), " ", new_value.ToHex(), " ", name, "\n");
}

std::string TransactionValue(const refs::RefValue& value, ObjectFormat format) {
  if (value.is_symbolic()) return absl::StrCat("ref:", value.target().text());
  return (value.is_object() ? value.oid() : ObjectId::Zero(format)).ToHex();
}

bool IsDelegated(const RefReport& ref) { return ref.ok() && ref.is_delegated; }

void RefuseDelegated(absl::string_view why, PushReport* report) {
  for (RefReport& ref : report->refs) {
    if (IsDelegated(ref)) ref.refusal = std::string(why);
  }
}

}  // namespace

absl::Status PushHooks::Open(const PushedObjects& objects, std::shared_ptr<HookTurns::Turn> turn,
                             PushReport* report) {
  turn_ = std::move(turn);
  path_ = context_.client->path.text();
  REPOTXN_RETURN_IF_ERROR(MakeWorkspace(objects));
  for (size_t i = 0; i < report->refs.size(); ++i) {
    const PushCommand& command = context_.request->commands[i];
    if (!report->refs[i].ok() || command.is_delete()) continue;
    REPOTXN_ASSIGN_OR_RETURN(const bool exists,
                             workspace_->directory().HasObject(command.new_value));
    if (!exists) report->refs[i].refusal = std::string(reason::kMissingObjects);
  }
  return absl::OkStatus();
}

absl::Status PushHooks::MakeWorkspace(const PushedObjects& objects) {
  REPOTXN_ASSIGN_OR_RETURN(
      auto directory,
      txn::HookDirectory::Make(objects.staging, objects.shallow_roots, objects.first_refs));
  // The staging was found by path, and hooks must not see this push in another repository.
  if (objects.repository && directory->repository() != objects.repository) {
    return absl::FailedPreconditionError("the repository was deleted or moved during the push");
  }
  // The workspace may outlive the session, so it must not keep the host's context.
  const Request& client = *context_.client;
  workspace_ = std::make_unique<HookWorkspace>(context_.store, std::move(directory),
                                               Request{.service = client.service,
                                                       .path = client.path,
                                                       .actor = client.actor,
                                                       .origin = client.origin});
  return absl::OkStatus();
}

void PushHooks::RunPreReceive(PushReport* report) {
  // As in Git it also sees commands that are refused anyway, unless a name could forge a line.
  std::string input;
  for (size_t i = 0; i < report->refs.size(); ++i) {
    // The commits of such a ref were left out, and a hook that failed on them would refuse all.
    if (report->refs[i].is_left_out) continue;
    const PushCommand& command = context_.request->commands[i];
    const bool is_one_word = std::none_of(command.name.begin(), command.name.end(),
                                          [](unsigned char c) { return c <= ' '; });
    if (is_one_word) AppendUpdateLine(command.old_value, command.new_value, command.name, &input);
  }
  if (!input.empty() && !Ask(Hook::kPreReceive, hooks_.of(Hook::kPreReceive), {}, input)) {
    report->RefuseAll(reason::kPreReceiveDeclined);
  }
}

void PushHooks::RunProcReceive(PushReport* report) {
  std::vector<size_t> open;  // Commands that no program has taken or refused yet.
  for (size_t i = 0; i < report->refs.size(); ++i) {
    if (IsDelegated(report->refs[i])) open.push_back(i);
  }
  if (!open.empty() && !hooks_.has(Hook::kProcReceive)) {
    context_.print("error: cannot find hook 'proc-receive'\n");
    return RefuseDelegated(reason::kProcReceiveFailed, report);
  }
  Delegate(ServerPrograms(Hook::kProcReceive), &open, report);
  if (OwnPrograms(Hook::kProcReceive).empty()) return;
  // Otherwise a repository could evade the server's update hook by taking over its refs.
  for (const size_t i : open) AskUpdate(ServerPrograms(Hook::kUpdate), i, report);
  seen_by_server_.insert(open.begin(), open.end());
  std::erase_if(open, [report](size_t i) { return !report->refs[i].ok(); });
  Delegate(OwnPrograms(Hook::kProcReceive), &open, report);
}

void PushHooks::Delegate(absl::Span<const std::string> programs, std::vector<size_t>* open,
                         PushReport* report) {
  for (const std::string& program : programs) {
    if (open->empty()) return;
    ProcReceiveExchange exchange(*context_.request, *open);
    const std::optional<bool> is_ok =
        CallOne(Hook::kProcReceive, {.program = program, .exchange = &exchange});
    if (is_ok.has_value()) {
      for (const std::string& error : exchange.Conclude(*is_ok, report)) {
        context_.print(absl::StrCat("error: ", error, "\n"));
      }
    } else {
      // Killed or never started, so whatever it has answered may not have been done.
      for (const size_t i : *open) {
        report->refs[i].refusal = std::string(reason::kProcReceiveFailed);
      }
    }
    std::erase_if(*open, [report](size_t i) {
      return !report->refs[i].ok() || report->refs[i].is_delegated;
    });
  }
}

void PushHooks::RunUpdate(PushReport* report) {
  for (size_t i = 0; i < report->refs.size(); ++i) {
    if (report->refs[i].is_applied()) {
      AskUpdate(seen_by_server_.contains(i) ? OwnPrograms(Hook::kUpdate)
                                            : absl::MakeConstSpan(hooks_.of(Hook::kUpdate)),
                i, report);
    }
    if (!report->refs[i].ok() && context_.request->capabilities.atomic) return;
  }
}

void PushHooks::AskUpdate(absl::Span<const std::string> programs, size_t index,
                          PushReport* report) {
  const PushCommand& command = context_.request->commands[index];
  if (Ask(Hook::kUpdate, programs,
          {command.name, command.old_value.ToHex(), command.new_value.ToHex()}, "")) {
    return;
  }
  report->refs[index].refusal = std::string(reason::kUpdateHookDeclined);
  context_.print(absl::StrCat("error: hook declined to update ", command.name, "\n"));
}

absl::StatusOr<txn::HookWrites> PushHooks::Collect(PushReport* report) {
  absl::StatusOr<txn::HookWrites> writes = workspace_->directory().Collect(context_.transaction_id);
  if (!writes.ok()) {
    return storage::Rewrapped(writes.status().code(),
                              "cannot keep what the hooks wrote: ", writes.status());
  }
  has_written_ = !writes->empty();
  const ObjectFormat format = context_.request->capabilities.object_format;
  for (const txn::CapturedRef& ref : writes->refs) {
    absl::StrAppend(&written_refs_, TransactionValue(ref.before, format), " ",
                    TransactionValue(ref.after, format), " ", ref.name.text(), "\n");
  }
  if (!CanKeep(*writes)) report->RefuseAll(reason::kHookWriteNotKept);
  return writes;
}

bool PushHooks::CanKeep(const txn::HookWrites& writes) const {
  for (const std::string& line : WarningsOf(writes))
    context_.print(absl::StrCat("error: ", line, "\n"));
  return writes.dropped.empty();
}

bool PushHooks::CollectPreparedWrites() {
  absl::StatusOr<txn::HookWrites> writes = workspace_->directory().Collect(context_.transaction_id);
  if (!writes.ok()) {
    context_.print(absl::StrCat("error: cannot keep what the hooks wrote: ",
                                CleanLine(storage::ClientMessage(writes.status())), "\n"));
    return false;
  }
  if (!CanKeep(*writes)) return false;
  if (writes->empty()) return true;
  has_written_ = true;
  prepared_writes_.push_back(*std::move(writes));
  return true;
}

bool PushHooks::Prepare(const PushReport& report) {
  if (!hooks_.has(Hook::kReferenceTransaction)) return true;
  std::string updates;
  for (size_t i = 0; i < report.refs.size(); ++i) {
    const PushCommand& command = context_.request->commands[i];
    const RefReport& ref = report.refs[i];
    if (!ref.is_applied()) continue;
    AppendUpdateLine(command.old_value, command.new_value,
                     ref.target.empty() ? command.name : ref.target, &updates);
  }
  if (updates == prepared_) return true;
  Conclude("aborted");
  prepared_ = updates;
  const auto accepts = [this](absl::Span<const std::string> programs, const std::string& lines) {
    return lines.empty() || Ask(Hook::kReferenceTransaction, programs, {"prepared"}, lines);
  };
  if (accepts(ServerPrograms(Hook::kReferenceTransaction), written_refs_ + updates) &&
      accepts(OwnPrograms(Hook::kReferenceTransaction), updates) && CollectPreparedWrites()) {
    return true;
  }
  Conclude("aborted");
  return false;
}

void PushHooks::Conclude(const std::string& state) {
  if (!prepared_) return;
  const auto tell = [&](absl::Span<const std::string> programs, const std::string& lines) {
    if (!lines.empty()) Tell(Hook::kReferenceTransaction, programs, {state}, lines);
  };
  tell(ServerPrograms(Hook::kReferenceTransaction), written_refs_ + *prepared_);
  tell(OwnPrograms(Hook::kReferenceTransaction), *prepared_);
  prepared_.reset();
}

void PushHooks::Finish(const txn::CommitResult* commit, const RepositoryId& repository,
                       const PushReport& report) {
  is_finishing_ = true;
  if (commit == nullptr || !commit->committed()) {
    // After an unknown outcome neither "aborted" nor "committed" would be true.
    if (commit == nullptr || commit->outcome == txn::CommitOutcome::kNotCommitted) {
      Conclude("aborted");
      if (has_written_.value_or(false)) {
        Warn("the push was refused, so what its hooks wrote was not kept");
      }
    }
    return CloseWorkspace();
  }
  lsn_ = commit->lsn;
  if (workspace_ != nullptr) workspace_->KeepWritesIn(repository);
  CloseWorkspace();
  if (!hooks_.has_any_after()) return;
  if (const absl::Status status = OpenAfterCommit(repository); !status.ok()) {
    const std::string warning =
        absl::StrCat("the push is committed, but the hooks that follow it could not be run: ",
                     storage::ClientMessage(status));
    storage::LogWarning(
        absl::StrCat("transaction ", context_.transaction_id.ToHex(), ": ", warning));
    Warn(warning);
  } else {
    RunAfterCommit(report);
  }
  CloseWorkspace();
}

void PushHooks::CloseWorkspace() {
  if (workspace_ != nullptr) {
    // Asked first: a job that ends in between has its writes committed either way.
    const bool has_jobs = workspace_->HasJobs(storage::ListRunningProcesses());
    if (workspace_->keeps_writes()) {
      const HookWorkspace::Outcome outcome =
          workspace_->CommitWrites(context_.options->retries_max);
      for (const std::string& warning : outcome.warnings) Warn(warning);
      has_written_ = has_written_.value_or(false) || outcome.has_written;
    }
    if (has_jobs) context_.jobs->Keep(std::move(workspace_));
  }
  if (turn_ && has_written_) turn_->NoteRun(*has_written_);
  has_written_.reset();
  turn_.reset();
  workspace_ = nullptr;
}

absl::Status PushHooks::OpenAfterCommit(const RepositoryId& repository) {
  turn_ = std::make_shared<HookTurns::Turn>(
      context_.turns, repository, HookTurns::Phase::kAfterCommit, context_.client->deadline);
  REPOTXN_ASSIGN_OR_RETURN(const auto reader, context_.store->Begin(txn::LocalReading()));
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryInfo info, reader->Describe(repository));
  path_ = info.path;
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryPath path, txn::RepositoryPath::Parse(path_));
  REPOTXN_ASSIGN_OR_RETURN(
      const auto staging, context_.store->StageObjects(context_.transaction_id, path, info.format));
  REPOTXN_RETURN_IF_ERROR(MakeWorkspace({repository, {}, staging, {}}));
  workspace_->KeepWritesIn(repository);
  // No hook starts here until those of other pushes see the same refs, and none has seen newer
  // ones.
  workspace_->Join(context_.jobs->copies());
  return context_.jobs->copies()->Refresh(repository);
}

void PushHooks::RunAfterCommit(const PushReport& report) {
  Conclude("committed");
  std::string input;
  std::vector<std::string> names;
  for (size_t i = 0; i < report.refs.size(); ++i) {
    const PushCommand& command = context_.request->commands[i];
    const RefReport& ref = report.refs[i];
    const bool did_not_exist = command.is_create() && command.is_delete() && !ref.is_delegated;
    if (!ref.ok() || did_not_exist) continue;
    names.push_back(command.name);
    if (ref.rewrites.empty()) {
      AppendUpdateLine(command.old_value, command.new_value, command.name, &input);
    }
    for (const RefRewrite& rewrite : ref.rewrites) {
      AppendUpdateLine(rewrite.old_value.value_or(command.old_value),
                       rewrite.new_value.value_or(command.new_value),
                       rewrite.name.empty() ? command.name : rewrite.name, &input);
    }
  }
  if (names.empty()) return;
  Tell(Hook::kPostReceive, hooks_.of(Hook::kPostReceive), {}, input);
  Tell(Hook::kPostUpdate, hooks_.of(Hook::kPostUpdate), names, "");
}

HookPlace PushHooks::PlaceOf(Hook hook) const {
  HookPlace place;
  place.is_quarantine = hook == Hook::kPreReceive;
  place.push_options = context_.request->options;
  // Git gives the update hook no options; existing hooks of this server may rely on them.
  place.has_push_options = hook == Hook::kPreReceive || hook == Hook::kPostReceive ||
                           (hook == Hook::kUpdate && !place.push_options.empty());
  place.transaction_id = context_.transaction_id.ToHex();
  if (!is_finishing_) place.cancellation = context_.cancellation;
  place.search_path = objects::HookSearchPath();
  const auto set = [&place](absl::string_view name, absl::string_view value) {
    REPOTXN_DCHECK(IsServerHookVariable(name));
    if (!value.empty()) place.variables.push_back(absl::StrCat(name, "=", value));
  };
  set("REMOTE_USER", context_.client->actor);
  set("REMOTE_ADDR", context_.client->origin);
  set("REPOTXN_REPOSITORY", path_);
  if (const auto id = workspace_->directory().repository()) {
    set("REPOTXN_REPOSITORY_ID", id->ToHex());
  }
  if (lsn_ != wal::Lsn::Zero()) set("REPOTXN_LSN", absl::StrCat(lsn_.value()));
  // Like our own Git, that of a hook must not read an index that cannot be trusted.
  constexpr absl::string_view kSettingsName = "GIT_CONFIG_PARAMETERS";
  std::vector<std::string> settings = workspace_->directory().GitSettings();
  for (std::string& setting : settings) setting = absl::StrCat("'", setting, "'");
  for (const auto& [name, value] : context_.client->hook_variables) {
    if (name == kSettingsName) {
      settings.push_back(value);
    } else {
      place.variables.push_back(absl::StrCat(name, "=", value));
    }
  }
  if (!settings.empty())
    place.variables.push_back(absl::StrCat(kSettingsName, "=", absl::StrJoin(settings, " ")));
  return place;
}

std::optional<bool> PushHooks::CallOne(Hook hook, const HookCall& call) {
  if (!is_finishing_ && context_.cancellation.stop_requested()) return std::nullopt;
  const absl::StatusOr<bool> is_ok =
      workspace_->Call(PlaceOf(hook), call, context_.options->hook_timeout, context_.print);
  if (is_ok.ok()) return *is_ok;
  const std::string why = CleanLine(storage::ClientMessage(is_ok.status()));
  context_.print(absl::StrCat("hook ", HookName(hook), ": ", why, "\n"));
  storage::LogWarning(absl::StrCat("hook ", HookName(hook), " failed in transaction ",
                                   context_.transaction_id.ToHex(), ": ", why));
  return std::nullopt;
}

bool PushHooks::Ask(Hook hook, absl::Span<const std::string> programs,
                    const std::vector<std::string>& arguments, absl::string_view input) {
  return std::all_of(programs.begin(), programs.end(), [&](const std::string& program) {
    return CallOne(hook, {program, arguments, input}).value_or(false);
  });
}

void PushHooks::Tell(Hook hook, absl::Span<const std::string> programs,
                     const std::vector<std::string>& arguments, absl::string_view input) {
  for (const std::string& program : programs) CallOne(hook, {program, arguments, input});
}

void PushHooks::Warn(absl::string_view text) const {
  context_.print(absl::StrCat("warning: ", CleanLine(text), "\n"));
}

}  // namespace repotxn::protocol
