#include "objects/read/object_graph.h"

#include <queue>
#include <tuple>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_map.h"
#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "objects/error_detail.h"
#include "objects/format/input_errors.h"
#include "objects/read/object_lookup.h"
#include "objects/read/object_reader.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

// Searches from a commit for `target`, and walks the history of `target` alongside. A commit in
// that history cannot lead to `target`, so the search ends where the two meet. Commit times only
// order the work: a wrong clock cannot change the answer.
class AncestorSearch {
 public:
  AncestorSearch(ObjectSource* source, const ObjectId& target) : source_(source), target_(target) {}

  absl::StatusOr<bool> From(const ObjectId& start) {
    if (start == target_) return true;
    REPOTXN_RETURN_IF_ERROR(Enqueue(start, false));
    REPOTXN_RETURN_IF_ERROR(Enqueue(target_, true));
    while (candidates_ > 0) {
      REPOTXN_DCHECK(!queue_.empty());
      Node& node = nodes_.at(std::get<ObjectId>(queue_.top()));
      queue_.pop();
      node.is_queued = false;
      // Copies, because Enqueue() moves the nodes.
      const bool is_excluded = node.is_excluded;
      const std::vector<ObjectId> parents = node.parents;
      if (!is_excluded) --candidates_;
      for (const ObjectId& parent : parents) {
        if (parent == target_) return true;
        REPOTXN_RETURN_IF_ERROR(Enqueue(parent, is_excluded));
      }
    }
    return false;
  }

 private:
  // Long parent lists compress well, so a small pack could otherwise fill memory.
  static constexpr size_t kEdgesMax = 10000000;

  struct Node {
    std::vector<ObjectId> parents;
    int64_t time = 0;
    bool is_excluded = false;  // in the history of the target
    bool is_queued = false;
  };

  absl::Status Enqueue(const ObjectId& oid, bool is_excluded) {
    const auto [at, is_new] = nodes_.try_emplace(oid);
    Node& node = at->second;
    if (is_new) {
      REPOTXN_ASSIGN_OR_RETURN(Commit commit, MustExist(LoadCommitInHistory(*source_, oid)));
      edges_ += commit.parents.size();
      if (edges_ > kEdgesMax) {
        return absl::OutOfRangeError(absl::StrCat(
            "history is too large to search: expected at most ", kEdgesMax, " parent links"));
      }
      node.parents = std::move(commit.parents);
      node.time = commit.committer.time;
      if (!is_excluded) ++candidates_;
    } else if (node.is_excluded || !is_excluded) {
      return absl::OkStatus();
    } else if (node.is_queued) {
      --candidates_;
    }
    node.is_excluded = is_excluded;
    if (!std::exchange(node.is_queued, true)) queue_.emplace(node.time, --rank_, oid);
    return absl::OkStatus();
  }

  ObjectSource* const source_;
  const ObjectId target_;
  absl::flat_hash_map<ObjectId, Node> nodes_;
  // Newest first, then in order of arrival.
  std::priority_queue<std::tuple<int64_t, int64_t, ObjectId>> queue_;
  size_t edges_ = 0;
  int64_t rank_ = 0;
  int64_t candidates_ = 0;  // queued and not excluded
};

}  // namespace

absl::Status CheckObjectType(const ObjectId& oid, ObjectType found, ObjectType expected) {
  if (found == expected) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat("object ", oid.ToHex(), " is a ",
                                                    ObjectTypeName(found), ": expected a ",
                                                    ObjectTypeName(expected)));
}

absl::StatusOr<std::string> LoadContent(ObjectSource& source, const ObjectId& oid,
                                        ObjectType type) {
  REPOTXN_ASSIGN_OR_RETURN(ObjectContent object, source.Read(oid));
  REPOTXN_RETURN_IF_ERROR(CheckObjectType(oid, object.type, type));
  return std::move(object.content);
}

absl::StatusOr<Commit> LoadCommit(ObjectSource& source, const ObjectId& oid) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string content,
                           LoadContent(source, oid, ObjectType::kCommit));
  auto commit = ParseCommit(content, source.format());
  if (!commit.ok()) return WithDetail(commit.status(), "oid", oid.ToHex());
  return commit;
}

