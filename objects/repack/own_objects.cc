#include "objects/repack/own_objects.h"

#include <limits>
#include <numeric>
#include <utility>

#include "objects/format/cruft_times.h"
#include "objects/format/git_path.h"
#include "objects/read/file_check.h"
#include "storage/status_macros.h"

namespace repotxn::objects::repack {
namespace {

// Of a pack's times, which are its index's in size.
constexpr int64_t kTimesBytesMax = int64_t{4} << 30;

}  // namespace

uint32_t SecondsOf(absl::Time time) {
  const int64_t seconds = absl::ToUnixSeconds(time);
  return static_cast<uint32_t>(
      std::clamp<int64_t>(seconds, 0, std::numeric_limits<uint32_t>::max()));
}

absl::StatusOr<OldPack> OpenOldPack(storage::FileSystem& fs, const storage::StorePath& packs,
                                    const std::string& name, ObjectFormat format,
                                    std::optional<absl::Time> now) {
  OldPack pack;
  REPOTXN_RETURN_IF_ERROR(VerifyPackFile(fs, packs, name, PathKind::kPackIndex));
  pack.name = name;
  REPOTXN_ASSIGN_OR_RETURN(
      pack.index,
      PackIndex::OpenWhole(fs, packs / PackFileName(name, PathKind::kPackIndex), format));
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info,
                           fs.Stat(packs / PackFileName(name, PathKind::kPack)));
  pack.bytes = info.size;
  pack.time = SecondsOf(now.value_or(info.modified));
  const auto times =
      storage::ReadFile(fs, packs / PackFileName(name, PathKind::kCruftTimes), kTimesBytesMax);
  if (absl::IsNotFound(times.status())) return pack;
  REPOTXN_RETURN_IF_ERROR(times.status());
  auto parsed = ParseCruftTimes(*times, pack.index->count(), format);
  // Derived: without them it counts as an ordinary pack.
  if (parsed.ok()) pack.times = *std::move(parsed);
  return pack;
}

absl::StatusOr<int64_t> StoredBytesOf(
    const OldPack& pack, absl::FunctionRef<bool(const ObjectId&, int64_t row)> is_chosen) {
  std::vector<std::pair<int64_t, bool>> entries;
  REPOTXN_RETURN_IF_ERROR(
      pack.index->ForEach([&](const ObjectId& oid, int64_t row) -> absl::Status {
        REPOTXN_ASSIGN_OR_RETURN(const int64_t offset, pack.index->OffsetAt(row));
        entries.emplace_back(offset, is_chosen(oid, row));
        return absl::OkStatus();
      }));
  std::sort(entries.rbegin(), entries.rend());
  int64_t bytes = 0, end = pack.bytes;
  for (const auto& [offset, counts] : entries) {
    if (counts) bytes += end - offset;
    end = offset;
  }
  return bytes;
}

absl::StatusOr<int64_t> OwnObjects::CountIn(const OldPack& pack, Fate fate) const {
  int64_t count = 0;
  REPOTXN_RETURN_IF_ERROR(pack.index->ForEach([&](const ObjectId& oid, int64_t) {
    if (fates[*Find(oid)] == fate) ++count;
    return absl::OkStatus();
  }));
  return count;
}

absl::StatusOr<OwnObjects> CollectOwn(const std::vector<OldPack>& packs) {
  OwnObjects own;
  for (const OldPack& pack : packs) {
    REPOTXN_RETURN_IF_ERROR(pack.index->ForEach([&](const ObjectId& oid, int64_t) {
      own.ids.push_back(oid);
      return absl::OkStatus();
    }));
  }
  std::sort(own.ids.begin(), own.ids.end());
  own.ids.erase(std::unique(own.ids.begin(), own.ids.end()), own.ids.end());
  own.fanout.assign((1 << 16) + 1, 0);
  for (const ObjectId& oid : own.ids) ++own.fanout[OwnObjects::PrefixOf(oid) + 1];
  std::partial_sum(own.fanout.begin(), own.fanout.end(), own.fanout.begin());
  own.fates.assign(own.ids.size(), Fate::kUnreachable);
  own.times.assign(own.ids.size(), 0);
  own.is_met.assign(own.ids.size(), false);
  own.is_in_kept_pack.assign(own.ids.size(), false);
  own.is_searched.assign(own.ids.size(), false);
  for (const OldPack& pack : packs) {
    REPOTXN_RETURN_IF_ERROR(pack.index->ForEach([&](const ObjectId& oid, int64_t row) {
      const size_t at = *own.Find(oid);
      own.times[at] = std::max(own.times[at], pack.TimeOf(row));
      if (pack.is_searched) own.is_searched[at] = true;
      return absl::OkStatus();
    }));
  }
  return own;
}

}  // namespace repotxn::objects::repack
