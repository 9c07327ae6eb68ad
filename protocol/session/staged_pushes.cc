#include "protocol/session/staged_pushes.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "protocol/hooks/push_hooks.h"
#include "protocol/push/push_judge.h"
#include "protocol/push/server_info.h"
#include "protocol/session/receive_pack.h"
#include "protocol/wire/served_format.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/git_operations.h"
#include "txn/read_only.h"

namespace repotxn::protocol {
namespace {

constexpr size_t kPushMessageBytesMax = 64 << 10;
constexpr int64_t kPackForHooksBytesMax = 512 << 20;

absl::Status BranchRefused(absl::string_view path, absl::string_view name, absl::string_view why) {
  return absl::PermissionDeniedError(absl::StrCat(name, " of ", path, " was refused: ", why));
}

absl::Status FirstRefusalOf(absl::string_view path, const PushReport& report) {
  for (const RefReport& ref : report.refs) {
    if (!ref.ok()) return BranchRefused(path, ref.name, ref.refusal);
  }
  return absl::OkStatus();
}

absl::StatusOr<HookSet> HooksSeenBy(txn::Transaction& txn, const RepositoryId& id,
                                    const Request& client, const HookSet& server_hooks) {
  REPOTXN_ASSIGN_OR_RETURN(const PushPolicy policy, ReadPushPolicy(txn, id, client.settings));
  return ReadHookSet(txn, id, policy, server_hooks);
}

}  // namespace

// The hooks of one repository's push. It outlives an attempt, and owns what `hooks` points to.
struct StagedPushes::HookRun {
  Request client;
  PushRequest request;
  PushReport report;
  HookSet server_programs;
  HookSet programs;
  txn::HookWrites writes;
  bool has_accepted = false;
  std::optional<PushHooks> hooks;
};

StagedPushes::StagedPushes(Server* server, Request client)
    : server_(*server->receive_pack_), client_(std::move(client)) {
  REPOTXN_DCHECK(!server_.options_.policy && !server_.options_.before_commit);
}

StagedPushes::~StagedPushes() = default;

int StagedPushes::retries_max() const { return server_.options_.retries_max; }

absl::StatusOr<ObjectId> StagedPushes::Admit(txn::Transaction& txn, const RepositoryId& id,
                                             const refs::RefName& branch, int64_t bytes) {
  REPOTXN_RETURN_IF_ERROR(CheckRefFormatIsServed(txn, id));
  REPOTXN_ASSIGN_OR_RETURN(const PushPolicy policy, ReadPushPolicy(txn, id, client_.settings));
  REPOTXN_RETURN_IF_ERROR(CheckHttpPushes(policy));
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryInfo info, txn.Describe(id));
  REPOTXN_ASSIGN_OR_RETURN(const bool is_read_only, txn::IsReadOnly(txn, id));
  if (is_read_only)
    return absl::FailedPreconditionError(absl::StrCat("repository ", info.path, " is read-only"));
  if (policy.IsHidden(branch.text()))
    return BranchRefused(info.path, branch.text(), reason::kHidden);
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue tip, ReadResolved(txn, id, branch));
  // That hook moves other refs instead, so there would be no tip to report or to build on.
  if (policy.IsForProcReceive(branch.text(), tip.is_absent(), /*is_delete=*/false))
    return BranchRefused(info.path, branch.text(),
                         "the proc-receive hook handles it, so push it with Git");

  Push& push = pushes_[id];
  push.path = info.path;
  push.request.capabilities.object_format = info.format;
  push.request.capabilities.atomic = true;
  push.updates_server_info = policy.update_server_info;
  push.bytes += bytes;
  if (policy.input_bytes_max > 0 && push.bytes > policy.input_bytes_max) {
    return absl::ResourceExhaustedError(
        absl::StrCat("the new content exceeds receive.maxInputSize: expected at most ",
                     policy.input_bytes_max, " bytes"));
  }
  return tip.is_object() ? tip.oid() : ObjectId::Zero(info.format);
}

