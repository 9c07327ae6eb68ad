#include "services/intake/adoption_survey.h"

#include <algorithm>
#include <fstream>
#include <memory>
#include <set>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "objects/child/git_errors.h"
#include "objects/config/parsed_config.h"
#include "objects/config/ref_format_config.h"
#include "objects/error_detail.h"
#include "objects/format/checksum.h"
#include "objects/format/git_path.h"
#include "objects/format/pack_index.h"
#include "objects/git_child.h"
#include "objects/read/alternates.h"
#include "objects/read/object_lookup.h"
#include "objects/read/object_reader.h"
#include "objects/read/object_set.h"
#include "objects/repack/object_packing.h"
#include "objects/write/closure_walk.h"
#include "objects/write/pack_limits.h"
#include "refs/foreign_refs.h"
#include "refs/ref_backend.h"
#include "services/intake/adoption_notes.h"
#include "services/intake/refusal_kind.h"
#include "storage/fs/tree_walk.h"
#include "storage/os/host_programs.h"
#include "storage/status_macros.h"
#include "txn/apply/ref_storage_check.h"
#include "txn/staging/file_rules.h"

namespace repotxn::txn {
namespace {

using storage::FileKind;
using storage::StorePath;

constexpr int64_t kSmallFileBytesMax = 1 << 20;
constexpr size_t kDepthMax = 600;  // of directories below a repository; no ref name is as deep
constexpr int kFsckLinesMax = 5;
constexpr int kSymbolicHopsMax = 4;  // as in Git

absl::StatusOr<std::string> ReadIfThere(storage::FileSystem& fs, const StorePath& path) {
  auto text = storage::ReadFile(fs, path, kSmallFileBytesMax);
  // What is no file is judged by its kind.
  if (absl::IsNotFound(text.status()) || absl::IsFailedPrecondition(text.status()) ||
      absl::IsInvalidArgument(text.status())) {
    return std::string();
  }
  return text;
}

// Leaves out loose objects, which may be millions.
absl::Status ListBelow(storage::FileSystem& fs, const StorePath& root, std::vector<AdoptionEntry>* entries) {
  storage::TreeWalk walk(fs, root);
  while (walk.Next()) {
    const objects::PathKind kind = objects::ClassifyPath(walk.relative()).kind;
    if (kind == objects::PathKind::kLooseObject && walk.kind() == FileKind::kRegular) continue;
    REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs.Stat(walk.path()));
    entries->push_back({walk.relative(), info.kind, info.size, info.modified});
    if (info.kind == FileKind::kDirectory && walk.depth() > kDepthMax) {
      return absl::FailedPreconditionError("directories are nested too deeply");
    }
  }
  return walk.status();
}

bool IsOfMultiPackIndex(absl::string_view path) {
  const objects::PathKind kind = objects::ClassifyPath(path).kind;
  return kind == objects::PathKind::kMultiPackIndex || kind == objects::PathKind::kMultiPackPart;
}

// A survey on its way.
class Surveyor {
 public:
  Surveyor(storage::FileSystem* fs, StorePath source, const AdoptOptions& options, int lock_descriptor,
           bool was_stored = false)
      : fs_(fs), options_(options), lock_descriptor_(lock_descriptor), was_stored_(was_stored) {
    survey_.source = std::move(source);
    survey_.report.source = survey_.source.text();
  }

  absl::StatusOr<Survey> Run(absl::Time now) {
    REPOTXN_RETURN_IF_ERROR(JudgeFiles(now));
    if (!IsRefused()) REPOTXN_RETURN_IF_ERROR(ReadRefs());
    if (!IsRefused()) REPOTXN_RETURN_IF_ERROR(ReadAlternates());
    if (!IsRefused() && options_.verify_content) REPOTXN_RETURN_IF_ERROR(VerifyContent());
    if (options_.cancellation.stop_requested()) return absl::CancelledError("interrupted");
    if (!IsRefused()) REPOTXN_RETURN_IF_ERROR(WalkObjects());
    if (!IsRefused()) REPOTXN_RETURN_IF_ERROR(RenamePacks());
    FindPacksWithoutRev();
    survey_.packs.assign(packs_.begin(), packs_.end());
    for (const auto& [name, old_name] : survey_.renamed_packs) survey_.packs.push_back(name);
    auto& set_aside = survey_.report.set_aside;
    std::sort(set_aside.begin(), set_aside.end(), [](const auto& a, const auto& b) { return a.path < b.path; });
    return std::move(survey_);
  }

