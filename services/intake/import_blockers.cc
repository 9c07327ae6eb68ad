#include "services/intake/import_blockers.h"

#include <set>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "objects/config/parsed_config.h"
#include "objects/format/git_path.h"
#include "refs/foreign_refs.h"
#include "refs/reftable/stubs.h"
#include "services/intake/adoption_notes.h"
#include "services/intake/adoption_survey.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

using ConfigSettings = std::vector<objects::ParsedConfig::Setting>;

// Why the copy would be refused with these settings, which it has afterwards. Empty if it would
// not.
absl::StatusOr<std::string> TrySettings(storage::FileSystem& fs, UnpackedRepository& copy,
                                        const ConfigSettings& settings) {
  REPOTXN_RETURN_IF_ERROR(copy.ReplaceConfig(objects::FormatConfig(settings)));
  REPOTXN_ASSIGN_OR_RETURN(const AdoptionReport report, SurveyFiles(fs, copy.directory()));
  for (const AdoptionFinding& refusal : report.refusals) {
    if (refusal.path == "config") return refusal.reason;
  }
  return std::string();
}

// Adds to `kept` those of `candidates` that are not refused. Halving finds them in few surveys.
absl::Status KeepAcceptedSettings(storage::FileSystem& fs, UnpackedRepository& copy,
                                  absl::Span<const objects::ParsedConfig::Setting> candidates,
                                  ConfigSettings* kept, std::vector<AdoptionFinding>* left_out) {
  if (candidates.empty()) return absl::OkStatus();
  kept->insert(kept->end(), candidates.begin(), candidates.end());
  REPOTXN_ASSIGN_OR_RETURN(const std::string reason, TrySettings(fs, copy, *kept));
  if (reason.empty()) return absl::OkStatus();
  kept->resize(kept->size() - candidates.size());
  if (candidates.size() == 1) {
    // A line number would be that of the trial.
    const std::string cause = WithoutRemedy(reason.substr(0, reason.find(", line ")));
    left_out->push_back({"config", absl::StrCat(candidates[0].key, ": ", cause)});
    return absl::OkStatus();
  }
  const size_t half = candidates.size() / 2;
  REPOTXN_RETURN_IF_ERROR(KeepAcceptedSettings(fs, copy, candidates.first(half), kept, left_out));
  return KeepAcceptedSettings(fs, copy, candidates.subspan(half), kept, left_out);
}

absl::Status LeaveOutSettings(storage::FileSystem& fs, UnpackedRepository& copy,
                              std::vector<AdoptionFinding>* left_out) {
  const auto config = objects::ParsedConfig::Parse(copy.config());
  // Git cannot read a malformed file either, and it may hide refs or declare a format.
  if (!config.ok()) return absl::OkStatus();
  ConfigSettings kept, candidates;
  for (const objects::ParsedConfig::Setting& setting : config->settings()) {
    const bool is_format = setting.key == "core.repositoryformatversion" ||
                           setting.key == "extensions.objectformat" ||
                           setting.key == "extensions.refstorage";
    (is_format ? kept : candidates).push_back(setting);
  }
  // A missing skip list is to go, and not the check that reads it.
  absl::c_stable_partition(
      candidates, [](const auto& setting) { return setting.key != "receive.fsck.skiplist"; });
  REPOTXN_ASSIGN_OR_RETURN(const std::string of_formats, TrySettings(fs, copy, kept));
  if (!of_formats.empty()) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(KeepAcceptedSettings(fs, copy, candidates, &kept, left_out));
  return copy.ReplaceConfig(objects::FormatConfig(kept));
}

}  // namespace

std::string WithoutRemedy(absl::string_view reason) {
  return std::string(reason.substr(0, reason.find("; ")));
}

