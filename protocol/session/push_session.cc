#include "protocol/session/push_session.h"

#include <algorithm>
#include <stop_token>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/container/flat_hash_map.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "objects/error_detail.h"
#include "objects/format/pack_file.h"
#include "protocol/push/server_info.h"
#include "protocol/wire/host_calls.h"
#include "protocol/wire/served_format.h"
#include "refs/ref_name.h"
#include "storage/base/check.h"
#include "storage/log.h"
#include "storage/os/child_group.h"
#include "storage/status_macros.h"
#include "txn/read_only.h"
#include "txn/ref_selection.h"
#include "txn/shallow_push.h"
#include "txn/staged_pack.h"

namespace repotxn::protocol {
namespace {

using refs::RefName;
using refs::RefValue;

constexpr absl::string_view kBranches = "refs/heads/";
constexpr absl::Duration kAncestryTimeout = absl::Minutes(2);
constexpr size_t kDroppedPieceBytes = 64 << 10;

absl::Status RepositoryReplaced() {
  return absl::FailedPreconditionError("the repository was deleted or moved during the push");
}

std::shared_ptr<txn::TrackedTransaction> TrackPush(txn::Store& store, const Request& client) {
  if (client.transaction != nullptr && !client.transaction->has_ended()) return client.transaction;
  return store.activity()->Track(client.actor, client.origin, client.path);
}

}  // namespace

// What a callback sees of one attempt.
class PushSession::Pending final : public PendingPush {
 public:
  Pending(PushSession& session, txn::Transaction& txn, BandWriter& out)
      : session_(session), txn_(txn), out_(out) {
    for (PushedRef& ref : session.PushedRefs(session.attempt_)) {
      indexes_.emplace(ref.name, indexes_.size());
      if (ref.ok()) refs_.push_back(std::move(ref));
    }
  }

  const Request& request() const override { return *session_.context_.client; }
  const std::vector<PushedRef>& refs() const override { return refs_; }
  const std::vector<std::string>& push_options() const override {
    return session_.request_.options;
  }
  txn::Transaction& transaction() override { return txn_; }
  const RepositoryId& repository() const override { return session_.repository_; }
  void Print(absl::string_view text) override { out_.Progress(CleanText(text)); }

  absl::StatusOr<bool> IsFastForward(const PushedRef& ref) override {
    REPOTXN_ASSIGN_OR_RETURN(const size_t index, IndexOf(ref));
    const PushCommand& command = session_.request_.commands[index];
    if (command.is_delete()) return false;
    if (command.is_create()) return true;
    return session_.IsFastForward(index, &history_);
  }

  int64_t pack_bytes() const override { return session_.pack_bytes_; }

  absl::StatusOr<std::vector<ObjectId>> NewCommits(absl::Span<const PushedRef> updates) override {
    std::vector<ObjectId> tips;
    for (const PushedRef& ref : updates) {
      REPOTXN_ASSIGN_OR_RETURN(const size_t index, IndexOf(ref));
      const PushCommand& command = session_.request_.commands[index];
      if (!command.is_delete()) tips.push_back(command.new_value);
    }
    if (tips.empty()) return tips;
    REPOTXN_RETURN_IF_ERROR(session_.BeginSearch(&history_));
    return history_->NewCommits(tips);
  }

  void Refuse(const PushedRef& ref, absl::string_view why) override {
    const absl::StatusOr<size_t> index = IndexOf(ref);
    // A policy that names the wrong ref must not let the intended one through.
    if (!index.ok()) return session_.attempt_.RefuseAll(index.status().message());
    RefReport& refused = session_.attempt_.refs[*index];
    refused.refusal = CleanLine(absl::StripTrailingAsciiWhitespace(why));
    // What proc-receive wrote for one command cannot be told from the rest.
    if (refused.is_delegated) session_.attempt_.RefuseAll(reason::kAtomicFailed);
  }

 private:
  absl::StatusOr<size_t> IndexOf(const PushedRef& ref) const {
    const auto found = indexes_.find(ref.name);
    if (found != indexes_.end()) return found->second;
    return absl::InvalidArgumentError("unknown ref in a push callback: expected one of refs()");
  }

