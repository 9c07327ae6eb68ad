#include "services/intake/adoption_notes.h"

#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/config/parsed_config.h"

namespace repotxn::txn {
namespace {

constexpr int64_t kHookScriptBytesMax = 1 << 20;

// Text in a hook, and the server whose environment a hook with that text needs.
constexpr std::pair<absl::string_view, absl::string_view> kHookSignatures[] = {
    {" hook --config", "Gitea, Forgejo or Gogs"},
    {"gitea hook", "Gitea"},
    {"GL_LIBDIR", "gitolite"},
    {"Gitolite::", "gitolite"},
    {"gitlab-shell", "GitLab"},
    {"gitaly-hooks", "GitLab"},
    {"GITALY_", "GitLab"},
    {"GL_ID", "GitLab"},
};

// Whether `text` has a URL with a password, or with a token in place of the user name.
bool HasUrlWithSecret(absl::string_view text) {
  constexpr size_t kTokenBytesMin = 20;
  const size_t scheme = text.find("://");
  // Git's proxy settings may leave out the scheme.
  absl::string_view authority = text.substr(scheme == text.npos ? 0 : scheme + 3);
  authority = authority.substr(0, authority.find_first_of("/ "));
  const size_t at = authority.rfind('@');
  if (at == authority.npos) return false;
  return authority.find(':') < at || (scheme != text.npos && at >= kTokenBytesMin);
}

// The notes name the setting but never the secret, since they end up in logs.
void AddSecretNotes(const std::string& text, std::vector<AdoptionFinding>* notes) {
  const auto config = objects::ParsedConfig::Parse(text);
  if (!config.ok()) return;
  for (const auto& [key, value] : config->settings()) {
    const bool is_in_key = HasUrlWithSecret(key);
    const bool is_header = key.ends_with(".extraheader") &&
                           absl::StartsWithIgnoreCase(value.value_or(""), "authorization:");
    if (!is_in_key && !is_header && !HasUrlWithSecret(value.value_or(""))) continue;
    notes->push_back(
        {"config", absl::StrCat(is_in_key ? "the URL that names a section" : key,
                                " holds a password or token in the source, and administrators "
                                "and backups get a copied config; change it, and remove it with "
                                "`repotxn file put` after the last update")});
  }
}

}  // namespace

absl::string_view ServerNeededByHook(storage::FileSystem& fs, const storage::StorePath& repository,
                                     const std::string& name) {
  if (!name.starts_with("hooks/") || name.ends_with(".sample")) return "";
  const auto info = fs.Stat(repository / name);
  if (!info.ok() || info->kind != storage::FileKind::kRegular || (info->mode & 0111) == 0)
    return "";
  const std::string text =
      storage::ReadFile(fs, repository / name, kHookScriptBytesMax).value_or("");
  for (const auto& [signature, server] : kHookSignatures) {
    if (absl::StrContains(text, signature)) return server;
  }
  return "";
}

void AddSiteNotes(storage::FileSystem& fs, const storage::StorePath& repository,
                  const AdoptionListing& listing, std::vector<AdoptionFinding>* notes) {
  AddSecretNotes(listing.config, notes);
  for (const AdoptionEntry& entry : listing.entries) {
    const std::string& path = entry.path;
    if (path == "custom_hooks") {
      notes->push_back({path, "only GitLab runs these hooks; call them from files in hooks/"});
    } else if (path == "gl-conf" || path == "gl-perms") {
      notes->push_back({path, "gitolite's access rules are not enforced; use tokens"});
    }
    const absl::string_view server = ServerNeededByHook(fs, repository, path);
    if (server.empty()) continue;
    const char* const effect = path.starts_with("hooks/post-") ? "fail" : "refuse every push";
    notes->push_back(
        {path,
         absl::StrCat(
             "this hook needs ", server, " and will probably ", effect,
             " without it; remove it with `repotxn file delete`, or import with --leave-out")});
  }
}

}  // namespace repotxn::txn
