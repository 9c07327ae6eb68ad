#include "objects/read/commit_log.h"

#include <algorithm>
#include <array>
#include <queue>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/container/inlined_vector.h"
#include "absl/hash/hash.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/format/path_filter.h"
#include "objects/format/tree_search.h"
#include "objects/read/ancestry.h"
#include "objects/read/tree_zip.h"

namespace repotxn::objects {
namespace {

// An empty id stands for the empty tree.
using TreePair = std::array<ObjectId, 2>;

// Compares two trees at or below a path, entry by entry as Git does, so that irregular trees give
// its answer too. Trees with different ids may differ only in empty directories, or in how they
// spell a mode.
class PathComparison {
 public:
  explicit PathComparison(ObjectSource* source) : source_(*source) {}

  absl::StatusOr<bool> DifferInAFile(const TreePair& roots, absl::string_view path) && {
    if (roots[0] != roots[1]) open_.emplace_back(roots, path);
    while (!open_.empty()) {
      constexpr size_t kPairsMax = 1'000'000;
      if (seen_.size() > kPairsMax)
        return absl::OutOfRangeError(
            "cannot compare trees: expected at most a million directories");
      if (!seen_.empty()) REPOTXN_RETURN_IF_ERROR(source_.CheckLimits());
      const Step step = open_.back();
      open_.pop_back();
      REPOTXN_ASSIGN_OR_RETURN(const bool differ, CompareEntries(step.first, step.second));
      if (differ) return true;
    }
    return false;
  }

 private:
  // Two trees, and what is left of the path there.
  using Step = std::pair<TreePair, absl::string_view>;

  // Returns whether a file differs, and queues the directories that do.
  absl::StatusOr<bool> CompareEntries(const TreePair& trees, absl::string_view path) {
    std::array<CachedObject, 2> objects;
    for (size_t n = 0; n < 2; ++n) {
      if (trees[n].empty()) continue;
      REPOTXN_ASSIGN_OR_RETURN(objects[n], MustExist(ShareTree(source_, trees[n])));
    }
    const auto cursor_of = [&](const CachedObject& tree) {
      return PathCursor(tree.content ? absl::string_view(*tree.content) : "", source_.format(),
                        tree.entries.get(), path);
    };
    std::array<PathCursor, 2> cursors = {cursor_of(objects[0]), cursor_of(objects[1])};
    for (std::array<bool, 2> is_taken = {true, true};;) {
      for (size_t n = 0; n < 2; ++n) {
        if (is_taken[n] && !cursors[n].Advance(n == 0 ? RawTreeEntry() : cursors[0].entry()))
          return WithDetail(absl::DataLossError("tree is malformed"), "oid", trees[n].ToHex());
      }
      const RawTreeEntry &before = cursors[0].entry(), &after = cursors[1].entry();
      if (before.name.empty() && after.name.empty()) return false;
      is_taken = {true, true};
      if (before.bytes == after.bytes) continue;
      is_taken = {ComesNext(before, after), ComesNext(after, before)};
      if (is_taken[0] && is_taken[1] && before.name != after.name) return NamesCollide(trees);
      const std::array<RawTreeEntry, 2> pair = {is_taken[0] ? before : RawTreeEntry(),
                                                is_taken[1] ? after : RawTreeEntry()};
      if (IsSameEntry(pair[0], pair[1])) continue;
      const RawTreeEntry& entry = pair[is_taken[0] ? 0 : 1];
      if (!entry.is_tree()) return true;
      Queue({{IdOfEntry(pair[0]), IdOfEntry(pair[1])},
             absl::ClippedSubstr(path, entry.name.size() + 1)});
    }
  }

  static bool ComesNext(const RawTreeEntry& entry, const RawTreeEntry& other) {
    return !entry.name.empty() && (other.name.empty() || !SortsBefore(other, entry));
  }

