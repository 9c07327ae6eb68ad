#include "services/verify/catalogue_check.h"

#include <map>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "storage/base/store_path.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"
#include "txn/format/layout.h"

namespace repotxn::txn::verify {
namespace {

using storage::DirectoryEntry;
using storage::FileKind;
using storage::StorePath;

constexpr absl::string_view kCatalogue = "catalogue";

using txn::layout::Repositories;

// What is on disk below repositories/.
struct Tree {
  std::set<std::string> directories;         // paths of the store
  std::map<std::string, std::string> links;  // path without ".git" -> target
};

absl::StatusOr<std::vector<DirectoryEntry>> ListOrNothing(storage::FileSystem& fs,
                                                          const StorePath& path) {
  auto entries = fs.List(path);
  if (absl::IsNotFound(entries.status())) return std::vector<DirectoryEntry>();
  return entries;
}

absl::Status ReadIdDirectories(storage::FileSystem& fs, Tree& tree, Findings& findings) {
  const StorePath ids = Repositories() / "@id";
  REPOTXN_ASSIGN_OR_RETURN(const auto fans, ListOrNothing(fs, ids));
  for (const DirectoryEntry& fan : fans) {
    if (fan.kind != FileKind::kDirectory) {
      findings.Add(kCatalogue, (ids / fan.name).text(), "expected a directory of repositories");
      continue;
    }
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, ListOrNothing(fs, ids / fan.name));
    for (const DirectoryEntry& entry : entries) {
      if (entry.kind == FileKind::kDirectory) {
        tree.directories.insert((ids / fan.name / entry.name).text());
      } else {
        findings.Add(kCatalogue, (ids / fan.name / entry.name).text(),
                     "not a repository directory");
      }
    }
  }
  return absl::OkStatus();
}

// `group` is the path below repositories/, empty for repositories/ itself. Paths have at most 8
// components (txn/repository_path.h), which bounds the recursion; a deeper directory is a finding.
absl::Status ReadGroup(storage::FileSystem& fs, const std::string& group, int depth, Tree& tree,
                       Findings& findings) {
  const StorePath directory = group.empty() ? Repositories() : Repositories() / group;
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, ListOrNothing(fs, directory));
  for (const DirectoryEntry& entry : entries) {
    if (group.empty() && entry.name == "@id") continue;
    const std::string path = group.empty() ? entry.name : absl::StrCat(group, "/", entry.name);
    if (entry.kind == FileKind::kSymlink && absl::EndsWith(entry.name, ".git")) {
      auto target = fs.ReadLink(directory / entry.name);
      if (absl::IsNotFound(target.status())) continue;
      REPOTXN_ASSIGN_OR_RETURN(tree.links[path.substr(0, path.size() - 4)], std::move(target));
    } else if (entry.kind == FileKind::kDirectory && !absl::EndsWith(entry.name, ".git") &&
               depth < 8) {
      REPOTXN_RETURN_IF_ERROR(ReadGroup(fs, path, depth + 1, tree, findings));
    } else {
      findings.Add(kCatalogue, (directory / entry.name).text(),
                   "neither a group nor the symlink of a repository");
    }
  }
  return absl::OkStatus();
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
  REPOTXN_RETURN_IF_ERROR(ReadGroup(fs, "", 1, tree, findings));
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
