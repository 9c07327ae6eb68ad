#include "services/intake/import_confinement.h"

#include <vector>

#include "absl/strings/str_cat.h"
#include "objects/config/confined_rules.h"
#include "refs/ref_backend.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/format/entry_effects.h"
#include "txn/repository_settings.h"

namespace repotxn::txn {

absl::Status ImportConfinement::Apply(Transaction& transaction, const RepositoryId& updated) {
  updated_ = updated;
  REPOTXN_RETURN_IF_ERROR(copy_.AdaptConfig());
  objects::ParsedConfig settings;
  if (!updated.IsZero()) {
    REPOTXN_ASSIGN_OR_RETURN(settings, ReadSettings(transaction, updated));
  }
  for (const char* const name : {"config", "config.worktree"}) {
    REPOTXN_RETURN_IF_ERROR(ConfineSettings(transaction, name));
  }
  storage::TreeWalk walk(fs_, copy_.directory());
  while (walk.Next()) {
    const std::string& name = walk.relative();
    // These are not copied as files.
    if (!CheckWritablePath(name).ok() || refs::RefBackend::Of(copy_.ref_format()).Owns(name)) {
      walk.Prune();
    } else if (walk.kind() != storage::FileKind::kDirectory) {
      REPOTXN_RETURN_IF_ERROR(ConfineFile(transaction, name, walk.path(), settings));
    }
  }
  return walk.status();
}

absl::Status ImportConfinement::CheckIsCurrent(Transaction& transaction) const {
  for (const auto& [name, file] : relied_on_) {
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<FileValue> now, ReadStored(transaction, name));
    if (now == file) continue;
    return absl::UnavailableError(
        absl::StrCat(name, " was changed during the update; run the command again"));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::optional<FileValue>> ImportConfinement::ReadStored(
    Transaction& transaction, const std::string& name) const {
  if (updated_.IsZero()) return std::nullopt;
  absl::StatusOr<FileValue> file = transaction.ReadFile(updated_, name);
  if (absl::IsNotFound(file.status())) return std::nullopt;
  return file;
}

absl::Status ImportConfinement::ConfineSettings(Transaction& transaction, const std::string& name) {
  REPOTXN_ASSIGN_OR_RETURN(relied_on_[name], ReadStored(transaction, name));
  const objects::ParsedConfig before =
      objects::ParsedConfig::Parse(relied_on_[name].value_or(FileValue()).content)
          .value_or(objects::ParsedConfig());
  REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath path, copy_.directory().Child(name));
  REPOTXN_ASSIGN_OR_RETURN(const std::string text, storage::ReadOrEmpty(fs_, path));
  const absl::StatusOr<objects::ParsedConfig> config = objects::ParsedConfig::Parse(text);
  if (absl::IsInvalidArgument(config.status())) {
    report_.refusals.push_back(
        {name, absl::StrCat(config.status().message(), "; correct this file")});
    return absl::OkStatus();
  }
  REPOTXN_RETURN_IF_ERROR(config.status());
  std::vector<objects::ParsedConfig::Setting> kept;
  for (const objects::ParsedConfig::Setting& setting : config->settings()) {
    const std::string why = objects::WhySettingIsBarred(setting, before);
    if (why.empty()) {
      kept.push_back(setting);
    } else if (setting.key == "remote.origin.url") {
      // Every local clone has one, and it means something only on the sender's machine.
      report_.notes.push_back({name, absl::StrCat("not copied: ", why)});
    } else {
      Bar(name, why);
    }
  }
  if (kept.size() == config->settings().size()) return absl::OkStatus();
  if (name == "config") return copy_.ReplaceConfig(objects::FormatConfig(kept));
  REPOTXN_RETURN_IF_ERROR(fs_.Remove(path));
  return storage::WriteFile(fs_, path, objects::FormatConfig(kept));
}

absl::Status ImportConfinement::ConfineFile(Transaction& transaction, const std::string& name,
                                            const storage::StorePath& path,
                                            const objects::ParsedConfig& settings) {
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs_.Stat(path));
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<FileValue> stored, ReadStored(transaction, name));
  const uint32_t mode = info.mode & 0777;
  std::string content;
  // Git takes no larger file for a pointer.
  if (info.size <= kFileBytesMax) {
    REPOTXN_ASSIGN_OR_RETURN(content, storage::ReadFile(fs_, path));
  }
  const std::string why =
      objects::WhyFileIsBarred(name, content, mode | (stored ? stored->mode : 0), settings);
  if (why.empty()) return absl::OkStatus();
  relied_on_[name] = stored;
  if (stored && std::ssize(stored->content) == info.size && content == stored->content &&
      ((stored->mode ^ mode) & 0111) == 0) {
    return absl::OkStatus();
  }
  Bar(name, why);
  REPOTXN_RETURN_IF_ERROR(fs_.Remove(path));
  // Without the store's own version, an update would take the file for deleted in the source.
  return stored ? storage::WriteFile(fs_, path, stored->content, stored->mode) : absl::OkStatus();
}

void ImportConfinement::Bar(const std::string& name, const std::string& why) {
  const std::string reason = absl::StrCat("needs an admin token without a prefix, because ", why);
  if (options_.leaves_out) {
    report_.left_out.push_back({name, reason});
  } else {
    report_.refusals.push_back({name, reason + "; use such a token, or --leave-out"});
  }
}

}  // namespace repotxn::txn
