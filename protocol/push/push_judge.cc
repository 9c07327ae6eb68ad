#include "protocol/push/push_judge.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_map.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "locks/lock_key.h"
#include "locks/verdict.h"
#include "objects/error_detail.h"
#include "objects/read/object_lookup.h"
#include "objects/write/closure_check.h"
#include "refs/ref_error.h"
#include "refs/ref_name.h"
#include "refs/ref_reader.h"
#include "storage/base/check.h"
#include "storage/base/client_message.h"
#include "storage/status_macros.h"
#include "txn/ref_selection.h"
#include "txn/repository_settings.h"

namespace repotxn::protocol {
namespace {

using refs::RefName;
using refs::RefValue;

constexpr int kSymbolicDepthMax = 5;
constexpr absl::string_view kBranchPrefix = "refs/heads/";

// What a command demands or gives: the zero id is absence.
RefValue ValueOf(const ObjectId& id) { return id.empty() ? RefValue::Absent() : RefValue::Object(id); }

void RefuseIfHidden(const PushPolicy& policy, const PushCommand& command, RefReport* ref) {
  if (!policy.IsHidden(command.name, ref->target)) return;
  ref->refusal = std::string(command.is_delete() ? reason::kHiddenDeletion : reason::kHidden);
}

// Deleting a symbolic ref `name` deletes its `target`, so the rules apply to both.
absl::Status JudgeDeletion(txn::Transaction& txn, const RepositoryId& id, const PushPolicy& policy,
                           PushJudge::Pass pass, const RefName& name, const RefName& target,
                           RefReport* ref) {
  if (policy.deny_deletes && (name.IsBranch() || target.IsBranch())) {
    ref->refusal = std::string(reason::kDeletionProhibited);
    ref->detail = absl::StrCat("error: denying ref deletion for ", name.text());
    return absl::OkStatus();
  }
  if (!policy.deny_delete_current && !policy.warn_delete_current) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const RefValue head, txn.ReadRef(id, RefName::Head()));
  if (!head.is_symbolic()) return absl::OkStatus();
  refs::NamedRef current{head.target(), RefValue()};
  if (pass != PushJudge::Pass::kCommit) {
    REPOTXN_ASSIGN_OR_RETURN(current, FollowRef(txn, id, head.target()));
  }
  if (current.name != name && current.name != target) return absl::OkStatus();
  if (policy.deny_delete_current) {
    ref->refusal = std::string(reason::kCurrentBranch);
    ref->detail = absl::StrCat("error: refusing to delete the current branch: ", name.text());
  } else {
    ref->detail = "warning: deleting the current branch";
  }
  return absl::OkStatus();
}

// Update bots tell a lost race from other errors by these words of Git's, so a refusal begins with them.
std::string CannotLock(absl::string_view name) { return absl::StrCat("error: cannot lock ref '", name, "': "); }

std::string CannotLockMismatch(absl::string_view name, absl::string_view expected, absl::string_view found) {
  const std::string absent = RefValue::Absent().ToString();
  if (expected == absent) return CannotLock(name) + "reference already exists; ";
  if (found == absent) return absl::StrCat(CannotLock(name), "unable to resolve reference '", name, "'; ");
  return absl::StrCat(CannotLock(name), "is at ", found, " but expected ", expected, "; ");
}

}  // namespace

absl::StatusOr<PushPolicy> ReadPushPolicy(txn::Transaction& txn, const RepositoryId& id, const RequestSettings& request) {
  REPOTXN_ASSIGN_OR_RETURN(const objects::ParsedConfig config, txn::ReadSettings(txn, id));
  REPOTXN_ASSIGN_OR_RETURN(PushPolicy policy, PushPolicy::Parse(config));
  policy.Override(request);
  if (request.conceals_hidden_refs) {
    REPOTXN_ASSIGN_OR_RETURN(policy.unfetchable, config.HiddenRefs("uploadpack"));
    policy.unfetchable.insert(policy.unfetchable.end(), request.hidden_refs.begin(), request.hidden_refs.end());
  }
  return policy;
}

absl::Status CheckHttpPushes(const PushPolicy& policy) {
  if (policy.http_receive_pack) return absl::OkStatus();
  return absl::PermissionDeniedError("pushes to this repository are disabled by http.receivepack");
}

