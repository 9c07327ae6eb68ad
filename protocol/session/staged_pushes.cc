#include "protocol/session/staged_pushes.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "protocol/push/push_judge.h"
#include "protocol/session/receive_pack.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"
#include "txn/staged_pack.h"
#include "txn/written_objects.h"

namespace repotxn::protocol {
namespace {

constexpr size_t kPushMessageBytesMax = 64 << 10;

absl::Status RefusalsOf(absl::string_view path, const PushReport& report) {
  std::string text;
  for (const RefReport& ref : report.refs) {
    if (ref.ok()) continue;
    absl::StrAppend(&text, text.empty() ? "" : "; ", ref.name, " of ", path,
                    " was refused: ", ref.refusal);
  }
  return text.empty() ? absl::OkStatus() : absl::PermissionDeniedError(text);
}

// A batch may have several repositories, and the quota's own message names none.
absl::Status NameQuotaOf(absl::string_view path, const absl::Status& status) {
  if (!txn::IsOverQuota(status)) return status;
  return {status.code(), absl::StrCat(path, ": ", status.message())};
}

// Stops the making of objects that cannot fit, as a push is stopped in the middle of its pack. A
// short request can describe 100,000 trees, whereas the size of its files is bounded.
absl::Status WatchQuota(txn::Store* store, txn::Transaction& txn, const RepositoryId& id,
                        const PushTerms& terms) {
  constexpr int64_t kTreesPerCheck = 1024;
  // The headers and the checksum of a pack entry, and one id, which does not compress.
  constexpr int64_t kPackedTreeBytesMin = 30;
  return txn::WatchWrittenObjects(
      txn, id,
      [store, id, path = terms.path, quota = terms.quota,
       trees = std::make_shared<absl::flat_hash_set<ObjectId>>()](const ObjectId& oid,
                                                                  objects::ObjectType type) {
        const bool counts =
            quota && type == objects::ObjectType::kTree && trees->insert(oid).second;
        if (!counts || std::ssize(*trees) % kTreesPerCheck != 0) return absl::OkStatus();
        return NameQuotaOf(path, txn::QuotaReservation(store).Reserve(
                                     id, *quota, std::ssize(*trees) * kPackedTreeBytesMin));
      });
}

absl::Status StageMove(txn::Transaction& txn, const RepositoryId& id, const PushCommand& move) {
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefName name, refs::RefName::Parse(move.name));
  const refs::RefValue value =
      move.new_value.empty() ? refs::RefValue::Absent() : refs::RefValue::Object(move.new_value);
  return txn.UpdateRef(id, {name, refs::RefValue::Object(move.old_value), value, false});
}

// It names no conflict, so that Store::Run() does not wait in the branch's line too. Whoever is
// first there could be waiting for this transaction's turn at the hooks.
absl::Status RetryInTurn() {
  return absl::AbortedError("the repository was changed by a push that had an earlier turn");
}

}  // namespace

// One repository's way through the guards. It outlives an attempt, so that hooks run only once.
struct StagedPushes::Passage {
  Request client;
  Push push;
  PushedObjects objects;
  std::optional<PushGuards> guards;
  bool has_passed_hooks = false;
};

StagedPushes::StagedPushes(Server* server, Request client, const TransactionId& id)
    : client_(std::move(client)),
      context_(server->receive_pack_->ContextOf(client_, /*is_stateless=*/true)),
      tracked_(context_.store->activity()->TrackAs(id, client_.actor, client_.origin)),
      on_cancel_(AbortOnCancellation(context_, id)) {}

StagedPushes::~StagedPushes() = default;

void StagedPushes::BeginAttempt() {
  pushes_.clear();
  for (const auto& [id, passage] : passages_) passage->guards->reservation().Release();
}

