#include "protocol/hooks/hook_set.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "storage/base/client_message.h"
#include "storage/os/host_programs.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

constexpr std::array<absl::string_view, 6> kHookNames = {"pre-receive",           "update",
                                                         "reference-transaction", "proc-receive",
                                                         "post-receive",          "post-update"};

absl::Status UnreadableHooks(absl::string_view whose, const absl::Status& why) {
  return absl::FailedPreconditionError(
      absl::StrCat("cannot read ", whose, ": ", storage::ClientMessage(why)));
}

void HintAtIgnoredHook(absl::string_view path, storage::ProgramState state, HookSet* hooks) {
  std::string hint = absl::StrCat("The '", path, "' hook was ignored because it's ",
                                  state == storage::ProgramState::kDanglingLink
                                      ? "a symbolic link to a missing file."
                                      : "not set as executable.");
  if (!absl::c_linear_search(hooks->hints, hint)) hooks->hints.push_back(std::move(hint));
}

absl::Status AddHostHooks(const std::string& directory, bool advises, HookSet* hooks) {
  for (size_t i = 0; i < kHookNames.size(); ++i) {
    std::string path = absl::StrCat(directory, "/", kHookNames[i]);
    REPOTXN_ASSIGN_OR_RETURN(const storage::ProgramState state, storage::LookUpProgram(path));
    const bool is_hook = state == storage::ProgramState::kExecutable;
    if (advises && !is_hook && state != storage::ProgramState::kAbsent) {
      HintAtIgnoredHook(path, state, hooks);
    }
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

// A listing does not tell an empty directory from a missing one, so this asks the parent.
absl::StatusOr<bool> HasHookDirectory(txn::Transaction& txn, const RepositoryId& id,
                                      absl::string_view path) {
  if (path.empty()) return true;
  const size_t name_start = path.rfind('/') + 1;  // 0 if there is no slash
  REPOTXN_ASSIGN_OR_RETURN(
      const auto names, txn.ListDirectory(id, absl::StripSuffix(path.substr(0, name_start), "/")));
  return absl::c_linear_search(names, path.substr(name_start)) && !txn.ReadFile(id, path).ok();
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
  if (status.ok()) status = AddHostHooks(directory, /*advises=*/true, &hooks);
  if (!status.ok()) return UnreadableHooks("the server's hooks directory", status);
  return hooks;
}

absl::StatusOr<HookSet> ReadHookSet(txn::Transaction& txn, const RepositoryId& id,
                                    const PushPolicy& policy, HookSet hooks) {
  const std::string directory = policy.hooks_path.value_or("hooks");
  if (directory.empty()) return hooks;
  if (directory.starts_with('/')) {
    const absl::Status status = AddHostHooks(directory, policy.advise_ignored_hook, &hooks);
    if (!status.ok()) return UnreadableHooks("core.hooksPath", status);
    return hooks;
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::string prefix, HookPrefix(directory));
  // One listing spares the reads of absent hooks. If it fails, they say why.
  const auto names = txn.ListDirectory(id, absl::StripSuffix(prefix, "/"));
  for (size_t i = 0; i < kHookNames.size(); ++i) {
    if (names.ok() && !absl::c_linear_search(*names, kHookNames[i])) continue;
    if (static_cast<Hook>(i) == Hook::kProcReceive && policy.proc_receive_refs.empty()) continue;
    std::string path = absl::StrCat(prefix, kHookNames[i]);
    const absl::StatusOr<txn::FileValue> file = txn.ReadFile(id, path);
    if (absl::IsNotFound(file.status())) continue;
    if (absl::IsInvalidArgument(file.status())) return UnreadableHooks(path, file.status());
    REPOTXN_RETURN_IF_ERROR(file.status());
    if ((file->mode & 0111) != 0) {
      hooks.programs[i].push_back(std::move(path));
    } else if (policy.advise_ignored_hook) {
      HintAtIgnoredHook(path, storage::ProgramState::kNotExecutable, &hooks);
    }
  }
  return hooks;
}

absl::Status HintAtMissingHooksPath(txn::Transaction& txn, const RepositoryId& id,
                                    const PushPolicy& policy, HookSet* hooks) {
  const std::string directory = policy.hooks_path.value_or("");
  if (directory.empty() || directory == "/dev/null") return absl::OkStatus();
  if (directory.starts_with('/')) {
    if (storage::CheckSearchableDirectory(directory).ok()) return absl::OkStatus();
  } else {
    REPOTXN_ASSIGN_OR_RETURN(const std::string prefix, HookPrefix(directory));
    REPOTXN_ASSIGN_OR_RETURN(const bool exists,
                             HasHookDirectory(txn, id, absl::StripSuffix(prefix, "/")));
    if (exists) return absl::OkStatus();
  }
  hooks->hints.push_back(
      absl::StrCat("The repository's hooks were ignored because core.hooksPath '", directory,
                   "' is not an existing directory."));
  return absl::OkStatus();
}

}  // namespace repotxn::protocol
