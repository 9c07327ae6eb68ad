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
#include "objects/config/served_settings.h"
#include "objects/error_detail.h"
#include "objects/git_child.h"
#include "refs/foreign_refs.h"
#include "refs/ref_name.h"
#include "storage/status_macros.h"
#include "txn/read_only.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kPackPrefix = "objects/pack/";

bool IsTrue(absl::string_view value) {
  const std::string lower = absl::AsciiStrToLower(value);
  return lower == "true" || lower == "yes" || lower == "on" || lower == "1";
}

absl::string_view NameOf(absl::string_view path) { return path.substr(path.rfind('/') + 1); }

bool IsLock(absl::string_view path) {
  return absl::EndsWith(path, ".lock") && !absl::StartsWith(path, "hooks/");
}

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
      if (!whole_.empty() && absl::StartsWith(entry.path, whole_)) continue;
      JudgeEntry(entry);
    }
    std::sort(plan_.set_aside.begin(), plan_.set_aside.end(),
              [](const auto& a, const auto& b) { return a.path < b.path; });
    return std::move(plan_);
  }

 private:
  void Refuse(absl::string_view path, absl::string_view reason) {
    plan_.refusals.push_back({std::string(path.data(), path.size()), std::string(reason.data(), reason.size())});
  }
  void SetAside(const AdoptionEntry& entry, absl::string_view reason) {
    plan_.set_aside.push_back({entry.path, std::string(reason.data(), reason.size())});
    if (entry.kind == storage::FileKind::kDirectory) whole_ = absl::StrCat(entry.path, "/");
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
    Refuse("", "not a bare repository");
  }

  void JudgeConfig() {
    const auto settings = objects::ParseRepositoryConfig(listing_.config);
    if (!settings.ok()) {
      Refuse("config", absl::StrCat(settings.status().message(), ", line ",
                                    objects::ErrorDetail(settings.status(), "line")));
      return;
    }
    const size_t refused = plan_.refusals.size();
    for (const objects::ConfigSetting& setting : *settings) JudgeSetting(setting);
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
    for (const std::string& fault : fatal) Refuse("config", fault);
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
  void JudgeSetting(const objects::ConfigSetting& setting) {
    absl::string_view extension = setting.name;
    if (setting.name == "core.bare" && !IsTrue(setting.value)) Refuse("config", "repository is not bare");
    if (setting.name == "core.worktree") Refuse("config", "repository has a work tree");
    if (setting.name == "core.repositoryformatversion" && setting.value != "0" && setting.value != "1") {
      Refuse("config", "repository has an unknown format version");
    }
    if (!absl::ConsumePrefix(&extension, "extensions.") || extension == "noop") return;
    if (extension == "preciousobjects") return;  // Housekeeping obeys it.
    const auto format = ParseObjectFormat(setting.value);
    const auto ref_format = ParseRefFormat(setting.value);
    if (extension == "objectformat" && format.ok()) {
      plan_.format = *format;
    } else if (extension == "refstorage" && ref_format.value_or(RefFormat::kFiles) != RefFormat::kFiles) {
      ref_format_ = *ref_format;
    } else {
      Refuse("config", absl::StrCat("repository needs the extension ", extension));
    }
  }

  void JudgeHead() {
    absl::string_view target = absl::StripAsciiWhitespace(listing_.head);
    if (!absl::ConsumePrefix(&target, "ref:")) {
      if (!ObjectId::FromHex(target, plan_.format).ok()) Refuse("HEAD", "HEAD is malformed");
      return;
    }
    // The placeholder of a reftable repository. The survey reads its real HEAD.
    if (absl::EndsWith(target, "refs/heads/.invalid")) {
      if (ref_format_ == RefFormat::kFiles && plan_.refusals.empty()) {
        Refuse("config", refs::DescribeFormatMismatch(ref_format_));
      }
      return;
    }
    const auto name = refs::RefName::Parse(absl::StripAsciiWhitespace(target));
    if (name.ok() && !name->IsHead()) {
      plan_.head_target = name->text();
    } else {
      Refuse("HEAD", "HEAD does not point to a valid ref name");
    }
  }

  void JudgeEntry(const AdoptionEntry& entry) {
    const std::string& path = entry.path;
    if (entry.kind == storage::FileKind::kSymlink) return Refuse(path, "symbolic link");
    if (entry.kind == storage::FileKind::kOther) return Refuse(path, "special file");
    if (IsLock(path) || path == "gc.pid") {
      if (lock_age_min_ > absl::ZeroDuration() && now_ - entry.modified < lock_age_min_)
        return Refuse(path, "lock file may still be in use");
      return SetAside(entry, "stale lock");
    }
    if (std::string fault = objects::UnsupportedHookMessage(path); !fault.empty()) {
      plan_.notes.push_back({path, std::move(fault)});
    }
    if (path == "logs") return SetAside(entry, "reflogs");
    if (path == kReadOnlyMarker) return SetAside(entry, "read-only switch of another store");
    if (path == "gitlab-worktree") return SetAside(entry, "temporary work trees of GitLab");
    if (path == "FETCH_HEAD" || path == "gc.log" || path == "packed-refs.new") {
      return SetAside(entry, "left by Git");
    }
    if (path == "info/grafts" && entry.size > 0) return Refuse(path, "grafts");
    if (path == "objects/info/http-alternates") {
      return Refuse(path, "HTTP alternates are not supported");
    }
    if (path == "commondir" || path == ".git") {
      return Refuse(path, "redirects Git to another directory");
    }
    if (absl::StartsWith(path, "worktrees/")) return Refuse(path, "linked work tree");
    if (absl::StartsWith(path, "objects/")) JudgeObjectFile(entry);
  }

  void JudgeObjectFile(const AdoptionEntry& entry) {
    const absl::string_view name = NameOf(entry.path);
    const std::optional<std::string> stem = PackStemOf(entry.path);
    if (stem && plan_.packs.contains(*stem)) {
      // Object lookup uses the stem as a path component.
      if (stem->empty() || *stem == "." || *stem == "..") {
        Refuse(entry.path, "the pack has no name; rename its files to NAME.pack and NAME.idx");
      }
      return;
    }
    if (absl::StartsWith(name, "tmp_") || absl::StartsWith(name, ".tmp-") ||
        absl::StartsWith(name, "incoming-")) {
      return SetAside(entry, "temporary file");
    }
    const std::vector<absl::string_view> parts = absl::StrSplit(entry.path, '/');
    if (parts.size() == 3 && parts[1].size() == 2 && entry.kind == storage::FileKind::kRegular) {
      return SetAside(entry, "not an object");
    }
    if (!absl::StartsWith(entry.path, kPackPrefix) || parts.size() != 3) return;
    if (name == "multi-pack-index.d") return SetAside(entry, "incremental multi-pack index");
    if (absl::StartsWith(name, "multi-pack-index")) return;
    if (absl::EndsWith(name, ".promisor")) return Refuse(entry.path, "partial clone");
    if (absl::EndsWith(name, ".keep")) return SetAside(entry, "keep file");
    SetAside(entry, stem ? "incomplete pack" : "not a pack");
  }

  // Git reads every pair of NAME.pack and NAME.idx, even if NAME looks like a temporary file.
  void FindPacks() {
    std::map<std::string, int> halves;
    for (const AdoptionEntry& entry : listing_.entries) {
      const std::optional<std::string> stem = PackStemOf(entry.path);
      if (!stem || entry.kind != storage::FileKind::kRegular) continue;
      const bool is_half = absl::EndsWith(entry.path, ".pack") || absl::EndsWith(entry.path, ".idx");
      if (is_half && ++halves[*stem] == 2) plan_.packs.insert(*stem);
    }
  }

  const AdoptionListing& listing_;
  const absl::Time now_;
  const absl::Duration lock_age_min_;
  AdoptionPlan plan_;
  RefFormat ref_format_ = RefFormat::kFiles;
  std::string whole_;  // prefix of a directory that is set aside whole
};

}  // namespace

bool IsLooseObjectName(absl::string_view name) {
  return (name.size() == 38 || name.size() == 62) && std::all_of(name.begin(), name.end(), [](char c) {
           return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f');
         });
}

std::optional<std::string> PackStemOf(absl::string_view path) {
  if (!absl::ConsumePrefix(&path, kPackPrefix) || absl::StrContains(path, '/')) return std::nullopt;
  for (const absl::string_view suffix : {".pack", ".idx", ".rev", ".bitmap", ".mtimes"}) {
    if (absl::ConsumeSuffix(&path, suffix)) return std::string(path);
  }
  return std::nullopt;
}

AdoptionPlan PlanAdoption(const AdoptionListing& listing, absl::Time now, absl::Duration lock_age_min) {
  return Planner(listing, now, lock_age_min).Plan();
}

}  // namespace repotxn::txn