  absl::StatusOr<AdoptionReport> RunOnFiles() {
    REPOTXN_RETURN_IF_ERROR(JudgeFiles(absl::UnixEpoch()));
    return std::move(survey_.report);
  }

 private:
  bool IsRefused() const { return !survey_.report.refusals.empty(); }
  void Refuse(absl::string_view path, absl::string_view reason, RefusalKind kind = RefusalKind::kOther) {
    survey_.report.refusals.push_back({std::string(path), std::string(reason), kind});
  }
  void RefuseUnlessStored(std::string path, std::string reason, RefusalKind kind = RefusalKind::kOther) {
    (was_stored_ ? survey_.report.notes : survey_.report.refusals).push_back({std::move(path), std::move(reason), kind});
  }
  void SetAside(std::string path, absl::string_view reason) {
    auto& set_aside = survey_.report.set_aside;
    if (!IsSetAside(path)) set_aside.push_back({std::move(path), std::string(reason.data(), reason.size())});
  }

  absl::Status JudgeFiles(absl::Time now) {
    AdoptionListing listing;
    REPOTXN_RETURN_IF_ERROR(ListBelow(*fs_, survey_.source, &listing.entries));
    std::sort(listing.entries.begin(), listing.entries.end(),
              [](const auto& a, const auto& b) { return a.path < b.path; });
    REPOTXN_ASSIGN_OR_RETURN(listing.head, ReadIfThere(*fs_, survey_.source / "HEAD"));
    REPOTXN_ASSIGN_OR_RETURN(listing.config, ReadIfThere(*fs_, survey_.source / "config"));
    AdoptionPlan plan = PlanAdoption(listing, now, options_.lock_age_min);
    survey_.report.format = plan.format;
    survey_.report.set_aside = std::move(plan.set_aside);
    survey_.report.refusals = std::move(plan.refusals);
    survey_.report.notes = std::move(plan.notes);
    survey_.head_target = std::move(plan.head_target);
    // The plan has refused any other value.
    survey_.ref_format = objects::DeclaredRefFormat(listing.config).value_or(RefFormat::kFiles);
    packs_ = std::move(plan.packs);
    if (const auto config = objects::ParsedConfig::Parse(listing.config); config.ok()) {
      JudgeConfiguredPaths(*config, listing);
      if (config->Bool("extensions.worktreeconfig", false).value_or(false)) {
        REPOTXN_ASSIGN_OR_RETURN(const std::string text, ReadIfThere(*fs_, survey_.source / "config.worktree"));
        const absl::Status usable = CheckFileWrite("config.worktree", text, 0644, {plan.format, survey_.ref_format},
                                                   [] { return std::string(); });
        if (!usable.ok()) Refuse("config.worktree", usable.message(), KindOfConfigRefusal(usable));
      }
    }
    AddSiteNotes(*fs_, survey_.source, listing, &survey_.report.notes);
    for (AdoptionEntry& entry : listing.entries) files_.push_back(std::move(entry.path));
    return absl::OkStatus();
  }