absl::Status LeaveOutUnreadableRefs(storage::FileSystem& fs, UnpackedRepository& copy,
                                    std::vector<AdoptionFinding>* left_out) {
  REPOTXN_ASSIGN_OR_RETURN(const bool has_stub, refs::reftable::HasHeadStub(fs, copy.directory()));
  if (copy.ref_format() == RefFormat::kReftable && !has_stub) {
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(fs, copy.directory() / "HEAD"));
    REPOTXN_RETURN_IF_ERROR(
        storage::WriteFile(fs, copy.directory() / "HEAD", refs::reftable::kHeadStub));
    left_out->push_back({"", "the file HEAD, since Git reads HEAD from reftable/"});
  }
  REPOTXN_ASSIGN_OR_RETURN(
      const refs::ForeignRefs read,
      refs::ReadForeignRefs(fs, copy.directory(), copy.format(), copy.ref_format()));
  std::vector<AdoptionFinding> refusals;
  for (const refs::RefFinding& fault : read.faults) {
    if (copy.ref_format() != RefFormat::kFiles || !fault.name.starts_with("refs/")) continue;
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(fs, copy.directory() / fault.name));
    refusals.push_back({fault.name, fault.reason});
  }
  REPOTXN_RETURN_IF_ERROR(copy.LoadRefs());
  // An older value in packed-refs must not take the place of the lost one.
  LeaveOutRefs(copy, &refusals, left_out);
  if (refusals.empty()) return absl::OkStatus();
  return absl::DataLossError(absl::StrCat(refusals[0].path, ": ", refusals[0].reason));
}

absl::Status LeaveOutFiles(storage::FileSystem& fs, UnpackedRepository& copy,
                           std::vector<AdoptionFinding>* left_out) {
  REPOTXN_ASSIGN_OR_RETURN(AdoptionReport report, SurveyFiles(fs, copy.directory()));
  std::vector<AdoptionFinding>& blockers = report.refusals;
  REPOTXN_ASSIGN_OR_RETURN(const auto leftovers,
                           refs::FindMigrationLeftovers(fs, copy.directory(), copy.ref_format()));
  // If Git sees no refs, those are the only ones.
  if (!copy.Tips().empty()) {
    for (const refs::RefFinding& leftover : leftovers)
      blockers.push_back({leftover.name, leftover.reason});
  }
  storage::TreeWalk walk(fs, copy.directory() / "hooks",
                         {.vanished = storage::Vanished::kMissingOrReplaced});
  while (walk.Next()) {
    const std::string name = "hooks/" + walk.relative();
    const absl::string_view server = ServerNeededByHook(fs, copy.directory(), name);
    if (!server.empty()) blockers.push_back({name, absl::StrCat("this hook needs ", server)});
  }
  REPOTXN_RETURN_IF_ERROR(walk.status());
  bool has_bad_setting = false;
  for (const AdoptionFinding& blocker : blockers) {
    has_bad_setting |= blocker.path == "config";
    if (blocker.path.empty() || blocker.path == "config" || blocker.path == "HEAD" ||
        objects::IsPackContent(objects::ClassifyPath(blocker.path).kind))
      continue;
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(fs, copy.directory() / blocker.path));
    left_out->push_back({blocker.path, WithoutRemedy(blocker.reason)});
  }
  if (!has_bad_setting || copy.config().empty()) return absl::OkStatus();
  return LeaveOutSettings(fs, copy, left_out);
}

void LeaveOutRefs(UnpackedRepository& copy, std::vector<AdoptionFinding>* refusals,
                  std::vector<AdoptionFinding>* left_out) {
  std::set<std::string> names;
  for (const AdoptionFinding& refusal : *refusals) {
    if (!refusal.path.starts_with("refs/")) return;
    names.insert(refusal.path);
  }
  const auto stays = [&names](const refs::NamedRef& ref) {
    return ref.value.is_object() && !names.contains(ref.name.text());
  };
  if (absl::c_none_of(copy.refs(), stays)) return;
  const refs::RefValue& head = copy.refs().front().value;
  if (head.is_symbolic() && names.contains(head.target().text())) return;
  copy.ForgetRefs(names);
  for (const AdoptionFinding& refusal : std::exchange(*refusals, {}))
    left_out->push_back({refusal.path, WithoutRemedy(refusal.reason)});
}

std::vector<AdoptionFinding> FindShadowedRefs(const UnpackedRepository& copy) {
  std::vector<AdoptionFinding> shadowed;
  absl::flat_hash_set<absl::string_view> earlier;
  for (const refs::NamedRef& ref : copy.refs()) {
    const absl::string_view name = ref.name.view();
    size_t slash = name.find('/');
    while (slash != name.npos && !earlier.contains(name.substr(0, slash)))
      slash = name.find('/', slash + 1);
    if (slash == name.npos) {
      earlier.insert(name);
    } else {
      shadowed.push_back(
          {ref.name.text(),
           absl::StrCat("cannot exist beside ", name.substr(0, slash), "; rename one of them"),
           RefusalKind::kExplained});
    }
  }
  return shadowed;
}

}  // namespace repotxn::txn
