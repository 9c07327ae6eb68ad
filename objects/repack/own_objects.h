// The packs and objects that a repack starts from, and what it has decided about each.
// Private to objects/repack/. Thread-compatible.
#ifndef REPOTXN_OBJECTS_REPACK_OWN_OBJECTS_H_
#define REPOTXN_OBJECTS_REPACK_OWN_OBJECTS_H_

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "objects/format/pack_index.h"
#include "storage/base/big_endian.h"
#include "storage/file_system.h"

namespace repotxn::objects::repack {

enum class Fate : uint8_t { kUnreachable, kReachable, kBorrowed, kExpired };

// A time as a cruft pack stores it.
uint32_t SecondsOf(absl::Time time);

struct OldPack {
  std::string name;
  std::unique_ptr<PackIndex> index;
  uint32_t time = 0;
  int64_t bytes = 0;
  bool is_kept = false;
  bool is_searched = true;
  std::optional<std::vector<uint32_t>> times;  // of a cruft pack, by row

  uint32_t TimeOf(int64_t row) const { return times ? (*times)[static_cast<size_t>(row)] : time; }
};

absl::StatusOr<OldPack> OpenOldPack(storage::FileSystem& fs, const storage::StorePath& packs,
                                    const std::string& name, ObjectFormat format,
                                    std::optional<absl::Time> now);

// The bytes of the entries of `pack` whose objects are chosen. `is_chosen` is called once for each.
absl::StatusOr<int64_t> StoredBytesOf(
    const OldPack& pack, absl::FunctionRef<bool(const ObjectId&, int64_t row)> is_chosen);

// The repository's own objects, each once.
struct OwnObjects {
  std::vector<ObjectId> ids;  // sorted
  std::vector<Fate> fates;
  std::vector<uint32_t> times;
  std::vector<bool> is_met;  // by the walk from the tips
  std::vector<bool> is_in_kept_pack;
  std::vector<bool> is_searched;  // A searched pack has it.
  // For each value of an id's first two bytes, where such ids begin. One more marks the end.
  std::vector<uint32_t> fanout;

  static size_t PrefixOf(const ObjectId& oid) {
    return oid.empty() ? 0 : LoadBigEndian32(oid.bytes().data()) >> 16;
  }
  std::optional<size_t> Find(const ObjectId& oid) const {
    const auto end = ids.begin() + fanout[PrefixOf(oid) + 1];
    const auto at = std::lower_bound(ids.begin() + fanout[PrefixOf(oid)], end, oid);
    if (at == end || *at != oid) return std::nullopt;
    return static_cast<size_t>(at - ids.begin());
  }
  // How many objects of `pack` have this fate.
  absl::StatusOr<int64_t> CountIn(const OldPack& pack, Fate fate) const;
  std::vector<ObjectId> With(Fate fate) const {
    std::vector<ObjectId> found;
    for (size_t i = 0; i < ids.size(); ++i) {
      if (fates[i] == fate) found.push_back(ids[i]);
    }
    return found;
  }
};

absl::StatusOr<OwnObjects> CollectOwn(const std::vector<OldPack>& packs);

}  // namespace repotxn::objects::repack

#endif  // REPOTXN_OBJECTS_REPACK_OWN_OBJECTS_H_
