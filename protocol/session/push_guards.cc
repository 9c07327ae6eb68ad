#include "protocol/session/push_guards.h"

#include <algorithm>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "objects/error_detail.h"
#include "protocol/pending_push.h"
#include "protocol/push/push_judge.h"
#include "protocol/push/server_info.h"
#include "protocol/wire/host_calls.h"
#include "protocol/wire/served_format.h"
#include "storage/base/check.h"
#include "storage/base/client_message.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/read_only.h"

namespace repotxn::protocol {

constexpr absl::Duration kAncestryTimeout = absl::Minutes(2);

absl::StatusOr<PushTerms> AdmitPush(const PushContext& context, txn::Transaction& txn,
                                    const RepositoryId& id) {
  // The push itself may need no Git, but the hooks that follow its commit do.
  REPOTXN_RETURN_IF_ERROR(CheckRefFormatIsServed(txn, id));
  PushTerms terms;
  REPOTXN_ASSIGN_OR_RETURN(terms.policy, ReadPushPolicy(txn, id, context.client->settings));
  if (context.is_stateless) REPOTXN_RETURN_IF_ERROR(CheckHttpPushes(terms.policy));
  REPOTXN_ASSIGN_OR_RETURN(txn::RepositoryInfo info, txn.Describe(id));
  terms.path = std::move(info.path);
  terms.format = info.format;
  REPOTXN_ASSIGN_OR_RETURN(const bool is_read_only, txn::IsReadOnly(txn, id));
  if (is_read_only) {
    terms.writable =
        absl::FailedPreconditionError(absl::StrCat("repository ", terms.path, " is read-only"));
    return terms;
  }
  terms.object_rules.pack_bytes_max = context.options->pack_bytes_max;
  REPOTXN_RETURN_IF_ERROR(terms.policy.ApplyTo(txn, id, &terms.object_rules));
  // An invalid quota is reported before the commit, and only if the push adds objects.
  const absl::StatusOr<std::optional<int64_t>> quota = txn::ReadQuota(txn, id);
  if (!absl::IsFailedPrecondition(quota.status())) REPOTXN_RETURN_IF_ERROR(quota.status());
  terms.quota = quota.value_or(std::nullopt);
  return terms;
}

CancellationLink AbortOnCancellation(const PushContext& context, const TransactionId& id) {
  return CancellationLink(context.client->cancellation, [store = context.store, id] {
    const absl::Status late = store->activity()->Cancel(id);
    if (!late.ok()) storage::LogInfo(absl::StrCat("a cancelled push goes on: ", late.message()));
  });
}

absl::Status RepositoryReplaced() {
  return absl::FailedPreconditionError("the repository was deleted or moved during the push");
}

std::vector<PushedRef> PushedRefs(const PushRequest& request, const PushReport& report) {
  REPOTXN_DCHECK(report.refs.size() == request.commands.size());
  std::vector<PushedRef> pushed;
  pushed.reserve(report.refs.size());
  for (size_t i = 0; i < report.refs.size(); ++i) {
    const PushCommand& command = request.commands[i];
    pushed.push_back({command.name, command.old_value, command.new_value, report.refs[i].refusal});
  }
  return pushed;
}

// What a callback sees of one attempt.
class PushGuards::Pending final : public PendingPush {
 public:
  Pending(PushGuards& guards, txn::Transaction& txn, PushReport& report)
      : guards_(guards), txn_(txn), report_(report) {
    for (PushedRef& ref : PushedRefs(guards.request_, report)) {
      indexes_.emplace(ref.name, indexes_.size());
      if (ref.ok()) refs_.push_back(std::move(ref));
    }
  }

  const Request& request() const override { return *guards_.context_.client; }
  const std::vector<PushedRef>& refs() const override { return refs_; }
  const std::vector<std::string>& push_options() const override { return guards_.request_.options; }
  txn::Transaction& transaction() override { return txn_; }
  const RepositoryId& repository() const override { return guards_.repository_; }
  void Print(absl::string_view text) override { guards_.print_(CleanText(text)); }