absl::StatusOr<refs::NamedRef> FollowRef(txn::Transaction& txn, const RepositoryId& id,
                                         const RefName& name) {
  RefName at = name;
  for (int depth = 0; depth <= kSymbolicDepthMax; ++depth) {
    REPOTXN_ASSIGN_OR_RETURN(RefValue value, txn.ReadRef(id, at));
    if (!value.is_symbolic()) return refs::NamedRef{std::move(at), std::move(value)};
    at = value.target();
  }
  return refs::NamedRef{name, RefValue::Absent()};
}

absl::StatusOr<RefValue> ReadResolved(txn::Transaction& txn, const RepositoryId& id,
                                      const RefName& name) {
  REPOTXN_ASSIGN_OR_RETURN(refs::NamedRef found, FollowRef(txn, id, name));
  return std::move(found.value);
}

std::string PushJudge::JudgeName(const PushCommand& command) {
  const absl::StatusOr<RefName> name = RefName::Parse(command.name);
  if (!name.ok()) {
    const auto is_long = [](absl::string_view part) { return part.size() > refs::kRefComponentBytesMax; };
    if (command.name.size() > refs::kRefNameBytesMax || absl::c_any_of(absl::StrSplit(command.name, '/'), is_long)) {
      return absl::StrCat("ref name is too long: expected at most ", refs::kRefNameBytesMax, " bytes, and ",
                          refs::kRefComponentBytesMax, " in a component");
    }
  }
  // A ref directly below refs/, such as refs/stash, can only be deleted.
  const bool is_too_short = !command.is_delete() && absl::c_count(command.name, '/') < 2;
  return name.ok() && !name->IsHead() && !is_too_short ? "" : std::string(reason::kBadName);
}

void PushJudge::Route(const PushPolicy& policy, PushReport* report) const {
  for (size_t i = 0; i < request_.commands.size(); ++i) {
    const PushCommand& command = request_.commands[i];
    RefReport& ref = report->refs[i];
    RefuseIfHidden(policy, command, &ref);
    ref.is_delegated =
        ref.ok() &&
        policy.IsForProcReceive(command.name, command.is_create(), command.is_delete()) &&
        RefName::Parse(command.name).ok();
  }
}

void PushJudge::JudgeWithoutRepository(PushReport* report) const {
  for (size_t i = 0; i < request_.commands.size(); ++i) {
    const PushCommand& command = request_.commands[i];
    RefReport& ref = report->refs[i];
    if (!ref.ok()) continue;
    ref.refusal = JudgeName(command);
    if (ref.ok() && !command.is_create()) {
      ref.refusal = std::string(reason::kUpdateFailed);
      ref.detail = absl::StrCat(CannotLockMismatch(command.name, command.old_value.ToHex(), RefValue::Absent().ToString()),
                                command.name, " is absent, the push expected ", command.old_value.ToHex());
    }
  }
}

std::string PushJudge::RivalOf(const txn::Transaction& txn, const RepositoryId& id,
                               const PushCommand& command, const RefValue& found) const {
  const auto conflict = locks::ConflictDetailOf(txn.previous_conflict());
  if (conflict.has_value() && conflict->rule == locks::ConflictRule::kRefWritten &&
      conflict->key == locks::LockKey::Ref(id, command.name).ToString()) {
    return absl::StrCat(" by transaction ", conflict->conflicting_transaction.ToHex(), " at LSN ",
                        conflict->conflicting_lsn.value());
  }
  if (changes_ == nullptr) return "";
  const ObjectId value =
      found.is_object() ? found.oid() : ObjectId::Zero(request_.capabilities.object_format);
  const auto change = changes_->Find(id, command.name, value);
  if (!change.has_value() || change->transaction_id == txn.id()) return "";
  std::string by = absl::StrCat(" by transaction ", change->transaction_id.ToHex());
  if (change->lsn != wal::Lsn()) absl::StrAppend(&by, " at LSN ", change->lsn.value());
  return by;
}

