#include "txn/calls/tree_merger.h"

#include <algorithm>
#include <array>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/read/object_links.h"
#include "objects/read/object_reader.h"
#include "objects/read/tree_zip.h"
#include "objects/write/merge_output.h"
#include "objects/write/special_files.h"
#include "storage/base/check.h"
#include "storage/base/client_message.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kAttributesTree = "attributes";
// A few trees that name each other repeatedly can stand for billions of directories.
constexpr int64_t kMergedDirectoriesMax = 1'000'000;
// Git could not open a deeper file, because it needs room for the directory above it.
constexpr size_t kAttributesPathBytesMax = 3000;

absl::Status CheckDifferingDirectories(int64_t count) {
  if (count <= kMergedDirectoriesMax) return absl::OkStatus();
  return absl::OutOfRangeError(absl::StrCat("cannot merge: expected at most ",
                                            kMergedDirectoriesMax, " directories that differ"));
}

// Adds the versions above kObjectBytesMax of each file that the sides have changed differently.
// `trees` are those of a base, of our side and of theirs.
absl::Status FindContestedLargeBlobs(objects::ObjectSource& source,
                                     const std::array<ObjectId, 3>& trees,
                                     std::set<ObjectId>* large) {
  std::vector<std::array<ObjectId, 3>> open = {trees};
  int64_t found = 0;
  const auto visit =
      [&](const std::array<objects::RawTreeEntry, 3>& entries) -> absl::StatusOr<bool> {
    const auto& [base, ours, theirs] = entries;
    if (base.id == ours.id || base.id == theirs.id || ours.id == theirs.id) return true;
    // At most one of the three is absent.
    if (ours.is_tree() || theirs.is_tree()) {
      REPOTXN_RETURN_IF_ERROR(CheckDifferingDirectories(++found));
      open.push_back({IdOfEntry(base), IdOfEntry(ours), IdOfEntry(theirs)});
      return true;
    }
    for (const objects::RawTreeEntry& entry : entries) {
      if (entry.id.empty() || entry.is_gitlink()) continue;
      REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectInfo info,
                               objects::MustExist(source.Info(IdOfEntry(entry))));
      if (info.size > objects::kObjectBytesMax) large->insert(IdOfEntry(entry));
    }
    return true;
  };
  while (!open.empty()) {
    const std::array<ObjectId, 3> directory = open.back();
    open.pop_back();
    REPOTXN_RETURN_IF_ERROR(objects::ZipTrees(source, directory, visit).status());
  }
  return absl::OkStatus();
}

absl::Status CheckGitmodulesOf(objects::ObjectSource& source, const ObjectId& tree) {
  REPOTXN_ASSIGN_OR_RETURN(const auto entry, objects::LoadEntryOf(source, tree, ".gitmodules"));
  using enum objects::EntryMode;
  if (!entry || (entry->mode != kFile && entry->mode != kExecutable)) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const std::string content,
                           objects::LoadContent(source, entry->oid, objects::ObjectType::kBlob));
  return objects::CheckGitmodules(content);
}

// By following a rename or by joining lines, a merge can make a `.gitmodules` of content that was
// never judged as one. A side that has a faulty one already can still be merged.
absl::Status CheckMergedGitmodules(objects::ObjectSource& source, const ObjectId& merged,
                                   const ObjectId& ours, const ObjectId& theirs) {
  const absl::Status status = CheckGitmodulesOf(source, merged);
  if (status.ok() || !CheckGitmodulesOf(source, ours).ok() ||
      !CheckGitmodulesOf(source, theirs).ok())
    return absl::OkStatus();
  return storage::Rewrapped(status.code(), "cannot merge: ", status);
}

}  // namespace

absl::StatusOr<objects::MergedTree> TreeMerger::Merge(const ObjectId& ours,
                                                      const ObjectId& our_tree,
                                                      const ObjectId& theirs,
                                                      const std::vector<ObjectId>& bases) {
  REPOTXN_DCHECK(!ours.empty() || bases.size() <= 1);
  const auto tree_of = [this](const ObjectId& commit) {
    return objects::MustExist(objects::PeelTo(*batch_, commit, objects::ObjectType::kTree));
  };
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId their_tree, tree_of(theirs));
  std::optional<objects::MergedTree> merged;
  if (bases.size() == 1) {
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId base_tree, tree_of(bases.front()));
    REPOTXN_ASSIGN_OR_RETURN(merged,
                             objects::TrySimpleMerge(*batch_, base_tree, our_tree, their_tree));
  }
  if (!merged) {
    REPOTXN_ASSIGN_OR_RETURN(merged, MergeWithGit(ours, our_tree, theirs, their_tree, bases));
  }
  if (!merged->tree.empty())
    REPOTXN_RETURN_IF_ERROR(CheckMergedGitmodules(*batch_, merged->tree, our_tree, their_tree));
  return *std::move(merged);
}

absl::StatusOr<objects::MergedTree> TreeMerger::Apply(const ObjectId& our_tree,
                                                      const ObjectId& before,
                                                      const ObjectId& after) {
  return Merge(/*ours=*/{}, our_tree, after.empty() ? objects::EmptyTree(our_tree.format()) : after,
               before.empty() ? std::vector<ObjectId>() : std::vector{before});
}