  // Without its hooks directory a repository takes every push, and without its skip list none.
  void JudgeConfiguredPaths(const objects::ParsedConfig& config, const AdoptionListing& listing) {
    const bool checks_by_default = config.Bool("transfer.fsckobjects", false).value_or(false);
    const bool checks = config.Bool("receive.fsckobjects", checks_by_default).value_or(false);
    std::string hooks;
    for (const objects::ParsedConfig::Setting& setting : config.settings()) {
      // The plan has refused an invalid path.
      if (setting.key == "core.hookspath") hooks = objects::PathOf(setting).value_or("");
      if (setting.key != "receive.fsck.skiplist" || !checks) continue;
      const absl::StatusOr<std::string> path = objects::PathOf(setting);
      const std::string fault = path.ok() ? PathFault(*path, FileKind::kRegular, listing) : "";
      if (fault.empty()) continue;
      Refuse("config", absl::StrCat("receive.fsck.skipList ", *path, fault,
                                    "; every push would fail, so correct or unset it"), RefusalKind::kExplained);
    }
    if (hooks.empty() || hooks == "/dev/null") return;
    const std::string fault = PathFault(hooks, FileKind::kDirectory, listing);
    if (fault.empty()) return;
    Refuse("config", absl::StrCat("core.hooksPath ", hooks, fault,
                                  "; set it to where the hooks will be, unset it to use hooks/, or "
                                  "set it to /dev/null for no hooks"), RefusalKind::kExplained);
  }

  // Why `path` would not lead to something of this kind after the adoption; empty if it would.
  std::string PathFault(const std::string& path, FileKind kind, const AdoptionListing& listing) {
    const bool is_directory = kind == FileKind::kDirectory;
    const char* const missing =
        is_directory ? " is not an existing, readable directory" : " is not an existing, readable file";
    if (path.starts_with('/')) {
      const bool is_listable = storage::CheckSearchableDirectory(path).ok();
      if (is_listable != is_directory || (!is_directory && !std::ifstream(path))) return missing;
      return MovesWithAdoption(path) ? " is inside a repository that adoption moves" : "";
    }
    std::vector<absl::string_view> parts = absl::StrSplit(path, '/', absl::SkipEmpty());
    std::erase(parts, ".");
    if (parts.empty()) return is_directory ? "" : missing;
    if (parts[0] == "objects" || parts[0] == "refs" || parts[0] == "logs") {
      return " is in a directory that Git reserves";
    }
    const std::string name = absl::StrJoin(parts, "/");
    const bool exists = std::any_of(listing.entries.begin(), listing.entries.end(), [&](const AdoptionEntry& entry) {
      return entry.path == name && entry.kind == kind;
    });
    return exists ? "" : missing;
  }

  // Whether the absolute `path` is in this repository or in another that awaits adoption.
  bool MovesWithAdoption(const std::string& path) {
    const absl::StatusOr<std::string> root = fs_->AbsolutePath(StorePath());
    if (!root.ok()) return false;
    const std::string resolved = storage::ResolvedPath(path);
    absl::string_view below = resolved;
    if (!absl::ConsumePrefix(&below, storage::ResolvedPath(*root) + "/")) return false;
    if (absl::StartsWith(below, "repositories/@id/")) return false;
    for (StorePath at = StorePath::Parse(below).value_or(StorePath()); at != StorePath(); at = at.Parent()) {
      if (fs_->Stat(at / "HEAD").ok() && fs_->Stat(at / "objects").ok()) return true;
    }
    return false;
  }

  absl::Status ReadRefs() {
    REPOTXN_ASSIGN_OR_RETURN(const refs::ForeignRefs read,
                             refs::ReadForeignRefs(*fs_, survey_.source, survey_.report.format, survey_.ref_format));
    for (const refs::RefFinding& fault : read.faults) {
      const bool lacks_head = fault.name == "HEAD" && read.image != nullptr && read.image->faults().empty();
      const RefusalKind kind = fault.has_remedy ? RefusalKind::kExplained : RefusalKind::kOther;
      Refuse(fault.name, fault.reason, lacks_head ? RefusalKind::kBadHead : kind);
    }
    if (IsRefused()) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const auto leftovers, refs::FindMigrationLeftovers(*fs_, survey_.source, survey_.ref_format));
    for (const refs::RefFinding& leftover : leftovers) Refuse(leftover.name, leftover.reason, RefusalKind::kExplained);
    const refs::RefBackend::Traits& backend = read.image->backend().traits();
    const absl::Status served = RequireGitFor(backend.format);
    if (!absl::IsFailedPrecondition(served)) REPOTXN_RETURN_IF_ERROR(served);
    if (!served.ok()) Refuse("", served.message(), RefusalKind::kGitTooOld);

