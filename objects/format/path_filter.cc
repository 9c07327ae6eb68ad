#include "objects/format/path_filter.h"

#include <algorithm>
#include <bit>

#include "absl/strings/ascii.h"
#include "storage/base/big_endian.h"

namespace repotxn::objects {
namespace {

constexpr uint32_t kHashesPerPath = 7;
// A deep path must not make the test of a filter slow. Leaving out a name only admits more commits.
constexpr size_t kHashedNamesMax = 8;

// The 32-bit MurmurHash3.
uint32_t Murmur3(absl::string_view text, uint32_t hash) {
  for (size_t at = 0; at < text.size(); at += 4) {
    const absl::string_view block = text.substr(at, 4);
    uint32_t word = 0;
    for (size_t n = 0; n < block.size(); ++n)
      word |= uint32_t{static_cast<uint8_t>(block[n])} << 8 * n;
    hash ^= std::rotl(word * 0xcc9e2d51, 15) * 0x1b873593;
    if (block.size() == 4) hash = std::rotl(hash, 13) * 5 + 0xe6546b64;
  }
  hash ^= static_cast<uint32_t>(text.size());
  hash = (hash ^ hash >> 16) * 0x85ebca6b;
  hash = (hash ^ hash >> 13) * 0xc2b2ae35;
  return hash ^ hash >> 16;
}

}  // namespace

bool IsKnownFilterKind(const char* header) {
  const uint32_t version = LoadBigEndian32(header);
  return (version == 1 || version == 2) && LoadBigEndian32(header + 4) == kHashesPerPath;
}

std::vector<uint32_t> PathFilterHashes(absl::string_view path) {
  std::vector<uint32_t> hashes;
  for (size_t end = path.size(); end != absl::string_view::npos && end > 0; end = path.rfind('/')) {
    path = path.substr(0, end);
    // Version 1 hashes other bytes differently on x86 and ARM, and a filter may come from either.
    if (!std::ranges::all_of(path, absl::ascii_isascii)) continue;
    const uint32_t start = Murmur3(path, 0x293ae76f), step = Murmur3(path, 0x7e646e2c);
    for (uint32_t n = 0; n < kHashesPerPath; ++n) hashes.push_back(start + n * step);
    if (hashes.size() == kHashedNamesMax * kHashesPerPath) break;
  }
  return hashes;
}

}  // namespace repotxn::objects
