#include "objects/write/simple_merge.h"

#include <algorithm>
#include <array>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "objects/format/object_hash.h"
#include "objects/read/tree_zip.h"
#include "objects/write/line_merge.h"
#include "storage/base/check.h"

namespace repotxn::objects {
namespace {

// The base, ours and theirs.
using MergedIds = std::array<ObjectId, 3>;
using MergedEntries = std::array<RawTreeEntry, 3>;

// False only if these attributes cannot choose another way to merge the file `path`.
bool MayChooseMergeDriver(absl::string_view attributes, absl::string_view path) {
  const auto names_driver = [](absl::string_view text) {
    return absl::StrContains(text, "merge") || absl::StrContains(text, "binary");
  };
  for (const absl::string_view line : absl::StrSplit(attributes, '\n')) {
    if (!names_driver(line)) continue;
    const std::vector<absl::string_view> words =
        absl::StrSplit(line, absl::ByAnyChar(" \t\r"), absl::SkipEmpty());
    if (std::none_of(words.begin() + 1, words.end(), names_driver)) continue;
    // A macro, a quoted pattern and a byte order mark are not looked into.
    const absl::string_view pattern = words[0];
    if (absl::StrContains(pattern, "[attr]") || pattern[0] == '"' || pattern[0] == '\xef')
      return true;
    // Whatever else a pattern means, a path that matches ends as its literal end does.
    if (absl::EndsWith(path, pattern.substr(pattern.find_last_of("*?]\\/") + 1))) return true;
  }
  return false;
}

// Builds the tree that Git would write. Git would also mend an irregular tree, so Add() refuses
// entries that are out of order, have an unusual mode, or make a file meet a directory.
class MergedTreeBuilder {
 public:
  bool Add(const MergedEntries& entries, const RawTreeEntry& result) {
    const RawTreeEntry& any = *std::ranges::find_if(
        entries, [](const RawTreeEntry& entry) { return !entry.name.empty(); });
    if (!SortsBefore(std::exchange(last_, any), any) || absl::StrContains(any.name, '/'))
      return false;
    // A directory sorts after a file of its name, with only names between that begin with it.
    while (!files_.empty() && !absl::StartsWith(any.name, files_.back())) files_.pop_back();
    if (!files_.empty() && files_.back() == any.name) return false;
    if (!any.is_tree()) files_.push_back(any.name);

    if (result.name.empty()) return true;
    if (result.bytes.empty()) {
      absl::StrAppendFormat(&content_, "%o %s%c%s", result.mode, result.name, '\0', result.id);
      return true;
    }
    absl::StrAppend(&content_, result.bytes);
    const size_t digits = result.bytes.find(' ');
    return result.mode == result.standard_mode() && digits == (result.is_tree() ? 5 : 6);
  }

  std::string Finish() && { return std::move(content_); }

 private:
  RawTreeEntry last_;
  std::vector<absl::string_view> files_;  // Each begins with the one before.
  std::string content_;
};

// Each step returns an empty id if only Git can tell. The walk goes on after a conflict, because a
// doubt about any other name leaves the list of conflicts in doubt too.
class SimpleMerge {
 public:
  explicit SimpleMerge(ObjectSource* source) : source_(*source) {}

  absl::StatusOr<ObjectId> MergeTrees(const MergedIds& ids, const std::string& prefix) {
    if (our_directories_.size() == kSimpleMergeDepthMax) return ObjectId();
    for (const ObjectId& id : ids) {
      REPOTXN_ASSIGN_OR_RETURN(const ObjectInfo info, MustExist(source_.Info(id)));
      if ((bytes_ += info.size) > kSimpleMergeBytesMax) return ObjectId();
    }
    our_directories_.push_back(ids[1]);
    MergedTreeBuilder tree;
    const auto visit = [&](const MergedEntries& entries) -> absl::StatusOr<bool> {
      const auto& [base, ours, theirs] = entries;
      if (IsSameEntry(base, ours)) return tree.Add(entries, theirs);
      if (IsSameEntry(base, theirs)) return tree.Add(entries, ours);
      for (const RawTreeEntry& each : entries) {
        if (!each.is_tree() && (each.standard_mode() & 0170000) != 0100000) return false;
      }
      if (++names_ > kSimpleMergeNamesMax) return false;
      const MergedIds sides = {IdOfEntry(base), IdOfEntry(ours), IdOfEntry(theirs)};
      const std::string path = absl::StrCat(prefix, ours.name);
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId merged, ours.is_tree() ? MergeTrees(sides, path + "/")
                                                                     : MergeFiles(sides, path));
      if (merged.empty() || merged == EmptyTree(source_.format())) return false;
      // A file has one of two modes, so the sides cannot change it differently.
      const RawTreeEntry& of_mode = base.standard_mode() == ours.standard_mode() ? theirs : ours;
      return tree.Add(entries,
                      {.name = ours.name, .id = merged.bytes(), .mode = of_mode.standard_mode()});
    };
    REPOTXN_ASSIGN_OR_RETURN(const bool is_clean, ZipTrees(source_, ids, visit));
    our_directories_.pop_back();
    return is_clean ? Keep(ids, {ObjectType::kTree, std::move(tree).Finish()}) : ObjectId();
  }