absl::StatusOr<const ObjectScratch*> TreeMerger::Scratch() {
  if (!scratch_) {
    REPOTXN_ASSIGN_OR_RETURN(scratch_, ObjectScratch::Make(txn_, id_, /*reads_history=*/true));
  }
  return &*scratch_;
}

absl::StatusOr<objects::MergedTree> TreeMerger::MergeWithGit(ObjectId ours,
                                                             const ObjectId& our_tree,
                                                             ObjectId theirs,
                                                             const ObjectId& their_tree,
                                                             const std::vector<ObjectId>& bases) {
  REPOTXN_RETURN_IF_ERROR(Scratch().status());
  if (ours.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(ours, MakeUpCommit(our_tree, bases));
    REPOTXN_ASSIGN_OR_RETURN(theirs, MakeUpCommit(their_tree, bases));
  }
  REPOTXN_RETURN_IF_ERROR(
      CheckOutAttributes(scratch_->directory() / kAttributesTree, our_tree, their_tree));
  REPOTXN_RETURN_IF_ERROR(ReplaceLargeBlobs(bases, our_tree, their_tree));
  objects::GitCommand command =
      scratch_->Command({"merge-tree", "--write-tree", "-z", "--name-only", "--messages",
                         "--allow-unrelated-histories", ours.ToHex(), theirs.ToHex()});
  // Git looks for attributes in its working directory, and only if that is a work tree.
  const std::string work_tree = absl::StrCat(command.repository, "/", kAttributesTree);
  command.environment = {{"GIT_DIR", command.repository}, {"GIT_WORK_TREE", work_tree}};
  command.repository = work_tree;
  REPOTXN_ASSIGN_OR_RETURN(const objects::GitResult result,
                           scratch_->Run(command, /*exit_code_max=*/1));
  // The code 1 stands for conflicts, and without any output for an error.
  if (result.output.empty()) REPOTXN_RETURN_IF_ERROR(CheckGitSucceeded(command, result));
  REPOTXN_ASSIGN_OR_RETURN(objects::MergeOutput output,
                           objects::ParseMergeOutput(result.output, our_tree.format()));
  if (result.exit_code != 0 || !output.conflicts.empty()) {
    // Where the sides have different kinds of entry, Git moves one aside to <path>~<its commit>.
    std::set<std::string> paths;
    for (absl::string_view path : output.conflicts) {
      for (const ObjectId& side : {ours, theirs})
        path = absl::StripSuffix(path, "~" + side.ToHex());
      paths.emplace(path);
    }
    return objects::MergedTree{ObjectId(), {paths.begin(), paths.end()}};
  }
  REPOTXN_RETURN_IF_ERROR(TakeNewObjects(output.tree));
  return objects::MergedTree{output.tree};
}

// Git 2.39 cannot be told the base of a merge. It chooses the right one by itself if both sides are
// its children, so such commits are made up. They are never staged.
absl::StatusOr<ObjectId> TreeMerger::MakeUpCommit(const ObjectId& tree,
                                                  const std::vector<ObjectId>& parents) {
  REPOTXN_RETURN_IF_ERROR(ShowNewObjects(tree));
  const objects::Identity nobody{"repotxn", "repotxn@localhost", 1};
  const objects::Commit side{
      .tree = tree, .parents = parents, .author = nobody, .committer = nobody};
  REPOTXN_ASSIGN_OR_RETURN(const std::string text, objects::FormatCommit(side, tree.format()));
  return scratch_->Write(objects::ObjectType::kCommit, text);
}

// The results of earlier simple merges are only in the batch, where Git cannot see them.
absl::Status TreeMerger::ShowNewObjects(const ObjectId& tree) {
  std::vector<ObjectId> open = {tree};
  while (!open.empty()) {
    const ObjectId oid = open.back();
    open.pop_back();
    if (!batch_->Holds(oid)) continue;
    // A loose object comes from Git or from here, so Git also sees all that it names.
    REPOTXN_ASSIGN_OR_RETURN(const bool is_shown,
                             storage::Exists(txn_.fs(), scratch_->directory() / "objects" /
                                                            objects::LooseObjectName(oid)));
    if (is_shown) continue;
    REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectContent object, batch_->Read(oid));
    REPOTXN_RETURN_IF_ERROR(scratch_->Write(object.type, object.content).status());
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> links,
                             objects::ParseObjectLinks(object.type, object.content, oid.format()));
    open.insert(open.end(), links.begin(), links.end());
  }
  return absl::OkStatus();
}

