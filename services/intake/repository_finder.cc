#include "services/intake/repository_finder.h"

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn {
namespace {

using storage::DirectoryEntry;
using storage::FileKind;
using storage::StorePath;

// Directories of a repository that are large, or that hold Git directories of its own.
constexpr absl::string_view kNotSearchedInRepository[] = {
    "objects", "refs", "logs", "hooks", "info", "lfs", "modules", "worktrees", "gitlab-worktree"};

// Records what `directory` is, and returns the directories to search below it.
std::vector<DirectoryEntry> ClassifyDirectory(const StorePath& directory,
                                              const std::vector<DirectoryEntry>& entries,
                                              RepositoryTree* tree) {
  using Kind = SkippedDirectory::Kind;
  const auto has = [&entries](absl::string_view name) {
    return absl::c_any_of(entries, [&](const DirectoryEntry& each) { return each.name == name; });
  };
  const auto skip = [tree](const StorePath& path, Kind kind, absl::string_view reason) {
    tree->skipped.push_back({path, kind, std::string(reason)});
  };
  const bool is_named = absl::EndsWith(directory.Name(), ".git");
  const bool is_repository = has("HEAD") && (has("objects") || (is_named && has("config")));
  const bool is_damaged = !is_repository && (has("objects") || has("HEAD")) &&
                          (is_named || has("refs") || has("packed-refs"));
  if (is_repository && absl::StrContains("/" + directory.text(), "/+gitaly/")) {
    skip(directory, Kind::kIncomplete, "temporary repository of Gitaly; remove +gitaly");
    return {};
  }
  if (is_repository) {
    tree->repositories.push_back(directory);
  } else if (has(".git")) {
    skip(directory, Kind::kWorkTree,
         "has a work tree; make a bare copy with `git clone --mirror` and use that");
  } else if (is_damaged || is_named) {
    skip(directory, Kind::kIncomplete,
         has("objects") ? "has no HEAD; write a line such as `ref: refs/heads/main` to that file"
                        : "has no objects directory; restore it from a backup, or remove it");
  }
  const bool is_git_directory = is_repository || is_damaged;
  std::vector<DirectoryEntry> below;
  for (const DirectoryEntry& entry : entries) {
    if (entry.kind != FileKind::kDirectory && entry.kind != FileKind::kSymlink) continue;
    if (entry.name == ".git") continue;
    if (is_git_directory && absl::c_linear_search(kNotSearchedInRepository, entry.name)) continue;
    auto child = directory.Child(entry.name);
    if (!child.ok()) {
      skip(directory, Kind::kUnreadable, "holds a path that is too long; shorten it");
    } else if (entry.kind == FileKind::kDirectory) {
      if (!child->IsWithin(layout::RepositoryDirectories())) below.push_back(entry);
    } else if (!is_git_directory) {
      skip(*child, Kind::kSymlink,
           "symbolic link; move its target here, or remove the link if it is only a second name");
    }
  }
  return below;
}

}  // namespace

absl::StatusOr<RepositoryTree> FindRepositoriesInTree(
    storage::FileSystem& fs, const StorePath& root,
    const storage::CancellationToken& cancellation) {
  RepositoryTree tree;
  const auto list = [&](const StorePath& directory) -> absl::StatusOr<std::vector<DirectoryEntry>> {
    if (cancellation.stop_requested()) return absl::CancelledError("interrupted");
    const auto entries = fs.List(directory);
    if (entries.ok()) return ClassifyDirectory(directory, *entries, &tree);
    if (directory == root) return entries.status();
    tree.skipped.push_back({directory, SkippedDirectory::Kind::kUnreadable,
                            absl::StrCat("cannot be searched: ", entries.status().message(), "; ",
                                         kUnreadableDirectoryRemedy)});
    return std::vector<DirectoryEntry>();
  };
  storage::TreeWalk walk(list, root);
  while (walk.Next()) continue;
  REPOTXN_RETURN_IF_ERROR(walk.status());
  return tree;
}

absl::StatusOr<RepositoryPath> PathForFoundRepository(const StorePath& root,
                                                      const StorePath& directory,
                                                      absl::string_view prefix) {
  absl::string_view below =
      absl::StripPrefix(absl::StripPrefix(directory.text(), root.text()), "/");
  if (below.empty()) below = directory.Name();
  const std::string text = absl::StrCat(prefix, prefix.empty() ? "" : "/", below);
  auto path = RepositoryPath::ParseUrl(text);
  if (path.ok()) return path;
  return absl::InvalidArgumentError(
      absl::StrCat("invalid repository path: ", text, ": ", path.status().message(),
                   "; rename the directory, or give it a path in a command of its own"));
}

std::string CollidingPath(const std::set<std::string>& paths, const RepositoryPath& path) {
  if (paths.contains(path.text())) return path.text();
  for (const std::string& ancestor : path.Ancestors()) {
    if (paths.contains(ancestor)) return ancestor;
  }
  const auto below = paths.lower_bound(path.text() + "/");
  return below != paths.end() && below->starts_with(path.text() + "/") ? *below : "";
}

}  // namespace repotxn::txn
