// A pack index and a pack; the first two bytes say where the pack begins. Every object of a table
// that opens is found by its id, and a walk from it visits nothing twice. If WalkPack() proves the
// links, a plain parse of every object must agree.
#include <cstdint>
#include <memory>
#include <string>

#include "objects/read/pack_table.h"
#include "objects/read/reachability.h"
#include "objects/write/pack_walk.h"
#include "storage/base/check.h"
#include "tests/objects/text_file.h"

namespace {

namespace objects = repotxn::objects;

void CheckProvedLinks(objects::PackTable& table) {
  if (objects::WalkPack(table, nullptr, {}) == objects::PackProof::kNothing) return;
  for (uint32_t object = 0; object < table.count(); ++object) {
    if (table.TypeOf(object) == objects::ObjectType::kBlob) continue;
    const auto links =
        objects::ParseTypedLinks(table.TypeOf(object), *table.Read(object).value(), table.format());
    for (const objects::ObjectLink& link : links.value()) {
      const auto found = table.Find(link.oid.bytes());
      REPOTXN_DCHECK(found && table.TypeOf(*found) == link.type);
    }
  }
}

void WalkFromEachObject(absl::string_view input, size_t split, repotxn::ObjectFormat format) {
  const auto file = [](absl::string_view bytes) {
    return std::make_unique<repotxn::testing::TextFile>(std::string(bytes));
  };
  const auto index = objects::PackIndex::FromFile(file(input.substr(0, split)), "fuzz", format);
  if (!index.ok() || (*index)->count() > 200) return;
  const auto table = objects::PackTable::FromFile(**index, file(input.substr(split)));
  if (!table.ok()) return;
  CheckProvedLinks(**table);
  for (uint32_t tip = 0; tip < (*table)->count(); ++tip) {
    REPOTXN_DCHECK((*table)->Find((*table)->IdOf(tip).bytes()) == tip);
    size_t visits = 0;
    objects::ReachabilityWalk walk(table->get(), [&](uint32_t, absl::string_view) { ++visits; });
    if (walk.VisitAll({(*table)->IdOf(tip)}).ok()) {
      REPOTXN_DCHECK(visits >= 1 && visits <= (*table)->count());
    }
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const size_t split = size < 2 ? 0 : size_t{data[0]} << 8 | data[1];
  if (split + 2 > size) return 0;
  for (const auto format : {repotxn::ObjectFormat::kSha1, repotxn::ObjectFormat::kSha256}) {
    WalkFromEachObject({reinterpret_cast<const char*>(data) + 2, size - 2}, split, format);
  }
  return 0;
}
