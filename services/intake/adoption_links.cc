#include "services/intake/adoption_links.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <optional>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "objects/read/alternates.h"
#include "storage/os/host_programs.h"
#include "storage/posix_file_system.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn {
namespace {

using storage::StorePath;

constexpr char kAdopteeAlternates[] = "objects/info/alternates";

// What one line of an alternates file refers to.
struct LenderMatch {
  std::string line;
  std::optional<StorePath> lender;
  // Every repository that the line may have meant, `lender` included.
  std::vector<StorePath> candidates;
  bool is_stale = false;
};

class LenderResolver {
 public:
  LenderResolver(storage::FileSystem* fs, const RepositoryTree& tree)
      : fs_(fs), root_(fs->AbsolutePath(StorePath()).value_or("")) {
    for (const StorePath& repository : tree.repositories) {
      by_name_[std::string(repository.Name())].push_back(repository);
    }
  }

  absl::StatusOr<std::vector<LenderMatch>> Resolve(const StorePath& borrower) const {
    std::vector<LenderMatch> matches;
    const auto file = borrower.Child(kAdopteeAlternates);
    if (!file.ok()) return file.status();
    auto text = storage::ReadFile(*fs_, *file, objects::kAlternatesBytesMax);
    // A link on the way gets the borrower refused, but its lenders must still be found.
    if (absl::IsInvalidArgument(text.status())) text = ReadThroughLinks(*file);
    if (absl::IsNotFound(text.status())) return matches;
    if (!text.ok()) return text.status();
    for (const absl::string_view line : absl::StrSplit(*text, '\n', absl::SkipEmpty())) {
      if (line[0] == '#') continue;
      LenderMatch& match = matches.emplace_back();
      match.line = std::string(line);
      match.lender = LenderAt(line, borrower, root_);
      match.is_stale = !match.lender;
      if (!match.lender) match.lender = LenderThroughLinks(match.line, borrower);
      if (match.lender) {
        match.candidates = {*match.lender};
      } else {
        MatchByName(borrower, &match);
      }
    }
    return matches;
  }

 private:
  absl::StatusOr<std::string> ReadThroughLinks(const StorePath& file) const {
    REPOTXN_ASSIGN_OR_RETURN(const std::string absolute, fs_->AbsolutePath(file));
    const std::string real = storage::ResolvedPath(absolute);
    const size_t name = real.rfind('/') + 1;
    REPOTXN_ASSIGN_OR_RETURN(const auto host, storage::OpenPosixFileSystem(real.substr(0, name)));
    REPOTXN_ASSIGN_OR_RETURN(const StorePath target, StorePath::Parse(real.substr(name)));
    return storage::ReadFile(*host, target, objects::kAlternatesBytesMax);
  }

  std::optional<StorePath> LenderAt(absl::string_view line, const StorePath& borrower,
                                    const std::string& root) const {
    const auto parsed = objects::ParseAlternates(line, borrower / "objects", root);
    if (!parsed.ok() || parsed->size() != 1 || parsed->front().Name() != "objects") return {};
    const auto info = fs_->Stat(parsed->front());
    if (!info.ok() || info->kind != storage::FileKind::kDirectory) return {};
    return parsed->front().Parent();
  }

  std::optional<StorePath> LenderThroughLinks(const std::string& line,
                                              const StorePath& borrower) const {
    if (root_.empty()) return {};
    const std::string path =
        line[0] == '/' ? line : absl::StrCat(root_, "/", borrower.text(), "/objects/", line);
    return LenderAt(storage::ResolvedPath(path), borrower, storage::ResolvedPath(root_));
  }

  // Prefers the repository that shares most trailing components with the line, and then one whose
  // remaining path is a parent of the borrower, as it is when a tree has moved as a whole.
  void MatchByName(const StorePath& borrower, LenderMatch* match) const {
    std::vector<std::string> parts =
        absl::StrSplit(absl::StripSuffix(match->line, "\""), '/', absl::SkipEmpty());
    std::erase(parts, ".");
    if (parts.size() < 2 || parts.back() != "objects") return;
    parts.pop_back();
    const auto named = by_name_.find(parts.back());
    if (named == by_name_.end()) return;
    using Rank = std::pair<size_t, bool>;
    std::vector<std::pair<Rank, StorePath>> ranked;
    for (const StorePath& repository : named->second) {
      if (repository == borrower) continue;
      StorePath rest = repository;
      size_t shared = 0;
      while (shared < parts.size() && rest.Name() == parts[parts.size() - 1 - shared]) {
        rest = rest.Parent();
        ++shared;
      }
      ranked.emplace_back(Rank(shared, borrower.IsWithin(rest)), repository);
    }
    if (ranked.empty()) return;
    std::sort(ranked.rbegin(), ranked.rend());
    const Rank best = ranked[0].first;
    for (const auto& [rank, repository] : ranked) {
      if (rank == best || rank.second) match->candidates.push_back(repository);
    }
    if (ranked.size() == 1 || ranked[1].first != best) match->lender = ranked[0].second;
  }

  storage::FileSystem* const fs_;
  const std::string root_;  // Empty for a tree that is on no disk.
  std::map<std::string, std::vector<StorePath>> by_name_;
};

// Holds the adoptees by source, and the groups that they form as a disjoint-set forest.
class AdopteeLinker {
 public:
  AdopteeLinker(storage::FileSystem* fs, const RepositoryTree& tree, std::vector<Adoptee>* adoptees)
      : resolver_(fs, tree), adoptees_(*adoptees), parents_(adoptees->size()) {
    std::iota(parents_.begin(), parents_.end(), size_t{0});
    for (size_t i = 0; i < adoptees_.size(); ++i) indexes_[adoptees_[i].source] = i;
  }