  // Git takes a directory and a name that goes on with a slash for one entry, and may die of that.
  static absl::Status NamesCollide(const TreePair& trees) {
    return absl::FailedPreconditionError(absl::StrCat(
        "cannot tell what changed between the trees ", trees[0].ToHex(), " and ", trees[1].ToHex(),
        ", because a name in one of them has a slash: ask for the log without a path"));
  }

  void Queue(const Step& step) {
    // A few trees that name each other repeatedly can stand for billions of directories. The first
    // steps are not noted, which spares a regular path the allocation.
    constexpr int kUnnotedSteps = 32;
    if (++steps_ <= kUnnotedSteps || seen_.insert(step).second) open_.push_back(step);
  }

  ObjectSource& source_;
  absl::InlinedVector<Step, 2> open_;
  absl::flat_hash_set<Step> seen_;
  int64_t steps_ = 0;
};

// The path of a log, which must outlive it.
struct LoggedPath {
  static absl::StatusOr<LoggedPath> Parse(absl::string_view text) {
    if (text.empty()) return LoggedPath();
    const absl::string_view path = absl::StripSuffix(text, "/");
    REPOTXN_RETURN_IF_ERROR(SplitTreePath(path).status());
    return LoggedPath{text, PathFilterHashes(path)};
  }

  absl::StatusOr<bool> DiffersBetween(ObjectSource& source, const TreePair& roots) const {
    return PathComparison(&source).DifferInAFile(roots, text);
  }

  absl::string_view text = {};
  std::vector<uint32_t> hashes = {};
};

// Tells which commits a log leaves out.
//
// For a path, Git takes a parent for irrelevant if it knows that to be below an excluded commit. It
// finds that out as it goes, so what it lists for a path depends on how far it has come. This keeps
// the same knowledge.
class Exclusion {
 public:
  explicit Exclusion(CommitTable* commits) : commits_(*commits), marks_(0) {}

  // Returns the excluded commits that the walk has to start from too.
  absl::StatusOr<std::vector<uint32_t>> Begin(uint32_t tip, const LogOptions& options) {
    std::vector<uint32_t> named;
    if (options.exclude.empty()) return named;
    for (const ObjectId& oid : options.exclude) {
      REPOTXN_ASSIGN_OR_RETURN(const std::optional<uint32_t> place, commits_.PlaceOfTip(oid));
      if (place) named.push_back(*place);
    }
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<uint32_t> range, FindRange(commits_, tip, named));
    is_used_ = true;
    marks_ = CommitMarks(commits_.size());
    for (const uint32_t place : range) marks_[place] = kInRange;
    is_followed_ = !options.path.empty();
    if (!is_followed_) named.clear();
    for (const uint32_t place : named) marks_[place] |= kNamed | kParsed;
    for (const uint32_t place : named) REPOTXN_RETURN_IF_ERROR(Learn(place));
    return named;
  }

  bool Excludes(uint32_t place) { return is_used_ && (marks_[place] & kInRange) == 0; }
  // Whether excluded commits take their turns in the walk.
  bool is_followed() const { return is_followed_; }
  bool IsRelevant(uint32_t place) {
    return !is_followed_ || (marks_[place] & (kKnown | kNamed)) != kKnown;
  }
  void NoteParsed(uint32_t place) {
    if (is_followed_) marks_[place] |= kParsed;
  }

  // Notes that the commit is excluded, and so are its parents and those of each that is parsed.
  absl::Status Learn(uint32_t place) {
    marks_[place] |= kKnown | kParsed;
    for (CommitTable::Parents open = {place}; !open.empty();) {
      const uint32_t next = open.back();
      open.pop_back();
      REPOTXN_RETURN_IF_ERROR(commits_.Load(next));
      for (const uint32_t parent : commits_.ParentsAt(next)) {
        if ((marks_[parent] & (kKnown | kParsed)) == kParsed) open.push_back(parent);
        marks_[parent] |= kKnown;
      }
    }
    return absl::OkStatus();
  }

 private:
  static constexpr uint8_t kInRange = 1, kNamed = 2, kKnown = 4, kParsed = 8;