// `git merge` takes attributes such as `merge=union` from the files that are checked out. Contents
// are merged only in directories that differ between the sides, so no others are visited.
absl::Status TreeMerger::CheckOutAttributes(const storage::StorePath& root, const ObjectId& ours,
                                            const ObjectId& theirs) {
  REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(txn_.fs(), root));
  REPOTXN_RETURN_IF_ERROR(txn_.fs().MakeDirectory(root));
  struct Differing {
    storage::StorePath path;
    ObjectId ours, theirs;  // `theirs` is empty if that side has no such directory
  };
  std::vector<Differing> open = {{root, ours, theirs}};
  for (int64_t found = 0; !open.empty();) {
    const Differing directory = std::move(open.back());
    open.pop_back();
    absl::flat_hash_map<std::string, ObjectId> their_trees;
    if (!directory.theirs.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(auto theirs_here,
                               objects::MustExist(objects::LoadTree(*batch_, directory.theirs)));
      for (objects::TreeEntry& entry : theirs_here) {
        if (entry.mode == objects::EntryMode::kDirectory)
          their_trees.emplace(std::move(entry.name), entry.oid);
      }
    }
    REPOTXN_ASSIGN_OR_RETURN(const auto entries,
                             objects::MustExist(objects::LoadTree(*batch_, directory.ours)));
    for (const objects::TreeEntry& entry : entries) {
      const bool is_file =
          entry.mode == objects::EntryMode::kFile || entry.mode == objects::EntryMode::kExecutable;
      const bool is_attributes = entry.name == ".gitattributes";
      if (is_attributes ? !is_file : entry.mode != objects::EntryMode::kDirectory) continue;
      // Git would not check out a name such as "..", either.
      const absl::StatusOr<storage::StorePath> path = directory.path.Child(entry.name);
      if (!path.ok() || path->text().size() > kAttributesPathBytesMax) continue;
      if (is_attributes) {
        const auto blob = objects::MustExist(batch_->Read(entry.oid));
        // Git ignores a file of this size too.
        if (absl::IsOutOfRange(blob.status())) continue;
        REPOTXN_RETURN_IF_ERROR(blob.status());
        REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(txn_.fs(), directory.path));
        REPOTXN_RETURN_IF_ERROR(storage::WriteFile(txn_.fs(), *path, blob->content));
      } else if (const ObjectId other = their_trees[entry.name]; other != entry.oid) {
        REPOTXN_RETURN_IF_ERROR(CheckDifferingDirectories(++found));
        open.push_back({*path, entry.oid, other});
      }
    }
  }
  return absl::OkStatus();
}

// Git loads all versions of a file before it finds that they are binary, and a merged text of that
// size could not be staged. So replace refs show it a short binary stand-in for each. It reports a
// conflict where it would have to merge one, and elsewhere only copies the id of the original.
absl::Status TreeMerger::ReplaceLargeBlobs(const std::vector<ObjectId>& bases,
                                           const ObjectId& our_tree, const ObjectId& their_tree) {
  std::vector<ObjectId> base_trees(std::max<size_t>(bases.size(), 1));
  for (size_t n = 0; n < bases.size(); ++n) {
    REPOTXN_ASSIGN_OR_RETURN(base_trees[n],
                             objects::PeelTo(*batch_, bases[n], objects::ObjectType::kTree));
  }
  std::set<ObjectId> large;
  for (const ObjectId& base : base_trees)
    REPOTXN_RETURN_IF_ERROR(FindContestedLargeBlobs(*batch_, {base, our_tree, their_tree}, &large));
  const storage::StorePath refs = scratch_->directory() / "refs" / "replace";
  // Those of an earlier commit of a rebase could hide a rename.
  REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(txn_.fs(), refs));
  for (const ObjectId& blob : large) {
    const std::string name = blob.ToHex();
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId stand_in,
                             scratch_->Write(objects::ObjectType::kBlob, '\0' + name));
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(txn_.fs(), refs));
    REPOTXN_RETURN_IF_ERROR(storage::WriteFile(txn_.fs(), refs / name, stand_in.ToHex() + "\n"));
  }
  return absl::OkStatus();
}

// Git does not write an object that it finds, even in a pack that the store has removed. So this
// asks the transaction what is new, instead of listing what Git wrote.
absl::Status TreeMerger::TakeNewObjects(const ObjectId& tree) {
  const std::shared_ptr<objects::ObjectLookup> made = scratch_->Lookup();
  std::vector<ObjectId> open = {tree};
  while (!open.empty()) {
    const ObjectId oid = open.back();
    open.pop_back();
    absl::Status known = batch_->Info(oid).status();
    if (known.ok()) continue;
    if (!absl::IsNotFound(known)) return known;
    const auto object = objects::MustExist(made->ReadAtMost(oid, objects::kObjectBytesMax));
    if (absl::IsOutOfRange(object.status())) {
      return absl::OutOfRangeError(absl::StrCat("a merged file is too large: expected at most ",
                                                objects::kObjectBytesMax, " bytes"));
    }
    REPOTXN_RETURN_IF_ERROR(object.status());
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId added,
                             batch_->AddUnchecked(object->type, object->content));
    if (added != oid)
      return absl::DataLossError(absl::StrCat("merged object ", oid.ToHex(), " is damaged"));
    REPOTXN_ASSIGN_OR_RETURN(
        const std::vector<ObjectId> links,
        objects::ParseObjectLinks(object->type, object->content, oid.format()));
    open.insert(open.end(), links.begin(), links.end());
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