  PushSession& session_;
  txn::Transaction& txn_;
  BandWriter& out_;
  std::vector<PushedRef> refs_;
  absl::flat_hash_map<std::string, size_t> indexes_;  // Of the commands, by name.
  std::unique_ptr<PushedHistory> history_;  // Null until the callback needs it.
};

PushSession::PushSession(Context context, const PushRequest& request)
    : context_(std::move(context)),
      request_(request),
      judge_(request, context_.changes),
      tracked_(TrackPush(*context_.store, *context_.client)),
      transaction_id_(tracked_->id()),
      fast_forwards_(request.commands.size()) {
  for (const PushCommand& command : request.commands) {
    settled_.refs.push_back(RefReport{command.name, "", ""});
  }
}

absl::Status PushSession::Prepare() {
  txn::BeginOptions begin;
  begin.access = txn::Access::kReadOnly;
  begin.deadline = context_.client->deadline;
  REPOTXN_ASSIGN_OR_RETURN(std::unique_ptr<txn::Transaction> txn, context_.store->Begin(begin));
  absl::StatusOr<RepositoryId> id = txn->OpenRepository(context_.client->path);
  if (id.ok()) existing_ = *id;
  if (context_.advertised && context_.advertised != existing_ &&
      (id.ok() || absl::IsNotFound(id.status()))) {
    return RepositoryReplaced();
  }
  if (!id.ok() && !(absl::IsNotFound(id.status()) && context_.options->create_on_push)) {
    return id.status();
  }
  REPOTXN_ASSIGN_OR_RETURN(server_hooks_, ReadServerHooks(context_.options->hooks_directory));
  index_options_.pack_bytes_max = context_.options->pack_bytes_max;
  if (id.ok()) return PrepareExisting(*txn, *id);
  hooks_ = server_hooks_;
  policy_.Override(context_.client->settings);
  REPOTXN_RETURN_IF_ERROR(policy_.ApplyTo(*txn, RepositoryId(), &index_options_));
  judge_.Route(policy_, &settled_);
  judge_.JudgeWithoutRepository(&settled_);
  if (request_.capabilities.object_format != context_.options->create_format &&
      !context_.client->chooses_object_format) {
    settled_.RefuseAll(absl::StrCat("wrong object format: a repository created by a push uses ",
                                    ObjectFormatName(context_.options->create_format),
                                    " (see the server's option --create-object-format)"));
    return absl::OkStatus();
  }
  runs_hooks_before_ = hooks_.has_any_before();
  return absl::OkStatus();
}

absl::Status PushSession::PrepareExisting(txn::Transaction& txn, const RepositoryId& id) {
  // The push itself may need no Git, but the hooks that follow its commit do.
  REPOTXN_RETURN_IF_ERROR(CheckRefFormatIsServed(txn, id));
  REPOTXN_ASSIGN_OR_RETURN(policy_, ReadPushPolicy(txn, id, context_.client->settings));
  if (context_.is_stateless) REPOTXN_RETURN_IF_ERROR(CheckHttpPushes(policy_));
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryInfo info, txn.Describe(id));
  if (info.format != request_.capabilities.object_format) {
    settled_.RefuseAll(absl::StrCat("wrong object format: the repository uses ",
                                    ObjectFormatName(info.format)));
    return absl::OkStatus();
  }
  REPOTXN_ASSIGN_OR_RETURN(const bool is_read_only, txn::IsReadOnly(txn, id));
  if (is_read_only) {
    settled_.RefuseAll(absl::StrCat("repository ", info.path, " is read-only"));
    return absl::OkStatus();
  }
  if (!policy_.advertise_push_options && !request_.options.empty()) {
    settled_.RefuseAll("push options are disabled by receive.advertisePushOptions");
    return absl::OkStatus();
  }
  REPOTXN_RETURN_IF_ERROR(policy_.ApplyTo(txn, id, &index_options_));
  if (request_.has_pack()) {
    // An invalid quota is reported before the commit, and only if the push adds objects.
    const absl::StatusOr<std::optional<int64_t>> quota = txn::ReadQuota(txn, id);
    if (!absl::IsFailedPrecondition(quota.status())) REPOTXN_RETURN_IF_ERROR(quota.status());
    quota_ = quota.value_or(std::nullopt);
  }
  REPOTXN_ASSIGN_OR_RETURN(hooks_, ReadHookSet(txn, id, policy_, server_hooks_));
  REPOTXN_RETURN_IF_ERROR(HintAtMissingHooksPath(txn, id, policy_, &hooks_));