  CommitTable& commits_;
  CommitMarks marks_;
  bool is_used_ = false, is_followed_ = false;
};

// Returns whether the commit changes the path. As in Git, a commit does not if a relevant parent
// has the same content there, and only the first such parent is left in `parents`.
absl::StatusOr<bool> ChangesPath(ObjectSource& source, CommitTable& commits, const LoggedPath& path,
                                 Exclusion& exclusion, uint32_t place,
                                 CommitTable::Parents* parents) {
  if (parents->empty()) return path.DiffersBetween(source, {ObjectId(), commits.TreeAt(place)});
  bool changes = false;
  for (const uint32_t parent : *parents) {
    exclusion.NoteParsed(parent);
    bool differs = false;
    if (parent != parents->front() || commits.MayChange(place, path.hashes)) {
      REPOTXN_RETURN_IF_ERROR(commits.Load(parent));
      REPOTXN_ASSIGN_OR_RETURN(
          differs, path.DiffersBetween(source, {commits.TreeAt(parent), commits.TreeAt(place)}));
    }
    changes |= differs;
    if (differs || !exclusion.IsRelevant(parent)) continue;
    *parents = {parent};
    return false;
  }
  return changes;
}

// Walking further ahead could use up the time that the caller needs for its page.
constexpr int64_t kVisitsAheadMax = 100'000;

struct WalkedHistory {
  std::vector<ObjectId> listed;
  bool has_ended = false;  // No commit follows those.
};

// Once it has listed `needed` commits, it visits at most as many again as it has by then. After an
// error, `walked` has what came before that.
absl::Status WalkByTime(ObjectSource& source, CommitTable& commits, const ObjectId& tip,
                        const LoggedPath& path, const LogOptions& options, int64_t needed,
                        WalkedHistory* walked) {
  *walked = {};
  const uint32_t start = commits.PlaceOf(tip);
  Exclusion exclusion(&commits);
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<uint32_t> named, exclusion.Begin(start, options));
  CommitMarks is_seen(commits.size());
  std::priority_queue<QueuedCommit> queue;
  uint32_t arrivals = 0;
  int64_t queued_in_range = 0;
  std::vector<ObjectId>& listed = walked->listed;
  CommitTable::Parents parents(named.begin(), named.end());
  parents.push_back(start);
  for (int64_t visits = 0, skipped = 0, visits_max = options.visits_max;
       std::ssize(listed) < options.limit && visits < visits_max;) {
    for (const uint32_t parent : parents) {
      const bool is_excluded = exclusion.Excludes(parent);
      if ((is_excluded && !exclusion.is_followed()) || std::exchange(is_seen[parent], 1) != 0)
        continue;
      REPOTXN_RETURN_IF_ERROR(commits.Load(parent));
      REPOTXN_ASSIGN_OR_RETURN(const uint64_t time, commits.TimeAt(parent));
      queue.push({time, ++arrivals, parent});
      queued_in_range += is_excluded ? 0 : 1;
    }
    walked->has_ended = queued_in_range == 0;
    if (walked->has_ended) break;
    const uint32_t place = queue.top().place;
    queue.pop();
    parents = commits.ParentsAt(place);
    if (exclusion.Excludes(place)) {
      for (const uint32_t parent : parents) REPOTXN_RETURN_IF_ERROR(exclusion.Learn(parent));
      continue;
    }
    --queued_in_range;
    ++visits;
    if (options.follows_first_parent && parents.size() > 1) {
      // Git ignores a change from an irrelevant parent beside a relevant one, even in this mode.
      const bool is_left_out =
          !exclusion.IsRelevant(parents[0]) && exclusion.IsRelevant(parents[1]);
      parents.resize(1);
      if (is_left_out) continue;
    }
    if (!path.text.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(const bool changes,
                               ChangesPath(source, commits, path, exclusion, place, &parents));
      if (!changes) continue;
    }
    if (skipped++ < options.skip) continue;
    listed.push_back(commits.IdAt(place));
    if (std::ssize(listed) == needed)
      visits_max = std::min(visits_max, visits + std::min(visits, kVisitsAheadMax));
  }
  return absl::OkStatus();
}

