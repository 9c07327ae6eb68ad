#include "protocol/fetch/delta_encoder.h"

#include <algorithm>
#include <bit>
#include <cstdint>
#include <cstring>
#include <vector>

#include "storage/base/check.h"

namespace repotxn::protocol {
namespace {

// The base is indexed in blocks of this size, which is also the shortest match.
constexpr size_t kDeltaBlockBytes = 16;
constexpr size_t kDeltaInsertBytesMax = 0x7f;
constexpr size_t kDeltaCopyBytesMax = 0xffff;

size_t HashDeltaBlock(const char* block, int bits) {
  constexpr uint64_t kMultiplier = 0x9e3779b97f4a7c15;
  uint64_t words[2];
  std::memcpy(words, block, sizeof words);
  return ((std::rotl(words[0] * kMultiplier, 29) ^ words[1]) * kMultiplier) >> (64 - bits);
}

void AppendDeltaSize(size_t size, std::string* delta) {
  for (; size >= 0x80; size >>= 7) delta->push_back(static_cast<char>(size | 0x80));
  delta->push_back(static_cast<char>(size));
}

void AppendDeltaInsert(absl::string_view bytes, std::string* delta) {
  while (!bytes.empty()) {
    const size_t size = std::min(bytes.size(), kDeltaInsertBytesMax);
    delta->push_back(static_cast<char>(size));
    delta->append(bytes.data(), size);
    bytes.remove_prefix(size);
  }
}

void AppendDeltaCopy(size_t offset, size_t length, std::string* delta) {
  while (length > 0) {
    const size_t size = std::min(length, kDeltaCopyBytesMax);
    const size_t opcode_at = delta->size();
    delta->push_back('\0');
    unsigned opcode = 0x80;
    const uint64_t operands = uint64_t{size} << 32 | offset;
    for (unsigned i = 0; i < 6; ++i) {
      const auto byte = static_cast<char>(operands >> (8 * i));
      if (byte == 0) continue;
      opcode |= 1U << i;
      delta->push_back(byte);
    }
    (*delta)[opcode_at] = static_cast<char>(opcode);
    offset += size;
    length -= size;
  }
}

}  // namespace

std::string EncodeDelta(absl::string_view base, absl::string_view target) {
  REPOTXN_DCHECK(base.size() <= UINT32_MAX);
  const size_t blocks = base.size() / kDeltaBlockBytes;
  const int bits = static_cast<int>(std::bit_width(blocks)) + 1;
  std::vector<uint32_t> offsets(size_t{1} << bits);
  // Backwards, so that the first of equal blocks wins: it gives the longest match in a run.
  for (size_t at = blocks * kDeltaBlockBytes; at > 0;) {
    at -= kDeltaBlockBytes;
    offsets[HashDeltaBlock(base.data() + at, bits)] = static_cast<uint32_t>(at);
  }

  std::string delta;
  AppendDeltaSize(base.size(), &delta);
  AppendDeltaSize(target.size(), &delta);
  size_t encoded = 0;
  for (size_t at = 0; blocks > 0 && at + kDeltaBlockBytes <= target.size();) {
    size_t from = offsets[HashDeltaBlock(target.data() + at, bits)];
    if (std::memcmp(base.data() + from, target.data() + at, kDeltaBlockBytes) != 0) {
      ++at;
      continue;
    }
    for (; at > encoded && from > 0 && base[from - 1] == target[at - 1]; --at) --from;
    size_t length = kDeltaBlockBytes;
    const size_t length_max = std::min(base.size() - from, target.size() - at);
    while (length < length_max && base[from + length] == target[at + length]) ++length;
    AppendDeltaInsert(target.substr(encoded, at - encoded), &delta);
    AppendDeltaCopy(from, length, &delta);
    encoded = at += length;
  }
  AppendDeltaInsert(target.substr(encoded), &delta);
  return delta;
}

ContentSketch SketchOf(absl::string_view content) {
  ContentSketch sketch = {};
  for (size_t at = 0; at + kDeltaBlockBytes <= content.size(); ++at) {
    // The top four bits choose the place, which keeps the largest hash that it sees.
    const size_t hash = HashDeltaBlock(content.data() + at, 36);
    uint32_t& place = sketch[hash >> 32];
    place = std::max(place, static_cast<uint32_t>(hash));
  }
  return sketch;
}

}  // namespace repotxn::protocol
