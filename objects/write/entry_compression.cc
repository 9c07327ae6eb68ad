#include "objects/write/entry_compression.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "objects/format/whole_zlib.h"
#include "storage/base/check.h"

namespace repotxn::objects {
namespace {

constexpr size_t kCompressibleBytesMin = 128;
constexpr size_t kCompressionGainBytesMin = 256;

bool AppendCompressedStream(absl::string_view stream, size_t size, std::string* pack) {
  if (!IsUncompressed(stream, size)) {
    pack->append(stream.data(), stream.size());
    return true;
  }
  size_t used = 0;
  const std::optional<std::string> content = InflateWhole(stream, size, &used);
  return content && AppendDeflated(*content, pack, Effort::kUsual);
}

}  // namespace

bool IsUncompressed(absl::string_view stream, size_t size) {
  // The top bits of the second byte record the effort (RFC 1950). If there was any, the content
  // cannot be compressed.
  return size >= kCompressibleBytesMin && stream.size() >= size &&
         static_cast<uint8_t>(stream[1]) >> 6 == 0;
}

void CompressEntries(ObjectFormat format, std::string* pack, std::vector<PackedEntry>* entries) {
  const absl::string_view old(pack->data(), pack->size() - ObjectIdBytes(format));
  std::string smaller = StartPack();
  std::vector<PackedEntry> moved;
  for (size_t i = 0; i < entries->size(); ++i) {
    const PackedEntry& entry = (*entries)[i];
    const int64_t end = i + 1 < entries->size() ? (*entries)[i + 1].offset : std::ssize(old);
    const absl::string_view bytes =
        old.substr(static_cast<size_t>(entry.offset), static_cast<size_t>(end - entry.offset));
    const auto header = ParsePackEntryHeader(bytes, format);
    REPOTXN_DCHECK(header.ok());
    const auto size = static_cast<size_t>(header->size);
    const auto header_bytes = static_cast<size_t>(header->header_bytes);
    const size_t start = smaller.size();
    if (header->kind == PackEntryKind::kOffsetDelta) {
      const auto base = std::ranges::lower_bound(*entries, entry.offset - header->distance, {},
                                                 &PackedEntry::offset);
      const auto number = static_cast<size_t>(base - entries->begin());
      REPOTXN_DCHECK(number < i && base->offset == entry.offset - header->distance);
      AppendOffsetDeltaHeader(size, static_cast<size_t>(moved[number].offset), &smaller);
    } else {
      smaller.append(bytes.data(), header_bytes);
    }
    if (!AppendCompressedStream(bytes.substr(header_bytes), size, &smaller)) return;
    moved.push_back({entry.oid, static_cast<int64_t>(start),
                     PackedCrc(absl::string_view(smaller).substr(start))});
  }
  if (smaller.size() + kCompressionGainBytesMin > old.size()) return;
  if (!FinishPack(moved.size(), format, &smaller)) return;
  *pack = std::move(smaller);
  *entries = std::move(moved);
}

}  // namespace repotxn::objects
