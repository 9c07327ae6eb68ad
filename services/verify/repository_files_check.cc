// The part of repository_check.h that reads files: locks, temporary files, packs, alternates.
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "objects/format/git_path.h"
#include "services/verify/repository_check.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn::verify {
namespace {

using objects::PathKind;
using storage::DirectoryEntry;
using storage::FileKind;
using storage::StorePath;

// Deeper than any ref name can be; a tree beyond it is not ours.
constexpr size_t kDepthMax = 600;

// Why a file at this path has no business in a repository at rest; empty when it may be there.
absl::string_view Leftover(absl::string_view path) {
  const objects::GitPath file = objects::ClassifyPath(path);
  if (file.is_temporary && file.kind != PathKind::kOrdinary) return "a temporary file";
  switch (file.kind) {
    case PathKind::kLock: return path == "gc.pid" ? "a pid file left by git gc" : "a stale lock file";
    case PathKind::kKeep: return "a keep file, which prevents its pack from being removed";
    default: return "";
  }
}

absl::Status CheckFileNames(storage::FileSystem& fs, const StorePath& repository, Findings& findings) {
  // In an open store, a commit may remove objects/info/commit-graphs/.
  storage::TreeWalk walk(fs, repository, {.vanished = storage::Vanished::kMissing, .needs_root = true});
  while (walk.Next()) {
    if (walk.kind() == FileKind::kDirectory && walk.depth() <= kDepthMax) continue;
    walk.Prune();
    findings.Looked("files");
    if (walk.kind() != FileKind::kRegular) {
      findings.Add("files", walk.path().text(), "not a regular file");
    } else if (const absl::string_view why = Leftover(walk.relative()); !why.empty()) {
      findings.Add("files", walk.path().text(), why);
    }
  }
  return walk.status();
}

// A loose ref without content hides the packed value of its name, so it is damage although Git only
// warns.
absl::Status CheckLooseRefs(storage::FileSystem& fs, const StorePath& refs, Findings& findings) {
  storage::TreeWalk walk(fs, refs, {.vanished = storage::Vanished::kMissing});
  while (walk.Next()) {
    if (walk.depth() > kDepthMax) walk.Prune();
    if (walk.kind() != FileKind::kRegular) continue;
    REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs.Stat(walk.path()));
    if (info.size == 0) findings.Add("files", walk.path().text(), "an empty loose ref");
  }
  return walk.status();
}

absl::Status CheckPacks(storage::FileSystem& fs, const StorePath& repository, const PackIsLive& is_live,
                        Findings& findings) {
  const StorePath directory = repository / objects::kPackDirectory;
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, storage::ListOrEmpty(fs, directory));
  std::set<std::string> names;
  for (const DirectoryEntry& entry : entries) names.insert(entry.name);
  for (const std::string& name : names) {
    const objects::GitPath file = objects::ClassifyInPacks(name);
    if (!objects::IsPackContent(file.kind) || (is_live && !is_live(std::string(file.pack)))) continue;
    const auto require = [&](PathKind kind) {
      if (names.contains(objects::PackFileName(file.pack, kind))) return;
      findings.Add("packs", (directory / name).text(), absl::StrCat("has no ", objects::PackSuffix(kind)));
    };
    require(PathKind::kPack);
    if (file.kind != PathKind::kPack) continue;
    findings.Looked("packs");
    require(PathKind::kPackIndex);
    require(PathKind::kReverseIndex);
  }
  return absl::OkStatus();
}

// The path that `line` names from the directory `objects`; not OK when it leaves the store.
absl::StatusOr<StorePath> ResolveAlternate(const StorePath& objects, absl::string_view line) {
  StorePath path = objects;
  for (const absl::string_view component : absl::StrSplit(line, '/', absl::SkipEmpty())) {
    if (component == ".") continue;
    if (component != "..") {
      REPOTXN_ASSIGN_OR_RETURN(path, path.Child(component));
      continue;
    }
    if (path.IsRoot()) return absl::InvalidArgumentError("points outside the store");
    path = path.Parent();
  }
  return path;
}

absl::Status CheckAlternates(storage::FileSystem& fs, const StorePath& repository,
                             Findings& findings) {
  const StorePath file = repository / "objects/info/alternates";
  auto content = storage::ReadFile(fs, file, 1 << 20);
  if (absl::IsNotFound(content.status())) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(content.status());
  const absl::string_view text(content->data(), content->size());
  for (const absl::string_view line : absl::StrSplit(text, '\n', absl::SkipEmpty())) {
    if (line[0] == '#') continue;
    findings.Looked("alternates");
    if (line[0] == '/') {
      findings.Add("alternates", file.text(), "is absolute, so it breaks when the store moves");
      continue;
    }
    const auto target = ResolveAlternate(repository / "objects", line);
    if (!target.ok()) {
      findings.Add("alternates", file.text(), absl::StrCat("points outside the store: ", line));
      continue;
    }
    REPOTXN_ASSIGN_OR_RETURN(const bool there, storage::Exists(fs, *target));
    if (!there) {
      findings.Add("alternates", file.text(), absl::StrCat("target does not exist: ", line));
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckRepositoryFiles(storage::FileSystem& fs, const txn::RepositoryInfo& row,
                                  Findings& findings, const PackIsLive& is_live) {
  const StorePath repository = txn::layout::RepositoryDirectory(row.id);
  REPOTXN_RETURN_IF_ERROR(CheckFileNames(fs, repository, findings));
  REPOTXN_RETURN_IF_ERROR(CheckLooseRefs(fs, repository / "refs", findings));
  REPOTXN_RETURN_IF_ERROR(CheckPacks(fs, repository, is_live, findings));
  return CheckAlternates(fs, repository, findings);
}

}  // namespace repotxn::txn::verify