  REPOTXN_ASSIGN_OR_RETURN(const RefValue head, ReadResolved(txn, id, RefName::Head()));
  may_be_empty_ = head.is_absent();
  if (may_be_empty_) {
    REPOTXN_ASSIGN_OR_RETURN(const auto branches, txn.SelectRefs(id, {std::string(kBranches)}));
    may_be_empty_ = branches.refs.empty();
  }

  judge_.Route(policy_, &settled_);
  runs_hooks_before_ = hooks_.has_any_before() ||
                       std::any_of(settled_.refs.begin(), settled_.refs.end(),
                                   [](const RefReport& ref) { return ref.is_delegated; });
  // Hooks come before the other checks, as in Git.
  if (runs_hooks_before_) return absl::OkStatus();
  return judge_.Judge(txn, id, policy_, &settled_, PushJudge::Pass::kEarly);
}

absl::Status PushSession::FailUnpack(const absl::Status& status, BandWriter& out) {
  const std::string oid = objects::ErrorDetail(status, "oid");
  const bool is_missing = absl::IsFailedPrecondition(status);
  settled_.unpack_error = absl::StrCat(status.message(), oid.empty() ? "" : " ", oid);
  settled_.RefuseAll(is_missing ? reason::kMissingObjects : reason::kUnpackerError);
  std::string errors;
  if (absl::CUnescape(objects::ErrorDetail(status, "stderr"), &errors) && !errors.empty()) {
    out.Progress(absl::StrCat(CleanText(absl::StripTrailingAsciiWhitespace(errors)), "\n"));
  }
  return status;
}

absl::Status PushSession::ReceivePackWithinQuota(const txn::ByteSource& pack) {
  const size_t empty_pack_bytes =
      static_cast<size_t>(objects::kPackHeaderBytes) + ObjectIdBytes(request_.capabilities.object_format);
  const auto reserve = [this](int64_t bytes) {
    if (!quota_) return absl::OkStatus();
    absl::Status reserved = reservation_.Reserve(*existing_, *quota_, bytes);
    if (txn::IsOverQuota(reserved)) over_quota_ = reserved;
    return reserved;
  };
  size_t received = 0;
  absl::Status status = IndexPack([&](absl::Span<char> buffer) -> absl::StatusOr<size_t> {
    REPOTXN_RETURN_IF_ERROR(over_quota_);
    REPOTXN_ASSIGN_OR_RETURN(const size_t size, pack(buffer));
    received += size;
    // A pack without objects is not stored, so a full repository can still get a branch.
    if (received > empty_pack_bytes) REPOTXN_RETURN_IF_ERROR(reserve(static_cast<int64_t>(received)));
    return size;
  });
  if (!over_quota_.ok()) return DropPack(pack);
  REPOTXN_RETURN_IF_ERROR(status);
  // Indexing adds the delta bases that the client has left out.
  REPOTXN_ASSIGN_OR_RETURN(pack_bytes_, txn::StagedPackBytes(*staging_));
  if (pack_bytes_ > 0) status = reserve(pack_bytes_);
  if (over_quota_.ok()) return status;
  return DropPack([](absl::Span<char>) { return size_t{0}; });
}

absl::Status PushSession::DropPack(const txn::ByteSource& rest) {
  for (size_t i = 0; i < request_.commands.size(); ++i) {
    if (request_.commands[i].is_delete()) continue;
    RefReport& ref = settled_.refs[i];
    if (ref.ok()) ref.refusal = CleanLine(over_quota_.message());
    ref.is_left_out = true;
  }
  staging_ = nullptr;
  shallow_roots_.clear();
  pack_bytes_ = 0;
  if (!Narrow(&settled_)) {
    runs_hooks_before_ = false;
    return absl::OkStatus();
  }
  // The deletions must not commit if the client hangs up before the end of its pack.
  std::vector<char> buffer(kDroppedPieceBytes);
  for (int64_t left = context_.options->pack_bytes_max; left >= 0;) {
    REPOTXN_ASSIGN_OR_RETURN(const size_t size, rest(absl::MakeSpan(buffer)));
    if (size == 0) return runs_hooks_before_ ? MakeStaging() : absl::OkStatus();
    left -= static_cast<int64_t>(size);
  }
  return absl::InvalidArgumentError(
      absl::StrCat("invalid pack: expected at most ", context_.options->pack_bytes_max, " bytes"));
}

