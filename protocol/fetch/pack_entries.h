// Chooses the form in which each object of a fetch is sent. Private to protocol/.
//
// A stored delta is copied if its base is in the pack or, for a thin pack, known to the client.
// Another object becomes a new delta against an earlier version at its path, or else against an
// object with similar content. Objects that Git has compared already are not compared again.
#ifndef REPOTXN_PROTOCOL_FETCH_PACK_ENTRIES_H_
#define REPOTXN_PROTOCOL_FETCH_PACK_ENTRIES_H_

#include <cstdint>
#include <limits>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "protocol/fetch/fetch_request.h"
#include "protocol/fetch/fetch_walk.h"

namespace repotxn::protocol {

// The slot of an object is its number in the plan's table, and the other objects follow those.
// No chain of bases is a cycle.
struct PackEntries {
  static constexpr uint32_t kNoSlot = std::numeric_limits<uint32_t>::max();

  struct Built {
    EntryMemo::Pointer data;
    ObjectId base = {};  // Empty unless it is a delta.
    uint32_t base_slot = kNoSlot;
  };

  // kNoSlot if the entry is whole, or only the client has its base.
  uint32_t BaseOf(uint32_t slot) const {
    if (is_built.Has(slot)) return built.at(slot).base_slot;
    const objects::PackTable::Entry& entry = table->EntryOf(slot);
    if (!entry.is_delta) return kNoSlot;
    const uint32_t base = table->entries()[entry.base].object;
    return stored.Has(base) ? base : kNoSlot;
  }

  const objects::PackTable* table = nullptr;
  objects::ObjectBits stored{0};  // As in the plan.
  std::vector<uint32_t> slots;    // All that are sent, in ascending order.
  // The entries that are in memory. The others are copied from the packs of the table.
  absl::flat_hash_map<uint32_t, Built> built;
  objects::ObjectBits is_built{0};
};

// Errors: kOutOfRange beyond the reader's budget, and those of ObjectLookup.
absl::StatusOr<PackEntries> ChooseEntries(FetchObjectReader& reader, const PackPlan& plan,
                                          const FetchRequest& request);

// Whether much of the plan's stored part is whole and may never have been searched for deltas.
bool HasMuchToSearch(const PackPlan& plan);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_PACK_ENTRIES_H_