absl::Status WalkHistory(ObjectSource& source, const ObjectId& tip, const LogOptions& options,
                         int64_t needed, WalkedHistory* walked) {
  if (options.limit < 0 || options.skip < 0 || options.visits_max < 0)
    return absl::InvalidArgumentError("invalid limit, skip or visits_max: expected zero or more");
  REPOTXN_ASSIGN_OR_RETURN(const LoggedPath path, LoggedPath::Parse(options.path));
  CommitTable commits;
  return commits.Run(
      source, [&] { return WalkByTime(source, commits, tip, path, options, needed, walked); });
}

}  // namespace

absl::StatusOr<std::vector<ObjectId>> ListHistory(ObjectSource& source, const ObjectId& tip,
                                                  const LogOptions& options) {
  WalkedHistory walked;
  REPOTXN_RETURN_IF_ERROR(WalkHistory(source, tip, options, options.limit, &walked));
  return std::move(walked.listed);
}

absl::StatusOr<std::vector<ObjectId>> ListHistoryPage(ObjectSource& source, const ObjectId& tip,
                                                      const LogOptions& options, ObjectCache& cache,
                                                      absl::string_view scope) {
  // A history is kept in stretches. They overlap by the largest page, so that one has all of a
  // page.
  constexpr int64_t kStretchCommits = 32 << 10, kPageCommitsMax = 2 << 10;
  LogOptions stretch = options;
  stretch.skip -= options.skip % kStretchCommits;
  stretch.limit = kStretchCommits + kPageCommitsMax;
  // An entry has the question, the ids, and an extra byte if the history ends there. No question
  // begins with another, so comparing them makes a collision of the keys harmless.
  std::string question = absl::StrCat(scope.size(), " ", scope, tip.ToHex());
  for (const ObjectId& oid : options.exclude) question += oid.ToHex();
  absl::StrAppend(&question, " ", stretch.skip, " ", options.follows_first_parent, " ",
                  options.path.size(), " ", options.path);
  const size_t id_bytes = tip.bytes().size();
  if (options.skip <= 0 || options.limit <= 0 || options.limit > kPageCommitsMax ||
      options.visits_max != INT64_MAX ||
      !cache.MayKeep(question.size() + static_cast<size_t>(stretch.limit) * id_bytes))
    return ListHistory(source, tip, options);

  static const uint64_t kCacheScope = ObjectCache::NewScope();
  const ObjectCache::Key key(kCacheScope,
                             static_cast<int64_t>(absl::Hash<std::string>()(question)));
  const int64_t first = options.skip - stretch.skip, needed = first + options.limit;
  const size_t end = question.size() + static_cast<size_t>(needed) * id_bytes;
  SharedBytes kept = cache.Find(key).value_or(CachedObject()).content;
  if (kept == nullptr || !absl::StartsWith(*kept, question) ||
      (kept->size() < end && (kept->size() - question.size()) % id_bytes == 0)) {
    WalkedHistory walked;
    const absl::Status status = WalkHistory(source, tip, stretch, needed, &walked);
    // An error beyond the page is left to the page that meets it.
    if (std::ssize(walked.listed) < needed) REPOTXN_RETURN_IF_ERROR(status);
    std::string entry;
    entry.reserve(question.size() + walked.listed.size() * id_bytes + 1);
    entry += question;
    for (const ObjectId& oid : walked.listed) entry.append(oid.bytes().data(), id_bytes);
    if (walked.has_ended) entry.push_back('.');
    kept = ShareBytes(std::move(entry));
    cache.Keep(key, {.content = kept});
  }
  std::vector<ObjectId> page;
  for (size_t at = question.size() + static_cast<size_t>(first) * id_bytes;
       at + id_bytes <= std::min(end, kept->size()); at += id_bytes) {
    REPOTXN_ASSIGN_OR_RETURN(page.emplace_back(),
                             ObjectId::FromBytes({kept->data() + at, id_bytes}));
  }
  return page;
}

}  // namespace repotxn::objects
