#include "txn/staging/file_rules.h"

#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "objects/child/served_settings.h"
#include "objects/config/config_rules.h"
#include "storage/base/checksum.h"
#include "storage/status_macros.h"
#include "txn/read_only.h"

namespace repotxn::txn {
namespace {

bool RedirectsGit(absl::string_view path) { return path == "commondir" || path == ".git"; }

absl::Status CheckIsNotReadOnlyMarker(absl::string_view path) {
  if (path != kReadOnlyMarker) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat(path, " is reserved for the read-only switch: use `repo read-only`"));
}

absl::Status CheckConfigWrite(absl::string_view content, RepositoryFormats formats,
                              objects::ConfigFile file, OldContentReader read_old) {
  REPOTXN_RETURN_IF_ERROR(
      objects::CheckConfigIsUsable(content, formats.objects, file, formats.refs));
  REPOTXN_ASSIGN_OR_RETURN(const auto config, objects::ParsedConfig::Parse(content));
  REPOTXN_ASSIGN_OR_RETURN(auto faults, objects::FindUnsupportedSettings(config));
  if (faults.empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const std::string old_content, read_old());
  // A malformed file has no settings to keep.
  if (const auto old = objects::ParsedConfig::Parse(old_content);
      !absl::IsInvalidArgument(old.status())) {
    REPOTXN_RETURN_IF_ERROR(old.status());
    REPOTXN_ASSIGN_OR_RETURN(faults, objects::FindUnsupportedSettings(config, *old));
  }
  return faults.empty() ? absl::OkStatus()
                        : absl::InvalidArgumentError(absl::StrJoin(faults, "; "));
}

absl::Status CheckShallowSyntax(absl::string_view content, ObjectFormat format) {
  if (content.empty()) return absl::OkStatus();
  int number = 0;
  for (absl::string_view line : absl::StrSplit(absl::StripSuffix(content, "\n"), '\n')) {
    ++number;
    if (ObjectId::FromHex(line, format).ok()) continue;
    return absl::InvalidArgumentError(absl::StrCat("shallow line ", number, ": expected a ",
                                                   ObjectFormatName(format), " commit id"));
  }
  return absl::OkStatus();
}

// A graft gives a commit parents that connectivity checks and repacking do not see.
absl::Status CheckHasNoGrafts(absl::string_view content) {
  for (absl::string_view line : absl::StrSplit(content, '\n', absl::SkipWhitespace())) {
    if (line[0] != '#')
      return absl::InvalidArgumentError("grafts are not supported: use refs/replace/");
  }
  return absl::OkStatus();
}

// `git fsck` and `git gc` read the index of a bare repository too.
absl::Status CheckIndexFile(absl::string_view content, ObjectFormat format) {
  constexpr size_t kHeaderBytes = 12;
  if (absl::StartsWith(content, "DIRC") && content.size() >= kHeaderBytes + ObjectIdBytes(format)) {
    const absl::string_view body = content.substr(0, content.size() - ObjectIdBytes(format));
    if (absl::EndsWith(content,
                       format == ObjectFormat::kSha1 ? storage::Sha1(body) : storage::Sha256(body)))
      return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      "invalid file named index: expected a Git index with a valid checksum");
}

// core.hooksPath may name any directory, now or later, and a hook may run those in NAME.d. There,
// only the content tells a hook from other data.
bool LooksLikeHook(absl::string_view path, absl::string_view content) {
  const std::vector<absl::string_view> parts = absl::StrSplit(path, '/');
  const bool has_hook_name = objects::IsServedHook(parts.back());
  if (has_hook_name && parts.size() == 2 && parts.front() == "hooks") return true;
  if (!absl::StartsWith(content, "#!") && !absl::StartsWith(content, "\177ELF")) return false;
  absl::string_view parent = parts.size() > 1 ? parts[parts.size() - 2] : "";
  return has_hook_name || (absl::ConsumeSuffix(&parent, ".d") && objects::IsServedHook(parent));
}

}  // namespace

absl::StatusOr<uint32_t> DefaultFileMode(absl::string_view path, absl::string_view content,
                                         std::optional<uint32_t> old_mode) {
  // Otherwise such a hook would be stored, and silently never run.
  if (const std::string fault = objects::UnsupportedHookMessage(path); !fault.empty()) {
    return absl::InvalidArgumentError(fault);
  }
  const bool is_hook = LooksLikeHook(path, content);
  if (!old_mode) return is_hook ? 0755 : 0644;
  if (!is_hook || (*old_mode & 0111) != 0) return *old_mode;
  return absl::InvalidArgumentError(
      "the hook is not executable, so it would not run: give the mode 0755, or 0644 to keep it "
      "switched off");
}

absl::Status CheckFileWrite(absl::string_view path, absl::string_view content, uint32_t mode,
                            RepositoryFormats formats, OldContentReader read_old) {
  REPOTXN_RETURN_IF_ERROR(CheckIsNotReadOnlyMarker(path));
  if ((mode & 0400) == 0)
    return absl::InvalidArgumentError("invalid mode: expected a file that its owner can read");
  if (RedirectsGit(path)) {
    return absl::InvalidArgumentError(
        "commondir and .git are reserved: they redirect Git to another directory");
  }
  if (path == "config")
    return CheckConfigWrite(content, formats, objects::ConfigFile::kMain, read_old);
  if (path == "config.worktree")
    return CheckConfigWrite(content, formats, objects::ConfigFile::kWorktree, read_old);
  if (const std::string fault = objects::UnsupportedHookMessage(path);
      !fault.empty() && (mode & 0111) != 0) {
    return absl::InvalidArgumentError(fault);
  }
  if (path == "shallow") return CheckShallowSyntax(content, formats.objects);
  if (path == "info/grafts") return CheckHasNoGrafts(content);
  if (path == "index") return CheckIndexFile(content, formats.objects);
  return absl::OkStatus();
}

absl::Status CheckFileRemoval(absl::string_view path, RepositoryFormats formats) {
  REPOTXN_RETURN_IF_ERROR(CheckIsNotReadOnlyMarker(path));
  if (path != "config") return absl::OkStatus();
  if (formats.refs != RefFormat::kFiles) {
    return absl::FailedPreconditionError(
        "cannot remove config: without it Git assumes the files ref format");
  }
  if (formats.objects == ObjectFormat::kSha1) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "cannot remove config: without it Git assumes the sha1 object format");
}

absl::Status CheckDirectoryCreation(absl::string_view path) {
  REPOTXN_RETURN_IF_ERROR(CheckIsNotReadOnlyMarker(path));
  const bool is_git_file = path == "config" || path == "config.worktree" || path == "shallow" ||
                           path == "info/grafts" || path == "index";
  if (!is_git_file && !RedirectsGit(path)) return absl::OkStatus();
  return absl::FailedPreconditionError("cannot create the directory: Git reserves its name");
}

}  // namespace repotxn::txn
