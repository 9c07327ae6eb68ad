#include "wal/format/era.h"

#include <algorithm>
#include <array>
#include <cstddef>

#include "wal/format/byte_order.h"

namespace repotxn::wal {
namespace {

constexpr size_t kEraBytes = 4;

}  // namespace

uint64_t EpochOfNextEra(uint64_t epoch, const LogPosition& last) {
  // Nodes that never heard of an earlier cut must not arrive at its era, so the step varies.
  const uint64_t era = uint64_t{EraOfEpoch(epoch)} + 1 + last.chain.bytes[0];
  return (era << 32) + 1;
}

StoreId IncarnationOfEra(const StoreId& store, uint32_t era) {
  std::array<uint8_t, StoreId::kBytes> bytes{};
  std::copy(store.bytes().begin(), store.bytes().end(), bytes.begin());
  // The first digits differ, since those are what people compare.
  for (size_t i = 0; i < kEraBytes; ++i) bytes[i] ^= static_cast<uint8_t>(era >> (8 * i));
  return StoreId(bytes);
}

std::optional<uint32_t> EraOfIncarnation(const StoreId& store, const StoreId& incarnation) {
  if (store.bytes().substr(kEraBytes) != incarnation.bytes().substr(kEraBytes)) return std::nullopt;
  return Load32(store.bytes(), 0) ^ Load32(incarnation.bytes(), 0);
}

}  // namespace repotxn::wal
