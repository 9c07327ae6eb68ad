// An index and a pack of any bytes, the first two of which say where the pack begins. What is copied opens, has
// every object once, and no delta by id.
#include <cstdint>
#include <memory>
#include <string>

#include "objects/read/object_reader.h"
#include "objects/repack/pack_copy.h"
#include "objects/repack/pack_join.h"
#include "storage/base/check.h"
#include "tests/objects/open_indexed_pack.h"
#include "tests/support/memory_file_system.h"

namespace {

using repotxn::ObjectFormat;
using repotxn::testing::TextFile;
using namespace repotxn::objects;

void TryJoin(const std::string& index, absl::string_view pack, ObjectFormat format) {
  repotxn::testing::MemoryFileSystem fs;
  const repotxn::storage::StorePath root;
  if (!WriteFile(fs, root / "pack-a.idx", index).ok() || !WriteFile(fs, root / "pack-a.pack", pack).ok()) return;
  const auto joined = JoinPacks(fs, {root, {"pack-a", "pack-a"}}, root, {.format = format});
  REPOTXN_DCHECK(!joined.ok() || Pack::Open(fs, root, joined->pack_name, format).ok());
}

void Try(const std::string& index_bytes, absl::string_view pack, ObjectFormat format) {
  const auto index = PackIndex::FromFile(std::make_unique<TextFile>(index_bytes), "fuzz", format);
  if (!index.ok() || (*index)->count() > 10'000) return;
  TryJoin(index_bytes, pack, format);
  const auto copied = CopyPacks({{index->get(), pack}, {index->get(), pack}}, format);
  if (!copied) return;
  REPOTXN_DCHECK(copied->objects == (*index)->count());
  const auto whole = repotxn::testing::OpenIndexedPack(*copied, format);
  for (int64_t row = 0; row < whole->index().count(); ++row) {
    const auto offset = whole->index().OffsetAt(row);
    REPOTXN_DCHECK(offset.ok());
    const auto header = whole->file().ReadHeader(*offset);
    REPOTXN_DCHECK(header.ok());
    REPOTXN_DCHECK(header->kind != PackEntryKind::kIdDelta);
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size < 2) return 0;
  const absl::string_view bytes(reinterpret_cast<const char*>(data) + 2, size - 2);
  const size_t split = static_cast<size_t>(data[0] << 8 | data[1]);
  if (split > bytes.size()) return 0;
  const std::string index(bytes.substr(0, split));
  Try(index, bytes.substr(split), ObjectFormat::kSha1);
  Try(index, bytes.substr(split), ObjectFormat::kSha256);
  return 0;
}
