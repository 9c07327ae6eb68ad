#include "objects/format/graph_layout.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "objects/format/checksum.h"
#include "objects/format/page_table.h"
#include "storage/base/big_endian.h"
#include "storage/base/checksum.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

constexpr absl::string_view kGraphSignature = "CGPH\1";
constexpr size_t kLayerHeaderBytes = 8;
constexpr size_t kGraphTableRowBytes = 12;
constexpr std::array<absl::string_view, kGraphChunks> kGraphChunkNames = {
    "OIDF", "OIDL", "CDAT", "GDA2", "GDO2", "EDGE", "BIDX", "BDAT", "BASE", "RTX1"};

// A filter that was computed has at least one byte.
uint32_t CountEmptyFilters(absl::string_view ends, size_t commits) {
  uint32_t filled = 0;
  for (uint32_t last = 0; !ends.empty(); ends.remove_prefix(4)) {
    const uint32_t end = LoadBigEndian32(ends.data());
    if (std::exchange(last, end) < end) ++filled;
  }
  return static_cast<uint32_t>(commits) - filled;
}

}  // namespace

absl::StatusOr<GraphLayout> GraphLayout::Parse(absl::string_view head, uint64_t size,
                                               ObjectFormat format) {
  const auto malformed = [] { return absl::DataLossError("commit-graph is malformed"); };
  if (head.size() < kLayerHeaderBytes || !absl::StartsWith(head, kGraphSignature) ||
      head[5] != static_cast<char>(format))
    return malformed();
  const size_t id_bytes = ObjectIdBytes(format);
  // One more row than there are chunks tells where the last one ends.
  const size_t last_row = kLayerHeaderBytes + static_cast<uint8_t>(head[6]) * kGraphTableRowBytes;
  const size_t table_end = last_row + kGraphTableRowBytes;
  if (head.size() < table_end || size < table_end + id_bytes) return malformed();

  GraphLayout layout;
  uint64_t begin = table_end;
  for (size_t row = kLayerHeaderBytes; row < last_row; row += kGraphTableRowBytes) {
    const uint64_t end = LoadBigEndian64(&head[row + kGraphTableRowBytes + 4]);
    if (LoadBigEndian64(&head[row + 4]) != begin || end < begin) return malformed();
    const auto known = std::ranges::find(kGraphChunkNames, head.substr(row, 4));
    if (known != kGraphChunkNames.end())
      layout.chunks_[static_cast<size_t>(known - kGraphChunkNames.begin())] = {begin, end - begin};
    begin = end;
  }
  const uint64_t commits = layout[GraphChunk::kIds].size / id_bytes;
  if (begin != size - id_bytes || commits == 0 || commits >= kGraphNoParent) return malformed();
  layout.commits_ = static_cast<uint32_t>(commits);

  const Extent& seal = layout[GraphChunk::kSeal];
  const bool is_seal_whole =
      seal.begin + seal.size == begin &&
      seal.size == kGraphSealHeaderBytes + 8 * PageTable::PagesOf(seal.begin);
  if (seal.size != 0 && !is_seal_whole) return malformed();
  if (!layout.HasFittingSizes(id_bytes, static_cast<uint8_t>(head[7]))) return malformed();
  return layout;
}

bool GraphLayout::HasFittingSizes(size_t id_bytes, size_t bases) const {
  using enum GraphChunk;
  const auto size = [this](GraphChunk chunk) { return (*this)[chunk].size; };
  const uint64_t commits = commits_;
  const bool has_filters =
      size(kFilterEnds) == 4 * commits && size(kFilters) >= kGraphFiltersHeaderBytes;
  return size(kFanout) == 1024 && size(kIds) == commits * id_bytes &&
         size(kRows) == commits * (id_bytes + kGraphRowWordsBytes) &&
         (size(kDateOffsets) == 0 || size(kDateOffsets) == 4 * commits) &&
         size(kLargeDateOffsets) % 8 == 0 && size(kEdges) % 4 == 0 &&
         (has_filters || size(kFilterEnds) + size(kFilters) == 0) &&
         size(kBases) == bases * id_bytes;
}

uint64_t GraphOwnerOf(absl::string_view directory_name) { return storage::Xxh3(directory_name); }

SealAge AgeOfSeal(absl::string_view seal) {
  REPOTXN_DCHECK(seal.size() >= kGraphSealHeaderBytes);
  const bool is_current = LoadBigEndian32(&seal[8]) >= std::to_underlying(SealAge::kCurrent);
  return is_current ? SealAge::kCurrent : SealAge::kOutdated;
}

uint64_t GraphPageHash(absl::string_view seal_header, uint64_t number, absl::string_view page) {
  REPOTXN_DCHECK(seal_header.size() == kGraphSealHeaderBytes);
  return storage::Xxh3Seeded(page, storage::Xxh3Seeded(seal_header, number));
}

absl::StatusOr<std::string> FormatSealedLayer(GraphChunkBytes chunks, ObjectFormat format,
                                              uint64_t owner) {
  const size_t id_bytes = ObjectIdBytes(format);
  chunks[GraphChunk::kSeal].clear();
  const auto is_present = [](const std::string& chunk) { return !chunk.empty(); };
  const auto rows = static_cast<size_t>(std::ranges::count_if(chunks.all, is_present)) + 1;
  std::string file(kGraphSignature);
  file += {static_cast<char>(format), static_cast<char>(rows),
           static_cast<char>(chunks[GraphChunk::kBases].size() / id_bytes)};

  uint64_t offset = kLayerHeaderBytes + (rows + 1) * kGraphTableRowBytes;
  const auto add_row = [&](absl::string_view name, uint64_t size) {
    file.append(name.data(), name.size());
    AppendBigEndian(std::exchange(offset, offset + size), 8, &file);
  };
  for (size_t n = 0; n < kGraphChunks; ++n) {
    if (is_present(chunks.all[n])) add_row(kGraphChunkNames[n], chunks.all[n].size());
  }
  const uint64_t pages = PageTable::PagesOf(offset);
  add_row(kGraphChunkNames.back(), kGraphSealHeaderBytes + 8 * pages);
  add_row({"\0\0\0\0", 4}, id_bytes);

  std::string header;
  AppendBigEndian(owner, 8, &header);
  AppendBigEndian32(std::to_underlying(SealAge::kCurrent), &header);
  AppendBigEndian32(CountEmptyFilters(chunks[GraphChunk::kFilterEnds],
                                      chunks[GraphChunk::kIds].size() / id_bytes),
                    &header);
  file.reserve(offset);
  for (const std::string& chunk : chunks.all) file += chunk;
  std::string seal = header;
  for (uint64_t page = 0; page < pages; ++page) {
    const absl::string_view bytes = absl::string_view(file).substr(
        page * PageTable::kPageBytes, PageTable::kPageBytes + PageTable::kRecordBytesMax);
    AppendBigEndian(GraphPageHash(header, page, bytes), 8, &seal);
  }
  file += seal;
  REPOTXN_RETURN_IF_ERROR(AppendChecksum(format, &file).status());
  REPOTXN_DCHECK(file.size() == offset);
  return file;
}

}  // namespace repotxn::objects
