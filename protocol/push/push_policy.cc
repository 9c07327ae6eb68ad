#include "protocol/push/push_policy.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/child/git_program.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

using PolicySetting = objects::ParsedConfig::Setting;

// A later row overrides an earlier one for the same field.
constexpr std::pair<absl::string_view, bool PushPolicy::*> kPolicySwitches[] = {
    {"http.receivepack", &PushPolicy::http_receive_pack},
    {"receive.advertiseatomic", &PushPolicy::advertise_atomic},
    {"receive.advertisepushoptions", &PushPolicy::advertise_push_options},
    {"receive.denydeletes", &PushPolicy::deny_deletes},
    {"receive.denynonfastforwards", &PushPolicy::deny_non_fast_forwards},
    {"receive.shallowupdate", &PushPolicy::shallow_update},
    {"receive.updateserverinfo", &PushPolicy::update_server_info},
    {"repack.usedeltabaseoffset", &PushPolicy::advertise_ofs_delta},
    {"transfer.advertisesid", &PushPolicy::advertise_session_id},
    {"transfer.fsckobjects", &PushPolicy::fsck_objects},
    {"receive.fsckobjects", &PushPolicy::fsck_objects},
};

absl::Status ReadDenyDeleteCurrent(const PolicySetting& setting, PushPolicy* policy) {
  const std::string word = absl::AsciiStrToLower(setting.value.value_or(""));
  policy->warn_delete_current = word == "warn";
  policy->deny_delete_current = word == "refuse" || word == "updateinstead";
  if (policy->warn_delete_current || policy->deny_delete_current || word == "ignore") {
    return absl::OkStatus();
  }
  const absl::StatusOr<bool> denies = objects::BoolOf(setting);
  if (!denies.ok()) return objects::InvalidSetting(setting, "a boolean, ignore, warn or refuse");
  policy->deny_delete_current = *denies;
  return absl::OkStatus();
}

absl::Status ReadFsckSeverity(const PolicySetting& setting, absl::string_view id,
                              PushPolicy* policy) {
  // Git skips an id that it does not know.
  REPOTXN_ASSIGN_OR_RETURN(const bool is_known, objects::IsFsckMessageId(id));
  if (!is_known) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const std::string severity, objects::FsckSeverityOf(setting));
  absl::StrAppend(&policy->fsck_severities, policy->fsck_severities.empty() ? "" : ",", id, "=",
                  severity);
  return absl::OkStatus();
}

