// Any bytes given as a multi-pack-index: refused by type, or names of packs that could be files. The same bytes
// as a bitmap are refused, or name only objects of the index.
#include <cstdint>
#include <string>

#include "objects/format/bitmap_file.h"
#include "objects/format/multi_pack_index.h"
#include "objects/format/trailing_checksum.h"
#include "storage/base/check.h"
#include "tests/objects/text_file.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using repotxn::ObjectFormat;
  const repotxn::testing::TextFile file(std::string(reinterpret_cast<const char*>(data), size));
  for (const ObjectFormat format : {ObjectFormat::kSha1, ObjectFormat::kSha256}) {
    const auto names = repotxn::objects::ReadPackNames(file, "fuzz", format);
    REPOTXN_DCHECK(names.ok() || absl::IsDataLoss(names.status()) || absl::IsUnimplemented(names.status()));
    if (names.ok()) {
      for (const std::string& name : *names) REPOTXN_DCHECK(!name.empty() && name.find('/') == std::string::npos);
    }
    constexpr uint32_t kObjects = 130;
    const auto rows = repotxn::objects::ReadBitOrder(file, "fuzz", format, kObjects);
    REPOTXN_DCHECK(!rows.ok() || rows->size() == kObjects);
    const auto bitmap = repotxn::objects::BitmapFile::Parse({reinterpret_cast<const char*>(data), size}, format, kObjects);
    for (size_t set = 0; bitmap.ok() && set < bitmap->size(); ++set) {
      repotxn::objects::ObjectBits bits(kObjects);
      bitmap->AddTo(set, &bits);
      bits.Add(bitmap->RowOf(set));
      REPOTXN_DCHECK(bits.List().back() < kObjects);
    }
    const auto checksum = repotxn::objects::VerifyTrailingChecksum(file, "fuzz", format);
    REPOTXN_DCHECK(checksum.ok() || absl::IsDataLoss(checksum.status()));
  }
  return 0;
}