  void Link(size_t index) {
    Adoptee& adoptee = adoptees_[index];
    const auto matches = resolver_.Resolve(adoptee.source);
    if (!matches.ok()) {
      adoptee.Refuse(kAdopteeAlternates,
                     absl::StrCat(matches.status().message(), "; ", kUnreadableDirectoryRemedy),
                     RefusalKind::kExplained);
      adoptee.can_be_surveyed = false;
      return;
    }
    for (const LenderMatch& match : *matches) {
      for (const StorePath& candidate : match.candidates) {
        const auto other = indexes_.find(candidate);
        if (other == indexes_.end()) continue;
        const size_t a = GroupOf(index);
        const size_t b = GroupOf(other->second);
        parents_[std::max(a, b)] = std::min(a, b);
      }
      AddLender(match, &adoptee);
    }
  }

  // Refuses the adoptees that `repository`, which stays where it is, borrows from.
  void HoldBackLendersOf(const StorePath& repository) {
    if (indexes_.contains(repository)) return;
    const auto matches = resolver_.Resolve(repository);
    if (!matches.ok()) return;
    for (const LenderMatch& match : *matches) {
      for (const StorePath& candidate : match.candidates) {
        RefuseAt(candidate, absl::StrCat("lends objects to ", repository.text(),
                                         ", which is not adopted; adopt both at once with --tree, "
                                         "or move that one out of the tree to give it up"));
      }
    }
  }

  void HoldBackParentsOf(const StorePath& repository) {
    for (StorePath at = repository.Parent(); !at.IsRoot(); at = at.Parent()) {
      RefuseAt(at, absl::StrCat("contains the repository ", repository.text(),
                                "; move that out of this directory"));
    }
  }

  std::vector<std::vector<Adoptee*>> Groups() {
    std::vector<std::vector<Adoptee*>> groups(adoptees_.size());
    for (size_t i = 0; i < adoptees_.size(); ++i) groups[GroupOf(i)].push_back(&adoptees_[i]);
    std::erase_if(groups, [](const auto& group) { return group.empty(); });
    return groups;
  }

 private:
  size_t GroupOf(size_t index) {
    while (parents_[index] != index) index = parents_[index] = parents_[parents_[index]];
    return index;
  }

  void RefuseAt(const StorePath& source, std::string reason) {
    const auto found = indexes_.find(source);
    if (found != indexes_.end())
      adoptees_[found->second].Refuse("", std::move(reason), RefusalKind::kExplained);
  }

  void AddLender(const LenderMatch& match, Adoptee* adoptee) {
    std::string fault;
    if (!match.lender) {
      fault = absl::StrCat("borrows from ", match.line, ", which ",
                           match.candidates.empty() ? "is not in the tree"
                                                    : "matches several repositories in the tree",
                           "; move the lender into the tree or adopt it, and write the path of its "
                           "objects directory to this file");
    } else if (!indexes_.contains(*match.lender) && !RepositoryOfDirectory(*match.lender)) {
      fault = absl::StrCat("borrows from ", match.lender->text(),
                           ", which is not adopted; adopt both at once");
    }
    if (!fault.empty()) {
      adoptee->Refuse(kAdopteeAlternates, std::move(fault), RefusalKind::kExplained);
      adoptee->can_be_surveyed = false;
    }
    if (!match.lender) return;
    if (match.is_stale) {
      adoptee->has_stale_alternates = true;
      adoptee->notes.push_back({kAdopteeAlternates, absl::StrCat(match.line, " is taken to mean ",
                                                                 match.lender->text())});
    }
    if (!absl::c_linear_search(adoptee->lenders, *match.lender)) {
      adoptee->lenders.push_back(*match.lender);
    }
  }

  const LenderResolver resolver_;
  std::vector<Adoptee>& adoptees_;
  std::map<StorePath, size_t> indexes_;
  std::vector<size_t> parents_;  // The root of a group is its first member.
};

}  // namespace

std::vector<std::vector<Adoptee*>> LinkAdoptees(storage::FileSystem& fs,
                                                const RepositoryTree& neighbours,
                                                std::vector<Adoptee>* adoptees) {
  AdopteeLinker linker(&fs, neighbours, adoptees);
  for (size_t i = 0; i < adoptees->size(); ++i) linker.Link(i);
  for (const StorePath& repository : neighbours.repositories) {
    linker.HoldBackLendersOf(repository);
    linker.HoldBackParentsOf(repository);
  }
  for (const SkippedDirectory& skipped : neighbours.skipped) {
    // What Gitaly left behind is of no value.
    if (skipped.kind == SkippedDirectory::Kind::kSymlink ||
        absl::StrContains(skipped.path.text(), "+gitaly/")) {
      continue;
    }
    linker.HoldBackParentsOf(skipped.path);
    const bool is_work_tree = skipped.kind == SkippedDirectory::Kind::kWorkTree;
    linker.HoldBackLendersOf(is_work_tree ? skipped.path.Child(".git").value_or(skipped.path)
                                          : skipped.path);
  }
  return linker.Groups();
}

}  // namespace repotxn::txn
