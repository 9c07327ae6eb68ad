#include "objects/read/open_packs.h"

#include <algorithm>
#include <utility>

#include "storage/base/check.h"
#include "storage/os/descriptor.h"

namespace repotxn::objects {

OpenPacks::Limits OpenPacks::LimitsOfProcess() {
  constexpr int64_t kPacksMax = 1 << 16;
  Limits limits;
  limits.packs = std::clamp(storage::DescriptorsMax() / 4, limits.packs, kPacksMax);
  return limits;
}

std::shared_ptr<const Pack> OpenPacks::Find(const storage::StorePath& stem) {
  const storage::MutexLock lock(&mutex_);
  const auto place = places_.find(stem);
  if (place == places_.end()) return nullptr;
  packs_.splice(packs_.begin(), packs_, place->second);
  return place->second->pack;
}

void OpenPacks::Keep(const storage::StorePath& stem, std::shared_ptr<const Pack> pack) {
  UseOrder closed, opened;
  opened.push_front({stem, std::move(pack)});
  const storage::MutexLock lock(&mutex_);
  const auto place = places_.find(stem);
  if (place != places_.end()) TakeOut(place->second, &closed);
  index_bytes_ += opened.front().pack->index().resident_bytes();
  packs_.splice(packs_.begin(), opened);
  places_[stem] = packs_.begin();
  while (packs_.size() > 1 &&
         (static_cast<int64_t>(packs_.size()) > limits_.packs || index_bytes_ > limits_.index_bytes)) {
    REPOTXN_PROBE("an open pack makes room");
    TakeOut(std::prev(packs_.end()), &closed);
  }
}

void OpenPacks::Drop(const storage::StorePath& stem) {
  UseOrder closed;
  const storage::MutexLock lock(&mutex_);
  const auto place = places_.find(stem);
  if (place != places_.end()) TakeOut(place->second, &closed);
}

void OpenPacks::DropBelow(const storage::StorePath& directory) {
  UseOrder closed;
  const storage::MutexLock lock(&mutex_);
  for (auto next = packs_.begin(); next != packs_.end();) {
    const auto kept = next++;
    if (kept->stem.IsWithin(directory)) TakeOut(kept, &closed);
  }
}

void OpenPacks::TakeOut(UseOrder::iterator kept, UseOrder* out) {
  index_bytes_ -= kept->pack->index().resident_bytes();
  places_.erase(kept->stem);
  out->splice(out->begin(), packs_, kept);
}

int64_t OpenPacks::size() const {
  const storage::MutexLock lock(&mutex_);
  return static_cast<int64_t>(packs_.size());
}

}  // namespace repotxn::objects