  absl::StatusOr<bool> IsFastForward(const PushedRef& ref) override {
    REPOTXN_ASSIGN_OR_RETURN(const size_t index, IndexOf(ref));
    const PushCommand& command = guards_.request_.commands[index];
    if (command.is_delete()) return false;
    if (command.is_create()) return true;
    return guards_.IsFastForward(index, &history_);
  }

  int64_t pack_bytes() const override { return guards_.objects_.pack_bytes; }

  absl::StatusOr<std::vector<ObjectId>> NewCommits(absl::Span<const PushedRef> updates) override {
    std::vector<ObjectId> tips;
    for (const PushedRef& ref : updates) {
      REPOTXN_ASSIGN_OR_RETURN(const size_t index, IndexOf(ref));
      const PushCommand& command = guards_.request_.commands[index];
      if (!command.is_delete()) tips.push_back(command.new_value);
    }
    if (tips.empty()) return tips;
    REPOTXN_RETURN_IF_ERROR(guards_.BeginSearch(&history_));
    return history_->NewCommits(tips);
  }

  void Refuse(const PushedRef& ref, absl::string_view why) override {
    const absl::StatusOr<size_t> index = IndexOf(ref);
    // A policy that names the wrong ref must not let the intended one through.
    if (!index.ok()) return report_.RefuseAll(storage::ClientMessage(index.status()));
    RefReport& refused = report_.refs[*index];
    refused.refusal = CleanLine(absl::StripTrailingAsciiWhitespace(why));
    // What proc-receive wrote for one command cannot be told from the rest.
    if (refused.is_delegated) report_.RefuseAll(reason::kAtomicFailed);
  }

 private:
  absl::StatusOr<size_t> IndexOf(const PushedRef& ref) const {
    const auto found = indexes_.find(ref.name);
    if (found != indexes_.end()) return found->second;
    return absl::InvalidArgumentError("unknown ref in a push callback: expected one of refs()");
  }