absl::Status ReadPolicySetting(const PolicySetting& setting, PushPolicy* policy) {
  absl::string_view key = setting.key;
  if (key == "receive.denydeletecurrent") return ReadDenyDeleteCurrent(setting, policy);
  if (key == "core.hookspath") {
    REPOTXN_ASSIGN_OR_RETURN(policy->hooks_path, objects::PathOf(setting));
  } else if (key == "receive.procreceiverefs") {
    REPOTXN_ASSIGN_OR_RETURN(policy->proc_receive_refs.emplace_back(), objects::TextOf(setting));
  } else if (key == "receive.fsck.skiplist") {
    REPOTXN_ASSIGN_OR_RETURN(policy->fsck_skip_lists.emplace_back(), objects::PathOf(setting));
  } else if (absl::ConsumePrefix(&key, "receive.fsck.")) {
    return ReadFsckSeverity(setting, key, policy);
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<PushPolicy> PushPolicy::Parse(const objects::ParsedConfig& config) {
  REPOTXN_RETURN_IF_ERROR(config.CheckIsComplete());
  PushPolicy policy;
  for (const auto& [key, field] : kPolicySwitches) {
    REPOTXN_ASSIGN_OR_RETURN(policy.*field, config.Bool(key, policy.*field));
  }
  for (const PolicySetting& setting : config.settings()) {
    REPOTXN_RETURN_IF_ERROR(ReadPolicySetting(setting, &policy));
    if (setting.key == "receive.keepalive") policy.keep_alive = absl::ZeroDuration();
  }
  REPOTXN_ASSIGN_OR_RETURN(const int64_t seconds, config.Number("receive.keepalive", 0));
  if (seconds > 0) policy.keep_alive = absl::Seconds(seconds);
  REPOTXN_ASSIGN_OR_RETURN(const int64_t bytes_max, config.Number("receive.maxinputsize", 0));
  policy.input_bytes_max = std::max<int64_t>(bytes_max, 0);
  // It protects nothing, so an invalid value does not stop the push.
  policy.advise_ignored_hook = config.Bool("advice.ignoredhook", true).value_or(true);
  REPOTXN_ASSIGN_OR_RETURN(policy.hidden, config.HiddenRefs("receive"));
  return policy;
}

void PushPolicy::Override(const RequestSettings& settings) {
  hidden.insert(hidden.end(), settings.hidden_refs.begin(), settings.hidden_refs.end());
  input_bytes_max = settings.pack_bytes_max.value_or(input_bytes_max);
  deny_deletes = settings.deny_deletes.value_or(deny_deletes);
  deny_delete_current = settings.deny_delete_current.value_or(deny_delete_current);
  if (settings.deny_delete_current) warn_delete_current = false;
  deny_non_fast_forwards = settings.deny_non_fast_forwards.value_or(deny_non_fast_forwards);
  fsck_objects = settings.fsck_objects.value_or(fsck_objects);
}

bool PushPolicy::IsHidden(absl::string_view name, absl::string_view target) const {
  return objects::IsRefHidden(hidden, name) || objects::IsRefHidden(unfetchable, name) ||
         (!target.empty() && objects::IsRefHidden(unfetchable, target));
}

bool PushPolicy::IsForProcReceive(absl::string_view name, bool is_create, bool is_delete) const {
  return std::any_of(proc_receive_refs.begin(), proc_receive_refs.end(),
                     [&](absl::string_view rule) {
                       // "<modifiers>:<prefix>" selects (a)dded, (d)eleted or (m)odified refs; '!'
                       // inverts the prefix.
                       absl::string_view modifiers = "adm";
                       if (const size_t colon = rule.find(':'); colon != absl::string_view::npos) {
                         modifiers = rule.substr(0, colon);
                         rule.remove_prefix(colon + 1);
                       }
                       const auto has = [modifiers](char modifier) {
                         return absl::StrContains(modifiers, modifier);
                       };
                       if ((is_create && !has('a')) || (is_delete && !has('d'))) return false;
                       if (!is_create && !is_delete && !has('m')) return false;
                       return objects::IsRefAtOrBelow(name, rule) != has('!');
                     });
}

absl::Status PushPolicy::ApplyTo(txn::Transaction& transaction, const RepositoryId& id,
                                 txn::IndexPackOptions* options) const {
  if (input_bytes_max > 0 &&
      (options->pack_bytes_max <= 0 || input_bytes_max < options->pack_bytes_max)) {
    options->pack_bytes_max = input_bytes_max;
  }
  options->fsck_objects = fsck_objects;
  if (!fsck_objects) return absl::OkStatus();
  options->fsck_severities = fsck_severities;
  for (const std::string& path : fsck_skip_lists) {
    if (path.starts_with('/')) {
      options->fsck_skip_files.push_back(path);
      continue;
    }
    const auto file = transaction.ReadFile(id, absl::StripPrefix(path, "./"));
    if (absl::IsNotFound(file.status()) || absl::IsInvalidArgument(file.status())) {
      return absl::FailedPreconditionError(
          "cannot read receive.fsck.skipList: expected a file of the repository or an absolute "
          "path");
    }
    REPOTXN_RETURN_IF_ERROR(file.status());
    absl::StrAppend(&options->fsck_skip_list, file->content, "\n");
  }
  return absl::OkStatus();
}

}  // namespace repotxn::protocol
