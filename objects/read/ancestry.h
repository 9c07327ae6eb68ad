// Answers whether one commit descends from another, and where two meet. Private to the library.
//
// It reads each commit once, however many questions are asked, so the shallow commits must not
// change during its life. Not thread-safe.
#ifndef REPOTXN_OBJECTS_READ_ANCESTRY_H_
#define REPOTXN_OBJECTS_READ_ANCESTRY_H_

#include <cstdint>
#include <queue>
#include <tuple>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "objects/read/object_graph.h"

namespace repotxn::objects {

class Ancestry {
 public:
  // A search that would have to read more commits in all fails with kOutOfRange.
  explicit Ancestry(size_t commits_max = SIZE_MAX) : commits_max_(commits_max) {}

  // Whether `descendant` is or reaches `ancestor`. Both are peeled to commits.
  // Errors: those of object_graph.h, and kOutOfRange beyond 10 million parent links.
  absl::StatusOr<bool> IsAncestor(ObjectSource& source, const ObjectId& ancestor,
                                  const ObjectId& descendant);

  // Common ancestors of two commits, among which are all the best. With wrong clocks or several
  // results, some may be ancestors of others. The errors are the same.
  absl::StatusOr<std::vector<ObjectId>> CommonAncestors(ObjectSource& source, const ObjectId& one,
                                                        const ObjectId& other);

 private:
  enum Mark : uint8_t { kOfOne = 1, kOfOther = 2, kOfBoth = 3, kBelowCommon = 4 };

  struct Node {
    ObjectId oid;
    uint32_t first_edge = 0, end_edge = 0;
    int64_t time = 0;
    int64_t search = 0;        // The last one that met it. Zero until the commit is read.
    bool is_excluded = false;  // It is in the history of that search's target.
    bool is_queued = false;
    uint8_t marks = 0;
  };

  uint32_t PlaceOf(const ObjectId& oid);
  absl::Status Load(ObjectSource& source, uint32_t place);
  absl::Status Enqueue(ObjectSource& source, uint32_t place, bool is_excluded);
  absl::Status AddMarks(ObjectSource& source, uint32_t place, uint8_t marks);
  absl::StatusOr<bool> Search(ObjectSource& source, uint32_t target, uint32_t start);

  size_t commits_max_;
  absl::flat_hash_map<ObjectId, uint32_t> places_;
  std::vector<Node> nodes_;
  std::vector<uint32_t> edges_;  // The places of all parents.
  int64_t search_ = 0;
  // Newest first, then in order of arrival.
  std::priority_queue<std::tuple<int64_t, int64_t, uint32_t>> queue_;
  int64_t rank_ = 0;
  int64_t candidates_ = 0;  // Queued and not excluded.
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_READ_ANCESTRY_H_
