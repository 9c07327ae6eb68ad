#include "fuzz/scenario/bucket/pack_check.h"

#include <climits>
#include <memory>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "services/bucket_cache.h"
#include "storage/status_macros.h"
#include "txn/fork_network.h"
#include "txn/format/layout.h"

namespace repotxn::scenario {
namespace {

// An object is swept, retired and deleted in a round each.
constexpr int kBucketRoundsMax = 4;

absl::StatusOr<StoredPacks> StoredPacksOf(const Disk& disk, const RepositoryId& id) {
  auto packs = ReadStoredPacks(disk.files(), disk.bucket().objects(),
                               txn::layout::RepositoryDirectory(id) / "objects");
  return absl::IsNotFound(packs.status()) ? StoredPacks() : packs;
}

absl::Status FindGarbage(txn::Store& store, const Disk& disk) {
  BucketObjects left = AttachedObjects(store, disk);
  REPOTXN_ASSIGN_OR_RETURN(const auto all, ListNamedPacks(store, disk));
  std::set<std::pair<uint64_t, std::string>> seen;
  for (const NamedPacks& named : all) {
    REPOTXN_ASSIGN_OR_RETURN(const StoredPacks packs, StoredPacksOf(disk, named.id));
    for (const auto& [name, pack] : packs) {
      // A partition has one copy of each pack, however many of its repositories name it.
      if (!seen.emplace(named.partition, name).second) continue;
      if (absl::c_none_of(pack.copies, [&](const auto& copy) { return left.erase(copy) > 0; }))
        return absl::UnknownError(absl::StrCat(name, " of ", named.path, " has no intact copy"));
    }
  }
  const auto claim = absl::c_find_if(
      left, [](const auto& object) { return object.first.find("/claims/") != std::string::npos; });
  if (claim == left.end()) return absl::UnknownError("the bucket has no claim");
  left.erase(claim);
  return left.empty() ? absl::OkStatus() : absl::UnknownError(left.begin()->first + " is garbage");
}

}  // namespace

absl::StatusOr<std::vector<NamedPacks>> ListNamedPacks(txn::Store& store, const Disk& disk) {
  const wal::Lsn at = store.committed_lsn();
  std::vector<NamedPacks> all;
  for (const absl::string_view prefix : {absl::string_view(), {txn::kNetworkPoolPrefix}}) {
    REPOTXN_ASSIGN_OR_RETURN(const auto repositories, store.ListRepositories(prefix, "", INT_MAX));
    for (const txn::RepositoryInfo& info : repositories) {
      REPOTXN_ASSIGN_OR_RETURN(const auto summary,
                               store.Inventory(*txn::RepositoryPath::Parse(info.path)));
      // A paused commit has changed it, and is not visible yet.
      if (summary.lsn > at) continue;
      NamedPacks& named = all.emplace_back(NamedPacks{info.id, info.path, summary.packs});
      named.partition = info.partition;
      REPOTXN_ASSIGN_OR_RETURN(const StoredPacks packs, StoredPacksOf(disk, info.id));
      for (const auto& [name, pack] : packs) {
        named.among.insert(name);
        if (!pack.is_on_disk && !pack.index.empty()) named.evicted.insert(name);
      }
    }
  }
  return all;
}

absl::Status CheckPacksExist(const NamedPacks& named, const Disk& disk, bool on_disk) {
  REPOTXN_ASSIGN_OR_RETURN(const StoredPacks packs, StoredPacksOf(disk, named.id));
  // The directory may also hold files of packs that the state no longer names.
  int64_t unnamed = std::ssize(named.among) - named.count;
  for (const auto& [name, pack] : packs) {
    if (named.evicted.contains(name) && pack.copies.empty() && !disk.bucket().facts().was_damaged &&
        --unnamed < 0)
      return absl::DataLossError(absl::StrCat(name, " of ", named.path, " has left the bucket"));
  }
  const int64_t found = absl::c_count_if(packs, [&](const auto& pack) {
    return named.among.contains(pack.first) && !pack.second.index.empty() &&
           (pack.second.is_on_disk || !on_disk);
  });
  if (found >= named.count) return absl::OkStatus();
  return absl::DataLossError(absl::StrCat(found, " of the ", named.count, " packs of ", named.path,
                                          " are intact on the disk",
                                          on_disk ? "" : " or in the bucket"));
}

absl::Status CheckPacksOfState(txn::Store& store, const Disk& disk) {
  if (const std::string& object = disk.bucket().facts().deleted_unclaimed; !object.empty())
    return absl::DataLossError(absl::StrCat(object, " was inherited, and deleted without a claim"));
  const bool is_detached = disk.bucket().facts().may_be_detached &&
                           store.cache()->Status().state == txn::CacheStatus::State::kDetached;
  REPOTXN_ASSIGN_OR_RETURN(const auto all, ListNamedPacks(store, disk));
  // The store does not tell in which repositories they wait.
  int64_t waiting = store.Metrics().waiting_packs;
  for (NamedPacks named : all) {
    for (; waiting > 0 && !CheckPacksExist(named, disk, /*on_disk=*/is_detached).ok(); --waiting)
      --named.count;
    REPOTXN_RETURN_IF_ERROR(CheckPacksExist(named, disk, /*on_disk=*/is_detached));
  }
  return absl::OkStatus();
}

BucketObjects AttachedObjects(txn::Store& store, const Disk& disk) {
  const txn::CacheStatus status = store.cache()->Status();
  if (status.state != txn::CacheStatus::State::kAttached) return {};
  BucketObjects objects = disk.bucket().objects();
  std::erase_if(objects, [&](const auto& each) { return !each.first.starts_with(status.prefix); });
  return objects;
}

absl::Status CheckBucketComesToRest(txn::Store& store, const Disk& disk, Recorder& clock) {
  if (store.cache()->Status().state == txn::CacheStatus::State::kDetached) return absl::OkStatus();
  // The files of a copied directory are ahead of the scenario's clock, and would never settle.
  if (disk.has_git()) REPOTXN_RETURN_IF_ERROR(store.cache()->Upload({}).status());
  for (int round = 0; round < kBucketRoundsMax && !FindGarbage(store, disk).ok(); ++round) {
    clock.Advance(absl::Hours(1));
    REPOTXN_RETURN_IF_ERROR(store.RunBackgroundWork());
    REPOTXN_RETURN_IF_ERROR(store.cache()->RunRound());
  }
  REPOTXN_RETURN_IF_ERROR(FindGarbage(store, disk));
  REPOTXN_RETURN_IF_ERROR(store.cache()->RunRound());
  const BucketObjects at_rest = disk.bucket().objects();
  REPOTXN_RETURN_IF_ERROR(store.cache()->RunRound());
  return disk.bucket().objects() == at_rest ? absl::OkStatus()
                                            : absl::UnknownError("each round changes the bucket");
}

absl::Status CheckPacksReturn(txn::Store& store, const Disk& disk) {
  REPOTXN_ASSIGN_OR_RETURN(const auto all, ListNamedPacks(store, disk));
  std::vector<std::shared_ptr<const void>> holds;
  for (const NamedPacks& named : all) {
    REPOTXN_ASSIGN_OR_RETURN(holds.emplace_back(), store.KeepFilesById(named.id));
    REPOTXN_RETURN_IF_ERROR(CheckPacksExist(named, disk, /*on_disk=*/true));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::scenario
