#include "objects/format/indexed_pack.h"

#include <libdeflate.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "objects/format/checksum.h"
#include "storage/base/big_endian.h"
#include "storage/base/check.h"

namespace repotxn::objects {
namespace {

constexpr uint32_t kIndexMagic = 0xff744f63;
constexpr uint32_t kReverseIndexMagic = 0x52494458;  // "RIDX"
constexpr size_t kPackCountAt = 8;

}  // namespace

uint32_t PackedCrc(absl::string_view bytes) { return ExtendPackedCrc(0, bytes); }

uint32_t ExtendPackedCrc(uint32_t crc, absl::string_view bytes) {
  return libdeflate_crc32(crc, bytes.data(), bytes.size());
}

std::string StartPack() { return StartPackOf(0); }

std::string StartPackOf(size_t entries) {
  std::string header("PACK\0\0\0\2", kPackCountAt);
  AppendBigEndian32(static_cast<uint32_t>(entries), &header);
  return header;
}

void AppendPackEntryHeader(PackEntryKind kind, size_t size, std::string* pack) {
  size_t rest = size >> 4;
  uint8_t byte = static_cast<uint8_t>(static_cast<uint32_t>(kind) << 4 | (size & 0x0f));
  for (; rest > 0; rest >>= 7) {
    pack->push_back(static_cast<char>(byte | 0x80));
    byte = static_cast<uint8_t>(rest & 0x7f);
  }
  pack->push_back(static_cast<char>(byte));
}

void AppendOffsetDeltaHeader(size_t size, size_t base_offset, std::string* pack) {
  REPOTXN_DCHECK(base_offset < pack->size());
  AppendDistanceDeltaHeader(size, pack->size() - base_offset, pack);
}

void AppendDistanceDeltaHeader(size_t size, size_t distance, std::string* pack) {
  AppendPackEntryHeader(PackEntryKind::kOffsetDelta, size, pack);
  char bytes[10];
  size_t at = sizeof bytes - 1;
  bytes[at] = static_cast<char>(distance & 0x7f);
  while (distance >>= 7) bytes[--at] = static_cast<char>(0x80 | (--distance & 0x7f));
  pack->append(bytes + at, sizeof bytes - at);
}

bool FinishPack(size_t entries, ObjectFormat format, std::string* pack) {
  std::string count;
  AppendBigEndian32(static_cast<uint32_t>(entries), &count);
  pack->replace(kPackCountAt, count.size(), count);
  return static_cast<int64_t>(pack->size() + ObjectIdBytes(format)) <= kIndexedPackBytesMax && AppendChecksum(format, pack).ok();
}

std::optional<IndexedPack> IndexPackedEntries(std::string pack, absl::Span<const PackedEntry> entries,
                                              ObjectFormat format) {
  IndexedPack built;
  built.objects = static_cast<int64_t>(entries.size());
  built.pack = std::move(pack);
  const std::string pack_checksum = built.pack.substr(built.pack.size() - ObjectIdBytes(format));
  built.name = absl::StrCat("pack-", absl::BytesToHexString(pack_checksum));

  std::vector<uint32_t> by_id(entries.size());
  for (size_t i = 0; i < by_id.size(); ++i) by_id[i] = static_cast<uint32_t>(i);
  std::sort(by_id.begin(), by_id.end(), [&](uint32_t a, uint32_t b) { return entries[a].oid < entries[b].oid; });
  std::string& index = built.index;
  AppendBigEndian32(kIndexMagic, &index);
  AppendBigEndian32(2, &index);
  size_t row = 0;
  for (uint32_t byte = 0; byte < 256; ++byte) {
    while (row < by_id.size() && static_cast<uint8_t>(entries[by_id[row]].oid.bytes()[0]) <= byte) ++row;
    AppendBigEndian32(static_cast<uint32_t>(row), &index);
  }
  for (const uint32_t i : by_id) absl::StrAppend(&index, entries[i].oid.bytes());
  for (const uint32_t i : by_id) AppendBigEndian32(entries[i].crc, &index);
  for (const uint32_t i : by_id) AppendBigEndian32(static_cast<uint32_t>(entries[i].offset), &index);

  std::vector<uint32_t> row_of(by_id.size());
  for (size_t i = 0; i < by_id.size(); ++i) row_of[by_id[i]] = static_cast<uint32_t>(i);
  std::string& reverse = built.reverse_index;
  AppendBigEndian32(kReverseIndexMagic, &reverse);
  AppendBigEndian32(1, &reverse);
  AppendBigEndian32(format == ObjectFormat::kSha1 ? 1 : 2, &reverse);
  for (const uint32_t of_entry : row_of) AppendBigEndian32(of_entry, &reverse);

  for (std::string* const file : {&index, &reverse}) {
    file->append(pack_checksum);
    if (!AppendChecksum(format, file).ok()) return std::nullopt;
  }
  return built;
}

}  // namespace repotxn::objects