absl::StatusOr<ObjectId> StagedPushes::Admit(txn::Transaction& txn, const RepositoryId& id,
                                             const refs::RefName& branch, int64_t bytes) {
  Push& push = pushes_[id];
  const std::optional<int64_t> watched = push.terms.quota;
  REPOTXN_ASSIGN_OR_RETURN(push.terms, AdmitPush(context_, txn, id));
  REPOTXN_RETURN_IF_ERROR(push.terms.writable);
  const PushPolicy& policy = push.terms.policy;
  const auto refuse = [&](absl::string_view why) {
    return RefusalsOf(push.terms.path, {"", {{branch.text(), std::string(why), ""}}});
  };
  REPOTXN_ASSIGN_OR_RETURN(const refs::NamedRef end, FollowRef(txn, id, branch));
  // Move() would refuse it too, but an error before that could show the tip.
  if (policy.IsHidden(branch.text(), end.name.text())) return refuse(reason::kHidden);
  const refs::RefValue& tip = end.value;
  // That hook moves other refs instead, so there would be no tip to report or to build on.
  if (policy.IsForProcReceive(branch.text(), tip.is_absent(), /*is_delete=*/false))
    return refuse("the proc-receive hook handles it, so push it with Git");

  push.request.capabilities.object_format = push.terms.format;
  push.request.capabilities.atomic = true;
  // The limit is on what the client sends, which here is no pack.
  push.terms.object_rules.pack_bytes_max = txn::IndexPackOptions().pack_bytes_max;
  push.bytes += bytes;
  if (policy.input_bytes_max > 0 && push.bytes > policy.input_bytes_max) {
    return absl::ResourceExhaustedError(
        absl::StrCat("the new content exceeds receive.maxInputSize: expected at most ",
                     policy.input_bytes_max, " bytes"));
  }
  if (push.terms.quota != watched)
    REPOTXN_RETURN_IF_ERROR(WatchQuota(context_.store, txn, id, push.terms));
  return tip.is_object() ? tip.oid() : ObjectId::Zero(push.terms.format);
}

absl::Status StagedPushes::Move(txn::Transaction& txn, const RepositoryId& id,
                                const PushCommand& command) {
  REPOTXN_DCHECK(pushes_.contains(id) && !command.is_delete());
  Push& push = pushes_.at(id);
  const PushRequest request{{}, {command}, push.request.capabilities, {}};
  PushReport report{"", {{command.name, "", ""}}};
  const PushJudge judge(request, context_.changes);
  REPOTXN_RETURN_IF_ERROR(judge.Judge(txn, id, push.terms.policy, &report));
  REPOTXN_RETURN_IF_ERROR(RefusalsOf(push.terms.path, report));
  if (command.is_create()) REPOTXN_RETURN_IF_ERROR(judge.StageHead(txn, id, report));
  REPOTXN_RETURN_IF_ERROR(WithoutHiddenRef(StageMove(txn, id, command), push.terms.policy));

  std::vector<PushCommand>& commands = push.request.commands;
  if (const auto same = std::ranges::find(commands, command.name, &PushCommand::name);
      same != commands.end()) {
    same->new_value = command.new_value;
  } else {
    commands.push_back(command);
    push.report.refs.push_back(report.refs.front());
  }
  return absl::OkStatus();
}

// A branch that the transaction has created and then deleted is never seen by anybody.
absl::Status StagedPushes::ForgetDeletedBranches(txn::Transaction& txn) {
  for (auto& [id, push] : pushes_) {
    std::vector<PushCommand>& commands = push.request.commands;
    REPOTXN_DCHECK(commands.size() == push.report.refs.size());
    for (auto at = std::ssize(commands) - 1; at >= 0; --at) {
      const auto command = commands.begin() + at;
      if (!command->is_create()) continue;
      REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue value,
                               txn.ReadRef(id, *refs::RefName::Parse(command->name)));
      if (!value.is_absent()) continue;
      commands.erase(command);
      push.report.refs.erase(push.report.refs.begin() + at);
    }
  }
  return absl::OkStatus();
}

absl::Status StagedPushes::Conclude(txn::Transaction& txn) {
  absl::Status status = PassGuards(txn);
  // A hook that was killed has not declined the push.
  REPOTXN_RETURN_IF_ERROR(tracked_->Check());
  return status;
}

absl::Status StagedPushes::PassGuards(txn::Transaction& txn) {
  std::erase_if(pushes_, [](const auto& push) { return push.second.request.commands.empty(); });
  REPOTXN_RETURN_IF_ERROR(ForgetDeletedBranches(txn));
  for (auto next = passages_.begin(); next != passages_.end();) {
    if (const RepositoryId id = (next++)->first; !pushes_.contains(id)) Abandon(id);
  }
  for (const auto& [id, push] : pushes_) REPOTXN_RETURN_IF_ERROR(BeginPassage(txn, id, push));
  REPOTXN_RETURN_IF_ERROR(AwaitTurns(txn));
  // No hook runs for a transaction whose objects one of the repositories refuses.
  for (const auto& [id, passage] : passages_)
    REPOTXN_RETURN_IF_ERROR(CheckObjects(txn, id, *passage));
  for (const auto& [id, passage] : passages_) REPOTXN_RETURN_IF_ERROR(AskHooks(txn, id, *passage));
  for (const auto& [id, passage] : passages_) REPOTXN_RETURN_IF_ERROR(Stage(txn, id, *passage));
  return absl::OkStatus();
}