void PushJudge::RefuseMismatch(txn::Transaction& txn, const RepositoryId& id,
                               const PushCommand& command, const RefValue& found,
                               RefReport* ref) const {
  ref->lost_ref = ref->target.empty() ? command.name : ref->target;
  const std::string by = RivalOf(txn, id, command, found);
  const std::string is = found.is_absent() ? "absent" : absl::StrCat("at ", found.ToString());
  const std::string wanted =
      command.is_create() ? "it to be absent" : command.old_value.ToHex();
  const std::string seen = absl::StrCat("at LSN ", txn.snapshot_lsn().value());
  ref->refusal = absl::StrCat(reason::kUpdateFailed, ": changed", by.empty() ? " before" : by,
                              by.empty() ? absl::StrCat(" ", seen.substr(3)) : "");
  ref->detail = absl::StrCat(CannotLockMismatch(command.name, ValueOf(command.old_value).ToString(), found.ToString()),
                             command.name, " changed", by, ": it is ", is, " ", seen, ", the push expected ", wanted);
}

absl::Status PushJudge::JudgeOne(txn::Transaction& txn, const RepositoryId& id,
                                 const PushPolicy& policy, const PushCommand& command,
                                 Pass pass, RefReport* ref) const {
  ref->refusal = JudgeName(command);
  if (ref->ok()) RefuseIfHidden(policy, command, ref);
  if (!ref->ok()) return absl::OkStatus();
  const RefName name = *RefName::Parse(command.name);
  REPOTXN_ASSIGN_OR_RETURN(const refs::NamedRef found, FollowRef(txn, id, name));
  // The update hook has not seen an alias, so it must not become an update of its own.
  if (ref->alias_of && found.name.text() != ref->target) {
    ref->refusal = std::string(reason::kInconsistentAlias);
    return absl::OkStatus();
  }
  ref->target = found.name == name ? "" : found.name.text();
  RefuseIfHidden(policy, command, ref);
  if (ref->ok() && command.is_delete() && !command.is_create()) {
    REPOTXN_RETURN_IF_ERROR(JudgeDeletion(txn, id, policy, pass, name, found.name, ref));
  }
  if (ref->ok() && pass != Pass::kBeforeUpdateHook && !found.value.SameAs(ValueOf(command.old_value))) {
    RefuseMismatch(txn, id, command, found.value, ref);
  }
  return absl::OkStatus();
}

void PushJudge::JudgeAliases(PushReport* report) const {
  absl::flat_hash_map<absl::string_view, size_t> index_of;
  for (size_t i = 0; i < request_.commands.size(); ++i) index_of[request_.commands[i].name] = i;
  for (size_t i = 0; i < request_.commands.size(); ++i) {
    RefReport& alias = report->refs[i];
    const auto found = index_of.find(alias.target);
    if (found == index_of.end()) continue;
    const PushCommand& command = request_.commands[i];
    const PushCommand& other = request_.commands[found->second];
    if (command.old_value == other.old_value && command.new_value == other.new_value) {
      alias.alias_of = found->second;
      continue;
    }
    alias.refusal = report->refs[found->second].refusal = std::string(reason::kInconsistentAlias);
    alias.detail = absl::StrCat("error: refusing inconsistent update between symref '",
                                command.name, "' and its target '", other.name, "'");
  }
}

absl::Status PushJudge::Judge(txn::Transaction& txn, const RepositoryId& id,
                              const PushPolicy& policy, PushReport* report,
                              Pass pass) const {
  REPOTXN_DCHECK(report->refs.size() == request_.commands.size());
  bool has_symbolic = false;
  for (size_t i = 0; i < request_.commands.size(); ++i) {
    RefReport& ref = report->refs[i];
    if (!ref.ok() || ref.is_delegated) continue;
    REPOTXN_RETURN_IF_ERROR(JudgeOne(txn, id, policy, request_.commands[i], pass, &ref));
    has_symbolic |= !ref.target.empty();
  }
  if (has_symbolic) JudgeAliases(report);
  return absl::OkStatus();
}

absl::Status PushJudge::Stage(txn::Transaction& txn, const RepositoryId& id,
                              const PushPolicy& policy, PushReport* report) const {
  for (const bool deletes : {true, false}) {
    for (size_t i = 0; i < request_.commands.size(); ++i) {
      const PushCommand& command = request_.commands[i];
      RefReport& ref = report->refs[i];
      if (!ref.is_applied() || command.is_delete() != deletes) continue;
      // As in Git, a push that deletes a symbolic ref deletes its target.
      REPOTXN_ASSIGN_OR_RETURN(const RefName name, RefName::Parse(deletes && !ref.target.empty() ? ref.target : command.name));
      const absl::Status status = WithoutHiddenRef(
          txn.UpdateRef(id, refs::RefUpdate{name, ValueOf(command.old_value), ValueOf(command.new_value), false}), policy);
      if (status.ok()) continue;
      // A command that cannot hold is the client's matter; anything else ends the push.
      if (!absl::IsFailedPrecondition(status) && !absl::IsInvalidArgument(status) && !objects::IsTagChainTooLong(status)) return status;
      ref.refusal = RefusalOf(status, command.name, &ref.detail);
      if (const auto blocked = refs::DirectoryFileDetail(status)) ref.lost_ref = blocked->blocked_by;
      ref.has_lost_tip = objects::TipFaultOf(status) == objects::TipFaultKind::kMissing && !storage::HasHostText(status);
    }
  }
  return absl::OkStatus();
}

