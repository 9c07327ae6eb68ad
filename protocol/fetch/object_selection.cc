#include "protocol/fetch/object_selection.h"

#include <queue>
#include <utility>

#include "absl/strings/str_cat.h"
#include "objects/format/reference_cursor.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

// Git is the better choice for more objects outside the bitmap, since it searches for deltas.
constexpr size_t kUnbitmappedObjectsMax = 32768;
constexpr int kSelectionTreeDepthMax = 128;
// Approximates the bookkeeping of a path.
constexpr int64_t kPathOverheadBytes = 128;

}  // namespace

ObjectSelection::ObjectSelection(FetchObjectReader* reader, const objects::BitmappedPacks* packs)
    : reader_(*reader),
      packs_(packs),
      reached_(packs == nullptr ? 0 : packs->table().count()),
      known_(reached_) {}

std::optional<uint32_t> ObjectSelection::NumberOf(const ObjectId& oid) const {
  if (packs_ == nullptr) return std::nullopt;
  return packs_->table().Find(oid.bytes());
}

bool ObjectSelection::IsSelected(const ObjectId& oid) const {
  const std::optional<uint32_t> number = NumberOf(oid);
  return number ? reached_.Has(*number) : rest_.planned.contains(oid);
}

bool ObjectSelection::IsReached(const ObjectId& oid) const {
  if (const auto number = NumberOf(oid)) return reached_.Has(*number) || known_.Has(*number);
  return rest_.planned.contains(oid) || rest_.known_to_client.contains(oid);
}

bool ObjectSelection::Reach(const PackPlan::Object& object) {
  if (IsReached(object.oid)) return false;
  const std::optional<uint32_t> number = NumberOf(object.oid);
  number ? reached_.Add(*number) : rest_.Add(object);
  if (number && !object.previous.empty()) rest_.stored_versions.push_back(object);
  return true;
}

void ObjectSelection::Add(const ObjectId& oid) { Reach({oid}); }

absl::Status ObjectSelection::ReachContents(const ObjectId& oid, const ObjectId& before,
                                            bool is_tree, int depth) {
  if (IsReached(oid)) return absl::OkStatus();
  if (depth > kSelectionTreeDepthMax || rest_.objects.size() > kUnbitmappedObjectsMax)
    return FetchIsLarge();
  REPOTXN_RETURN_IF_ERROR(reader_.Charge(std::ssize(path_) + kPathOverheadBytes));
  LastAtPath last = std::exchange(last_[path_], {oid, {}});
  // The last tree at this path may be of another branch, but comparing with it saves a read.
  if (is_tree && (finds_versions_ || last.oid.empty()) && before != last.oid && IsReached(before)) {
    REPOTXN_ASSIGN_OR_RETURN(objects::ObjectContent old, reader_.Read(before));
    if (old.type == objects::ObjectType::kTree) last.tree = std::move(old.content);
  }
  Reach({.oid = oid, .previous = last.oid.empty() ? before : last.oid, .in_parent = before});
  if (!is_tree) return absl::OkStatus();

  REPOTXN_ASSIGN_OR_RETURN(objects::ObjectContent tree, reader_.Read(oid));
  if (tree.type != objects::ObjectType::kTree) return absl::DataLossError("expected a tree");
  objects::ReferenceCursor unchanged(last.tree, oid.format());
  const size_t path_bytes = path_.size();
  objects::RawTreeEntry entry;
  for (absl::string_view left = tree.content; !left.empty();
       left.remove_prefix(entry.bytes.size())) {
    if (!objects::ParseRawTreeEntry(left, oid.format(), &entry))
      return absl::DataLossError("tree is malformed");
    if (unchanged.Consume(entry) || entry.is_gitlink() || (omits_blobs_ && entry.is_blob()))
      continue;
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId child, ObjectId::FromBytes(entry.id));
    absl::StrAppend(&path_, "/", entry.name);
    const absl::string_view id = unchanged.OtherVersionOf(entry);
    const ObjectId old = id.empty() ? ObjectId() : ObjectId::FromBytes(id).value_or(ObjectId());
    REPOTXN_RETURN_IF_ERROR(ReachContents(child, old, entry.is_tree(), depth + 1));
    path_.resize(path_bytes);
  }
  last_[path_].tree = std::move(tree.content);
  return absl::OkStatus();
}

