#include "objects/repack/unused_copies.h"

#include <algorithm>

#include "objects/read/pack_set.h"
#include "objects/repack/own_objects.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

absl::StatusOr<std::vector<repack::OldPack>> OpenWithFileTimes(
    storage::FileSystem& fs, const storage::StorePath& objects,
    const std::vector<std::string>& names, ObjectFormat format) {
  std::vector<repack::OldPack> opened;
  for (const std::string& name : names) {
    REPOTXN_ASSIGN_OR_RETURN(opened.emplace_back(),
                             repack::OpenOldPack(fs, objects / "pack", name, format, std::nullopt));
  }
  return opened;
}

}  // namespace

absl::StatusOr<UnusedCopies> FindUnusedCopies(storage::FileSystem& fs,
                                              const BorrowedObjects& request,
                                              const std::vector<std::string>& packs,
                                              const ObjectSet& pool,
                                              const std::vector<ObjectId>& remembered,
                                              const ObjectPackingOptions& options) {
  using repack::Fate;
  REPOTXN_ASSIGN_OR_RETURN(const auto opened,
                           OpenWithFileTimes(fs, request.objects, packs, options.format));
  REPOTXN_ASSIGN_OR_RETURN(repack::OwnObjects own, repack::CollectOwn(opened));
  for (size_t at = 0; at < own.ids.size(); ++at) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_copy, pool.Holds(own.ids[at]));
    if (is_copy) own.fates[at] = Fate::kBorrowed;
  }
  for (const ObjectId& oid : remembered) {
    if (const auto at = own.Find(oid)) own.fates[*at] = Fate::kUnreachable;
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::string snapshot, fs.AbsolutePath(request.snapshot));
  const auto walk_from = [&](const std::vector<ObjectId>& roots) {
    if (roots.empty() || std::ranges::count(own.fates, Fate::kBorrowed) == 0)
      return absl::OkStatus();
    return WalkObjects(snapshot, TextSource(RevisionLines(roots)), options,
                       [&own](const ObjectId& oid, absl::string_view) {
                         if (const auto at = own.Find(oid)) own.fates[*at] = Fate::kReachable;
                         return absl::OkStatus();
                       });
  };
  // The tips usually account for every copy, and then Git need not parse any garbage.
  REPOTXN_RETURN_IF_ERROR(walk_from(request.tips));
  REPOTXN_RETURN_IF_ERROR(walk_from(own.With(Fate::kUnreachable)));

  UnusedCopies found;
  for (const repack::OldPack& pack : opened) {
    REPOTXN_ASSIGN_OR_RETURN(const int64_t unused, own.CountIn(pack, Fate::kBorrowed));
    if (unused == 0) continue;
    found.packs.insert(pack.name);
    REPOTXN_RETURN_IF_ERROR(pack.index->ForEach([&](const ObjectId& oid, int64_t) {
      (own.fates[*own.Find(oid)] == Fate::kBorrowed ? found.copies : found.others).push_back(oid);
      return absl::OkStatus();
    }));
  }
  return found;
}

absl::StatusOr<std::vector<bool>> OlderThanCruftOfAlternates(storage::FileSystem& fs,
                                                             const RepackRequest& request,
                                                             const ObjectPackingOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(const auto packs,
                           OpenWithFileTimes(fs, request.objects, request.packs, options.format));
  REPOTXN_ASSIGN_OR_RETURN(const repack::OwnObjects own, repack::CollectOwn(packs));
  std::vector<bool> is_older(own.ids.size());
  const PackLister only_cruft = Hiding(OrDirectory(fs, options.list_packs),
                                       [](const ListedPack& pack) { return !pack.is_cruft; });
  for (const storage::StorePath& pool : request.alternates) {
    REPOTXN_ASSIGN_OR_RETURN(const SharedPackSet set, only_cruft(pool));
    const auto cruft = OpenWithFileTimes(fs, pool, set->Names(), options.format);
    // Damage in an alternate must not stop the upkeep of its borrowers.
    if (!cruft.ok()) continue;
    for (const repack::OldPack& pack : *cruft) {
      REPOTXN_RETURN_IF_ERROR(pack.index->ForEach([&](const ObjectId& oid, int64_t row) {
        if (const auto at = own.Find(oid); at && own.times[*at] <= pack.TimeOf(row))
          is_older[*at] = true;
        return absl::OkStatus();
      }));
    }
  }
  return is_older;
}

}  // namespace repotxn::objects
