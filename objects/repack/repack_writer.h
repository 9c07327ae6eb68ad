// Writes the new packs of a repack, in the way that the free disk space allows.
// Private to objects/repack/. Thread-compatible.
#ifndef REPOTXN_OBJECTS_REPACK_REPACK_WRITER_H_
#define REPOTXN_OBJECTS_REPACK_REPACK_WRITER_H_

#include <string>
#include <vector>

#include "objects/repack/own_objects.h"
#include "objects/repack/repack.h"
#include "objects/repack/whole_history.h"

namespace repotxn::objects::repack {

struct ObjectAtPath {
  size_t at = 0;             // in OwnObjects
  absl::string_view path{};  // Its end is enough.
};

// What a writer does when the estimate for a pack does not fit. It learns the true size of a pack
// by making it once without storing it.
enum class WhenShort : uint8_t {
  kGiveUp,
  kMeasure,
  kLeaveOutSearch,  // It searches only if nothing else makes the pack fit.
};

// One attempt. The arguments of the constructor must outlive it.
class RepackWriter {
 public:
  RepackWriter(storage::FileSystem& fs, const RepackRequest& request,
               const ObjectPackingOptions& options, const std::vector<OldPack>& packs,
               const OwnObjects& own, const Copies& copies, WhenShort when_short)
      : fs_(fs),
        request_(request),
        options_(options),
        packs_(packs),
        own_(own),
        copies_(copies),
        when_short_(when_short) {}

  // Packs `reachable`, and the unreachable objects that are in no kept pack. The result has only
  // the fields about packs. If there is no room, it has only `put_off`, and no pack is left behind.
  absl::StatusOr<RepackedObjects> Write(std::vector<ObjectAtPath> reachable);

 private:
  using Objects = absl::Span<const ObjectAtPath>;

  absl::Status WriteAll(std::vector<ObjectAtPath> reachable);
  // Returns the name of a new pack of `objects`, which are of `fate`; empty if an old pack serves.
  absl::StatusOr<std::string> PackOrKeep(Fate fate, std::vector<ObjectAtPath> objects);
  // The old pack that holds just the `count` objects of `fate`, cruft or not, with their times;
  // null: none.
  absl::StatusOr<const OldPack*> FindSame(Fate fate, int64_t count) const;
  absl::StatusOr<PackedObjects> WritePack(Fate fate, std::vector<ObjectAtPath> objects);
  // Sets room aside for `objects`, of which the first `fresh` are unsearched. Returns how many of
  // them are to be searched.
  absl::StatusOr<size_t> FindRoom(Objects objects, size_t fresh, const Copies& copies);
  absl::StatusOr<int64_t> StoredBytes(Objects objects) const;
  absl::StatusOr<int64_t> MeasuredBytes(Objects objects, bool searches) const;
  // Makes a cruft pack of a kept pack that has only garbage, so that it ages without being copied.
  absl::Status LinkAsCruft(const OldPack& pack);
  absl::Status WriteTimes(const std::string& name);

  storage::FileSystem& fs_;
  const RepackRequest& request_;
  const ObjectPackingOptions& options_;
  const std::vector<OldPack>& packs_;
  const OwnObjects& own_;
  const Copies& copies_;  // They go into the pack of the reachable objects.
  const WhenShort when_short_;
  std::vector<std::string> sources_;  // The packs that are not kept.
  RepackedObjects result_;
};

}  // namespace repotxn::objects::repack

#endif  // REPOTXN_OBJECTS_REPACK_REPACK_WRITER_H_
