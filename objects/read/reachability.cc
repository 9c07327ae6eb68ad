#include "objects/read/reachability.h"

#include <optional>
#include <queue>
#include <tuple>

#include "absl/strings/str_cat.h"
#include "objects/format/raw_commit.h"
#include "objects/format/reference_cursor.h"
#include "objects/format/size_thresholds.h"
#include "objects/read/object_reader.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

// Bounds the nesting of tags, which only damage can make cyclic.
constexpr int kWalkDepthMax = 256;
constexpr size_t kWalkPathBytesMax = 64 << 10;
constexpr size_t kLastTreesBytesMax = 64 << 20;

absl::Status IrregularHistory() {
  return absl::FailedPreconditionError("history is incomplete or irregular");
}

}  // namespace

absl::StatusOr<uint32_t> ReachabilityWalk::Resolve(absl::string_view id, ObjectType type) const {
  const std::optional<uint32_t> object = table_->Find(id);
  if (!object && accept_) {
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId oid, ObjectId::FromBytes(id));
    if (accept_(oid, type)) return kElsewhere;
  }
  if (!object || table_->TypeOf(*object) != type) return IrregularHistory();
  return *object;
}

absl::StatusOr<uint32_t> ReachabilityWalk::Peel(const ObjectId& tip, std::vector<uint32_t>* tags) {
  const std::optional<uint32_t> found = table_->Find(tip.bytes());
  if (!found) return IrregularHistory();
  uint32_t object = *found;
  for (int depth = 0; object != kElsewhere && table_->TypeOf(object) == ObjectType::kTag; ++depth) {
    if (depth == kWalkDepthMax) return IrregularHistory();
    tags->push_back(object);
    REPOTXN_ASSIGN_OR_RETURN(const PackTable::Content tag, table_->Read(object));
    REPOTXN_ASSIGN_OR_RETURN(const TagTarget target, ParseTagTarget(*tag, table_->format()));
    REPOTXN_ASSIGN_OR_RETURN(object, Resolve(target.oid.bytes(), target.type));
  }
  return object;
}

absl::StatusOr<ReachabilityWalk::Commit> ReachabilityWalk::ReadCommit(uint32_t object) {
  if (const auto known = commits_.find(object); known != commits_.end()) return known->second;
  REPOTXN_ASSIGN_OR_RETURN(const PackTable::Content content, table_->Read(object));
  Commit commit;
  RawCommit raw;
  bool is_complete = true;
  REPOTXN_RETURN_IF_ERROR(ParseRawCommit(*content, table_->format(), &raw, [&](const ObjectId& id) {
    const absl::StatusOr<uint32_t> parent = Resolve(id.bytes(), ObjectType::kCommit);
    is_complete = is_complete && parent.ok();
    commit.parents.push_back(parent.value_or(0));
  }));
  if (!is_complete) return IrregularHistory();
  REPOTXN_ASSIGN_OR_RETURN(commit.tree, Resolve(raw.tree.bytes(), ObjectType::kTree));
  commit.time = raw.WalkTime();
  return commits_[object] = std::move(commit);
}

absl::Status ReachabilityWalk::AddContents(uint32_t object, ObjectBits* bits) {
  path_.clear();
  return AddAtPath(object, 0, bits);
}

