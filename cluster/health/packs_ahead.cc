#include "cluster/health/packs_ahead.h"

#include <variant>

namespace repotxn::cluster {

void PacksAhead::Note(const wal::Manifest& manifest) {
  for (const wal::Operation& operation : manifest.operations) {
    if (const auto* added = std::get_if<wal::AddPack>(&operation)) {
      lasting_[added->id][added->name] = all_[added->name] = added->pack.size + added->index.size;
    } else if (const auto* removed = std::get_if<wal::RemovePack>(&operation)) {
      lasting_[removed->id].erase(removed->name);
    } else if (const auto* gone = std::get_if<wal::RemoveRepository>(&operation)) {
      if (gone->purge) lasting_.erase(gone->id);
    }
  }
}

int64_t PacksAhead::LastingBytes() const {
  Sizes distinct;
  for (const auto& [id, sizes] : lasting_) distinct.insert(sizes.begin(), sizes.end());
  return SumOf(distinct);
}

int64_t PacksAhead::SumOf(const Sizes& sizes) {
  int64_t sum = 0;
  for (const auto& [name, bytes] : sizes) sum += bytes;
  return sum;
}

}  // namespace repotxn::cluster
