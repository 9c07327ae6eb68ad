// The upper half of an epoch is its era. It rises when committed entries are given up, so that
// their LSNs are used again, and each era of a store has an incarnation of its own.
//
// Pure functions. Thread-safe.
#ifndef REPOTXN_WAL_FORMAT_ERA_H_
#define REPOTXN_WAL_FORMAT_ERA_H_

#include <cstdint>
#include <optional>

#include "storage/id128.h"
#include "wal/format/entry_codec.h"

namespace repotxn::wal {

inline uint32_t EraOfEpoch(uint64_t epoch) { return static_cast<uint32_t>(epoch >> 32); }
// The first epoch of a later era than that of `epoch`, for a log that is cut after `last`.
uint64_t EpochOfNextEra(uint64_t epoch, const LogPosition& last);

// The incarnation of era 0 is the id of the store.
StoreId IncarnationOfEra(const StoreId& store, uint32_t era);
// Nothing if it is no incarnation of that store.
std::optional<uint32_t> EraOfIncarnation(const StoreId& store, const StoreId& incarnation);

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_FORMAT_ERA_H_