    for (const refs::RefFinding& ref : read.dropped) survey_.report.notes.push_back({ref.name, ref.reason});
    if (read.has_originals) {
      std::erase_if(survey_.report.set_aside,
                    [&](const AdoptionFinding& finding) { return read.image->backend().Owns(finding.path); });
      SetAside(std::string(backend.own_directory), "the original tables, with any reflogs; the refs are in a new table");
    }
    read.image->Walk("", "", [&](absl::string_view name, const refs::RefValue& value) {
      // A clone turns a symbolic branch into an ordinary one, so its object is judged too.
      refs::RefValue tip = value;
      for (int hops = 0; hops < kSymbolicHopsMax && tip.is_symbolic() && absl::StartsWith(name, "refs/heads/"); ++hops) {
        tip = read.image->Find(tip.target().text());
      }
      if (tip.is_object()) tips_.emplace_back(std::string(name), tip.oid());
      if (name != refs::kHeadText) ++survey_.report.refs;
      if (name == refs::kHeadText && value.is_symbolic()) survey_.head_target = value.target().text();
      return true;
    });
    if (!read.image->Find("refs/meta/config").is_absent()) {
      survey_.report.notes.push_back({"refs/meta/config", "Gerrit's access rules are not enforced, so every reader "
                                                          "sees all refs; use tokens and transfer.hideRefs"});
    }
    return absl::OkStatus();
  }

  absl::Status ReadAlternates() {
    const StorePath objects = survey_.source / "objects";
    REPOTXN_ASSIGN_OR_RETURN(const std::string text, ReadIfThere(*fs_, objects / "info/alternates"));
    if (text.empty()) return absl::OkStatus();
    const auto root = fs_->AbsolutePath(StorePath());
    const auto lines = objects::ParseAlternates(text, objects, root.ok() ? *root : "");
    const auto chain = objects::ResolveChain(*fs_, objects);
    const absl::Status& fault = lines.ok() ? chain.status() : lines.status();
    if (absl::IsInvalidArgument(fault) || absl::IsFailedPrecondition(fault)) {
      Refuse("objects/info/alternates", absl::StrCat(fault.message(), " ", objects::ErrorDetail(fault, "path")),
             RefusalKind::kBadAlternates);
      return absl::OkStatus();
    }
    REPOTXN_RETURN_IF_ERROR(fault);
    for (const StorePath& line : *lines) {
      if (line.Name() != "objects") {
        Refuse("objects/info/alternates", "alternate is not a repository's object directory", RefusalKind::kBadAlternates);
        continue;
      }
      const StorePath lender = line.Parent();
      if (std::find(survey_.lenders.begin(), survey_.lenders.end(), lender) != survey_.lenders.end()) continue;
      survey_.lenders.push_back(lender);
      survey_.report.borrows_from.push_back(lender.text());
    }
    return absl::OkStatus();
  }

  // Link checks trust what an object's name says; so every object is hashed once.
  absl::Status VerifyContent() {
    REPOTXN_ASSIGN_OR_RETURN(const FsckVerdict verdict, RunFsck(*fs_, survey_.source, options_, lock_descriptor_));
    const std::string damage = RefusalByFsck(verdict, *fs_, survey_.source);
    if (!damage.empty()) Refuse("", damage, RefusalKind::kFailsFsck);
    return absl::OkStatus();
  }

