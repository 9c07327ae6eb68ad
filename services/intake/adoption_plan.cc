#include "txn/adoption_plan.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "objects/config/config_rules.h"
#include "objects/child/served_settings.h"
#include "objects/error_detail.h"
#include "objects/format/git_path.h"
#include "objects/git_child.h"
#include "refs/foreign_refs.h"
#include "refs/ref_name.h"
#include "services/intake/refusal_kind.h"
#include "storage/status_macros.h"
#include "txn/fork_network.h"
#include "txn/read_only.h"

namespace repotxn::txn {
namespace {

using objects::PathKind;

class Planner {
 public:
  Planner(const AdoptionListing& listing, absl::Time now, absl::Duration lock_age_min)
      : listing_(listing), now_(now), lock_age_min_(lock_age_min) {}

  AdoptionPlan Plan() {
    JudgeShape();
    JudgeConfig();
    JudgeHead();
    FindPacks();
    for (const AdoptionEntry& entry : listing_.entries) {
      const auto holds = [&entry](const std::string& prefix) { return entry.path.starts_with(prefix); };
      if (std::none_of(whole_.begin(), whole_.end(), holds)) JudgeEntry(entry);
    }
    std::sort(plan_.set_aside.begin(), plan_.set_aside.end(),
              [](const auto& a, const auto& b) { return a.path < b.path; });
    return std::move(plan_);
  }

 private:
  void Refuse(absl::string_view path, absl::string_view reason, RefusalKind kind = RefusalKind::kOther) {
    plan_.refusals.push_back({std::string(path), std::string(reason), kind});
  }
  void SetAside(const AdoptionEntry& entry, absl::string_view reason) {
    plan_.set_aside.push_back({entry.path, std::string(reason.data(), reason.size())});
    if (entry.kind == storage::FileKind::kDirectory) whole_.push_back(entry.path + "/");
  }

  void JudgeShape() {
    std::map<absl::string_view, storage::FileKind> kinds;
    for (const AdoptionEntry& entry : listing_.entries) kinds[entry.path] = entry.kind;
    const auto is = [&](absl::string_view path, storage::FileKind kind) {
      const auto it = kinds.find(path);
      return it != kinds.end() && it->second == kind;
    };
    if (is("HEAD", storage::FileKind::kRegular) && is("objects", storage::FileKind::kDirectory) &&
        is("refs", storage::FileKind::kDirectory)) {
      return;
    }
    Refuse("", "not a bare repository", RefusalKind::kNoRepository);
  }

  void JudgeConfig() {
    const auto settings = objects::ParseConfigEntries(listing_.config);
    if (!settings.ok()) {
      Refuse("config", absl::StrCat(settings.status().message(), ", line ",
                                    objects::ErrorDetail(settings.status(), "line")),
             KindOfConfigRefusal(settings.status()));
      return;
    }
    const size_t refused = plan_.refusals.size();
    for (const objects::ConfigEntry& setting : *settings) JudgeSetting(setting);
    const absl::Status usable =
        objects::CheckConfigIsUsable(listing_.config, plan_.format, objects::ConfigFile::kMain, ref_format_);
    if (!usable.ok() && plan_.refusals.size() == refused) Refuse("config", std::string(usable.message()));
    if (plan_.refusals.size() > refused) return;
    const absl::Status judged = JudgeServedSettings();
    if (!judged.ok()) Refuse("config", judged.message());
  }
  absl::Status JudgeServedSettings() {
    REPOTXN_ASSIGN_OR_RETURN(const auto config, objects::ParsedConfig::Parse(listing_.config));
    REPOTXN_ASSIGN_OR_RETURN(const auto fatal, objects::FindSettingsThatBreakPushes(config));
    for (const std::string& fault : fatal) Refuse("config", fault, RefusalKind::kExplained);
    if (!fatal.empty()) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const auto faults, objects::FindUnsupportedSettings(config));
    for (const std::string& fault : faults) plan_.notes.push_back({"config", fault});
    for (const objects::ParsedConfig::Setting& setting : config.settings()) {
      if (setting.key != "core.hookspath" || setting.value == "/dev/null") continue;
      // The server may run as another user than the one who adopts.
      if (objects::PathOf(setting).value_or("").starts_with('/')) {
        plan_.notes.push_back({"config", "core.hooksPath is outside the repository: check that the "
                                         "server can still read that directory"});
      }
    }
    return absl::OkStatus();
  }
  void JudgeSetting(const objects::ConfigEntry& setting) {
    const std::string name = setting.name();
    absl::string_view extension = name;
    if (name == "core.bare" && objects::ConfigBool(setting.value) != true) Refuse("config", "repository is not bare", RefusalKind::kNotBare);
    if (name == "core.worktree") Refuse("config", "repository has a work tree", RefusalKind::kWorkTree);
    if (name == "core.repositoryformatversion" && setting.value != "0" && setting.value != "1") {
      Refuse("config", "repository has an unknown format version");
    }
    if (!absl::ConsumePrefix(&extension, "extensions.") || extension == "noop") return;
    if (extension == "preciousobjects") return;  // Housekeeping obeys it.
    if (extension == "worktreeconfig") return;   // The survey judges config.worktree.
    const auto format = ParseObjectFormat(setting.value);
    const auto ref_format = ParseRefFormat(setting.value);
    if (extension == "objectformat" && format.ok()) {
      plan_.format = *format;
    } else if (extension == "refstorage" && ref_format.value_or(RefFormat::kFiles) != RefFormat::kFiles) {
      ref_format_ = *ref_format;
    } else {
      Refuse("config", absl::StrCat("repository needs the extension ", extension),
             extension == "partialclone" ? RefusalKind::kRemoteObjects : RefusalKind::kUnknownExtension);
    }
  }