  PushGuards& guards_;
  txn::Transaction& txn_;
  PushReport& report_;
  std::vector<PushedRef> refs_;
  absl::flat_hash_map<std::string, size_t> indexes_;  // Of the commands, by name.
  std::unique_ptr<PushedHistory> history_;            // Null until the callback needs it.
};

PushGuards::PushGuards(const PushContext& context, const PushRequest& request,
                       const PushedObjects& objects, txn::TrackedTransaction& tracked,
                       std::function<void(absl::string_view)> print)
    : context_(context),
      request_(request),
      objects_(objects),
      tracked_(tracked),
      print_(std::move(print)),
      push_hooks_({context.store, context.options, context.hook_turns, context.hook_jobs,
                   context.client, &request, &hooks_, &server_hooks_, print_, tracked.id(),
                   tracked.cancellation()}),
      fast_forwards_(request.commands.size()) {}

absl::Status PushGuards::FindHooks(txn::Transaction& txn, const std::optional<RepositoryId>& id,
                                   const PushPolicy& policy) {
  REPOTXN_ASSIGN_OR_RETURN(server_hooks_, ReadServerHooks(context_.options->hooks_directory));
  if (context_.options->check_hooks)
    REPOTXN_RETURN_IF_ERROR(CallHost("the check of the hooks", context_.options->check_hooks));
  REPOTXN_ASSIGN_OR_RETURN(hooks_,
                           id ? ReadHookSet(txn, *id, policy, server_hooks_) : server_hooks_);
  return id ? HintAtMissingHooksPath(txn, *id, policy, &hooks_) : absl::OkStatus();
}

absl::StatusOr<bool> PushGuards::HasSameHooks(txn::Transaction& txn, const RepositoryId& id,
                                              const PushPolicy& policy) const {
  REPOTXN_ASSIGN_OR_RETURN(const HookSet hooks, ReadHookSet(txn, id, policy, server_hooks_));
  return hooks == hooks_;
}

void PushGuards::PrintHints() const {
  for (const std::string& hint : hooks_.hints)
    print_(absl::StrCat("hint: ", CleanLine(hint), "\n"));
}

void PushGuards::PrintPackErrors(const absl::Status& status) const {
  std::string errors;
  if (absl::CUnescape(objects::ErrorDetail(status, "stderr"), &errors) && !errors.empty()) {
    print_(absl::StrCat(CleanText(absl::StripTrailingAsciiWhitespace(errors)), "\n"));
  }
}

std::shared_ptr<HookTurns::Turn> PushGuards::AwaitTurn() const {
  tracked_.SetStage("running hooks");
  if (!objects_.repository) return nullptr;
  return std::make_shared<HookTurns::Turn>(context_.hook_turns, *objects_.repository,
                                           HookTurns::Phase::kBeforeCommit,
                                           context_.client->deadline, tracked_.cancellation());
}

absl::Status PushGuards::AskHooks(std::shared_ptr<HookTurns::Turn> turn, PushReport* report,
                                  absl::FunctionRef<absl::Status()> judge) {
  REPOTXN_RETURN_IF_ERROR(tracked_.Check());
  REPOTXN_RETURN_IF_ERROR(push_hooks_.Open(objects_, std::move(turn), report));
  push_hooks_.RunPreReceive(report);
  push_hooks_.RunProcReceive(report);
  REPOTXN_RETURN_IF_ERROR(judge());
  push_hooks_.RunUpdate(report);
  REPOTXN_ASSIGN_OR_RETURN(hook_writes_, push_hooks_.Collect(report));
  return absl::OkStatus();
}

absl::Status PushGuards::Stage(txn::Transaction& txn, const RepositoryId& id, PushReport* report,
                               absl::FunctionRef<absl::Status()> stage_refs) {
  const auto goes_on = [&] { return report->Narrow(request_.capabilities.atomic); };
  repository_ = id;
  REPOTXN_RETURN_IF_ERROR(txn::StageHookWrites(txn, id, hook_writes_));
  REPOTXN_RETURN_IF_ERROR(RunCallback(context_.options->policy, txn, report));
  if (goes_on()) REPOTXN_RETURN_IF_ERROR(stage_refs());
  if (context_.options->before_commit && goes_on()) {
    const auto staged = std::ranges::count_if(report->refs, &RefReport::ok);
    REPOTXN_RETURN_IF_ERROR(RunCallback(context_.options->before_commit, txn, report));
    // A staged update cannot be taken back alone.
    if (std::ranges::count_if(report->refs, &RefReport::ok) != staged)
      report->RefuseAll(reason::kAtomicFailed);
  }
  if (goes_on()) REPOTXN_RETURN_IF_ERROR(ReserveStaged(txn, report));
  if (goes_on() && !push_hooks_.Prepare(*report)) report->RefuseAll(reason::kAbortedByHook);
  for (const txn::HookWrites& writes : push_hooks_.prepared_writes()) {
    if (goes_on()) REPOTXN_RETURN_IF_ERROR(txn::StageHookWrites(txn, id, writes));
  }
  // Before the commit, so that whoever sees the new values also finds who made them.
  NoteChanges(*report, wal::Lsn::Zero());
  return absl::OkStatus();
}

void PushGuards::Finish(const txn::CommitResult* commit, const PushPolicy& policy,
                        const PushReport& report) {
  const bool is_committed = commit != nullptr && commit->committed();
  reservation_.Release();
  if (is_committed) NoteChanges(report, commit->lsn);
  tracked_.SetStage("finishing");
  push_hooks_.Finish(commit, repository_, report);
  if (is_committed && policy.update_server_info) {
    print_(UpdateServerInfo(*context_.store, repository_, *context_.client,
                            context_.options->retries_max));
  }
}

absl::Status PushGuards::RunCallback(const PushCallback& callback, txn::Transaction& txn,
                                     PushReport* report) {
  if (!callback) return absl::OkStatus();
  Pending pending(*this, txn, *report);
  absl::Status status = CallHost("a push callback", [&] { return callback(pending); });
  if (!status.ok()) report->RefuseAll(CleanLine(storage::ClientMessage(status)));
  return status;
}

absl::Status PushGuards::ReserveStaged(txn::Transaction& txn, PushReport* report) {
  // The whole pack is stored even if only a deletion is left of the push.
  bool only_deletes = objects_.pack_bytes == 0;
  for (size_t i = 0; i < request_.commands.size(); ++i) {
    if (report->refs[i].ok() && !request_.commands[i].is_delete()) only_deletes = false;
  }
  if (only_deletes) return absl::OkStatus();
  absl::Status reserved = reservation_.ReserveStaged(txn, repository_);
  if (!reserved.ok()) report->RefuseAll(CleanLine(storage::ClientMessage(reserved)));
  return reserved;
}

void PushGuards::NoteChanges(const PushReport& report, wal::Lsn lsn) const {
  for (size_t i = 0; i < request_.commands.size(); ++i) {
    if (!report.refs[i].ok() || report.refs[i].is_delegated) continue;
    context_.changes->Note(repository_, request_.commands[i].name, request_.commands[i].new_value,
                           {tracked_.id(), lsn});
  }
}

absl::Status PushGuards::CheckFastForwards(PushReport* report) {
  std::unique_ptr<PushedHistory> history;
  for (size_t i = 0; i < request_.commands.size(); ++i) {
    const PushCommand& command = request_.commands[i];
    const bool is_update = !command.is_create() && !command.is_delete();
    RefReport& ref = report->refs[i];
    const bool is_branch = absl::StartsWith(command.name, "refs/heads/") ||
                           absl::StartsWith(ref.target, "refs/heads/");
    if (!ref.is_applied() || !is_update || !is_branch) continue;
    const absl::StatusOr<bool> is_fast_forward = IsFastForward(i, &history);
    // A tip that was pruned, or is no commit, says nothing about the other refs.
    if (history != nullptr && absl::IsFailedPrecondition(is_fast_forward.status())) {
      ref.refusal = CleanLine(storage::ClientMessage(is_fast_forward.status()));
      ref.has_lost_tip = true;
      continue;
    }
    REPOTXN_RETURN_IF_ERROR(is_fast_forward.status());
    if (*is_fast_forward) continue;
    ref.refusal = std::string(reason::kNonFastForward);
    ref.detail =
        absl::StrCat("error: denying non-fast-forward ", command.name, " (you should pull first)");
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> PushGuards::IsFastForward(size_t index,
                                               std::unique_ptr<PushedHistory>* history) {
  if (fast_forwards_[index].has_value()) return *fast_forwards_[index];
  const PushCommand& command = request_.commands[index];
  REPOTXN_RETURN_IF_ERROR(BeginSearch(history));
  REPOTXN_ASSIGN_OR_RETURN(fast_forwards_[index],
                           (*history)->IsAncestor(command.old_value, command.new_value));
  return *fast_forwards_[index];
}

absl::Status PushGuards::BeginSearch(std::unique_ptr<PushedHistory>* history) {
  // Only deletions are left, and a callback has asked about a refused ref.
  if (objects_.staging == nullptr)
    return absl::InvalidArgumentError("refused ref in a push callback: expected one of refs()");
  search_deadline_ = std::min(context_.client->deadline, absl::Now() + kAncestryTimeout);
  if (*history != nullptr) return absl::OkStatus();
  const auto check = [this] {
    if (absl::Now() < search_deadline_) return tracked_.Check();
    return absl::DeadlineExceededError("searching the history of the push took too long");
  };
  auto opened = PushedHistory::Open({context_.store, &request_, &objects_, check, &tracked_});
  if (absl::IsNotFound(opened.status())) return RepositoryReplaced();
  REPOTXN_ASSIGN_OR_RETURN(*history, std::move(opened));
  return absl::OkStatus();
}

}  // namespace repotxn::protocol