absl::Status StagedPushes::Move(txn::Transaction& txn, const RepositoryId& id,
                                const PushCommand& command, const std::vector<ObjectId>& bases) {
  REPOTXN_DCHECK(pushes_.contains(id) && !command.is_delete());
  Push& push = pushes_.at(id);
  const PushRequest request{{}, {command}, push.request.capabilities, {}};
  PushReport report{"", {{command.name, "", ""}}};
  const PushJudge judge(request, /*changes=*/nullptr);
  REPOTXN_ASSIGN_OR_RETURN(const PushPolicy policy, ReadPushPolicy(txn, id, client_.settings));
  REPOTXN_RETURN_IF_ERROR(judge.Judge(txn, id, policy, &report));
  REPOTXN_RETURN_IF_ERROR(FirstRefusalOf(push.path, report));
  if (command.is_create()) REPOTXN_RETURN_IF_ERROR(judge.StageHead(txn, id, report));
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefName name, refs::RefName::Parse(command.name));
  REPOTXN_RETURN_IF_ERROR(txn.UpdateRef(id, {name, refs::RefValue::Object(command.old_value),
                                             refs::RefValue::Object(command.new_value), false}));

  push.bases.insert(push.bases.end(), bases.begin(), bases.end());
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
  std::erase_if(pushes_, [](const auto& push) { return push.second.request.commands.empty(); });
  return absl::OkStatus();
}

absl::Status StagedPushes::ReserveQuota(txn::Transaction& txn, const RepositoryId& id) {
  txn::QuotaReservation& share = reservations_.try_emplace(id, server_.store_).first->second;
  absl::Status reserved = share.ReserveStaged(txn, id);
  if (!txn::IsOverQuota(reserved)) return reserved;
  return {reserved.code(), absl::StrCat(pushes_.at(id).path, ": ", reserved.message())};
}

absl::Status StagedPushes::Conclude(txn::Transaction& txn) {
  REPOTXN_RETURN_IF_ERROR(ForgetDeletedBranches(txn));
  std::erase_if(reservations_, [&](const auto& share) { return !pushes_.contains(share.first); });
  for (auto next = runs_.begin(); next != runs_.end();) {
    const auto& [id, run] = *next++;
    const auto push = pushes_.find(id);
    const bool is_current = push != pushes_.end() && run->has_accepted &&
                            run->request.commands == push->second.request.commands;
    if (!is_current) Abandon(id);
  }
  // No hook runs for a transaction that one of the quotas refuses.
  for (const auto& [id, push] : pushes_) REPOTXN_RETURN_IF_ERROR(ReserveQuota(txn, id));
  for (const auto& [id, push] : pushes_) REPOTXN_RETURN_IF_ERROR(AskHooks(txn, id, push));
  for (const auto& [id, run] : runs_) {
    if (run->writes.empty()) continue;
    // The hooks have seen the newest state, in which the previous hooks' writes are committed.
    REPOTXN_RETURN_IF_ERROR(txn.Extend());
    REPOTXN_RETURN_IF_ERROR(txn::StageHookWrites(txn, id, run->writes));
    REPOTXN_RETURN_IF_ERROR(ReserveQuota(txn, id));
  }
  for (const auto& [id, run] : runs_) {
    if (!run->hooks->Prepare(run->report))
      return BranchRefused(pushes_.at(id).path, run->report.refs.front().name,
                           reason::kAbortedByHook);
  }
  return absl::OkStatus();
}

