#include "services/intake/adoption_notes.h"

#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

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

// The server that the hook at `path` depends on; empty if none is known or the hook is disabled.
absl::string_view ServerNeededByHook(storage::FileSystem& fs, const storage::StorePath& path) {
  const auto info = fs.Stat(path);
  if (!info.ok() || (info->mode & 0111) == 0) return "";
  const std::string text = storage::ReadFile(fs, path, kHookScriptBytesMax).value_or("");
  for (const auto& [signature, server] : kHookSignatures) {
    if (absl::StrContains(text, signature)) return server;
  }
  return "";
}

}  // namespace

void AddSiteNotes(storage::FileSystem& fs, const storage::StorePath& repository,
                  const AdoptionListing& listing, std::vector<AdoptionFinding>* notes) {
  for (const AdoptionEntry& entry : listing.entries) {
    const std::string& path = entry.path;
    if (path == "custom_hooks") {
      notes->push_back({path, "only GitLab runs these hooks; call them from files in hooks/"});
    } else if (path == "gl-conf" || path == "gl-perms") {
      notes->push_back({path, "gitolite's access rules are not enforced; use tokens"});
    }
    if (entry.kind != storage::FileKind::kRegular || !path.starts_with("hooks/") ||
        path.ends_with(".sample")) {
      continue;
    }
    const absl::string_view server = ServerNeededByHook(fs, repository / path);
    if (server.empty()) continue;
    const char* const effect = path.starts_with("hooks/post-") ? "fail" : "refuse every push";
    notes->push_back({path, absl::StrCat("this hook needs ", server, " and will probably ", effect,
                                         " without it; remove it with `repotxn file delete`")});
  }
}

}  // namespace repotxn::txn
