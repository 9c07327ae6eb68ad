// Opens a pack that was made in memory as a reader would.
#ifndef REPOTXN_TESTS_OBJECTS_OPEN_INDEXED_PACK_H_
#define REPOTXN_TESTS_OBJECTS_OPEN_INDEXED_PACK_H_

#include <memory>
#include <utility>

#include "objects/format/indexed_pack.h"
#include "objects/read/object_reader.h"
#include "storage/base/check.h"
#include "tests/objects/text_file.h"

namespace repotxn::testing {

inline std::shared_ptr<const objects::Pack> OpenIndexedPack(const objects::IndexedPack& made, ObjectFormat format) {
  auto index = objects::PackIndex::FromFile(std::make_unique<TextFile>(made.index), "index", format);
  auto file = objects::PackFile::FromFile(std::make_unique<TextFile>(made.pack), "pack", format);
  REPOTXN_DCHECK(index.ok() && file.ok());
  auto pack = objects::Pack::FromParts(*std::move(index), *std::move(file));
  REPOTXN_DCHECK(pack.ok());
  return *std::move(pack);
}

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_OBJECTS_OPEN_INDEXED_PACK_H_