absl::StatusOr<std::vector<TreeEntry>> LoadTree(ObjectSource& source, const ObjectId& oid) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string content, LoadContent(source, oid, ObjectType::kTree));
  auto entries = ParseTree(content, source.format());
  if (!entries.ok()) return WithDetail(entries.status(), "oid", oid.ToHex());
  return entries;
}

absl::StatusOr<Commit> LoadCommitInHistory(ObjectSource& source, const ObjectId& oid) {
  REPOTXN_ASSIGN_OR_RETURN(Commit commit, LoadCommit(source, oid));
  REPOTXN_ASSIGN_OR_RETURN(const bool is_shallow, source.IsShallow(oid));
  if (is_shallow) commit.parents.clear();
  return commit;
}

absl::StatusOr<ObjectId> PeelTo(ObjectSource& source, const ObjectId& oid,
                                std::optional<ObjectType> type) {
  ObjectId current = oid;
  REPOTXN_ASSIGN_OR_RETURN(ObjectInfo info, source.Info(current));
  for (int tags = 0; type ? info.type != *type : info.type == ObjectType::kTag; ++tags) {
    if (info.type == ObjectType::kTag) {
      if (tags >= kTagChainMax) {
        return absl::ResourceExhaustedError(absl::StrCat(
            "cannot peel ", oid.ToHex(), ": expected at most ", kTagChainMax, " nested tags"));
      }
      REPOTXN_ASSIGN_OR_RETURN(const ObjectContent tag, source.Read(current));
      REPOTXN_ASSIGN_OR_RETURN(const TagTarget target,
                               ParseTagTarget(tag.content, source.format()));
      current = target.oid;
      REPOTXN_ASSIGN_OR_RETURN(info, MustExist(source.Info(current)));
    } else if (info.type == ObjectType::kCommit && type == ObjectType::kTree) {
      REPOTXN_ASSIGN_OR_RETURN(const Commit commit, LoadCommit(source, current));
      return commit.tree;
    } else {
      return CheckObjectType(current, info.type, *type);
    }
  }
  return current;
}

absl::StatusOr<std::vector<absl::string_view>> SplitTreePath(absl::string_view path) {
  std::vector<absl::string_view> names = absl::StrSplit(path, '/');
  for (const absl::string_view name : names) {
    if (name.empty() || name == "." || name == ".." || absl::StrContains(name, '\0'))
      return InvalidInput("path", path, "names joined by single slashes, without ., .. or NUL");
  }
  return names;
}

absl::StatusOr<TreeEntry> FindTreeEntry(ObjectSource& source, const ObjectId& root,
                                        absl::string_view path) {
  TreeEntry entry{"", EntryMode::kDirectory};
  REPOTXN_ASSIGN_OR_RETURN(entry.oid, PeelTo(source, root, ObjectType::kTree));
  if (path.empty()) return entry;
  const auto not_found = [&] {
    return absl::NotFoundError(
        absl::StrCat("path ", QuoteInput(path), " does not exist in ", root.ToHex()));
  };
  REPOTXN_ASSIGN_OR_RETURN(const auto names, SplitTreePath(absl::StripSuffix(path, "/")));
  for (const absl::string_view name : names) {
    if (entry.mode != EntryMode::kDirectory) return not_found();
    REPOTXN_ASSIGN_OR_RETURN(auto entries, MustExist(LoadTree(source, entry.oid)));
    const auto found =
        absl::c_find_if(entries, [name](const TreeEntry& each) { return each.name == name; });
    if (found == entries.end()) return not_found();
    entry = std::move(*found);
  }
  if (path.back() == '/' && entry.mode != EntryMode::kDirectory) return not_found();
  return entry;
}

absl::StatusOr<bool> IsAncestorOf(ObjectSource& source, const ObjectId& ancestor,
                                  const ObjectId& descendant) {
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId target, PeelTo(source, ancestor, ObjectType::kCommit));
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId start, PeelTo(source, descendant, ObjectType::kCommit));
  return AncestorSearch(&source, target).From(start);
}

}  // namespace repotxn::objects
