#include "objects/read/open_packs.h"

#include <algorithm>
#include <utility>

#include "objects/format/page_table.h"
#include "objects/read/graph_cache.h"
#include "storage/base/check.h"
#include "storage/os/descriptor.h"
#include "storage/os/descriptor_caches.h"

namespace repotxn::objects {

class OpenPacks::Membership final : public storage::DescriptorCache {
 public:
  explicit Membership(OpenPacks* packs) : packs_(packs) { storage::AddDescriptorCache(this); }
  ~Membership() { storage::RemoveDescriptorCache(this); }

  int64_t size() const override { return packs_->size(); }
  void CloseOldest(int64_t count) override {
    UseOrder closed;
    const std::lock_guard lock(packs_->mutex_);
    for (; count > 0 && !packs_->packs_.empty(); --count) packs_->TakeOut(std::prev(packs_->packs_.end()), &closed);
  }

 private:
  OpenPacks* const packs_;
};

OpenPacks::OpenPacks(Limits limits)
    : limits_(limits),
      cache_(limits.cached_object_bytes),
      graphs_(std::make_unique<GraphCache>(limits.index_bytes / 2)),
      membership_(limits.is_of_process ? std::make_unique<Membership>(this) : nullptr) {}

OpenPacks::~OpenPacks() = default;

OpenPacks::Limits OpenPacks::LimitsOfProcess() {
  constexpr int64_t kPacksMax = 1 << 16;
  Limits limits;
  limits.packs = std::clamp(storage::DescriptorsMax() / 4, limits.packs, kPacksMax);
  limits.is_of_process = true;
  return limits;
}

std::shared_ptr<const Pack> OpenPacks::Find(const storage::StorePath& stem) {
  UseOrder closed;
  const std::lock_guard lock(mutex_);
  const auto place = places_.find(stem);
  if (place == places_.end()) return nullptr;
  packs_.splice(packs_.begin(), packs_, place->second);
  MakeRoom(&closed);
  return packs_.front().pack;
}

void OpenPacks::Keep(const storage::StorePath& stem, std::shared_ptr<const Pack> pack) {
  UseOrder closed, opened;
  opened.push_front({stem, std::move(pack)});
  std::unique_lock lock(mutex_);
  const auto place = places_.find(stem);
  if (place != places_.end()) TakeOut(place->second, &closed);
  index_bytes_ += opened.front().pack->index().resident_bytes();
  if (PageTable* const pages = opened.front().pack->index().pages()) pages->ChargeTo(paged_bytes_);
  packs_.splice(packs_.begin(), opened);
  places_[stem] = packs_.begin();
  MakeRoom(&closed);
  lock.unlock();
  if (limits_.is_of_process) storage::TrimDescriptorCaches(limits_.packs);
}

void OpenPacks::MakeRoom(UseOrder* out) {
  while (packs_.size() > 1 &&
         (static_cast<int64_t>(packs_.size()) > limits_.packs || index_bytes_ + *paged_bytes_ > limits_.index_bytes)) {
    REPOTXN_PROBE("an open pack makes room");
    TakeOut(std::prev(packs_.end()), out);
  }
}

void OpenPacks::Drop(const storage::StorePath& stem) {
  UseOrder closed;
  const std::lock_guard lock(mutex_);
  const auto place = places_.find(stem);
  if (place != places_.end()) TakeOut(place->second, &closed);
}

void OpenPacks::DropBelow(const storage::StorePath& directory) {
  graphs_->Drop(directory / "objects");
  UseOrder closed;
  const std::lock_guard lock(mutex_);
  for (auto next = packs_.begin(); next != packs_.end();) {
    const auto kept = next++;
    if (kept->stem.IsWithin(directory)) TakeOut(kept, &closed);
  }
}

void OpenPacks::TakeOut(UseOrder::iterator kept, UseOrder* out) {
  index_bytes_ -= kept->pack->index().resident_bytes();
  if (PageTable* const pages = kept->pack->index().pages()) pages->ChargeTo(nullptr);
  places_.erase(kept->stem);
  out->splice(out->begin(), packs_, kept);
}

int64_t OpenPacks::size() const {
  const std::lock_guard lock(mutex_);
  return static_cast<int64_t>(packs_.size());
}

}  // namespace repotxn::objects
