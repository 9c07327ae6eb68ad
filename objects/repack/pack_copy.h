// Copies the objects of some packs into one, as they are stored: nothing is inflated and no Git child is needed, so that many
// small packs become one in the time that a child takes to start.
//
// An entry's packed bytes are checked against the CRC-32 of its index, which is there for this.
//
// Of an object that several packs hold, a delta is taken rather than the object whole: pushes bring the bases of their deltas
// along, and these are most of their bytes. A base is written before its deltas, which thus become deltas by distance; so none can
// become its own base: what would is taken whole. Chains end at kDeltaChainMax where there is a whole copy to end them, as Git's do.
//
// Cost: memory for the copy, and a row for each copy of an object. No new deltas are found; that is left to Git, which packs the
// objects anew when the packs have grown, and once a day.
//
// Thread-safe (no state).
#ifndef REPOTXN_OBJECTS_PACK_COPY_H_
#define REPOTXN_OBJECTS_PACK_COPY_H_

#include <optional>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "objects/format/indexed_pack.h"
#include "objects/format/pack_index.h"
#include "storage/object_id.h"

namespace repotxn::objects {

// Deltas from an object to the whole one behind them [git-pack-objects, --depth].
inline constexpr int kDeltaChainMax = 50;

struct PackSource {
  const PackIndex* index = nullptr;
  absl::string_view file;  // the pack, all of it
};

// Nothing: a source is damaged, or the copy would be too large; it is for Git to say more. The sources hold at least one object.
std::optional<IndexedPack> CopyPacks(absl::Span<const PackSource> sources, ObjectFormat format);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_PACK_COPY_H_