absl::Status StagedPushes::BeginPassage(txn::Transaction& txn, const RepositoryId& id,
                                        const Push& push) {
  auto passage = std::make_unique<Passage>();
  passage->client = client_;
  passage->push = push;
  PushContext context = context_;
  context.client = &passage->client;
  PushGuards& guards = passage->guards.emplace(
      context, passage->push.request, passage->objects, *tracked_, [this](absl::string_view text) {
        absl::StrAppend(&messages_, text.substr(0, kPushMessageBytesMax - messages_.size()));
      });
  // Hooks run in a copy of the committed repository, which lacks the transaction's own files.
  REPOTXN_ASSIGN_OR_RETURN(const auto stored, context_.store->Begin(txn::LocalReading()));
  if (!absl::IsNotFound(stored->Describe(id).status())) passage->objects.repository = id;
  txn::Transaction& reader = passage->objects.repository ? *stored : txn;
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryInfo info, reader.Describe(id));
  REPOTXN_ASSIGN_OR_RETURN(passage->client.path, txn::RepositoryPath::Parse(info.path));
  // Objects that are left without a branch still have to meet the rules and the quota.
  if (!push.request.commands.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(const PushPolicy policy, ReadPushPolicy(reader, id, client_.settings));
    const auto own_hooks = txn::IsCreatedBy(txn, id) ? std::nullopt : std::optional(id);
    REPOTXN_RETURN_IF_ERROR(guards.FindHooks(reader, own_hooks, policy));
    // This declares the reads, so that a concurrent change of the hooks is a conflict.
    REPOTXN_RETURN_IF_ERROR(guards.HasSameHooks(txn, id, policy).status());
  }
  if (const auto found = passages_.find(id); found != passages_.end()) {
    Passage& earlier = *found->second;
    if (earlier.has_passed_hooks && earlier.push.request.commands == push.request.commands &&
        earlier.guards->hooks() == guards.hooks()) {
      earlier.push = push;
      earlier.client.path = passage->client.path;
      return absl::OkStatus();
    }
    Abandon(id);
  } else {
    guards.PrintHints();
  }
  passages_.emplace(id, std::move(passage));
  return absl::OkStatus();
}

absl::Status StagedPushes::AwaitTurns(txn::Transaction& txn) {
  bool may_have_waited = false;
  for (const auto& [id, passage] : passages_) {
    if (!passage->guards->hooks().has_any_before() || turns_.contains(id)) continue;
    const auto& turn = turns_[id] = passage->guards->AwaitTurn();
    may_have_waited |= turn != nullptr && turn->was_needed();
  }
  if (!may_have_waited) return absl::OkStatus();
  // The hooks are not asked about a commit whose parent is no longer the tip.
  const absl::Status extended = txn.Extend();
  return absl::IsAborted(extended) ? RetryInTurn() : extended;
}

