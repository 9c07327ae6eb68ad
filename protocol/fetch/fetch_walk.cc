#include "protocol/fetch/fetch_walk.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_map.h"
#include "objects/read/commit_difference.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

using objects::EntryMode;
using objects::ObjectType;

// Beyond these, bitmaps are the better way.
constexpr size_t kFetchNewCommitsMax = 256;
constexpr size_t kFetchObjectsMax = 2048;
constexpr int kFetchTreeDepthMax = 128;
constexpr int kNegotiationStepsMax = 65536;
constexpr objects::CommitDifference::Limits kFetchWalkLimits = {
    .commits_max = kFetchCommitsWalkedMax, .trailing_max = 256, .older_max = 5};

}  // namespace

absl::StatusOr<ObjectId> PlanTags(FetchObjectReader& reader, ObjectId oid, PackPlan* plan) {
  for (int depth = 0; depth < objects::kTagChainMax; ++depth) {
    REPOTXN_ASSIGN_OR_RETURN(const ObjectType type, reader.lookup().Type(oid));
    if (type != ObjectType::kTag) return oid;
    REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectContent tag, reader.Read(oid));
    REPOTXN_ASSIGN_OR_RETURN(const objects::TagTarget target,
                             objects::ParseTagTarget(tag.content, oid.format()));
    if (plan != nullptr) plan->Add({oid});
    oid = target.oid;
  }
  return FetchIsLarge();
}

absl::StatusOr<const FetchWalk::Commit*> FetchWalk::Load(const ObjectId& oid) {
  if (const auto it = commits_.find(oid); it != commits_.end()) return &it->second;
  REPOTXN_ASSIGN_OR_RETURN(objects::CommitHeader entry, reader_->ReadCommit(oid));
  if (cut_.contains(oid)) entry.parents.clear();
  return &commits_.emplace(oid, Commit{std::move(entry), oid}).first->second;
}

absl::Status FetchWalk::AddWants(const std::vector<ObjectId>& ids) {
  if (wants_.size() + ids.size() > kFetchNewCommitsMax) return FetchIsLarge();
  for (const ObjectId& oid : ids) {
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId peeled, PlanTags(*reader_, oid, &plan_));
    REPOTXN_RETURN_IF_ERROR(Load(peeled).status());
    wants_.push_back(peeled);
  }
  return absl::OkStatus();
}

absl::Status FetchWalk::AddHave(const ObjectId& oid) {
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId peeled, PlanTags(*reader_, oid, nullptr));
  REPOTXN_ASSIGN_OR_RETURN(const Commit* commit, Load(peeled));
  haves_.push_back(peeled);
  // As in Git, a tag makes the pack smaller but does not end the negotiation.
  if (peeled != oid) return absl::OkStatus();
  oldest_have_ = std::min(oldest_have_, commit->time);
  implied_.insert(oid);
  implied_.insert(commit->parents.begin(), commit->parents.end());
  return absl::OkStatus();
}

absl::StatusOr<bool> FetchWalk::IsReady() {
  if (implied_.empty()) return false;
  absl::flat_hash_set<ObjectId> goals;
  const auto is_goal = [&](const ObjectId& oid) { return IsImplied(oid) || goals.contains(oid); };
  // A want that reaches a goal becomes one, so like Git this takes the oldest first.
  std::vector<const Commit*> wants;
  wants.reserve(wants_.size());
  for (const ObjectId& want : wants_) wants.push_back(&commits_.at(want));
  absl::c_stable_sort(wants, [](const Commit* a, const Commit* b) { return a->time < b->time; });
  for (const Commit* want : wants) {
    // Breadth first, and like Git not beyond the time of the oldest have.
    std::vector<const Commit*> reached = {want};
    absl::flat_hash_set<const Commit*> seen;
    for (size_t i = 0; !is_goal(want->oid); ++i) {
      if (i == reached.size()) return false;
      if (++negotiation_steps_ > kNegotiationStepsMax) return FetchIsLarge();
      const Commit* const commit = reached[i];
      if (absl::c_any_of(commit->parents, is_goal)) goals.insert(want->oid);
      for (const ObjectId& oid : commit->parents) {
        if (is_goal(want->oid)) break;
        REPOTXN_ASSIGN_OR_RETURN(const Commit* parent, Load(oid));
        if (parent->time >= oldest_have_ && seen.insert(parent).second) reached.push_back(parent);
      }
    }
  }
  return true;
}

absl::Status FetchWalk::FindNewCommits() {
  REPOTXN_DCHECK(cut_.empty());
  objects::CommitTable& table = reader_->commits();
  return table.Run(*reader_, [&]() -> absl::Status {
    objects::CommitDifference difference(&table, kFetchWalkLimits);
    REPOTXN_RETURN_IF_ERROR(difference.Want(wants_));
    REPOTXN_RETURN_IF_ERROR(difference.Have(haves_));
    std::vector<uint32_t> found;
    REPOTXN_RETURN_IF_ERROR(difference.Walk([&](uint32_t place) {
      found.push_back(place);
      return found.size() > kFetchNewCommitsMax ? FetchIsLarge() : absl::OkStatus();
    }));
    new_commits_.clear();
    for (const uint32_t place : found) {
      if (difference.IsNew(place)) new_commits_.push_back(table.IdAt(place));
    }
    return absl::OkStatus();
  });
}