absl::Status PushSession::ReserveStaged(txn::Transaction& txn) {
  // The whole pack is stored even if only a deletion is left of the push.
  bool only_deletes = pack_bytes_ == 0;
  for (size_t i = 0; i < request_.commands.size(); ++i) {
    if (attempt_.refs[i].ok() && !request_.commands[i].is_delete()) only_deletes = false;
  }
  if (only_deletes) return absl::OkStatus();
  absl::Status reserved = reservation_.ReserveStaged(txn, repository_);
  if (!reserved.ok()) attempt_.RefuseAll(CleanLine(reserved.message()));
  return reserved;
}

absl::Status PushSession::MakeStaging() {
  REPOTXN_ASSIGN_OR_RETURN(staging_,
                           context_.store->StageObjects(transaction_id_, context_.client->path,
                                                        request_.capabilities.object_format));
  return absl::OkStatus();
}

absl::Status PushSession::IndexPack(const txn::ByteSource& pack) {
  REPOTXN_RETURN_IF_ERROR(MakeStaging());
  if (!request_.has_pack()) return absl::OkStatus();
  // No transaction is open yet that would end Git.
  storage::ChildScope children({.cancellation = context_.client->cancellation});
  storage::ChildScope* const outer = storage::ChildScope::MakeCurrent(&children);
  const auto restore = absl::MakeCleanup([outer] { storage::ChildScope::MakeCurrent(outer); });
  index_options_.timeout = context_.client->deadline - absl::Now();
  if (!policy_.shallow_update || request_.shallow.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(
        const std::vector<ObjectId> cut,
        txn::IndexWholeHistories(*staging_, pack, index_options_, request_.shallow));
    for (size_t i = 0; i < request_.commands.size(); ++i) {
      if (!std::binary_search(cut.begin(), cut.end(), request_.commands[i].new_value)) continue;
      settled_.refs[i].refusal = std::string(reason::kShallowNotAllowed);
      settled_.refs[i].is_left_out = true;
    }
    return absl::OkStatus();
  }
  REPOTXN_RETURN_IF_ERROR(txn::AssumeShallow(*staging_, request_.shallow));
  REPOTXN_RETURN_IF_ERROR(staging_->IndexPack(pack, index_options_));
  REPOTXN_ASSIGN_OR_RETURN(shallow_roots_, txn::FindShallowRoots(*staging_, request_.shallow));
  return absl::OkStatus();
}

std::vector<PushedRef> PushSession::PushedRefs(const PushReport& report) const {
  REPOTXN_DCHECK(report.refs.size() == request_.commands.size());
  std::vector<PushedRef> pushed;
  pushed.reserve(report.refs.size());
  for (size_t i = 0; i < report.refs.size(); ++i) {
    const PushCommand& command = request_.commands[i];
    pushed.push_back({command.name, command.old_value, command.new_value, report.refs[i].refusal});
  }
  return pushed;
}

