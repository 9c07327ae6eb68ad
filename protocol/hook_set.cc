#include "protocol/hook_set.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "storage/host_programs.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

constexpr std::array<absl::string_view, 6> kHookNames = {"pre-receive",           "update",
                                                         "reference-transaction", "proc-receive",
                                                         "post-receive",          "post-update"};

absl::Status UnreadableHooks(absl::string_view whose, const absl::Status& why) {
  return absl::FailedPreconditionError(absl::StrCat("cannot read ", whose, ": ", why.message()));
}

absl::Status AddHostHooks(const std::string& directory, HookSet* hooks) {
  for (size_t i = 0; i < kHookNames.size(); ++i) {
    std::string path = absl::StrCat(directory, "/", kHookNames[i]);
    REPOTXN_ASSIGN_OR_RETURN(const bool is_hook, storage::IsProgram(path));
    // core.hooksPath may name the server's directory.
    if (is_hook && !absl::c_linear_search(hooks->programs[i], path)) {
      hooks->programs[i].push_back(std::move(path));
    }
  }
  return absl::OkStatus();
}

// `path` without "." and "..", as a prefix of files in the repository.
absl::StatusOr<std::string> HookPrefix(absl::string_view path) {
  std::vector<absl::string_view> parts;
  for (const absl::string_view part : absl::StrSplit(path, '/', absl::SkipEmpty())) {
    if (part == ".." && parts.empty()) {
      return absl::FailedPreconditionError(
          "core.hooksPath leaves the repository: expected a directory in it or an absolute path");
    }
    if (part == "..") {
      parts.pop_back();
    } else if (part != ".") {
      parts.push_back(part);
    }
  }
  std::string prefix;
  for (const absl::string_view part : parts) absl::StrAppend(&prefix, part, "/");
  return prefix;
}

}  // namespace

absl::string_view HookName(Hook hook) { return kHookNames[static_cast<size_t>(hook)]; }

bool HookSet::has_any_before() const {
  return has_pre_receive() || has_update() || has(Hook::kReferenceTransaction) ||
         has(Hook::kProcReceive);
}

bool HookSet::has_any_after() const {
  return has_post_receive() || has(Hook::kPostUpdate) || has(Hook::kReferenceTransaction);
}

absl::StatusOr<HookSet> ReadServerHooks(const std::string& directory) {
  HookSet hooks;
  if (directory.empty()) return hooks;
  absl::Status status = directory.starts_with('/')
                            ? storage::CheckSearchableDirectory(directory)
                            : absl::InvalidArgumentError("expected an absolute path");
  if (status.ok()) status = AddHostHooks(directory, &hooks);
  if (!status.ok()) return UnreadableHooks("the server's hooks directory", status);
  return hooks;
}

absl::StatusOr<HookSet> ReadHookSet(txn::Transaction& txn, const RepositoryId& id,
                                    const PushPolicy& policy, HookSet hooks) {
  const std::string directory = policy.hooks_path.value_or("hooks");
  if (directory.empty()) return hooks;
  if (directory.starts_with('/')) {
    const absl::Status status = AddHostHooks(directory, &hooks);
    if (!status.ok()) return UnreadableHooks("core.hooksPath", status);
    return hooks;
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::string prefix, HookPrefix(directory));
  for (size_t i = 0; i < kHookNames.size(); ++i) {
    if (static_cast<Hook>(i) == Hook::kProcReceive && policy.proc_receive_refs.empty()) continue;
    std::string path = absl::StrCat(prefix, kHookNames[i]);
    const absl::StatusOr<txn::FileValue> file = txn.ReadFile(id, path);
    if (absl::IsNotFound(file.status())) continue;
    if (absl::IsInvalidArgument(file.status())) return UnreadableHooks(path, file.status());
    REPOTXN_RETURN_IF_ERROR(file.status());
    if ((file->mode & 0111) != 0) hooks.programs[i].push_back(std::move(path));
  }
  return hooks;
}

}  // namespace repotxn::protocol
