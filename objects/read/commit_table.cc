#include "objects/read/commit_table.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"

namespace repotxn::objects {
namespace {

// Long parent lists compress well, so a small pack could otherwise fill memory.
constexpr size_t kReadEdgesMax = 10'000'000;

}  // namespace

absl::Status CommitTable::Begin(ObjectSource& source) {
  source_ = &source;
  if (has_begun_) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(std::shared_ptr<CommitGraph> graph, source.Graph());
  has_begun_ = true;
  if (graph != nullptr) graphed_ = graph_.emplace(std::move(graph)).commits();
  return absl::OkStatus();
}

void CommitTable::DropGraph() {
  graph_.reset();
  graphed_ = 0;
  places_.clear();
  nodes_.clear();
  edges_.clear();
}

uint32_t CommitTable::PlaceOf(const ObjectId& commit) {
  if (const auto place = graph_ ? graph_->Find(commit) : std::nullopt) return *place;
  const auto [found, is_new] = places_.try_emplace(commit, size());
  if (is_new) nodes_.push_back({commit});
  return found->second;
}

absl::StatusOr<std::optional<uint32_t>> CommitTable::PlaceOfTip(const ObjectId& tip) {
  if (const auto place = graph_ ? graph_->Find(tip) : std::nullopt) return place;
  if (const auto found = places_.find(tip); found != places_.end()) return found->second;
  const auto commit = MustExist(PeelTo(*source_, tip, ObjectType::kCommit));
  if (absl::IsFailedPrecondition(commit.status())) return std::nullopt;
  REPOTXN_RETURN_IF_ERROR(commit.status());
  return PlaceOf(*commit);
}

absl::Status CommitTable::ReadCommit(uint32_t place) {
  const ObjectId oid = At(place).oid;
  REPOTXN_ASSIGN_OR_RETURN(CommitHeader commit, MustExist(source_->ReadHeader(oid)));
  REPOTXN_ASSIGN_OR_RETURN(const bool is_shallow, source_->IsShallow(oid));
  if (is_shallow) commit.parents.clear();
  if (edges_.size() + commit.parents.size() > kReadEdgesMax) {
    return absl::OutOfRangeError(absl::StrCat("history is too large to search: expected at most ",
                                              kReadEdgesMax, " parent links"));
  }
  const auto first_edge = static_cast<uint32_t>(edges_.size());
  for (const ObjectId& parent : commit.parents) {
    edges_.push_back(PlaceOf(parent));
    // A new commit may name one that is gone, and that an old graph still lists.
    if (IsInGraph(edges_.back()))
      REPOTXN_RETURN_IF_ERROR(MustExist(source_->Info(parent)).status());
  }
  nodes_[place - graphed_] = {oid, commit.tree, first_edge, static_cast<uint32_t>(edges_.size()),
                              commit.time};
  return absl::OkStatus();
}

absl::StatusOr<uint64_t> CommitTable::ReadFarTime(uint32_t place) {
  REPOTXN_ASSIGN_OR_RETURN(const CommitHeader commit, MustExist(source_->ReadHeader(IdAt(place))));
  return commit.time;
}

absl::Status CommitTable::LoadExisting(uint32_t place) {
  if (IsInGraph(place)) REPOTXN_RETURN_IF_ERROR(MustExist(source_->Info(IdAt(place))).status());
  return Load(place);
}

absl::StatusOr<CommitHeader> CommitTable::HeaderOf(const ObjectId& commit) {
  const uint32_t place = PlaceOf(commit);
  REPOTXN_RETURN_IF_ERROR(Load(place));
  REPOTXN_ASSIGN_OR_RETURN(const uint64_t time, TimeAt(place));
  CommitHeader header{TreeAt(place), {}, time};
  for (const uint32_t parent : ParentsAt(place)) header.parents.push_back(IdAt(parent));
  return header;
}

CommitTable::Parents CommitTable::ParentsAt(uint32_t place) {
  if (IsInGraph(place)) return graph_->ParentsAt(place);
  const Node& node = At(place);
  REPOTXN_DCHECK(!node.tree.empty());
  return Parents(edges_.begin() + node.first_edge, edges_.begin() + node.end_edge);
}

uint8_t& CommitMarks::Add(uint32_t place) {
  if (dense_.empty() && size_ > kDenseMax && sparse_.size() < size_ / 64) return sparse_[place];
  // The table has grown if it has read commits since.
  size_t size = std::max<size_t>(size_, size_t{place} + 1);
  for (const auto& [marked, marks] : sparse_) size = std::max(size, size_t{marked} + 1);
  dense_.resize(size);
  for (const auto& [marked, marks] : std::exchange(sparse_, {})) dense_[marked] = marks;
  return dense_[place];
}

}  // namespace repotxn::objects
