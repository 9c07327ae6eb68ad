#include "services/verify/repository_check.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "objects/format/git_path.h"
#include "services/scan/damage_scan.h"
#include "storage/fs/tree_walk.h"
#include "txn/format/damage.h"
#include "txn/format/layout.h"

namespace repotxn::txn::verify {
namespace {

// Deeper than any ref name can be; a tree beyond it is not ours.
constexpr size_t kDepthMax = 600;

// Why a file at this path has no business in a repository at rest; empty when it may be there.
absl::string_view Leftover(absl::string_view path, const objects::GitPath& file) {
  if (file.is_temporary && file.kind != objects::PathKind::kOrdinary) return "a temporary file";
  switch (file.kind) {
    case objects::PathKind::kLock:
      return path == "gc.pid" ? "a pid file left by git gc" : "a stale lock file";
    case objects::PathKind::kKeep:
      return "a keep file, which prevents its pack from being removed";
    default:
      return "";
  }
}

}  // namespace

absl::Status CheckLeftovers(storage::FileSystem& fs, const RepositoryId& id, Findings& findings) {
  // In an open store, a commit may remove objects/info/commit-graphs/.
  storage::TreeWalk walk(fs, layout::RepositoryDirectory(id),
                         {.vanished = storage::Vanished::kMissing, .needs_root = true});
  while (walk.Next()) {
    if (walk.kind() == storage::FileKind::kDirectory && walk.depth() <= kDepthMax) continue;
    walk.Prune();
    const objects::GitPath file = objects::ClassifyPath(walk.relative());
    findings.Looked("files");
    if (file.kind == objects::PathKind::kPack) findings.Looked("packs");
    if (file.kind == objects::PathKind::kAlternates) findings.Looked("alternates");
    if (walk.kind() != storage::FileKind::kRegular) {
      findings.Add("files", walk.path().text(), "not a regular file");
    } else if (const absl::string_view why = Leftover(walk.relative(), file); !why.empty()) {
      findings.Add("files", walk.path().text(), why);
    } else if (file.kind == objects::PathKind::kPackIndex) {
      const std::string pack = objects::PackFileName(file.pack, objects::PathKind::kPack);
      if (storage::Exists(fs, walk.path().Parent() / pack).value_or(true)) continue;
      findings.AddNote("packs", walk.path().text(), "has no .pack");
    }
  }
  return walk.status();
}

absl::Status CheckNoIndexNeedsRepair(storage::FileSystem& fs, const RepositoryId& id,
                                     const std::vector<FileDamage>& damage) {
  for (const FileDamage& one : damage) {
    if (!IsIndexOfIntactPack(one.file, damage)) continue;
    const storage::StorePath path = layout::RepositoryDirectory(id) / one.file;
    if (objects::VerifyObjectFile(fs, path, one.file).ok()) continue;
    return absl::FailedPreconditionError(
        absl::StrCat("nothing was accepted: ", one.file,
                     " can be made again from its pack, so run `scrub run` first"));
  }
  return absl::OkStatus();
}

Finding FindingOf(const FileDamage& damage, const RepositoryId& id, absl::string_view name,
                  absl::string_view unexamined) {
  Finding finding = {
      .check = "checksums", .subject = std::string(name), .text = DamageSentence(damage)};
  if (damage.file == kWholeDirectory || damage.file == kObjectsItem || damage.file == kRefsItem) {
    finding.check = damage.file == kRefsItem      ? "refs"
                    : damage.file == kObjectsItem ? "fsck"
                                                  : std::string(unexamined);
    // These findings are sentences already, and name no real file.
    if (damage.kind == DamageKind::kOther || damage.kind == DamageKind::kFailsFsck)
      finding.text = damage.problem;
  } else if (damage.file == kAlternatesFile || !objects::PackOfFile(damage.file).empty()) {
    finding.check = damage.file == kAlternatesFile ? "alternates" : "packs";
    finding.subject = absl::StrCat(layout::RepositoryDirectory(id).text(), "/", damage.file);
    finding.text = absl::StrCat(damage.problem, " (repository ", name, ")");
  }
  return finding;
}

}  // namespace repotxn::txn::verify