absl::Status PushJudge::StageHead(txn::Transaction& txn, const RepositoryId& id, const PushReport& report) const {
  REPOTXN_ASSIGN_OR_RETURN(const RefValue head, txn.ReadRef(id, RefName::Head()));
  if (!head.is_symbolic()) return absl::OkStatus();
  const std::string target = NewHeadTarget(head.target().text(), report);
  if (target.empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const RefValue current, txn.ReadRef(id, head.target()));
  if (!current.is_absent()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto branches, txn::SelectRefs(txn, id, {std::string(kBranchPrefix)}));
  if (!branches.refs.empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const RefName name, RefName::Parse(target));
  return txn.UpdateRef(id, refs::RefUpdate{RefName::Head(), std::nullopt, RefValue::Symbolic(name),
                                           /*no_deref=*/true});
}

std::string PushJudge::NewHeadTarget(absl::string_view head_target,
                                     const PushReport& report) const {
  std::string first;
  bool has_master = false;
  for (size_t i = 0; i < request_.commands.size(); ++i) {
    const PushCommand& command = request_.commands[i];
    if (!report.refs[i].is_applied() || command.is_delete()) continue;
    if (command.name == head_target) return "";
    if (command.name == "refs/heads/master") has_master = true;
    if (first.empty() && absl::StartsWith(command.name, kBranchPrefix)) first = command.name;
  }
  return has_master ? "refs/heads/master" : first;
}

absl::Status WithoutHiddenRef(absl::Status status, const PushPolicy& policy) {
  const auto blocked = refs::DirectoryFileDetail(status);
  if (!blocked || !policy.IsHidden(blocked->blocked_by)) return status;
  return absl::FailedPreconditionError("a hidden ref is in the way; choose another name");
}

std::string RefusalOf(const absl::Status& status, const std::string& name, std::string* detail) {
  // A push that has lost an object is told which one, below.
  const auto conflict = locks::ConflictDetailOf(status);
  if (conflict && conflict->rule != locks::ConflictRule::kObjectRemoved) {
    *detail = absl::StrCat(CannotLock(name), name, ": ", conflict->ToString());
    return absl::StrCat(reason::kUpdateFailed, ": changed by transaction ",
                        conflict->conflicting_transaction.ToHex(), " at LSN ",
                        conflict->conflicting_lsn.value());
  }
  if (const auto mismatch = refs::RefMismatchDetail(status)) {
    *detail = absl::StrCat(CannotLockMismatch(name, mismatch->expected, mismatch->found), name, " is ", mismatch->found,
                           ", the push expected ", mismatch->expected);
    return std::string(reason::kUpdateFailed);
  }
  if (const auto blocked = refs::DirectoryFileDetail(status)) {
    *detail = absl::StrCat(CannotLock(name), "'", blocked->blocked_by, "' exists; cannot create '", blocked->wanted,
                           "'; cannot have both ", blocked->wanted, " and ", blocked->blocked_by,
                           ": one is a directory of the other");
    return absl::StrCat(reason::kUpdateFailed, ": ", blocked->blocked_by, " exists");
  }
  const std::string oid = objects::ErrorDetail(status, "oid");
  if (!oid.empty()) *detail = absl::StrCat(name, ": object ", oid);
  if (const auto fault = objects::TipFaultOf(status)) return std::string(objects::TipFaultReason(*fault));
  // It was there when the pack was proved, or the ref judged.
  if (!oid.empty() && !objects::IsTagChainTooLong(status) && !absl::IsDataLoss(status)) {
    return absl::StrCat(reason::kMissingObjects, ": removed concurrently, push again");
  }
  return absl::StrCat(reason::kUpdateFailed, ": ", storage::ClientMessage(status));
}

}  // namespace repotxn::protocol