absl::Status ObjectSelection::ReachHistory(const std::vector<ObjectId>& tips) {
  // The newest commit goes first, so that a bitmap ends the side branches before they are walked.
  std::priority_queue<std::pair<uint64_t, ObjectId>> queue;
  absl::flat_hash_map<ObjectId, objects::CommitHeader> commits;
  const auto enqueue = [&](const ObjectId& oid) -> absl::Status {
    if (commits.contains(oid) || IsReached(oid)) return absl::OkStatus();
    const std::optional<uint32_t> number = NumberOf(oid);
    if (number && cut_.empty() && !finds_versions_ && packs_->AddReachable(*number, &reached_))
      return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(commits[oid], reader_.ReadCommit(oid));
    queue.emplace(commits[oid].time, oid);
    return absl::OkStatus();
  };
  for (const ObjectId& tip : tips) REPOTXN_RETURN_IF_ERROR(enqueue(tip));
  std::vector<std::pair<ObjectId, ObjectId>> trees;  // Each with the first parent of its commit.
  while (!queue.empty()) {
    const ObjectId oid = queue.top().second;
    queue.pop();
    if (!Reach({oid})) continue;
    const objects::CommitHeader commit = commits.at(oid);
    const bool is_root = commit.parents.empty() || cut_.contains(oid);
    trees.emplace_back(commit.tree, is_root ? ObjectId() : commit.parents.front());
    if (is_root) continue;
    for (const ObjectId& parent : commit.parents) REPOTXN_RETURN_IF_ERROR(enqueue(parent));
  }
  // The oldest tree goes first, because a pushed object is a delta against an older one.
  for (; !trees.empty(); trees.pop_back()) {
    const auto& [tree, parent] = trees.back();
    if (IsReached(tree)) continue;
    if (!parent.empty() && !commits.contains(parent)) {
      REPOTXN_ASSIGN_OR_RETURN(commits[parent], reader_.ReadCommit(parent));
    }
    const ObjectId before = parent.empty() ? ObjectId() : commits.at(parent).tree;
    REPOTXN_RETURN_IF_ERROR(ReachContents(tree, before, /*is_tree=*/true, 0));
  }
  return absl::OkStatus();
}

absl::StatusOr<ShallowUpdate> FindShallowUpdate(FetchObjectReader& reader,
                                                const FetchRequest& request) {
  ShallowUpdate update;
  if (request.depth == 0) return update;
  std::vector<ObjectId> level;
  for (const ObjectId& want : request.wants) {
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId oid, PlanTags(reader, want, nullptr));
    REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectType type, reader.lookup().Type(oid));
    if (type == objects::ObjectType::kCommit) level.push_back(oid);
  }
  const absl::flat_hash_set<ObjectId> cut(request.shallows.begin(), request.shallows.end());
  // Breadth first, because the shortest path from a want gives a commit its depth.
  absl::flat_hash_set<ObjectId> seen;
  for (int64_t depth = 1; !level.empty(); ++depth) {
    for (const ObjectId& oid : std::exchange(level, {})) {
      if (!seen.insert(oid).second) continue;
      if (depth == request.depth) {
        if (!cut.contains(oid)) update.shallow.push_back(oid);
        continue;
      }
      REPOTXN_ASSIGN_OR_RETURN(const objects::CommitHeader commit, reader.ReadCommit(oid));
      level.insert(level.end(), commit.parents.begin(), commit.parents.end());
      if (!cut.contains(oid)) continue;
      update.unshallow.push_back(oid);
      for (const ObjectId& parent : commit.parents) update.gained_parents.push_back(parent);
    }
  }
  return update;
}

absl::Status ObjectSelection::Select(const FetchRequest& request, const ShallowUpdate& update,
                                     bool finds_versions) {
  using objects::ObjectType;
  omits_blobs_ = request.omits_blobs;
  PackPlan tags;
  std::vector<ObjectId> commits, trees, blobs;
  for (const ObjectId& want : request.wants) {
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId oid, PlanTags(reader_, want, &tags));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectType type, reader_.lookup().Type(oid));
    if (type == ObjectType::kCommit) commits.push_back(oid);
    if (type == ObjectType::kTree) trees.push_back(oid);
    if (type == ObjectType::kBlob) blobs.push_back(oid);
  }
  cut_.insert(request.shallows.begin(), request.shallows.end());
  commits.insert(commits.end(), update.gained_parents.begin(), update.gained_parents.end());

  std::vector<ObjectId> haves = request.haves;
  for (ObjectId& have : haves) {
    REPOTXN_ASSIGN_OR_RETURN(have, PlanTags(reader_, have, nullptr));
  }
  haves.insert(haves.end(), update.unshallow.begin(), update.unshallow.end());
  REPOTXN_RETURN_IF_ERROR(ReachHistory(haves));
  known_ = reached_;
  rest_.known_to_client = std::exchange(rest_.planned, {});
  rest_.objects.clear();
  rest_.stored_versions.clear();

  finds_versions_ = finds_versions;
  cut_.insert(update.shallow.begin(), update.shallow.end());
  REPOTXN_RETURN_IF_ERROR(ReachHistory(commits));
  for (const ObjectId& tree : trees)
    REPOTXN_RETURN_IF_ERROR(ReachContents(tree, {}, /*is_tree=*/true, 0));
  for (size_t i = 0; i < known_.words.size(); ++i) reached_.words[i] &= ~known_.words[i];
  if (omits_blobs_) {
    // The bitmaps have brought blobs along, which such a client neither wants nor has.
    for (objects::ObjectBits* const bits : {&reached_, &known_}) {
      for (const uint32_t object : bits->List()) {
        if (packs_->table().TypeOf(object) == ObjectType::kBlob) bits->Remove(object);
      }
    }
  }
  // A filter does not apply to what is wanted by name.
  for (const ObjectId& blob : blobs) Add(blob);
  for (const PackPlan::Object& tag : tags.objects) Add(tag.oid);
  return absl::OkStatus();
}

PackPlan ObjectSelection::TakePlan() {
  if (packs_ != nullptr) rest_.table = &packs_->table();
  rest_.stored = std::move(reached_);
  rest_.stored_known_to_client = std::move(known_);
  return std::move(rest_);
}

}  // namespace repotxn::protocol