PushReport PushSession::Execute(const txn::ByteSource& pack, BandWriter& out, Result* result) {
  const std::stop_callback on_cancel(context_.client->cancellation, [this] {
    const absl::Status late = context_.store->activity()->Cancel(transaction_id_);
    if (!late.ok()) storage::LogInfo(absl::StrCat("a cancelled push goes on: ", late.message()));
  });
  push_hooks_.emplace(PushHooks::Context{context_.store, context_.options, context_.hook_turns,
                                         context_.hook_jobs, context_.client, &request_, &hooks_,
                                         &server_hooks_, [&out](absl::string_view text) { out.Progress(text); },
                                         transaction_id_, tracked_->cancellation()});
  const txn::ByteSource abortable = [&](absl::Span<char> buffer) -> absl::StatusOr<size_t> {
    REPOTXN_RETURN_IF_ERROR(tracked_->Check());
    return pack(buffer);
  };
  if (const absl::Status status = Receive(abortable, out); !status.ok()) {
    RefuseAll(status);
    result->status.Update(status);
  }
  const bool has_commands = Narrow(&settled_);
  attempt_ = settled_;
  tracked_->SetStage("waiting");
  if (has_commands) Commit(out, result);
  reservation_.Release();
  result->status.Update(over_quota_);
  if (const absl::Status aborted = tracked_->Check(); !aborted.ok()) {
    // A hook that was killed has not declined the push.
    for (RefReport& ref : attempt_.refs) ref.refusal = CleanLine(aborted.message());
  }
  if (result->committed() && is_created_) {
    out.Progress(absl::StrCat("Created repository ", context_.client->path.text(), "\n"));
  }
  tracked_->SetStage("finishing");
  push_hooks_->Finish(result->commit ? &*result->commit : nullptr, repository_, attempt_);
  push_hooks_.reset();
  if (const absl::Status aborted = tracked_->End(); !aborted.ok()) result->status = aborted;
  if (result->committed() && policy_.update_server_info) {
    out.Progress(UpdateServerInfo(*context_.store, repository_, *context_.client, context_.options->retries_max));
  }
  result->refs = PushedRefs(attempt_);
  return std::move(attempt_);
}

absl::Status PushSession::Receive(const txn::ByteSource& pack, BandWriter& out) {
  if (!runs_hooks_before_ && !Narrow(&settled_)) return absl::OkStatus();
  if (request_.has_pack() || runs_hooks_before_) {
    if (const absl::Status status = ReceivePackWithinQuota(pack); !status.ok()) return FailUnpack(status, out);
  }
  out.StartTicking();
  for (const std::string& hint : hooks_.hints) {
    out.Progress(absl::StrCat("hint: ", CleanLine(hint), "\n"));
  }
  if (runs_hooks_before_) {
    REPOTXN_RETURN_IF_ERROR(RunHooksBefore());
  } else if (policy_.deny_non_fast_forwards) {
    REPOTXN_RETURN_IF_ERROR(CheckFastForwards(&settled_));
  }
  if (staging_ == nullptr || !Narrow(&settled_)) return absl::OkStatus();
  const absl::Status sealed = staging_->Seal();
  return sealed.ok() ? sealed : FailUnpack(sealed, out);
}

absl::Status PushSession::RunHooksBefore() {
  tracked_->SetStage("running hooks");
  REPOTXN_RETURN_IF_ERROR(push_hooks_->Open(existing_, staging_, shallow_roots_, &settled_));
  push_hooks_->RunPreReceive(&settled_);
  push_hooks_->RunProcReceive(&settled_);
  if (existing_) REPOTXN_RETURN_IF_ERROR(JudgeForUpdateHook());
  push_hooks_->RunUpdate(&settled_);
  REPOTXN_ASSIGN_OR_RETURN(hook_writes_, push_hooks_->Collect(&settled_));
  if (hook_writes_.objects != nullptr) staging_ = hook_writes_.objects;
  return absl::OkStatus();
}

absl::Status PushSession::JudgeForUpdateHook() {
  txn::BeginOptions begin;
  begin.access = txn::Access::kReadOnly;
  REPOTXN_ASSIGN_OR_RETURN(const auto txn, context_.store->Begin(begin));
  const absl::Status judged =
      judge_.Judge(*txn, *existing_, policy_, &settled_, PushJudge::Pass::kBeforeUpdateHook);
  if (absl::IsNotFound(judged)) return RepositoryReplaced();
  REPOTXN_RETURN_IF_ERROR(judged);
  if (!policy_.deny_non_fast_forwards) return absl::OkStatus();
  // Ancestry cannot be read for an old value that the repository has never had.
  REPOTXN_RETURN_IF_ERROR(judge_.Judge(*txn, *existing_, policy_, &settled_));
  return CheckFastForwards(&settled_);
}

void PushSession::Commit(BandWriter& out, Result* result) {
  txn::RunOptions run;
  run.begin.deadline = context_.client->deadline;
  // Unlike the client's token, this one cannot fire during the sync and leave the outcome unknown.
  if (context_.client->cancellation.stop_possible()) run.begin.cancellation = tracked_->cancellation();
  run.begin.transaction_id = transaction_id_;
  run.retries_max = context_.options->retries_max;
  const txn::CommitResult commit =
      context_.store->Run(run, [this, &out](txn::Transaction& txn) { return Body(txn, out); });
  ReportOutcome(commit);
  if (has_nothing_left_) return;
  result->commit = commit;
  result->status.Update(commit.status);
}