absl::Status ReachabilityWalk::AddAtPath(uint32_t object, int depth, ObjectBits* bits) {
  if (bits->Has(object)) return absl::OkStatus();
  if (Reaches(depth, Threshold::kDeepTreeLevels) || path_.size() > kWalkPathBytesMax)
    return IrregularHistory();
  visit_(object, path_);
  if (table_->TypeOf(object) == ObjectType::kTree) {
    REPOTXN_ASSIGN_OR_RETURN(PackTable::Content tree, table_->Read(object));
    // The trees of all levels are in memory at once.
    if (depth > 8 && tree->size() > kLastTreesBytesMax / 16) return IrregularHistory();
    SeenTree last;
    if (auto node = last_trees_.extract(path_)) {
      last = std::move(node.mapped());
      last_trees_bytes_ -= path_.size() + last.content->size();
    }
    const bool is_known = last.content != nullptr && bits->Has(last.object);
    REPOTXN_RETURN_IF_ERROR(
        AddChangedEntries(*tree, is_known ? *last.content : absl::string_view(), depth, bits));
    if (last_trees_bytes_ > kLastTreesBytesMax) {
      last_trees_.clear();
      last_trees_bytes_ = 0;
    }
    last_trees_bytes_ += path_.size() + tree->size();
    last_trees_[path_] = {object, std::move(tree)};
  }
  // Last, so that the bit of a tree implies those of its contents.
  bits->Add(object);
  return absl::OkStatus();
}

absl::Status ReachabilityWalk::AddChangedEntries(absl::string_view tree, absl::string_view known,
                                                 int depth, ObjectBits* bits) {
  const ObjectFormat format = table_->format();
  const size_t path_bytes = path_.size();
  ReferenceCursor unchanged(known, format);
  for (RawTreeEntry entry; !tree.empty(); tree.remove_prefix(entry.bytes.size())) {
    if (!ParseRawTreeEntry(tree, format, &entry)) return IrregularHistory();
    // A submodule's commit is stored elsewhere.
    if (unchanged.Consume(entry) || entry.is_gitlink()) continue;
    REPOTXN_ASSIGN_OR_RETURN(
        const uint32_t child,
        Resolve(entry.id, entry.is_tree() ? ObjectType::kTree : ObjectType::kBlob));
    if (child == kElsewhere || bits->Has(child)) continue;
    absl::StrAppend(&path_, depth == 0 ? "" : "/", entry.name);
    REPOTXN_RETURN_IF_ERROR(AddAtPath(child, depth + 1, bits));
    path_.resize(path_bytes);
  }
  return absl::OkStatus();
}

absl::Status ReachabilityWalk::VisitAll(const std::vector<ObjectId>& tips) {
  ObjectBits bits(table_->count());
  // Newest first, and in the order of discovery among equal times.
  std::priority_queue<std::tuple<uint64_t, int64_t, uint32_t>> queue;
  int64_t sequence = 0;
  const auto enqueue = [&](uint32_t object) -> absl::Status {
    if (object == kElsewhere || bits.Has(object)) return absl::OkStatus();
    bits.Add(object);
    REPOTXN_ASSIGN_OR_RETURN(const Commit commit, ReadCommit(object));
    queue.emplace(commit.time, --sequence, object);
    return absl::OkStatus();
  };
  std::vector<uint32_t> tags;
  std::vector<uint32_t> roots;
  std::vector<uint32_t> pathless;
  for (const ObjectId& tip : tips) {
    REPOTXN_ASSIGN_OR_RETURN(const uint32_t object, Peel(tip, &tags));
    if (object == kElsewhere) continue;
    if (table_->TypeOf(object) == ObjectType::kCommit) {
      REPOTXN_RETURN_IF_ERROR(enqueue(object));
    } else {
      pathless.push_back(object);
    }
  }
  while (!queue.empty()) {
    const uint32_t object = std::get<2>(queue.top());
    queue.pop();
    visit_(object, "");
    REPOTXN_ASSIGN_OR_RETURN(const Commit commit, ReadCommit(object));
    if (commit.tree != kElsewhere) roots.push_back(commit.tree);
    for (const uint32_t parent : commit.parents) REPOTXN_RETURN_IF_ERROR(enqueue(parent));
  }
  for (const uint32_t tag : tags) {
    if (!bits.Has(tag)) visit_(tag, "");
    bits.Add(tag);
  }
  // These come last, because Git pairs the versions of a file by the paths that commits give them.
  roots.insert(roots.end(), pathless.begin(), pathless.end());
  for (const uint32_t root : roots) REPOTXN_RETURN_IF_ERROR(AddContents(root, &bits));
  return absl::OkStatus();
}

}  // namespace repotxn::objects
