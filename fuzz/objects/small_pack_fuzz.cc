// Any entries, framed as a sound pack of as many objects as the first byte says. What is taken reads back whole through its index.
#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>

#include "objects/format/checksum.h"
#include "objects/format/object_hash.h"
#include "objects/write/object_rules.h"
#include "objects/write/small_pack.h"
#include "storage/base/check.h"
#include "tests/objects/open_indexed_pack.h"

namespace {

using repotxn::ObjectFormat;
using namespace repotxn::objects;

void Try(absl::string_view entries, uint8_t count, ObjectFormat format) {
  std::string pack("PACK\0\0\0\2\0\0\0", 11);
  pack.push_back(static_cast<char>(count));
  pack.append(entries.data(), entries.size());
  Checksum hash(format);
  hash.Add(pack);
  const auto digest = hash.Digest();
  REPOTXN_DCHECK(digest.ok());
  pack += *digest;
  SmallPackLimits limits;
  limits.content_bytes_max = 1 << 16;
  const auto indexed = IndexSmallPack(pack, format, nullptr, limits);
  limits.checks_content = true;
  const auto checked = IndexSmallPack(pack, format, nullptr, limits);
  REPOTXN_DCHECK(!checked || (indexed && checked->index == indexed->index));
  if (!indexed) return;
  REPOTXN_DCHECK(indexed->objects == count && (indexed->pack == pack || indexed->pack.size() < pack.size()));
  const auto whole = repotxn::testing::OpenIndexedPack(*indexed, format);
  for (int64_t row = 0; row < whole->index().count(); ++row) {
    const auto oid = whole->index().IdAt(row);
    const auto offset = whole->index().OffsetAt(row);
    REPOTXN_DCHECK(oid.ok() && offset.ok());
    const auto object = whole->Read(*offset);
    REPOTXN_DCHECK(object.ok());
    REPOTXN_DCHECK(!checked || CheckNewObject(object->type, object->content, format).ok());
    const auto hashed = HashObject(format, object->type, object->content);
    REPOTXN_DCHECK(hashed.ok() && *hashed == *oid);
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size < 1) return 0;
  const absl::string_view entries(reinterpret_cast<const char*>(data) + 1, size - 1);
  Try(entries, data[0], ObjectFormat::kSha1);
  Try(entries, data[0], ObjectFormat::kSha256);
  return 0;
}