  absl::Status WalkObjects() {
    objects::ClosureWalkOptions walk;
    walk.format = survey_.report.format;
    walk.timeout = options_.timeout;
    walk.lock_fd = lock_descriptor_;
    auto closure = objects::WalkClosure(*fs_, survey_.source, walk);
    if (absl::IsDataLoss(closure.status())) {
      Refuse("", absl::StrCat(closure.status().message(), " ", objects::ErrorDetail(closure.status(), "oid")));
      return absl::OkStatus();
    }
    REPOTXN_RETURN_IF_ERROR(closure.status());
    survey_.report.objects = closure->objects;
    survey_.report.missing_links = std::move(closure->missing_links);
    survey_.report.open_objects = std::move(closure->open_objects);
    REPOTXN_ASSIGN_OR_RETURN(const auto objects,
                             objects::ObjectLookup::Open(fs_, survey_.source / "objects", {.format = walk.format}));
    REPOTXN_RETURN_IF_ERROR(JudgeTips(objects.get()));
    REPOTXN_RETURN_IF_ERROR(JudgeLimits(objects.get()));
    return IsRefused() || survey_.report.open_objects.empty() ? absl::OkStatus() : SetAsideOpenObjects();
  }

  // Unreachable objects count too, because a push could refer to them without being checked.
  absl::Status JudgeLimits(objects::ObjectLookup* objects) {
    const ObjectFormat format = survey_.report.format;
    const StorePath directory = survey_.source / "objects";
    const auto open = [&](const std::vector<std::string>& packs) {
      return objects::PackTable::Open(*fs_, directory / "pack", packs, format, options_.cancellation);
    };
    REPOTXN_ASSIGN_OR_RETURN(std::vector<ObjectId> others, objects::ListLooseObjects(*fs_, directory, format));
    auto table = open({packs_.begin(), packs_.end()});
    if (absl::IsDataLoss(table.status())) {
      // The table asks more of a pack's layout than a reader does, and damage is for `git fsck` to judge.
      table = open({});
      for (const std::string& stem : packs_) {
        REPOTXN_ASSIGN_OR_RETURN(const auto index, OpenIndex(stem));
        REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> ids, index->Ids(0, index->count()));
        others.insert(others.end(), ids.begin(), ids.end());
      }
    }
    absl::Status status = table.ok() ? objects::CheckPackLimits(**table, *objects, others) : table.status();
    if (!absl::IsInvalidArgument(status) && !absl::IsDataLoss(status)) return status;
    RefuseUnlessStored("objects", std::string(status.message()));
    return absl::OkStatus();
  }

  absl::Status JudgeTips(objects::ObjectLookup* objects) {
    const std::vector<ObjectId>& open = survey_.report.open_objects;
    for (const auto& [name, oid] : tips_) {
      REPOTXN_ASSIGN_OR_RETURN(const bool exists, objects->Exists(oid));
      if (!exists) Refuse(name, "points to a missing object", RefusalKind::kMissingObject);
      if (std::binary_search(open.begin(), open.end(), oid)) {
        Refuse(name, "depends on an object that is missing", RefusalKind::kMissingObject);
      } else if (exists && name.starts_with("refs/heads/")) {
        REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectType type, objects->Type(oid));
        if (type != objects::ObjectType::kCommit) {
          RefuseUnlessStored(name, "is a branch but not a commit", RefusalKind::kBranchIsNoCommit);
        }
      } else if (exists && name == refs::kHeadText) {
        REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectType type, objects->Type(oid));
        // An export may have such a HEAD, and must still open.
        if (type != objects::ObjectType::kCommit) survey_.report.notes.push_back({name, "is not a commit; a repository with such a HEAD cannot be cloned (see `head set`)"});
      } else if (exists) {
        const absl::Status peeled = objects->Peel(oid).status();
        if (objects::IsTagChainTooLong(peeled)) RefuseUnlessStored(name, std::string(peeled.message()));
      }
    }
    return absl::OkStatus();
  }

  absl::Status SetAsideOpenObjects() {
    for (const ObjectId& oid : survey_.report.open_objects) {
      const std::string loose = absl::StrCat("objects/", objects::LooseObjectName(oid));
      REPOTXN_ASSIGN_OR_RETURN(const bool is_loose, storage::Exists(*fs_, survey_.source / loose));
      if (is_loose) SetAside(loose, "depends on a missing object");
    }
    REPOTXN_ASSIGN_OR_RETURN(survey_.split_packs, PacksWithOpenObjects());
    for (const std::string& stem : survey_.split_packs) {
      SetAsidePack(stem,
                   "contains objects that depend on a missing object; the others are repacked");
    }
    for (const std::string& file : files_) {
      // Both may answer for what is set aside.
      if (IsOfMultiPackIndex(file) || file == objects::kCommitGraph || file == objects::kCommitGraphs) {
        SetAside(file, "may refer to objects that are set aside");
      }
    }
    return absl::OkStatus();
  }

  bool IsSetAside(const std::string& file) const {
    const auto& set_aside = survey_.report.set_aside;
    return std::any_of(set_aside.begin(), set_aside.end(),
                       [&](const AdoptionFinding& finding) {
                         return absl::StartsWith(file, finding.path) &&
                                (file.size() == finding.path.size() || file[finding.path.size()] == '/');
                       });
  }

  void SetAsidePack(const std::string& stem, absl::string_view reason) {
    for (const std::string& file : files_) {
      if (PackStemOf(file) == stem) SetAside(file, reason);
    }
    packs_.erase(stem);
  }

  absl::StatusOr<std::unique_ptr<objects::PackIndex>> OpenIndex(const std::string& stem) const {
    return objects::PackIndex::Open(*fs_, survey_.source / objects::PackFilePath(stem, objects::PathKind::kPackIndex),
                                    survey_.report.format);
  }

  absl::StatusOr<std::string> NameFromChecksum(const std::string& stem) const {
    REPOTXN_ASSIGN_OR_RETURN(const auto index, OpenIndex(stem));
    REPOTXN_ASSIGN_OR_RETURN(const std::string checksum, index->PackChecksum());
    return absl::StrCat("pack-", absl::BytesToHexString(checksum));
  }

  // Whether the hash in the name is the pack's checksum, or that of its object ids, as Git had it before 1.9.
  absl::StatusOr<bool> IsNamedAfterContent(const std::string& stem) const {
    REPOTXN_ASSIGN_OR_RETURN(const std::string name, NameFromChecksum(stem));
    if (name == stem) return true;
    REPOTXN_ASSIGN_OR_RETURN(const auto index, OpenIndex(stem));
    objects::Checksum ids(survey_.report.format);
    REPOTXN_RETURN_IF_ERROR(index->ForEach([&ids](const ObjectId& oid, int64_t) {
      ids.Add(oid.bytes());
      return absl::OkStatus();
    }));
    REPOTXN_ASSIGN_OR_RETURN(const std::string digest, ids.Digest());
    return stem == absl::StrCat("pack-", absl::BytesToHexString(digest));
  }

  // A log entry can only add or remove a pack named pack-<hash>, and forks and pools assume that the name identifies the content.
  // So every other pack gets such a name. Damage in an index is left to the checks of the content.
  absl::Status RenamePacks() {
    std::set<std::string> stems = packs_;
    std::erase_if(stems, [this](const std::string& stem) {
      return objects::FormatOfPackName(stem) == survey_.report.format && IsNamedAfterContent(stem).value_or(true);
    });
    if (stems.empty()) return absl::OkStatus();
    for (const std::string& stem : stems) {
      REPOTXN_ASSIGN_OR_RETURN(const std::string name, NameFromChecksum(stem));
      if (packs_.contains(name)) {
        REPOTXN_ASSIGN_OR_RETURN(const std::string existing, NameFromChecksum(name));
        if (existing != name) {
          Refuse(objects::PackFilePath(stem, objects::PathKind::kPack),
                 absl::StrCat("needs the name ", name, ", which a different pack has; run `git repack -ad` first"),
                 RefusalKind::kExplained);
          continue;
        }
      } else {
        survey_.renamed_packs.emplace(name, stem);
      }
      SetAsidePack(stem, absl::StrCat("the pack is kept under the name ", name));
    }
    for (const std::string& file : files_) {
      if (IsOfMultiPackIndex(file)) SetAside(file, "may refer to packs that are renamed");
    }
    return absl::OkStatus();
  }

  void FindPacksWithoutRev() {
    for (const std::string& name : packs_) {
      if (!std::binary_search(files_.begin(), files_.end(), objects::PackFilePath(name, objects::PathKind::kReverseIndex))) {
        survey_.packs_without_rev.push_back(name);
      }
    }
  }

  absl::StatusOr<std::vector<std::string>> PacksWithOpenObjects() {
    std::vector<std::string> stems;
    for (const std::string& stem : packs_) {
      REPOTXN_ASSIGN_OR_RETURN(const auto index, OpenIndex(stem));
      REPOTXN_ASSIGN_OR_RETURN(const bool has_open, index->HasAnyOf(survey_.report.open_objects));
      if (has_open) stems.push_back(stem);
    }
    return stems;
  }

  storage::FileSystem* const fs_;
  const AdoptOptions options_;
  const int lock_descriptor_;
  const bool was_stored_;
  Survey survey_;
  std::vector<std::string> files_;
  std::set<std::string> packs_;  // stems of the packs that are not set aside
  std::vector<std::pair<std::string, ObjectId>> tips_;
};

}  // namespace