  void JudgeHead() {
    absl::string_view target = absl::StripAsciiWhitespace(listing_.head);
    if (!absl::ConsumePrefix(&target, "ref:")) {
      if (!ObjectId::FromHex(target, plan_.format).ok()) Refuse("HEAD", "HEAD is malformed", RefusalKind::kBadHead);
      return;
    }
    // The placeholder of a reftable repository. The survey reads its real HEAD.
    if (absl::EndsWith(target, "refs/heads/.invalid")) {
      if (ref_format_ == RefFormat::kFiles && plan_.refusals.empty()) {
        Refuse("config", refs::DescribeFormatMismatch(ref_format_), RefusalKind::kExplained);
      }
      return;
    }
    const auto name = refs::RefName::Parse(absl::StripAsciiWhitespace(target));
    if (name.ok() && !name->IsHead()) {
      plan_.head_target = name->text();
    } else {
      Refuse("HEAD", "HEAD does not point to a valid ref name", RefusalKind::kBadHead);
    }
  }

  void JudgeEntry(const AdoptionEntry& entry) {
    const std::string& path = entry.path;
    if (entry.kind == storage::FileKind::kSymlink) return Refuse(path, "symbolic link", RefusalKind::kSymbolicLink);
    if (entry.kind == storage::FileKind::kOther) return Refuse(path, "special file", RefusalKind::kSpecialFile);
    const objects::GitPath file = objects::ClassifyPath(path);
    if (file.kind == PathKind::kLock) {
      if (lock_age_min_ > absl::ZeroDuration() && now_ - entry.modified < lock_age_min_)
        return Refuse(path, "lock file may still be in use", RefusalKind::kLockInUse);
      return SetAside(entry, "stale lock");
    }
    if (std::string fault = objects::UnsupportedHookMessage(path); !fault.empty()) {
      plan_.notes.push_back({path, std::move(fault)});
    }
    if (path == kReadOnlyMarker) return SetAside(entry, "read-only switch of another store");
    if (path == kSharingMarker) return SetAside(entry, "sharing mark of another store");
    if (path == "gitlab-worktree") return SetAside(entry, "temporary work trees of GitLab");
    if (path == "info/grafts" && entry.size > 0) return Refuse(path, "grafts", RefusalKind::kGrafts);
    if (path == "commondir" || path == ".git") {
      return Refuse(path, "redirects Git to another directory", RefusalKind::kRedirection);
    }
    if (absl::StartsWith(path, "worktrees/")) return Refuse(path, "linked work tree", RefusalKind::kLinkedWorkTree);
    if (objects::IsPackContent(file.kind) && plan_.packs.contains(std::string(file.pack))) {
      // Object lookup uses the stem as a path component.
      if (file.pack.empty() || file.pack == "." || file.pack == "..") {
        Refuse(path, "the pack has no name; rename its files to NAME.pack and NAME.idx", RefusalKind::kExplained);
      }
      return;
    }
    if (file.is_temporary && file.kind != PathKind::kOrdinary) return SetAside(entry, "temporary file");
    if (objects::IsPackContent(file.kind)) return SetAside(entry, "incomplete pack");
    switch (file.kind) {
      case PathKind::kReflog: return SetAside(entry, "reflogs");
      case PathKind::kFetchHead:
      case PathKind::kLeftover: return SetAside(entry, "left by Git");
      case PathKind::kKeep: return SetAside(entry, "keep file");
      case PathKind::kMultiPackChain: return SetAside(entry, "incremental multi-pack index");
      case PathKind::kPromisor: return Refuse(path, "partial clone", RefusalKind::kRemoteObjects);
      case PathKind::kHttpAlternates: return Refuse(path, "HTTP alternates are not supported", RefusalKind::kRemoteObjects);
      case PathKind::kObjectsOther: return JudgeUnknownInObjects(entry);
      default: return;
    }
  }

  void JudgeUnknownInObjects(const AdoptionEntry& entry) {
    const std::vector<absl::string_view> parts = absl::StrSplit(entry.path, '/');
    if (parts.size() != 3) return;
    if (parts[1].size() == 2 && entry.kind == storage::FileKind::kRegular) SetAside(entry, "not an object");
    if (parts[1] == "pack") SetAside(entry, "not a pack");
  }

  // Git reads every pair of NAME.pack and NAME.idx, even if NAME looks like a temporary file.
  void FindPacks() {
    std::map<absl::string_view, int> halves;
    for (const AdoptionEntry& entry : listing_.entries) {
      const objects::GitPath file = objects::ClassifyPath(entry.path);
      const bool is_half = file.kind == PathKind::kPack || file.kind == PathKind::kPackIndex;
      if (is_half && entry.kind == storage::FileKind::kRegular && ++halves[file.pack] == 2) plan_.packs.emplace(file.pack);
    }
  }

  const AdoptionListing& listing_;
  const absl::Time now_;
  const absl::Duration lock_age_min_;
  AdoptionPlan plan_;
  RefFormat ref_format_ = RefFormat::kFiles;
  std::vector<std::string> whole_;  // prefixes of the directories that are set aside whole
};

}  // namespace

std::optional<std::string> PackStemOf(absl::string_view path) {
  const objects::GitPath file = objects::ClassifyPath(path);
  return objects::IsPackContent(file.kind) ? std::optional<std::string>(file.pack) : std::nullopt;
}

AdoptionPlan PlanAdoption(const AdoptionListing& listing, absl::Time now, absl::Duration lock_age_min) {
  return Planner(listing, now, lock_age_min).Plan();
}

}  // namespace repotxn::txn