absl::Status StagedPushes::CheckObjects(txn::Transaction& txn, const RepositoryId& id,
                                        Passage& passage) const {
  const Push& push = passage.push;
  PushGuards& guards = *passage.guards;
  const bool is_examined = push.terms.object_rules.fsck_objects ||
                           guards.hooks().has_any_before() || context_.options->policy ||
                           context_.options->before_commit;
  // Stage() then reserves the quota, and nothing else looks at the objects.
  if (!is_examined && !push.request.commands.empty()) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(
      NameQuotaOf(push.terms.path, guards.reservation().ReserveStaged(txn, id)));
  absl::StatusOr<txn::WrittenObjects> written =
      txn::IndexWrittenObjects(txn, id, push.terms.object_rules);
  guards.PrintPackErrors(written.status());
  if (absl::IsInvalidArgument(written.status()) && push.terms.object_rules.fsck_objects) {
    return absl::InvalidArgumentError(
        absl::StrCat("invalid content for ", push.terms.path,
                     ": expected objects that pass receive.fsckObjects"));
  }
  REPOTXN_RETURN_IF_ERROR(written.status());
  PushedObjects& objects = passage.objects;
  objects.staging = std::move(written->staging);
  REPOTXN_ASSIGN_OR_RETURN(objects.pack_bytes, txn::StagedPackBytes(*objects.staging));
  if (objects.repository) return absl::OkStatus();

  objects.shallow_roots = std::move(written->shallow);
  REPOTXN_ASSIGN_OR_RETURN(objects.first_refs["HEAD"], txn.ReadRef(id, refs::RefName::Head()));
  REPOTXN_ASSIGN_OR_RETURN(const auto all, txn.ListRefs(id, "refs/"));
  for (const auto& [name, value] : all) objects.first_refs[name.text()] = value;
  for (size_t i = push.request.commands.size(); i-- > 0;) {
    const RefReport& ref = push.report.refs[i];
    objects.first_refs[ref.target.empty() ? ref.name : ref.target] =
        refs::RefValue::Object(push.request.commands[i].old_value);
  }
  return absl::OkStatus();
}

absl::Status StagedPushes::AskHooks(txn::Transaction& txn, const RepositoryId& id,
                                    Passage& passage) {
  PushGuards& guards = *passage.guards;
  if (!guards.hooks().has_any_before()) return absl::OkStatus();
  const std::shared_ptr<HookTurns::Turn> turn = turns_.at(id);
  if (!passage.has_passed_hooks) {
    // Move() has made the built-in checks.
    REPOTXN_RETURN_IF_ERROR(guards.AskHooks(turn, &passage.push.report, absl::OkStatus));
    REPOTXN_RETURN_IF_ERROR(RefusalsOf(passage.push.terms.path, passage.push.report));
    passage.has_passed_hooks = true;
  }
  if (guards.hook_writes().empty()) return absl::OkStatus();
  // The hooks have seen the newest state, in which the previous hooks' writes are committed.
  absl::Status extended = txn.Extend();
  if (!absl::IsAborted(extended) || turn == nullptr || turn->was_needed()) return extended;
  // These hooks have never written before, so the next attempt is the first to need a turn.
  turns_.clear();
  return RetryInTurn();
}

absl::Status StagedPushes::Stage(txn::Transaction& txn, const RepositoryId& id,
                                 Passage& passage) const {
  Push& push = passage.push;
  if (push.request.commands.empty()) return absl::OkStatus();
  // The moves were staged for the rest of the transaction to see, but a policy expects old values.
  std::vector<PushCommand> undone;
  for (size_t i = context_.options->policy ? push.request.commands.size() : 0; i-- > 0;) {
    const PushCommand& move = push.request.commands[i];
    REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue value,
                             ReadResolved(txn, id, *refs::RefName::Parse(move.name)));
    if (!value.SameAs(refs::RefValue::Object(move.new_value))) continue;
    REPOTXN_RETURN_IF_ERROR(StageMove(txn, id, {move.new_value, move.old_value, move.name}));
    undone.insert(undone.begin(), move);
  }
  const absl::Status staged = passage.guards->Stage(txn, id, &push.report, [&]() -> absl::Status {
    for (const PushCommand& move : undone) REPOTXN_RETURN_IF_ERROR(StageMove(txn, id, move));
    return absl::OkStatus();
  });
  return staged.ok() ? RefusalsOf(push.terms.path, push.report)
                     : NameQuotaOf(push.terms.path, staged);
}

void StagedPushes::Abandon(const RepositoryId& id) {
  Passage& passage = *passages_.at(id);
  passage.guards->Finish(nullptr, passage.push.terms.policy, passage.push.report);
  passages_.erase(id);
}

void StagedPushes::Finish(const txn::CommitResult& result) {
  turns_.clear();
  for (const auto& [id, passage] : passages_) passage->guards->reservation().Release();
  // Each takes another turn while those of the lower ids are still held, which keeps the order.
  while (!passages_.empty()) {
    const auto last = passages_.extract(std::prev(passages_.end()));
    const Push& push = last.mapped()->push;
    last.mapped()->guards->Finish(push.request.commands.empty() ? nullptr : &result,
                                  push.terms.policy, push.report);
  }
}

}  // namespace repotxn::protocol