absl::StatusOr<RepositoryId> PushSession::OpenOrCreate(txn::Transaction& txn) {
  absl::StatusOr<RepositoryId> id = txn.OpenRepository(context_.client->path);
  if (existing_ && (id.ok() ? *id != *existing_ : absl::IsNotFound(id.status()))) {
    return RepositoryReplaced();
  }
  is_created_ = absl::IsNotFound(id.status()) && context_.options->create_on_push;
  if (!is_created_) return id;
  txn::CreateOptions create;
  create.format = request_.capabilities.object_format;
  return txn.CreateRepository(context_.client->path, create);
}

absl::Status PushSession::RunCallback(const PushCallback& callback, txn::Transaction& txn,
                                      BandWriter& out) {
  if (!callback) return absl::OkStatus();
  Pending pending(*this, txn, out);
  absl::Status status = CallHost("a push callback", [&] { return callback(pending); });
  if (!status.ok()) attempt_.RefuseAll(CleanLine(status.message()));
  return status;
}

absl::Status PushSession::Body(txn::Transaction& txn, BandWriter& out) {
  attempt_ = settled_;
  has_nothing_left_ = false;
  txn.SetActor(context_.client->actor, context_.client->origin);
  if (request_.capabilities.push_options) txn.SetPushOptions(request_.options);

  REPOTXN_ASSIGN_OR_RETURN(repository_, OpenOrCreate(txn));
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryInfo info, txn.Describe(repository_));
  if (info.format != request_.capabilities.object_format) {
    return absl::FailedPreconditionError(
        "the repository was created with a different object format");
  }
  REPOTXN_ASSIGN_OR_RETURN(const PushPolicy policy, ReadCurrentPolicy(txn));
  REPOTXN_RETURN_IF_ERROR(judge_.Judge(txn, repository_, policy, &attempt_));
  if (policy.deny_non_fast_forwards) REPOTXN_RETURN_IF_ERROR(CheckFastForwards(&attempt_));
  if (Narrow(&attempt_)) {
    REPOTXN_RETURN_IF_ERROR(StageContent(txn));
    REPOTXN_RETURN_IF_ERROR(RunCallback(context_.options->policy, txn, out));
  }
  if (Narrow(&attempt_)) {
    if (may_be_empty_) REPOTXN_RETURN_IF_ERROR(judge_.StageHead(txn, repository_, attempt_));
    REPOTXN_RETURN_IF_ERROR(judge_.Stage(txn, repository_, &attempt_));
  }
  if (context_.options->before_commit && Narrow(&attempt_)) {
    const auto accepted = [this] {
      return std::count_if(attempt_.refs.begin(), attempt_.refs.end(),
                           [](const RefReport& ref) { return ref.ok(); });
    };
    const auto staged = accepted();
    REPOTXN_RETURN_IF_ERROR(RunCallback(context_.options->before_commit, txn, out));
    // A staged update cannot be taken back alone.
    if (accepted() != staged) attempt_.RefuseAll(reason::kAtomicFailed);
  }
  if (Narrow(&attempt_)) REPOTXN_RETURN_IF_ERROR(ReserveStaged(txn));
  if (Narrow(&attempt_) && !push_hooks_->Prepare(attempt_)) {
    attempt_.RefuseAll(reason::kAbortedByHook);
  }
  if (!Narrow(&attempt_)) {
    has_nothing_left_ = true;
    return absl::CancelledError("every command of the push was refused");
  }
  // Before the commit, so that whoever sees the new values also finds who made them.
  NoteChanges(repository_, wal::Lsn::Zero());
  return absl::OkStatus();
}