absl::Status StagedPushes::AskHooks(txn::Transaction& txn, const RepositoryId& id,
                                    const Push& push) {
  auto run = std::make_unique<HookRun>();
  REPOTXN_ASSIGN_OR_RETURN(run->server_programs, ReadServerHooks(server_.options_.hooks_directory));
  // This declares the reads, so that a concurrent change of the hooks is a conflict.
  REPOTXN_RETURN_IF_ERROR(HooksSeenBy(txn, id, client_, run->server_programs).status());
  // Hooks run in a copy of the committed repository, which lacks the transaction's own files.
  txn::BeginOptions begin;
  begin.access = txn::Access::kReadOnly;
  REPOTXN_ASSIGN_OR_RETURN(auto stored, server_.store_->Begin(begin));
  absl::StatusOr<txn::RepositoryInfo> info = stored->Describe(id);
  if (absl::IsNotFound(info.status())) {
    stored = nullptr;
    info = txn.Describe(id);
    run->programs = run->server_programs;
  } else {
    REPOTXN_ASSIGN_OR_RETURN(run->programs,
                             HooksSeenBy(*stored, id, client_, run->server_programs));
  }
  REPOTXN_RETURN_IF_ERROR(info.status());
  if (const auto earlier = runs_.find(id); earlier != runs_.end()) {
    if (earlier->second->programs == run->programs) return absl::OkStatus();
    Abandon(id);
  }
  for (const std::string& hint : run->programs.hints)
    Print(absl::StrCat("hint: ", CleanLine(hint), "\n"));
  run->client = client_;
  REPOTXN_ASSIGN_OR_RETURN(run->client.path, txn::RepositoryPath::Parse(info->path));
  run->request = push.request;
  run->report = push.report;
  run->hooks.emplace(PushHooks::Context{server_.store_, &server_.options_, &server_.hook_turns_,
                                        &server_.hook_jobs_, &run->client, &run->request,
                                        &run->programs, &run->server_programs,
                                        [this](absl::string_view text) { Print(text); }, txn.id()});
  HookRun* const kept = runs_.emplace(id, std::move(run)).first->second.get();
  if (kept->programs.has_any_before())
    REPOTXN_RETURN_IF_ERROR(RunHooksBefore(txn, stored.get(), id, push, kept));
  kept->has_accepted = true;
  return absl::OkStatus();
}

absl::Status StagedPushes::RunHooksBefore(txn::Transaction& txn, txn::Transaction* stored,
                                          const RepositoryId& id, const Push& push, HookRun* run) {
  // The hooks get the pack that a Git client would have sent.
  std::string revisions;
  for (const PushCommand& command : push.request.commands)
    absl::StrAppend(&revisions, command.new_value.ToHex(), "\n");
  if (stored != nullptr) {
    for (const ObjectId& base : push.bases) {
      REPOTXN_ASSIGN_OR_RETURN(const bool is_stored, stored->ObjectExists(id, base));
      if (is_stored) absl::StrAppend(&revisions, "^", base.ToHex(), "\n");
    }
  }
  REPOTXN_ASSIGN_OR_RETURN(txn::GitRun packed,
                           txn::RunGit(txn, id,
                                       {"pack-objects", "-q", "--revs", "--stdout", "--window=0",
                                        "--no-use-bitmap-index"},
                                       {.input = objects::TextSource(std::move(revisions)),
                                        .output_bytes_max = kPackForHooksBytesMax}));
  REPOTXN_ASSIGN_OR_RETURN(const auto staging,
                           server_.store_->StageObjects(txn.id(), run->client.path,
                                                        push.request.capabilities.object_format));
  REPOTXN_RETURN_IF_ERROR(staging->IndexPack(objects::TextSource(std::move(packed.output)), {}));

  PushHooks& hooks = *run->hooks;
  REPOTXN_RETURN_IF_ERROR(
      hooks.Open(stored != nullptr ? std::optional(id) : std::nullopt, staging, {}, &run->report));
  hooks.RunPreReceive(&run->report);
  hooks.RunUpdate(&run->report);
  REPOTXN_ASSIGN_OR_RETURN(run->writes, hooks.Collect(&run->report));
  return FirstRefusalOf(push.path, run->report);
}

void StagedPushes::Abandon(const RepositoryId& id) {
  const auto run = runs_.extract(id);
  REPOTXN_DCHECK(!run.empty());
  run.mapped()->hooks->Finish(nullptr, run.key(), run.mapped()->report);
}

void StagedPushes::Finish(const txn::CommitResult& result) {
  reservations_.clear();
  // Each takes another turn while those of the lower ids are still held, which keeps the order.
  for (auto run = runs_.rbegin(); run != runs_.rend(); ++run)
    run->second->hooks->Finish(&result, run->first, run->second->report);
  runs_.clear();
  for (const auto& [id, push] : pushes_) {
    if (result.committed() && push.updates_server_info)
      Print(UpdateServerInfo(*server_.store_, id, client_, retries_max()));
  }
}

void StagedPushes::Print(absl::string_view text) {
  absl::StrAppend(&messages_, text.substr(0, kPushMessageBytesMax - messages_.size()));
}

}  // namespace repotxn::protocol
