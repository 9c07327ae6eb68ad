#include "txn/repository_settings.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

absl::StatusOr<std::string> ReadSettingsFile(Transaction& transaction, const RepositoryId& id,
                                             absl::string_view path) {
  absl::StatusOr<FileValue> file = transaction.ReadFile(id, path);
  if (absl::IsNotFound(file.status())) return "";
  if (!file.ok()) return file.status();
  return std::move(file->content);
}

absl::StatusOr<objects::ParsedConfig> ParseStoredSettings(absl::string_view text) {
  absl::StatusOr<objects::ParsedConfig> config = objects::ParsedConfig::Parse(text);
  if (!absl::IsInvalidArgument(config.status())) return config;
  return absl::FailedPreconditionError(absl::StrCat(
      "the configuration of the repository is malformed: ", config.status().message()));
}

}  // namespace

absl::StatusOr<objects::ParsedConfig> ReadSettings(Transaction& transaction,
                                                   const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string text, ReadSettingsFile(transaction, id, "config"));
  REPOTXN_ASSIGN_OR_RETURN(objects::ParsedConfig config, ParseStoredSettings(text));
  REPOTXN_ASSIGN_OR_RETURN(const bool has_more, config.Bool("extensions.worktreeconfig", false));
  if (!has_more) return config;
  REPOTXN_ASSIGN_OR_RETURN(const std::string more,
                           ReadSettingsFile(transaction, id, "config.worktree"));
  return ParseStoredSettings(absl::StrCat(text, "\n", absl::StripPrefix(more, "\xef\xbb\xbf")));
}

}  // namespace repotxn::txn