absl::StatusOr<PushPolicy> PushSession::ReadCurrentPolicy(txn::Transaction& txn) const {
  REPOTXN_ASSIGN_OR_RETURN(PushPolicy policy, ReadPushPolicy(txn, repository_, context_.client->settings));
  if (context_.is_stateless) REPOTXN_RETURN_IF_ERROR(CheckHttpPushes(policy));
  REPOTXN_ASSIGN_OR_RETURN(const HookSet hooks,
                           ReadHookSet(txn, repository_, policy, server_hooks_));
  if (hooks != hooks_ || policy.proc_receive_refs != policy_.proc_receive_refs) {
    return absl::FailedPreconditionError("the hooks changed during the push, push again");
  }
  return policy;
}

absl::Status PushSession::StageContent(txn::Transaction& txn) const {
  REPOTXN_RETURN_IF_ERROR(txn::AddShallowRoots(txn, repository_, shallow_roots_));
  // The pack comes before all refs: their new tips are looked for in it.
  if (staging_ != nullptr && staging_->has_pack()) {
    REPOTXN_RETURN_IF_ERROR(txn.AddPack(repository_, staging_));
  }
  return txn::StageHookWrites(txn, repository_, hook_writes_);
}

void PushSession::NoteChanges(const RepositoryId& id, wal::Lsn lsn) const {
  for (size_t i = 0; i < request_.commands.size(); ++i) {
    if (!attempt_.refs[i].ok() || attempt_.refs[i].is_delegated) continue;
    context_.changes->Note(id, request_.commands[i].name, request_.commands[i].new_value,
                           {transaction_id_, lsn});
  }
}

void PushSession::ReportOutcome(const txn::CommitResult& result) {
  if (result.committed()) {
    NoteChanges(repository_, result.lsn);
    return;
  }
  if (has_nothing_left_) return;
  if (result.outcome == txn::CommitOutcome::kUnknown) {
    attempt_.RefuseAll(
        absl::StrCat("outcome unknown, transaction ", transaction_id_.ToHex()));
    return;
  }
  for (RefReport& ref : attempt_.refs) {
    if (ref.ok()) ref.refusal = RefusalOf(result.status, ref.name, &ref.detail);
  }
}

// Ancestry.

absl::Status PushSession::CheckFastForwards(PushReport* report) {
  std::unique_ptr<PushedHistory> history;
  for (size_t i = 0; i < request_.commands.size(); ++i) {
    const PushCommand& command = request_.commands[i];
    const bool is_update = !command.is_create() && !command.is_delete();
    RefReport& ref = report->refs[i];
    const bool is_branch =
        absl::StartsWith(command.name, kBranches) || absl::StartsWith(ref.target, kBranches);
    if (!ref.is_applied() || !is_update || !is_branch) continue;
    REPOTXN_ASSIGN_OR_RETURN(const bool is_fast_forward, IsFastForward(i, &history));
    if (is_fast_forward) continue;
    ref.refusal = std::string(reason::kNonFastForward);
    ref.detail = absl::StrCat("error: denying non-fast-forward ", command.name,
                              " (you should pull first)");
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> PushSession::IsFastForward(size_t index, std::unique_ptr<PushedHistory>* history) {
  if (fast_forwards_[index].has_value()) return *fast_forwards_[index];
  const PushCommand& command = request_.commands[index];
  REPOTXN_RETURN_IF_ERROR(BeginSearch(history));
  REPOTXN_ASSIGN_OR_RETURN(fast_forwards_[index], (*history)->IsAncestor(command.old_value, command.new_value));
  return *fast_forwards_[index];
}

absl::Status PushSession::BeginSearch(std::unique_ptr<PushedHistory>* history) {
  // Only deletions are left, and a callback has asked about a refused ref.
  if (staging_ == nullptr) return absl::InvalidArgumentError("refused ref in a push callback: expected one of refs()");
  search_deadline_ = std::min(context_.client->deadline, absl::Now() + kAncestryTimeout);
  if (*history != nullptr) return absl::OkStatus();
  const auto check = [this] {
    if (absl::Now() < search_deadline_) return tracked_->Check();
    return absl::DeadlineExceededError("searching the history of the push took too long");
  };
  auto opened = PushedHistory::Open({context_.store, existing_, &request_, staging_.get(), shallow_roots_, check});
  if (absl::IsNotFound(opened.status())) return RepositoryReplaced();
  REPOTXN_ASSIGN_OR_RETURN(*history, std::move(opened));
  return absl::OkStatus();
}

}  // namespace repotxn::protocol
