#include "protocol/session/push_session.h"

#include <algorithm>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "objects/error_detail.h"
#include "objects/format/pack_file.h"
#include "protocol/push/creation_rule.h"
#include "refs/ref_name.h"
#include "storage/base/client_message.h"
#include "storage/log.h"
#include "storage/os/child_group.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"
#include "txn/ref_selection.h"
#include "txn/refused_request.h"
#include "txn/shallow_push.h"
#include "txn/staged_pack.h"

namespace repotxn::protocol {
namespace {

using refs::RefName;
using refs::RefValue;

constexpr absl::string_view kBranches = "refs/heads/";
constexpr size_t kDroppedPieceBytes = 64 << 10;

std::shared_ptr<txn::TrackedTransaction> TrackPush(txn::Store& store, const Request& client) {
  if (client.transaction != nullptr && !client.transaction->has_ended()) return client.transaction;
  return store.activity()->Track(client.actor, client.origin, client.path);
}

}  // namespace

PushSession::PushSession(const PushContext& context, const PushRequest& request,
                         std::optional<RepositoryId> advertised)
    : context_(context),
      request_(request),
      advertised_(advertised),
      judge_(request, context_.changes),
      tracked_(TrackPush(*context_.store, *context_.client)),
      transaction_id_(tracked_->id()),
      refusals_(*context.store, context.client->deadline, context.client->cancellation),
      guards_(context, request, objects_, *tracked_, [this](absl::string_view text) { out_->Progress(text); }) {
  Reset();
}

void PushSession::Reset() {
  terms_ = PushTerms();
  may_be_empty_ = true;
  runs_hooks_before_ = false;
  objects_.repository.reset();
  settled_ = PushReport();
  for (const PushCommand& command : request_.commands) {
    settled_.refs.push_back(RefReport{command.name, "", ""});
  }
}

absl::Status PushSession::Prepare() {
  absl::Status prepared = PrepareAtNewSnapshot();
  if (prepared.ok() && std::ranges::all_of(settled_.refs, &RefReport::ok)) return prepared;
  const absl::StatusOr<bool> is_current = refusals_.IsCurrent(began_at_);
  if (is_current.value_or(false)) return prepared;
  Reset();
  return is_current.ok() ? PrepareAtNewSnapshot() : is_current.status();
}

absl::Status PushSession::ConfirmRefusals() {
  if (std::ranges::all_of(settled_.refs, &RefReport::ok)) return absl::OkStatus();
  absl::Status confirmed = refusals_.CheckNotOvertaken(began_at_);
  if (confirmed.ok()) return confirmed;
  for (RefReport& ref : settled_.refs) ref = RefReport{ref.name, "", ""};
  RefuseAll(confirmed);
  return confirmed;
}

absl::Status PushSession::PrepareAtNewSnapshot() {
  txn::BeginOptions begin = txn::LocalReading();
  begin.deadline = context_.client->deadline;
  REPOTXN_ASSIGN_OR_RETURN(std::unique_ptr<txn::Transaction> txn, context_.store->Begin(begin));
  began_at_ = txn->snapshot_lsn();
  absl::StatusOr<RepositoryId> id = txn->OpenRepository(context_.client->path);
  if (id.ok()) objects_.repository = *id;
  if (advertised_ && advertised_ != objects_.repository &&
      (id.ok() || absl::IsNotFound(id.status()))) {
    return RepositoryReplaced();
  }
  if (id.ok()) return PrepareExisting(*txn, *id);
  REPOTXN_RETURN_IF_ERROR(
      CheckPushMayCreate(*txn, context_.client->path, id.status(), *context_.options));
  REPOTXN_RETURN_IF_ERROR(guards_.FindHooks(*txn, std::nullopt, terms_.policy));
  terms_.object_rules.pack_bytes_max = context_.options->pack_bytes_max;
  terms_.policy.Override(context_.client->settings);
  REPOTXN_RETURN_IF_ERROR(terms_.policy.ApplyTo(*txn, RepositoryId(), &terms_.object_rules));
  judge_.Route(terms_.policy, &settled_);
  judge_.JudgeWithoutRepository(&settled_);
  if (request_.capabilities.object_format != context_.options->create_format &&
      !context_.client->chooses_object_format) {
    settled_.RefuseAll(absl::StrCat("wrong object format: a repository created by a push uses ",
                                    ObjectFormatName(context_.options->create_format),
                                    " (see the server's option --create-object-format)"));
    return absl::OkStatus();
  }
  runs_hooks_before_ = guards_.hooks().has_any_before();
  return absl::OkStatus();
}

absl::Status PushSession::PrepareExisting(txn::Transaction& txn, const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(terms_, AdmitPush(context_, txn, id));
  if (terms_.format != request_.capabilities.object_format) {
    settled_.RefuseAll(absl::StrCat("wrong object format: the repository uses ",
                                    ObjectFormatName(terms_.format)));
    return absl::OkStatus();
  }
  if (!terms_.writable.ok()) {
    RefuseAll(terms_.writable);
    return absl::OkStatus();
  }
  if (!terms_.policy.advertise_push_options && !request_.options.empty()) {
    settled_.RefuseAll("push options are disabled by receive.advertisePushOptions");
    return absl::OkStatus();
  }
  REPOTXN_RETURN_IF_ERROR(guards_.FindHooks(txn, id, terms_.policy));

  REPOTXN_ASSIGN_OR_RETURN(const RefValue head, ReadResolved(txn, id, RefName::Head()));
  may_be_empty_ = head.is_absent();
  if (may_be_empty_) {
    REPOTXN_ASSIGN_OR_RETURN(const auto branches, txn::SelectRefs(txn, id, {std::string(kBranches)}));
    may_be_empty_ = branches.refs.empty();
  }

  judge_.Route(terms_.policy, &settled_);
  runs_hooks_before_ = guards_.hooks().has_any_before() ||
                       std::any_of(settled_.refs.begin(), settled_.refs.end(),
                                   [](const RefReport& ref) { return ref.is_delegated; });
  // Hooks come before the other checks, as in Git.
  if (runs_hooks_before_) return absl::OkStatus();
  return judge_.Judge(txn, id, terms_.policy, &settled_, PushJudge::Pass::kEarly);
}

absl::Status PushSession::FailUnpack(const absl::Status& status) {
  const std::string oid = objects::ErrorDetail(status, "oid");
  const bool is_missing = absl::IsFailedPrecondition(status);
  settled_.unpack_error = absl::StrCat(storage::ClientMessage(status), oid.empty() ? "" : " ", oid);
  settled_.RefuseAll(is_missing ? reason::kMissingObjects : reason::kUnpackerError);
  guards_.PrintPackErrors(status);
  return status;
}

absl::Status PushSession::ReceivePackWithinQuota(const txn::ByteSource& pack) {
  const size_t empty_pack_bytes =
      static_cast<size_t>(objects::kPackHeaderBytes) + ObjectIdBytes(request_.capabilities.object_format);
  const auto reserve = [this](int64_t bytes) {
    if (!terms_.quota) return absl::OkStatus();
    absl::Status reserved = guards_.reservation().Reserve(*objects_.repository, *terms_.quota, bytes);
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
  REPOTXN_ASSIGN_OR_RETURN(objects_.pack_bytes, txn::StagedPackBytes(*objects_.staging));
  if (objects_.pack_bytes > 0) status = reserve(objects_.pack_bytes);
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
  objects_.staging = nullptr;
  objects_.shallow_roots.clear();
  objects_.pack_bytes = 0;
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

absl::Status PushSession::MakeStaging() {
  REPOTXN_ASSIGN_OR_RETURN(objects_.staging,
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
  terms_.object_rules.on_fsck_warnings = [this](absl::string_view lines) {
    out_->Progress(absl::StrCat(CleanText(absl::StripTrailingAsciiWhitespace(lines)), "\n"));
  };
  terms_.object_rules.timeout = context_.client->deadline - absl::Now();
  if (!terms_.policy.shallow_update || request_.shallow.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(
        const std::vector<ObjectId> cut,
        txn::IndexWholeHistories(*objects_.staging, pack, terms_.object_rules, request_.shallow));
    for (size_t i = 0; i < request_.commands.size(); ++i) {
      if (!std::binary_search(cut.begin(), cut.end(), request_.commands[i].new_value)) continue;
      settled_.refs[i].refusal = std::string(reason::kShallowNotAllowed);
      settled_.refs[i].is_left_out = true;
    }
    return absl::OkStatus();
  }
  REPOTXN_RETURN_IF_ERROR(txn::AssumeShallow(*objects_.staging, request_.shallow));
  REPOTXN_RETURN_IF_ERROR(objects_.staging->IndexPack(pack, terms_.object_rules));
  REPOTXN_ASSIGN_OR_RETURN(objects_.shallow_roots, txn::FindShallowRoots(*objects_.staging, request_.shallow));
  return absl::OkStatus();
}

PushReport PushSession::Execute(const txn::ByteSource& pack, BandWriter& out, Result* result) {
  out_ = &out;
  const CancellationLink on_cancel = AbortOnCancellation(context_, transaction_id_);
  const txn::ByteSource abortable = [&](absl::Span<char> buffer) -> absl::StatusOr<size_t> {
    REPOTXN_RETURN_IF_ERROR(tracked_->Check());
    return pack(buffer);
  };
  const absl::Status received = Receive(abortable);
  if (!received.ok()) {
    RefuseAll(received);
    result->status.Update(received);
  }
  result->status.Update(ConfirmRefusals());
  const bool has_commands = Narrow(&settled_);
  attempt_ = settled_;
  tracked_->SetStage("waiting");
  if (has_commands) Commit(result);
  ReportLostRace(received);
  result->status.Update(over_quota_);
  if (const absl::Status aborted = tracked_->Check(); !aborted.ok()) {
    // A hook that was killed has not declined the push.
    for (RefReport& ref : attempt_.refs) ref.refusal = CleanLine(storage::ClientMessage(aborted));
  }
  if (result->committed() && is_created_) {
    out.Progress(absl::StrCat("Created repository ", context_.client->path.text(), "\n"));
  }
  guards_.Finish(result->commit ? &*result->commit : nullptr, terms_.policy, attempt_);
  if (const absl::Status aborted = tracked_->End(); !aborted.ok()) result->status = aborted;
  result->refs = PushedRefs(request_, attempt_);
  return std::move(attempt_);
}

absl::Status PushSession::Receive(const txn::ByteSource& pack) {
  if (!runs_hooks_before_ && !Narrow(&settled_)) return absl::OkStatus();
  if (request_.has_pack() || runs_hooks_before_) {
    if (const absl::Status status = ReceivePackWithinQuota(pack); !status.ok()) return FailUnpack(status);
  }
  out_->StartTicking();
  guards_.PrintHints();
  if (runs_hooks_before_) {
    REPOTXN_RETURN_IF_ERROR(
        guards_.AskHooks(guards_.AwaitTurn(), &settled_, [this] { return JudgeForUpdateHook(); }));
    if (guards_.hook_writes().objects != nullptr) objects_.staging = guards_.hook_writes().objects;
  } else if (terms_.policy.deny_non_fast_forwards) {
    REPOTXN_RETURN_IF_ERROR(guards_.CheckFastForwards(&settled_));
  }
  if (objects_.staging == nullptr || !Narrow(&settled_)) return absl::OkStatus();
  const absl::Status sealed = objects_.staging->Seal();
  return sealed.ok() ? sealed : FailUnpack(sealed);
}

absl::Status PushSession::JudgeForUpdateHook() {
  if (!objects_.repository) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto txn, context_.store->Begin(txn::LocalReading()));
  const absl::Status judged =
      judge_.Judge(*txn, *objects_.repository, terms_.policy, &settled_, PushJudge::Pass::kBeforeUpdateHook);
  if (absl::IsNotFound(judged)) return RepositoryReplaced();
  REPOTXN_RETURN_IF_ERROR(judged);
  if (!terms_.policy.deny_non_fast_forwards) return absl::OkStatus();
  // Ancestry cannot be read for an old value that the repository has never had.
  REPOTXN_RETURN_IF_ERROR(judge_.Judge(*txn, *objects_.repository, terms_.policy, &settled_));
  return guards_.CheckFastForwards(&settled_);
}

void PushSession::Commit(Result* result) {
  txn::RunOptions run;
  run.begin.deadline = context_.client->deadline;
  // Unlike the client's token, this one cannot fire during the sync and leave the outcome unknown.
  if (context_.client->cancellation.stop_possible()) run.begin.cancellation = tracked_->cancellation();
  run.begin.transaction_id = transaction_id_;
  run.is_id_new = true;
  run.retries_max = context_.options->retries_max;
  const txn::CommitResult commit =
      context_.store->Run(run, [this](txn::Transaction& txn) { return Body(txn); });
  ReportOutcome(commit);
  if (has_nothing_left_) return;
  result->commit = commit;
  result->status.Update(commit.status);
}

absl::StatusOr<RepositoryId> PushSession::OpenOrCreate(txn::Transaction& txn) {
  absl::StatusOr<RepositoryId> id = txn.OpenRepository(context_.client->path);
  if (objects_.repository && (id.ok() ? *id != *objects_.repository : absl::IsNotFound(id.status()))) {
    return RepositoryReplaced();
  }
  is_created_ = false;
  if (id.ok()) return id;
  REPOTXN_RETURN_IF_ERROR(
      CheckPushMayCreate(txn, context_.client->path, id.status(), *context_.options));
  is_created_ = true;
  txn::CreateOptions create;
  create.format = request_.capabilities.object_format;
  return txn.CreateRepository(context_.client->path, create);
}

absl::Status PushSession::Body(txn::Transaction& txn) {
  attempt_ = settled_;
  has_nothing_left_ = false;
  has_lost_attempt_ = !txn.previous_conflict().ok();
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
  if (policy.deny_non_fast_forwards) REPOTXN_RETURN_IF_ERROR(guards_.CheckFastForwards(&attempt_));
  if (Narrow(&attempt_)) {
    REPOTXN_RETURN_IF_ERROR(txn::AddShallowRoots(txn, repository_, objects_.shallow_roots));
    // The pack comes before all refs: their new tips are looked for in it. One that hooks have added
    // to is staged with their writes.
    if (objects_.staging != nullptr && objects_.staging->has_pack() &&
        guards_.hook_writes().objects == nullptr) {
      REPOTXN_RETURN_IF_ERROR(txn.AddPack(repository_, objects_.staging));
    }
    const auto stage_refs = [&]() -> absl::Status {
      if (may_be_empty_) REPOTXN_RETURN_IF_ERROR(judge_.StageHead(txn, repository_, attempt_));
      return judge_.Stage(txn, repository_, terms_.policy, &attempt_);
    };
    REPOTXN_RETURN_IF_ERROR(guards_.Stage(txn, repository_, &attempt_, stage_refs));
  }
  if (Narrow(&attempt_)) return absl::OkStatus();
  has_nothing_left_ = true;
  return absl::CancelledError("every command of the push was refused");
}

absl::StatusOr<PushPolicy> PushSession::ReadCurrentPolicy(txn::Transaction& txn) const {
  REPOTXN_ASSIGN_OR_RETURN(PushPolicy policy, ReadPushPolicy(txn, repository_, context_.client->settings));
  if (context_.is_stateless) REPOTXN_RETURN_IF_ERROR(CheckHttpPushes(policy));
  REPOTXN_ASSIGN_OR_RETURN(const bool has_same_hooks, guards_.HasSameHooks(txn, repository_, policy));
  if (!has_same_hooks || policy.proc_receive_refs != terms_.policy.proc_receive_refs) {
    return absl::FailedPreconditionError("the hooks changed during the push, push again");
  }
  return policy;
}

void PushSession::ReportLostRace(const absl::Status& received) {
  // The store has counted an attempt that aborted.
  if (has_lost_attempt_ || std::ranges::all_of(attempt_.refs, &RefReport::ok)) return;
  txn::RefusedRequest refused{transaction_id_, context_.client->actor, objects_.repository.value_or(repository_), began_at_};
  if (const auto base = ObjectId::FromHex(objects::ErrorDetail(received, "oid")); base.ok()) refused.objects.push_back(*base);
  for (size_t i = 0; i < request_.commands.size(); ++i) {
    const RefReport& ref = attempt_.refs[i];
    if (!ref.lost_ref.empty()) refused.refs.push_back(ref.lost_ref);
    if (ref.has_lost_tip) refused.objects.push_back(request_.commands[i].new_value);
  }
  const absl::Status reported = txn::ReportIfLostRace(*context_.store, refused);
  if (!reported.ok() && !absl::IsNotFound(reported)) {
    storage::LogWarning(absl::StrCat("cannot tell whether a refused push has lost a race: ", reported.message()));
  }
}

void PushSession::ReportOutcome(const txn::CommitResult& result) {
  // Neither the log nor the store has confirmed the refusals of the last attempt.
  if (absl::IsUnavailable(result.status) || (has_nothing_left_ && !absl::IsCancelled(result.status))) {
    attempt_ = settled_;
    has_nothing_left_ = false;
  }
  if (result.committed() || has_nothing_left_) return;
  if (result.outcome == txn::CommitOutcome::kUnknown) {
    attempt_.RefuseAll(
        absl::StrCat("outcome unknown, transaction ", transaction_id_.ToHex()));
    return;
  }
  for (RefReport& ref : attempt_.refs) {
    if (ref.ok()) ref.refusal = RefusalOf(result.status, ref.name, &ref.detail);
  }
}

}  // namespace repotxn::protocol
