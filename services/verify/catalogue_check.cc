#include "services/verify/catalogue_check.h"

#include <map>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "storage/store_path.h"
#include "txn/format/catalogue.h"
#include "txn/format/layout.h"

namespace repotxn::txn::verify {
namespace {

using storage::FileKind;
using storage::StorePath;

constexpr absl::string_view kCatalogue = "catalogue";

using txn::layout::Repositories;

// What is on disk below repositories/.
struct Tree {
  std::set<std::string> directories;         // paths of the store
  std::map<std::string, std::string> links;  // path without ".git" -> target
};

absl::Status ReadIdDirectories(storage::FileSystem& fs, Tree& tree, Findings& findings) {
  storage::TreeWalk walk(fs, Repositories() / "@id", {.vanished = storage::Vanished::kMissing});
  while (walk.Next()) {
    if (walk.kind() != FileKind::kDirectory) {
      findings.Add(kCatalogue, walk.path().text(),
                   walk.depth() == 1 ? "expected a directory of repositories" : "not a repository directory");
    } else if (walk.depth() == 2) {
      tree.directories.insert(walk.path().text());
      walk.Prune();
    }
  }
  return walk.status();
}

// Paths have at most 8 components (txn/repository_path.h), so a deeper directory is a finding.
absl::Status ReadGroups(storage::FileSystem& fs, Tree& tree, Findings& findings) {
  storage::TreeWalk walk(fs, Repositories(), {.vanished = storage::Vanished::kMissing});
  while (walk.Next()) {
    absl::string_view path = walk.relative();
    const bool is_named = absl::ConsumeSuffix(&path, ".git");
    if (walk.relative() == "@id") {
      walk.Prune();
    } else if (walk.kind() == FileKind::kSymlink && is_named) {
      auto target = fs.ReadLink(walk.path());
      if (absl::IsNotFound(target.status())) continue;
      REPOTXN_ASSIGN_OR_RETURN(tree.links[std::string(path)], std::move(target));
    } else if (walk.kind() != FileKind::kDirectory || is_named || walk.depth() >= 8) {
      findings.Add(kCatalogue, walk.path().text(), "neither a group nor the symlink of a repository");
      walk.Prune();
    }
  }
  return walk.status();
}

void MatchDirectory(const txn::RepositoryInfo& row, Tree& tree, Findings& findings) {
  findings.Looked(kCatalogue);
  const StorePath directory = txn::layout::RepositoryDirectory(row.id);
  if (tree.directories.erase(directory.text()) == 0) {
    findings.Add(kCatalogue, row.path, absl::StrCat("has no directory ", directory.text()));
  }
}

// One row against the tree; takes what belongs to it out of the tree.
void MatchLink(const txn::RepositoryInfo& row, Tree& tree, Findings& findings) {
  const auto link = tree.links.find(row.path);
  if (link == tree.links.end()) {
    findings.Add(kCatalogue, row.path, absl::StrCat("has no symlink repositories/", row.path, ".git"));
    return;
  }
  if (const std::string expected = txn::layout::RepositoryLinkTarget(row.path, row.id);
      link->second != expected) {
    findings.Add(kCatalogue, row.path,
                 absl::StrCat("its symlink points to ", link->second, " instead of ", expected));
  }
  tree.links.erase(link);
}

}  // namespace

absl::Status CheckCatalogue(storage::FileSystem& fs, const std::vector<txn::RepositoryInfo>& rows,
                            Findings& findings, const std::vector<txn::RepositoryInfo>& deleted,
                            const RowChanged& has_changed) {
  Tree tree;
  REPOTXN_RETURN_IF_ERROR(ReadIdDirectories(fs, tree, findings));
  REPOTXN_RETURN_IF_ERROR(ReadGroups(fs, tree, findings));
  findings.Looked(kCatalogue, 0);
  const auto is_stable = [&](absl::string_view key) { return !has_changed || !has_changed(key); };
  const auto match = [&](const txn::RepositoryInfo& row, bool has_link) {
    Findings of_row;
    if (is_stable(RepositoryKey(row.id))) MatchDirectory(row, tree, of_row);
    if (has_link && is_stable(PathKey(row.path))) MatchLink(row, tree, of_row);
    findings.Merge(of_row, row.id);
  };
  for (const txn::RepositoryInfo& row : rows) match(row, /*has_link=*/true);
  for (const txn::RepositoryInfo& row : deleted) match(row, /*has_link=*/false);
  for (const std::string& directory : tree.directories) {
    const std::string name = directory.substr(directory.rfind('/') + 1);
    const auto id = RepositoryId::FromHex(absl::StripSuffix(name, ".git"));
    if (id.ok() && !is_stable(RepositoryKey(*id))) continue;
    findings.Add(kCatalogue, directory, "a directory without a catalogue row");
  }
  for (const auto& [path, target] : tree.links) {
    if (!is_stable(PathKey(path))) continue;
    findings.Add(kCatalogue, absl::StrCat("repositories/", path, ".git"),
                 absl::StrCat("a symlink to ", target, " without a catalogue row"));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn::verify
