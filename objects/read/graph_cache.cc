#include "objects/read/graph_cache.h"

#include <iterator>

namespace repotxn::objects {

int64_t GraphCache::Kept::fixed_bytes() const {
  // This also keeps the entries without a graph to a few thousand.
  constexpr int64_t kEntryBytes = 16 << 10;
  return kEntryBytes + (graph == nullptr ? 0 : graph->fixed_bytes());
}

std::shared_ptr<CommitGraph> GraphCache::Get(storage::FileSystem* fs,
                                             const storage::StorePath& objects,
                                             ObjectFormat format) {
  UseOrder freed;
  uint64_t drops = 0;
  {
    const storage::MutexLock lock(&mutex_);
    if (const auto place = places_.find(objects); place != places_.end()) {
      graphs_.splice(graphs_.begin(), graphs_, place->second);
      MakeRoom(&freed);
      const std::shared_ptr<CommitGraph>& graph = graphs_.front().graph;
      if (graph == nullptr || graph->failure() == absl::StatusCode::kOk) return graph;
      // Damage stays until the graph is replaced. Any other failure may have passed.
      if (graph->failure() == absl::StatusCode::kDataLoss) return nullptr;
      TakeOut(graphs_.begin(), &freed);
    }
    drops = drops_;
  }
  const auto opened = CommitGraph::Open(fs, objects.Parent(), format);
  const absl::Status& status = opened.status();
  std::shared_ptr<CommitGraph> graph = opened.value_or(nullptr);
  const bool is_lasting = status.ok() || absl::IsNotFound(status) ||
                          absl::IsFailedPrecondition(status) || absl::IsDataLoss(status);
  const storage::MutexLock lock(&mutex_);
  // After a drop, what was read may be what was dropped.
  if (!is_lasting || drops != drops_ || places_.contains(objects)) return graph;
  graphs_.push_front({objects, graph});
  places_[objects] = graphs_.begin();
  *bytes_ += graphs_.front().fixed_bytes();
  if (graph != nullptr) graph->ChargeTo(bytes_);
  MakeRoom(&freed);
  return graph;
}

void GraphCache::Drop(const storage::StorePath& objects) {
  UseOrder freed;
  const storage::MutexLock lock(&mutex_);
  ++drops_;
  if (const auto place = places_.find(objects); place != places_.end())
    TakeOut(place->second, &freed);
}

void GraphCache::TakeOut(UseOrder::iterator kept, UseOrder* out) {
  *bytes_ -= kept->fixed_bytes();
  if (kept->graph != nullptr) kept->graph->ChargeTo(nullptr);
  places_.erase(kept->objects);
  out->splice(out->begin(), graphs_, kept);
  REPOTXN_DCHECK(places_.size() == graphs_.size() && (!graphs_.empty() || bytes() == 0));
}

void GraphCache::MakeRoom(UseOrder* out) {
  while (graphs_.size() > 1 && bytes() > bytes_max_) TakeOut(std::prev(graphs_.end()), out);
}

}  // namespace repotxn::objects
