#include "protocol/fetch/missed_deltas.h"

#include <algorithm>
#include <memory>
#include <tuple>
#include <vector>

#include "absl/strings/strip.h"
#include "objects/format/git_path.h"
#include "protocol/fetch/delta_encoder.h"

namespace repotxn::protocol {
namespace {

constexpr int64_t kPackSamples = 32;
constexpr int64_t kSampledPrefixBytes = 4096;
// A sample is compared with so many objects of the next sizes. A pack that consists mostly of
// deltas has probably been searched, and gets the shorter look.
constexpr size_t kSampleWindow = 128;
constexpr size_t kShortSampleWindow = 4;
// A client would wait too long for the table of a larger pack.
constexpr int64_t kSampledPackObjectsMax = 1 << 17;
constexpr size_t kPackEstimatesMax = 16384;
constexpr int64_t kMissedBytesIgnored = 4096;
constexpr int64_t kMissedShareDivisor = 5;
// An incremental fetch may be long, so it is taken for at least this share of the largest pack.
constexpr int64_t kIncrementalShareDivisor = 64;

bool IsMuchMissed(int64_t missed, int64_t bytes) {
  return missed > std::max(kMissedBytesIgnored, bytes / kMissedShareDivisor);
}

// Takes samples at equal distances in the bytes of the whole trees and blobs of the table's first
// pack, and counts those that begin much like a larger object.
int64_t SampleMissedBytes(const objects::PackTable& table, const objects::PackFile& file) {
  std::vector<const objects::PackTable::Entry*> whole;
  size_t deltas = 0;
  int64_t bytes = 0;
  for (const objects::PackTable::Entry& entry : table.entries()) {
    if (entry.pack != 0) break;
    deltas += entry.is_delta ? 1 : 0;
    if (entry.is_delta || entry.type == objects::ObjectType::kCommit) continue;
    whole.push_back(&entry);
    bytes += entry.end - entry.offset;
  }
  std::ranges::stable_sort(whole, {}, [](auto* each) { return std::tie(each->type, each->size); });
  std::vector<std::string> prefixes(whole.size());
  const auto prefix = [&](size_t i) -> const std::string& {
    if (!prefixes[i].empty()) return prefixes[i];
    const int64_t length = std::min(whole[i]->size, kSampledPrefixBytes);
    if (const auto header = file.ReadHeader(whole[i]->offset); header.ok())
      prefixes[i] = file.Inflate(whole[i]->offset, *header, length).value_or("");
    return prefixes[i];
  };
  const size_t window = deltas > 2 * whole.size() ? kShortSampleWindow : kSampleWindow;
  const int64_t step = bytes / kPackSamples + 1;
  int64_t missed = 0;
  int64_t position = step / 2;
  for (size_t i = 0; i < whole.size(); ++i) {
    position += whole[i]->end - whole[i]->offset;
    const int64_t samples = position / step;
    position %= step;
    for (size_t j = i + 1; samples > 0 && j < whole.size() && j <= i + window; ++j) {
      if (EncodeDelta(prefix(j), prefix(i)).size() >= prefix(i).size() / 3) continue;
      missed += samples * step;
      break;
    }
  }
  return missed;
}

}  // namespace

MissedDeltas::Estimate MissedDeltas::EstimateOf(const objects::ObjectLookup& lookup,
                                                const storage::StorePath& pack,
                                                const objects::PackTable* table) {
  const std::string name(absl::StripSuffix(pack.Name(), PackSuffix(objects::PathKind::kPack)));
  {
    const storage::MutexLock lock(&mutex_);
    if (const auto it = estimates_.find(name); it != estimates_.end()) return it->second;
  }
  storage::FileSystem& fs = *lookup.file_system();
  const auto file = objects::PackFile::Open(fs, pack, lookup.format()).value_or(nullptr);
  if (file == nullptr) return {};
  Estimate estimate = {.bytes = file->size()};
  if (table != nullptr) {
    estimate.missed = SampleMissedBytes(*table, *file);
  } else if (file->count() > kSampledPackObjectsMax) {
    return estimate;
  } else if (file->size() > kMissedBytesIgnored) {
    const auto opened = objects::PackTable::Open(fs, pack.Parent(), {name}, lookup.format(), {});
    if (!opened.ok()) return estimate;
    estimate.missed = SampleMissedBytes(**opened, *file);
  }
  const storage::MutexLock lock(&mutex_);
  if (estimates_.size() >= kPackEstimatesMax) estimates_.clear();
  return estimates_[name] = estimate;
}

bool MissedDeltas::AreManyIn(const objects::BitmappedPacks& packs,
                             const objects::ObjectLookup& lookup) {
  const Estimate estimate = EstimateOf(lookup, packs.FirstPack(), &packs.table());
  return IsMuchMissed(estimate.missed, estimate.bytes);
}

bool MissedDeltas::AreManyIn(const objects::ObjectLookup& lookup, bool is_incremental) {
  std::vector<storage::StorePath> chain = lookup.alternates();
  chain.push_back(lookup.directory());
  Estimate all, largest;
  for (const storage::StorePath& directory : chain) {
    const auto entries = lookup.file_system()->List(directory / "pack");
    if (!entries.ok()) continue;
    for (const storage::DirectoryEntry& entry : *entries) {
      if (objects::ClassifyInPacks(entry.name).kind != objects::PathKind::kPack) continue;
      const Estimate one = EstimateOf(lookup, directory / "pack" / entry.name, nullptr);
      all = {all.bytes + one.bytes, all.missed + one.missed};
      if (one.bytes > largest.bytes) largest = one;
    }
  }
  const int64_t recent = all.bytes - largest.bytes + largest.bytes / kIncrementalShareDivisor;
  return IsMuchMissed(all.missed, all.bytes) ||
         (is_incremental && IsMuchMissed(all.missed - largest.missed, recent));
}

}  // namespace repotxn::protocol