absl::StatusOr<std::vector<PackPlan::Object>> FetchWalk::PlanVersions(const PathVersions& path) {
  std::vector<PackPlan::Object> added;
  ObjectId previous = path.known.empty() ? ObjectId() : path.known.front();
  for (PackPlan::Object object : path.wanted) {
    if (plan_.known_to_client.contains(object.oid) || plan_.planned.contains(object.oid)) continue;
    if (plan_.objects.size() >= kFetchObjectsMax) return FetchIsLarge();
    object.previous = std::exchange(previous, object.oid);
    plan_.Add(object);
    added.push_back(object);
  }
  return added;
}

absl::StatusOr<std::vector<objects::TreeEntry>> FetchWalk::ReadTree(const ObjectId& oid) {
  REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectContent object, reader_->Read(oid));
  if (object.type != ObjectType::kTree) return absl::DataLossError("expected a tree");
  REPOTXN_ASSIGN_OR_RETURN(auto entries, objects::ParseTree(object.content, oid.format()));
  std::erase_if(entries, [](const auto& entry) { return entry.mode == EntryMode::kSubmodule; });
  return entries;
}

absl::Status FetchWalk::CompareTrees(const PathVersions& directory,
                                     std::vector<PathVersions>* directories,
                                     std::vector<PathVersions>* files) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<PackPlan::Object> added, PlanVersions(directory));
  if (added.empty()) return absl::OkStatus();
  std::map<ObjectId, std::vector<objects::TreeEntry>> trees;
  for (const ObjectId& tree : directory.known) {
    REPOTXN_ASSIGN_OR_RETURN(trees[tree], ReadTree(tree));
    for (const auto& entry : trees[tree]) plan_.known_to_client.insert(entry.oid);
  }

  // The positions of changed entries in `files` and `directories`, by name.
  absl::flat_hash_map<std::string, size_t> positions[2];
  std::vector<PathVersions>* const lists[2] = {files, directories};
  const auto kind_of = [](const auto& entry) {
    return entry.mode == EntryMode::kDirectory ? 1 : 0;
  };
  absl::flat_hash_set<ObjectId> noted;
  for (const PackPlan::Object& tree : added) {
    REPOTXN_ASSIGN_OR_RETURN(trees[tree.oid], ReadTree(tree.oid));
    for (const objects::TreeEntry& entry : trees[tree.oid]) {
      if (plan_.known_to_client.contains(entry.oid) || !noted.insert(entry.oid).second) continue;
      std::vector<PathVersions>& list = *lists[kind_of(entry)];
      const auto [it, is_new] = positions[kind_of(entry)].try_emplace(entry.name, list.size());
      if (is_new) list.emplace_back();
      if (std::max(list.size(), noted.size()) > kFetchObjectsMax) return FetchIsLarge();
      const std::vector<objects::TreeEntry>& before = trees[tree.in_parent];
      const auto old =
          absl::c_find_if(before, [&](const auto& each) { return each.name == entry.name; });
      list[it->second].wanted.push_back(
          {.oid = entry.oid, .in_parent = old == before.end() ? ObjectId() : old->oid});
    }
  }
  for (const ObjectId& tree : directory.known) {
    for (const objects::TreeEntry& entry : trees[tree]) {
      const auto& changed = positions[kind_of(entry)];
      const auto it = changed.find(entry.name);
      if (it == changed.end()) continue;
      std::vector<ObjectId>& known = (*lists[kind_of(entry)])[it->second].known;
      if (!absl::c_linear_search(known, entry.oid)) known.push_back(entry.oid);
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<PackPlan> FetchWalk::Plan() {
  for (const ObjectId& commit : new_commits_) plan_.Add({commit});
  // A want or the parent of a new commit is either new itself, or the client has it.
  for (const ObjectId& want : wants_) {
    if (!plan_.planned.contains(want)) boundary_.push_back(want);
  }
  std::vector<PathVersions> level(1);
  for (auto it = new_commits_.rbegin(); it != new_commits_.rend(); ++it) {
    REPOTXN_ASSIGN_OR_RETURN(const Commit* commit, Load(*it));
    level[0].wanted.push_back({commit->tree});
    for (const ObjectId& oid : commit->parents) {
      REPOTXN_ASSIGN_OR_RETURN(const Commit* parent, Load(oid));
      if (oid == commit->parents.front()) level[0].wanted.back().in_parent = parent->tree;
      if (plan_.planned.contains(oid)) continue;
      boundary_.push_back(oid);
      if (plan_.known_to_client.insert(parent->tree).second) level[0].known.push_back(parent->tree);
    }
  }
  // Level by level and files last, so that an object that has moved is more often found known.
  std::vector<PathVersions> files;
  for (int depth = 0; !level.empty(); ++depth) {
    if (depth > kFetchTreeDepthMax) return FetchIsLarge();
    for (const PathVersions& directory : std::exchange(level, {})) {
      REPOTXN_RETURN_IF_ERROR(CompareTrees(directory, &level, &files));
    }
  }
  for (const PathVersions& file : files) REPOTXN_RETURN_IF_ERROR(PlanVersions(file).status());
  return std::move(plan_);
}

}  // namespace repotxn::protocol
