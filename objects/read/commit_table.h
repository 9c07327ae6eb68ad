// Numbers the commits that a walk meets, and tells their parents, trees and times. It takes a
// commit from the commit-graph if that has it, and otherwise reads it once.
//
// The graph has all ancestors of its commits, so a walk that has entered it never leaves. It is
// entered only at a commit that the repository has.
//
// Errors: those of object_graph.h, and kOutOfRange after reading 10 million parent links.
// Private to the library. Not thread-safe.
#ifndef REPOTXN_OBJECTS_READ_COMMIT_TABLE_H_
#define REPOTXN_OBJECTS_READ_COMMIT_TABLE_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/types/span.h"
#include "objects/format/commit_graph.h"
#include "objects/read/object_graph.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::objects {

class CommitTable {
 public:
  using Parents = CommitGraphReader::Parents;

  // Returns the result of `walk`, inside which the other methods may be called. If the graph fails,
  // `walk` runs again without it. The shallow commits must be the same in every call.
  template <typename Walk>
  auto Run(ObjectSource& source, Walk walk) -> decltype(walk()) {
    REPOTXN_RETURN_IF_ERROR(Begin(source));
    auto result = walk();
    if (!graph_ || graph_->status().ok()) return result;
    DropGraph();
    return walk();
  }

  // The place of a commit that the repository is known to have.
  uint32_t PlaceOf(const ObjectId& commit);
  // The same for an object of any type that a ref names. Nothing if it leads to no commit.
  absl::StatusOr<std::optional<uint32_t>> PlaceOfTip(const ObjectId& tip);
  // It is above every place so far.
  uint32_t size() const { return graphed_ + static_cast<uint32_t>(nodes_.size()); }
  bool uses_graph() const { return graph_.has_value(); }
  bool IsInGraph(uint32_t place) const { return place < graphed_; }
  ObjectId IdAt(uint32_t place) { return IsInGraph(place) ? graph_->IdAt(place) : At(place).oid; }

  // This also fails from time to time if the walk has to end, so call it for every commit.
  absl::Status Load(uint32_t place) {
    if (++loads_ % 1024 == 0) REPOTXN_RETURN_IF_ERROR(source_->CheckLimits());
    return IsInGraph(place) || !At(place).tree.empty() ? absl::OkStatus() : ReadCommit(place);
  }
  // The same, but kDataLoss if only an old graph still has the commit.
  absl::Status LoadExisting(uint32_t place);
  // Loads a commit that the repository is known to have, for a caller that keeps no places.
  absl::StatusOr<CommitHeader> HeaderOf(const ObjectId& commit);
  // These need a commit that is loaded.
  ObjectId TreeAt(uint32_t place) {
    return IsInGraph(place) ? graph_->TreeAt(place) : At(place).tree;
  }
  // RawCommit::WalkTime(), whether or not the graph has the commit.
  absl::StatusOr<uint64_t> TimeAt(uint32_t place) {
    if (!IsInGraph(place)) return At(place).time;
    const uint64_t time = graph_->TimeAt(place);
    if (time < kGraphTimeMax) return time;
    return ReadFarTime(place);
  }
  Parents ParentsAt(uint32_t place);
  bool MayChange(uint32_t place, absl::Span<const uint32_t> hashes) {
    return !IsInGraph(place) || graph_->MayChange(place, hashes);
  }
  // Only for a commit in the graph. It is above the levels of the parents.
  uint32_t LevelAt(uint32_t place) {
    REPOTXN_DCHECK(IsInGraph(place));
    return graph_->LevelAt(place);
  }

 private:
  // A commit outside the graph. Their places follow those of the graph.
  struct Node {
    ObjectId oid;
    ObjectId tree = {};  // It is empty until the commit is read.
    uint32_t first_edge = 0, end_edge = 0;
    uint64_t time = 0;
  };

  absl::Status Begin(ObjectSource& source);
  void DropGraph();
  absl::Status ReadCommit(uint32_t place);
  absl::StatusOr<uint64_t> ReadFarTime(uint32_t place);
  const Node& At(uint32_t place) const { return nodes_[place - graphed_]; }

  ObjectSource* source_ = nullptr;  // That of the current Run().
  bool has_begun_ = false;
  std::optional<CommitGraphReader> graph_;
  uint32_t graphed_ = 0;
  absl::flat_hash_map<ObjectId, uint32_t> places_;
  std::vector<Node> nodes_;
  std::vector<uint32_t> edges_;  // The places of all parents.
  uint64_t loads_ = 0;
};

// A byte for each place, at first zero. A short walk in a long history pays only for what it marks.
class CommitMarks {
 public:
  // Clearing this many bytes takes less time than hashing the places of a short walk.
  static constexpr uint32_t kDenseMax = 64 << 10;

  // `size` is that of the table, which may grow later.
  explicit CommitMarks(uint32_t size) : size_(size), dense_(size <= kDenseMax ? size : 0) {}

  // The reference lasts until the next call.
  uint8_t& operator[](uint32_t place) { return place < dense_.size() ? dense_[place] : Add(place); }

 private:
  uint8_t& Add(uint32_t place);

  size_t size_;
  absl::flat_hash_map<uint32_t, uint8_t> sparse_;  // Used while the other is empty.
  std::vector<uint8_t> dense_;
};

// A commit in a priority queue. Of two with the same priority, the earlier arrival comes first.
struct QueuedCommit {
  uint64_t priority;
  uint32_t arrival, place;

  bool operator<(const QueuedCommit& other) const {
    return priority != other.priority ? priority < other.priority : arrival > other.arrival;
  }
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_READ_COMMIT_TABLE_H_
