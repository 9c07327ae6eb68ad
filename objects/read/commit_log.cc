#include "objects/read/commit_log.h"

#include <array>
#include <optional>
#include <queue>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/match.h"
#include "absl/strings/strip.h"
#include "objects/format/path_filter.h"
#include "objects/read/commit_table.h"
#include "objects/read/tree_zip.h"

namespace repotxn::objects {
namespace {

// An empty id stands for the empty tree.
using TreePair = std::array<ObjectId, 2>;

// Trees with different ids may differ only in empty directories, or in how they spell a mode.
absl::StatusOr<bool> DifferInAFile(ObjectSource& source, const TreePair& roots) {
  std::vector<TreePair> open = {roots};
  // A few trees that name each other repeatedly can stand for billions of directories.
  absl::flat_hash_set<TreePair> seen;
  const auto visit = [&](const std::array<RawTreeEntry, 2>& entries) {
    if (IsSameEntry(entries[0], entries[1])) return true;
    if (!entries[0].is_tree() && !entries[1].is_tree()) return false;
    const TreePair pair = {IdOfEntry(entries[0]), IdOfEntry(entries[1])};
    if (seen.insert(pair).second) open.push_back(pair);
    return true;
  };
  while (!open.empty()) {
    constexpr size_t kPairsMax = 1'000'000;
    if (seen.size() > kPairsMax)
      return absl::OutOfRangeError("cannot compare trees: expected at most a million directories");
    REPOTXN_RETURN_IF_ERROR(source.CheckLimits());
    const TreePair pair = open.back();
    open.pop_back();
    REPOTXN_ASSIGN_OR_RETURN(const bool is_same, ZipTrees(source, pair, visit));
    if (!is_same) return true;
  }
  return false;
}

// The path of a log, which must outlive it.
struct LoggedPath {
  static absl::StatusOr<LoggedPath> Parse(absl::string_view text) {
    if (text.empty()) return LoggedPath();
    const absl::string_view path = absl::StripSuffix(text, "/");
    REPOTXN_ASSIGN_OR_RETURN(std::vector<absl::string_view> names, SplitTreePath(path));
    return LoggedPath{std::move(names), PathFilterHashes(path), path.size() < text.size()};
  }

  absl::StatusOr<bool> DiffersBetween(ObjectSource& source, const TreePair& roots) const {
    constexpr EntryMode kDirectory = EntryMode::kDirectory;
    const TreeEntry absent{"", kDirectory};
    std::array<TreeEntry, 2> sides = {{{"", kDirectory, roots[0]}, {"", kDirectory, roots[1]}}};
    for (const absl::string_view name : names) {
      if (sides[0] == sides[1]) return false;
      for (TreeEntry& side : sides) {
        std::optional<TreeEntry> child;
        if (side.mode == kDirectory && !side.oid.empty()) {
          REPOTXN_ASSIGN_OR_RETURN(child, MustExist(LoadEntryOf(source, side.oid, name)));
        }
        side = std::move(child).value_or(absent);
      }
    }
    for (TreeEntry& side : sides) {
      if (is_directory && side.mode != kDirectory && side.mode != EntryMode::kSubmodule)
        side = absent;
    }
    if (sides[0] == sides[1]) return false;
    if (sides[0].mode != kDirectory || sides[1].mode != kDirectory) return true;
    return DifferInAFile(source, {sides[0].oid, sides[1].oid});
  }

  std::vector<absl::string_view> names = {};
  std::vector<uint32_t> hashes = {};
  bool is_directory = false;
};

// Returns whether the commit changes the path. As in Git, a commit does not if any parent has the
// same content there, and only the first such parent is left in `parents`.
absl::StatusOr<bool> ChangesPath(ObjectSource& source, CommitTable& commits, const LoggedPath& path,
                                 uint32_t place, CommitTable::Parents* parents) {
  if (parents->empty()) return path.DiffersBetween(source, {ObjectId(), commits.TreeAt(place)});
  if (!commits.MayChange(place, path.hashes)) {
    parents->resize(1);
    return false;
  }
  for (const uint32_t parent : *parents) {
    REPOTXN_RETURN_IF_ERROR(commits.Load(parent));
    REPOTXN_ASSIGN_OR_RETURN(
        const bool differs,
        path.DiffersBetween(source, {commits.TreeAt(parent), commits.TreeAt(place)}));
    if (differs) continue;
    *parents = {parent};
    return false;
  }
  return true;
}

absl::StatusOr<std::vector<ObjectId>> WalkByTime(ObjectSource& source, CommitTable& commits,
                                                 const ObjectId& tip, const LoggedPath& path,
                                                 const LogOptions& options) {
  CommitMarks is_seen(commits.size());
  std::priority_queue<QueuedCommit> queue;
  uint32_t arrivals = 0;
  std::vector<ObjectId> listed;
  CommitTable::Parents parents = {commits.PlaceOf(tip)};
  for (int64_t visits = 0, skipped = 0;
       std::ssize(listed) < options.limit && visits < options.visits_max; ++visits) {
    for (const uint32_t parent : parents) {
      if (std::exchange(is_seen[parent], 1) != 0) continue;
      REPOTXN_RETURN_IF_ERROR(commits.Load(parent));
      queue.push({commits.TimeAt(parent), ++arrivals, parent});
    }
    if (queue.empty()) break;
    const uint32_t place = queue.top().place;
    queue.pop();
    parents = commits.ParentsAt(place);
    if (options.follows_first_parent && parents.size() > 1) parents.resize(1);
    if (!path.names.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(const bool changes,
                               ChangesPath(source, commits, path, place, &parents));
      if (!changes) continue;
    }
    if (skipped++ >= options.skip) listed.push_back(commits.IdAt(place));
  }
  return listed;
}

}  // namespace

absl::StatusOr<std::vector<ObjectId>> ListHistory(ObjectSource& source, const ObjectId& tip,
                                                  const LogOptions& options) {
  if (options.limit < 0 || options.skip < 0 || options.visits_max < 0)
    return absl::InvalidArgumentError("invalid limit, skip or visits_max: expected zero or more");
  REPOTXN_ASSIGN_OR_RETURN(const LoggedPath path, LoggedPath::Parse(options.path));
  CommitTable commits;
  return commits.Run(source, [&] { return WalkByTime(source, commits, tip, path, options); });
}

}  // namespace repotxn::objects