absl::StatusOr<FsckVerdict> RunFsck(storage::FileSystem& fs, const StorePath& repository, const AdoptOptions& options,
                                    int lock_descriptor) {
  const auto absolute = fs.AbsolutePath(repository);
  if (absl::IsUnimplemented(absolute.status())) return FsckVerdict();
  REPOTXN_RETURN_IF_ERROR(absolute.status());
  objects::GitCommand command =
      objects::CheckCommand(*absolute, FsckArguments(), {.lock_fd = lock_descriptor, .cancellation = options.cancellation});
  command.settings = FsckSettings();
  const objects::RunLimits limits{
      .timeout = options.timeout, .output_bytes_max = kFsckOutputBytesMax, .error_bytes_max = kFsckOutputBytesMax};
  REPOTXN_ASSIGN_OR_RETURN(const objects::GitResult result, objects::RunGit(command, nullptr, limits));
  return JudgeFinishedFsck(result);
}

std::string RefusalByFsck(const FsckVerdict& verdict, storage::FileSystem& fs, const StorePath& shown) {
  const std::vector<std::string>& lines = verdict.damage.empty() ? verdict.unparsable : verdict.damage;
  if (lines.empty()) return "";
  const std::string text =
      objects::SanitisedErrors(absl::StrJoin(lines, "\n"), kFsckLinesMax, fs.AbsolutePath(shown).value_or(""));
  return absl::StrCat("git fsck: ", absl::StrJoin(absl::StrSplit(text, '\n', absl::SkipEmpty()), " | "));
}

absl::StatusOr<AdoptionReport> SurveyFiles(storage::FileSystem& fs, const StorePath& source) {
  return Surveyor(&fs, source, {.lock_age_min = absl::ZeroDuration()}, -1).RunOnFiles();
}

absl::StatusOr<Survey> SurveyRepository(storage::FileSystem& fs, const StorePath& source, absl::Time now,
                                        const AdoptOptions& options, int lock_descriptor, bool was_stored) {
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs.Stat(source));
  if (info.kind != FileKind::kDirectory) {
    return absl::FailedPreconditionError("source is not a directory");
  }
  return Surveyor(&fs, source, options, lock_descriptor, was_stored).Run(now);
}

}  // namespace repotxn::txn