  const std::vector<ObjectContent>& made() const { return made_; }
  const std::vector<std::string>& conflicts() const { return conflicts_; }

 private:
  absl::StatusOr<ObjectId> MergeFiles(const MergedIds& ids, const std::string& path) {
    if (ids[0] == ids[1]) return ids[2];
    if (ids[0] == ids[2] || ids[1] == ids[2]) return ids[1];
    // Git takes the attributes from our side, as if that were checked out.
    for (const ObjectId& directory : our_directories_) {
      REPOTXN_ASSIGN_OR_RETURN(const std::optional<TreeEntry> entry,
                               MustExist(LoadEntryOf(source_, directory, ".gitattributes")));
      if (!entry) continue;
      if (entry->mode != EntryMode::kFile && entry->mode != EntryMode::kExecutable)
        return ObjectId();
      REPOTXN_ASSIGN_OR_RETURN(const SharedBytes attributes, ReadIfSmall(entry->oid));
      if (attributes == nullptr || MayChooseMergeDriver(*attributes, path)) return ObjectId();
    }
    std::array<SharedBytes, 3> texts;
    for (size_t n = 0; n < ids.size(); ++n) {
      REPOTXN_ASSIGN_OR_RETURN(texts[n], ReadIfSmall(ids[n]));
      if (texts[n] == nullptr) return ObjectId();
    }
    auto merged = MergeLines(*texts[0], *texts[1], *texts[2]);
    if (merged) return Keep(ids, {ObjectType::kBlob, *std::move(merged)});
    if (merged.error() == LineMergeFailure::kDoubt) return ObjectId();
    conflicts_.push_back(path);
    // Our version holds the file's place in trees that are then dropped.
    return ids[1];
  }

  absl::StatusOr<SharedBytes> ReadIfSmall(const ObjectId& blob) {
    REPOTXN_ASSIGN_OR_RETURN(const ObjectInfo info, MustExist(source_.Info(blob)));
    bytes_ += info.size;
    if (info.type != ObjectType::kBlob || info.size > kSimpleMergeFileBytesMax ||
        bytes_ > kSimpleMergeBytesMax)
      return nullptr;
    return MustExist(ShareContent(source_, blob, ObjectType::kBlob));
  }

  absl::StatusOr<ObjectId> Keep(const MergedIds& ids, ObjectContent object) {
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId oid,
                             HashObject(source_.format(), object.type, object.content));
    if (oid != ids[1] && oid != ids[2]) made_.push_back(std::move(object));
    return oid;
  }

  ObjectSource& source_;
  std::vector<ObjectId> our_directories_;  // From the root to the one that is being merged.
  std::vector<ObjectContent> made_;
  std::vector<std::string> conflicts_;
  int names_ = 0;
  int64_t bytes_ = 0;
};

}  // namespace

absl::StatusOr<std::optional<MergedTree>> TrySimpleMerge(ObjectBatch& batch, const ObjectId& base,
                                                         const ObjectId& ours,
                                                         const ObjectId& theirs) {
  SimpleMerge merge(&batch);
  const absl::StatusOr<ObjectId> tree = merge.MergeTrees({base, ours, theirs}, "");
  // Git can read larger objects.
  if (absl::IsOutOfRange(tree.status())) return std::nullopt;
  REPOTXN_RETURN_IF_ERROR(tree.status());
  if (tree->empty()) return std::nullopt;
  // The order of regular trees is that of their full paths.
  REPOTXN_DCHECK(std::ranges::is_sorted(merge.conflicts()));
  if (!merge.conflicts().empty()) return MergedTree{ObjectId(), merge.conflicts()};
  for (const ObjectContent& object : merge.made())
    REPOTXN_RETURN_IF_ERROR(batch.AddUnchecked(object.type, object.content).status());
  return MergedTree{*tree};
}

}  // namespace repotxn::objects
