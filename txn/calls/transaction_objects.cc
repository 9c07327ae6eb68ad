// Transactions over the stored objects of a repository: a pushed pack, a merge of packs, or a new pool.
#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "objects/child/id_file.h"
#include "objects/error_detail.h"
#include "objects/format/git_path.h"
#include "objects/format/pack_file.h"
#include "objects/format/pack_index.h"
#include "objects/format/size_thresholds.h"
#include "objects/read/file_check.h"
#include "objects/read/object_reader.h"
#include "objects/read/object_set.h"
#include "objects/repack/index_coverage.h"
#include "objects/repack/pack_copy.h"
#include "objects/repack/pack_join.h"
#include "objects/repack/pack_merge.h"
#include "objects/repack/path_hints.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/calls/pack_calls.h"
#include "txn/calls/job_room.h"
#include "txn/commit/pack_jobs.h"
#include "txn/forks/linked_objects.h"
#include "txn/forks/spare_objects.h"
#include "txn/format/layout.h"
#include "txn/staging/active_transaction.h"
#include "txn/staging/delta_records.h"
#include "txn/staging/derived_staging.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/live_objects.h"
#include "txn/staging/shallow_rules.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/visible_objects.h"
#include "txn/staging/written_packs.h"

namespace repotxn::txn {
namespace {

using objects::Threshold;

// A pack that stays holds so many times as many objects as all smaller ones together.
constexpr int64_t kPackGrowth = 2;
// Packs that hold no more than so many of the largest small ones together are copied in this process.
constexpr int64_t kCopiedSmallPacks = 16;
// In a flood, large packs are merged once so many are of a similar size.
constexpr int64_t kPacksInTier = 16;
// Joined packs of this share of the other packs make a clone noticeably larger.
constexpr int64_t kBloatingShareDivisor = 8;

struct ChosenPacks {
  std::vector<std::string> names;
  int64_t objects = 0;
  int64_t bytes = 0;
  bool are_searched = false;

  bool can_be_searched() const { return !objects::Reaches(objects, Threshold::kStreamedMergeObjects); }
};

// Leaves out packs that somebody wants kept where they are, and those of unreachable objects, which stay apart with their times.
absl::Status LeaveOutKept(storage::FileSystem& fs, const storage::StorePath& directory, std::vector<std::string>* packs) {
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs.List(directory));
  std::set<std::string> kept;
  for (const storage::DirectoryEntry& entry : entries) {
    const objects::GitPath file = objects::ClassifyInPacks(entry.name);
    if (file.kind == objects::PathKind::kKeep || file.kind == objects::PathKind::kCruftTimes) kept.emplace(file.pack);
    // Of a later Git: a chain of them, which names packs as well.
    if (file.kind == objects::PathKind::kMultiPackChain) {
      return absl::FailedPreconditionError(
          absl::StrCat("cannot remove packs while this exists: ", entry.name));
    }
  }
  std::erase_if(*packs, [&kept](const std::string& name) { return kept.contains(name); });
  return absl::OkStatus();
}

// The packs that a merge has to combine. A routine merge weighs them by bytes, which is what they cost to rewrite and to
// replicate, and leaves out those of a multi-pack-index that is worth keeping.
absl::StatusOr<ChosenPacks> ChoosePacks(const ActiveTransaction& txn, const RepositoryState& live, std::vector<std::string> names,
                                        bool all, bool may_be_long, PackEffort effort, int64_t bytes_max = INT64_MAX) {
  storage::FileSystem& fs = txn.fs();
  std::vector<std::string> indexed;
  if (effort.is_incremental) indexed = objects::PacksOfCurrentIndex(fs, live.directory(), names, live.format());
  REPOTXN_RETURN_IF_ERROR(LeaveOutKept(fs, live.directory() / objects::kPackDirectory, &names));
  if (txn.job() != nullptr && !all) {
    // In this order, because a job gives up its packs only after it has removed them.
    const std::set<std::string> reserved = txn.job()->ReservedByOthers();
    std::erase_if(
        names, [&](const auto& name) { return reserved.contains(name) || txn.packs().IsRemoved(live.id(), name); });
  }
  std::vector<objects::PackSize> sizes;
  absl::flat_hash_map<std::string, std::pair<int64_t, int64_t>> objects_and_bytes;
  for (const std::string& name : names) {
    if (std::binary_search(indexed.begin(), indexed.end(), name)) continue;
    std::shared_ptr<const objects::PackFile> pack;
    if (const auto open = txn.packs().FindOpen(live.id(), name)) {
      pack = {open, &open->file()};
    } else {
      REPOTXN_ASSIGN_OR_RETURN(
          pack, objects::PackFile::Open(fs, layout::PackFile(live.id(), name, objects::PathKind::kPack), live.format()));
    }
    if (may_be_long || !objects::Reaches(pack->size(), Threshold::kTieredPackBytes))
      sizes.push_back({name, effort.is_incremental ? pack->size() : pack->count()});
    objects_and_bytes[name] = {pack->count(), pack->size()};
  }
  const auto is_searched = [&](const std::string& name) {
    return RecordedOrigin(txn.committed(), live, name) == PackOrigin::kSearched;
  };
  if (effort.is_incremental && !all) {
    std::ranges::stable_sort(sizes, std::greater(), [&](const objects::PackSize& pack) { return objects_and_bytes[pack.name].second; });
    int64_t left = 0;
    std::vector<objects::PackSize> searched, others;
    for (objects::PackSize& pack : sizes) {
      if (!is_searched(pack.name)) {
        others.push_back(std::move(pack));
      } else if (objects::Reaches(++left, Threshold::kMergedSearchedPacks)) {
        (effort.is_in_flood ? others : searched).push_back(std::move(pack));
      }
    }
    // A pack of both kinds would be searched whole, so the kind with fewer packs waits for the next merge.
    const auto count = [](const auto& packs) { return objects::PacksToMerge(packs, kPackGrowth).size(); };
    sizes = std::move(count(searched) > count(others) ? searched : others);
  }
  if (bytes_max < INT64_MAX) {
    std::ranges::stable_sort(sizes, {}, [&](const objects::PackSize& pack) { return objects_and_bytes[pack.name].second; });
    std::erase_if(sizes, [&](const objects::PackSize& pack) { return (bytes_max -= objects_and_bytes[pack.name].second) < 0; });
  }
  ChosenPacks chosen{std::move(names)};
  if (!all) {
    chosen.names = effort.is_in_flood ? objects::PacksToMergeInFlood(sizes, kPackGrowth,
                                                                     objects::SizeAt(Threshold::kTieredPackBytes), kPacksInTier)
                                      : objects::PacksToMerge(sizes, kPackGrowth);
  }
  for (const std::string& name : chosen.names) {
    chosen.objects += objects_and_bytes[name].first;
    chosen.bytes += objects_and_bytes[name].second;
  }
  chosen.are_searched = std::ranges::all_of(chosen.names, is_searched);
  return chosen;
}

// Whether clones would be too large until the next repack, unless the merge of `input` searches for deltas. A fetch searches
// all objects or none, so it does not help beside many that have been searched.
bool WouldBloatClones(CommittedState& committed, const RepositoryState& live, const std::vector<std::string>& names,
                      const ChosenPacks& input) {
  if (input.bytes < objects::SizeAt(Threshold::kBloatingBytes)) return false;
  PackDeltas joined, others;
  for (const std::string& name : names) {
    const PackDeltas pack = DeltasOf(committed, live, name);
    const bool is_chosen = std::ranges::find(input.names, name) != input.names.end();
    if (is_chosen ? pack.origin != PackOrigin::kJoined : pack.awaits_search()) continue;
    (is_chosen ? joined : others).bytes += pack.bytes;
    (is_chosen ? joined : others).objects += pack.objects;
  }
  return objects::Reaches(joined.bytes, Threshold::kBloatingBytes) && joined.bytes >= others.bytes / kBloatingShareDivisor &&
         others.objects > kSearchedPerUnsearchedMax * joined.objects && input.can_be_searched();
}

absl::Status SetRoomAsideForMerge(const ActiveTransaction& txn, const RepositoryState& live, const ChosenPacks& input,
                                  const std::vector<ObjectId>& loose) {
  int64_t bytes = input.bytes;
  for (const ObjectId& oid : loose) {
    const auto file = txn.fs().Stat(live.directory() / "objects" / objects::LooseObjectName(oid));
    if (file.ok()) bytes += file->size;
  }
  return SetRoomAsideForJob(txn, bytes, input.objects + std::ssize(loose));
}

// Packs `ids` and all objects of `packs`.
absl::StatusOr<objects::PackedObjects> MergeWithGit(storage::FileSystem& fs, const RepositoryState& live,
                                                    const StagedObjects& staged, std::vector<ObjectId> ids,
                                                    const std::vector<std::string>& packs,
                                                    const objects::ObjectPackingOptions& options) {
  for (const std::string& name : packs) {
    const storage::StorePath file = layout::PackFile(live.id(), name, objects::PathKind::kPackIndex);
    REPOTXN_ASSIGN_OR_RETURN(const auto index, objects::PackIndex::Open(fs, file, live.format()));
    REPOTXN_RETURN_IF_ERROR(index->ForEach([&ids](const ObjectId& oid, int64_t) {
      ids.push_back(oid);
      return absl::OkStatus();
    }));
  }
  std::sort(ids.begin(), ids.end());
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  REPOTXN_ASSIGN_OR_RETURN(const auto list, objects::IdFile::Create(&fs, staged.directory() / "merged-objects"));
  REPOTXN_RETURN_IF_ERROR(objects::ListWithPaths(fs, {live.directory() / objects::kPackDirectory, packs}, std::exchange(ids, {}), options, list.get()));
  REPOTXN_RETURN_IF_ERROR(list->Finish());
  return objects::RewritePacks(fs, staged.directory(), *list, live.directory() / objects::kPackDirectory, packs, options);
}

absl::StatusOr<objects::PackedObjects> MergeByStreaming(storage::FileSystem& fs, const RepositoryState& live,
                                                        const StagedObjects& staged, std::vector<std::string> packs,
                                                        const objects::ObjectPackingOptions& options) {
  // A newer pack has whole copies of the bases that it shares with an older one. Taking those keeps delta chains short.
  absl::flat_hash_map<std::string, absl::Time> times;
  for (const std::string& name : packs) {
    REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs.Stat(layout::PackFile(live.id(), name, objects::PathKind::kPack)));
    times[name] = info.modified;
  }
  std::stable_sort(packs.begin(), packs.end(), [&times](const auto& a, const auto& b) { return times.at(a) > times.at(b); });
  auto joined = objects::JoinPacks(fs, {live.directory() / objects::kPackDirectory, packs},
                                   staged.directory() / objects::kPackDirectory, options);
  return absl::IsDataLoss(joined.status()) ? MergeWithGit(fs, live, staged, {}, packs, options) : joined;
}

// The packs as one, made in this process; nothing when they hold more than `bytes_max`, or something about them is for Git to judge.
std::optional<objects::IndexedPack> CopySmallPacks(const ActiveTransaction& txn, const RepositoryState& live, const ChosenPacks& packs,
                                                   int64_t bytes_max) {
  if (packs.bytes > bytes_max) return std::nullopt;
  std::vector<std::string> files;
  std::vector<std::shared_ptr<const objects::PackIndex>> indexes;
  for (const std::string& name : packs.names) {
    std::shared_ptr<const objects::Pack> pack = txn.packs().FindOpen(live.id(), name);
    if (pack == nullptr) {
      pack = objects::Pack::Open(txn.fs(), live.directory() / objects::kPackDirectory, name, live.format()).value_or(nullptr);
    }
    if (pack == nullptr || pack->file().size() > bytes_max || !pack->index().VerifyChecksum().ok()) return std::nullopt;
    std::string& file = files.emplace_back(static_cast<size_t>(pack->file().size()), '\0');
    if (pack->file().ReadStored(0, absl::MakeSpan(file)).value_or(0) != file.size()) return std::nullopt;
    indexes.push_back(pack->shared_index());
  }
  std::vector<objects::PackSource> sources;
  for (size_t i = 0; i < files.size(); ++i) sources.push_back({indexes[i].get(), files[i]});
  return objects::CopyPacks(sources, live.format());
}

// A pushed pack may build on objects that the member has lost since it was indexed. The commit checks it for the member, who can
// get them back meanwhile; the pool cannot.
absl::Status CheckPushedPackInPool(ActiveTransaction& txn, const StagedObjects& pushed, const StagedRepository& pool) {
  REPOTXN_ASSIGN_OR_RETURN(const auto lookup, ObjectsOf(txn, pool));
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<ObjectId> missing, FindMissingLink(txn.fs(), pushed, *lookup, txn.limit()));
  if (!missing) return absl::OkStatus();
  return objects::WithDetail(
      absl::FailedPreconditionError("an object that the staged pack depends on is missing"), "oid",
      missing->ToHex());
}

absl::StatusOr<PackMerge> StageMerge(ActiveTransaction& txn, StagedRepository* repository, const PackMergeOptions& options,
                                     PackEffort effort) {
  const RepositoryId& id = repository->id;
  const std::shared_ptr<RepositoryState> live = repository->live;
  storage::FileSystem* const fs = &txn.fs();
  // What was added since the snapshot waits for the next merge [hard case A7].
  PackJob* const job = txn.job();
  const RemovedPacks gone = job != nullptr && !options.all ? RemovedPacks::kLeftOut : RemovedPacks::kAbort;
  REPOTXN_ASSIGN_OR_RETURN(std::vector<std::string> names, txn.packs().NamesAt(id, txn.snapshot_lsn(), gone));
  PackMerge merge;
  merge.packs_before = std::ssize(names);
  for (const std::string& name : repository->unlink.left_packs) std::erase(names, name);
  const bool may_be_long = options.all || job == nullptr || job->MayBeLong();
  REPOTXN_ASSIGN_OR_RETURN(ChosenPacks input, ChoosePacks(txn, *live, names, options.all, may_be_long, effort));
  const std::vector<std::string>& chosen = input.names;
  std::vector<ObjectId> loose;
  if (job == nullptr || job->takes_loose_objects()) {
    REPOTXN_ASSIGN_OR_RETURN(loose, objects::ListLooseObjects(*fs, live->directory() / "objects", live->format()));
  }
  if (chosen.size() < 2 && loose.empty()) return merge;
  if (absl::Status room = SetRoomAsideForMerge(txn, *live, input, loose); !room.ok()) {
    // Small packs must not pile up while the large ones wait for room.
    if (options.all) return room;
    loose.clear();
    int64_t bytes_max = input.bytes;
    do {
      REPOTXN_ASSIGN_OR_RETURN(input, ChoosePacks(txn, *live, names, /*all=*/false, may_be_long, effort, bytes_max));
      if (chosen.size() < 2) return room;
      bytes_max = input.bytes / 4 * 3;
    } while (!SetRoomAsideForMerge(txn, *live, input, loose).ok());
  }
  merge.loose_objects = static_cast<int64_t>(loose.size());
  const int64_t bytes_max = kCopiedSmallPacks * txn.committed().root().options().small_pack_bytes_max;
  const bool has_time = may_be_long && !effort.is_in_flood;
  const bool is_large = objects::Reaches(input.bytes, Threshold::kTieredPackBytes) && input.bytes > bytes_max;
  // Git would compare most objects of a large merge anyway, so it compares all, and the repack need not do that again.
  const bool searches_for_good = effort.is_incremental && has_time && is_large && !input.are_searched && input.can_be_searched();
  const bool searches_all =
      searches_for_good || (effort.is_incremental && has_time && WouldBloatClones(txn.committed(), *live, names, input));
  // Git compares the whole objects of different packs by their paths, which is all that a repack would do for searched ones.
  const bool ends_searched = (input.are_searched || searches_for_good) && loose.empty() && has_time;
  const bool is_long = searches_all || ends_searched || !loose.empty() || is_large;
  if (job != nullptr) REPOTXN_RETURN_IF_ERROR(job->Reserve(chosen, is_long));
  REPOTXN_RETURN_IF_ERROR(txn.GuardPacks(id, chosen));
  std::optional<objects::IndexedPack> copied;
  if (loose.empty() && !searches_all && !ends_searched) copied = CopySmallPacks(txn, *live, input, bytes_max);
  // The new pack takes its object ids from these indexes, and their CRCs vouch for the bytes that are copied. The copy has
  // verified them in memory, which is enough for a routine merge.
  if (!copied || !effort.is_incremental) {
    for (const std::string& name : chosen) {
      REPOTXN_RETURN_IF_ERROR(
          objects::VerifyPackFile(*fs, live->directory() / objects::kPackDirectory, name, objects::PathKind::kPackIndex));
    }
  }
  const StagingOptions staging{.waits_with_directory = copied.has_value(), .keeps_replaced_packs = job == nullptr};
  REPOTXN_ASSIGN_OR_RETURN(auto staged, txn.StageObjects(live, live->format(), staging));
  objects::PackedObjects packed;
  if (copied) {
    REPOTXN_PROBE("txn.packs_copied");
    packed = {copied->name, copied->objects};
    REPOTXN_RETURN_IF_ERROR(staged->HoldIfSmall(*std::move(copied)));
    // The commit may prove the pack's links, for which it reads the shallow commits from that directory.
    if (staged->context().options.shallow != "") REPOTXN_RETURN_IF_ERROR(staged->MakeDirectory());
  } else {
    objects::ObjectPackingOptions packing = PackingOptions(txn.committed(), live->format(), txn.limit());
    REPOTXN_RETURN_IF_ERROR(FollowDeltaSettings(*live, txn.snapshot_lsn(), *staged, &packing));
    packing.searches_deltas =
        ends_searched || !effort.is_incremental || !loose.empty() || (!effort.is_in_flood && input.can_be_searched());
    packing.reuses_entries = !searches_all;
    const auto rewrite = [&] {
      if (packing.searches_deltas || bytes_max == 0) return MergeWithGit(*fs, *live, *staged, loose, chosen, packing);
      return MergeByStreaming(*fs, *live, *staged, chosen, packing);
    };
    REPOTXN_ASSIGN_OR_RETURN(packed, txn.RunLongStep(rewrite));
  }
  const PackOrigin origin = ends_searched ? PackOrigin::kSearched : PackOrigin::kJoined;
  REPOTXN_RETURN_IF_ERROR(txn.RunLongStep([&] { return StagePacked(packed, std::move(staged), origin, repository); }));
  std::set<std::string> removed(chosen.begin(), chosen.end());
  removed.erase(packed.pack_name);
  repository->merges_packs = !removed.empty() && repository->unlink.left_packs.empty();
  for (const std::string& name : removed) StagePackRemoval(txn.committed(), name, repository);
  // A job beside this one may have changed the multi-pack-index, which is read only now.
  if (job != nullptr && is_long) REPOTXN_RETURN_IF_ERROR(txn.ExtendSnapshot());
  REPOTXN_RETURN_IF_ERROR(StageDropOfPackIndexes(txn, repository, removed));
  merge.packs_merged = static_cast<int64_t>(chosen.size());
  merge.objects = packed.objects;
  return merge;
}

}  // namespace

absl::StatusOr<bool> Transaction::ObjectExists(const RepositoryId& id, const ObjectId& oid) {
  return active_->ReadRepository(id, [&](StagedRepository* repository) -> absl::StatusOr<bool> {
    REPOTXN_ASSIGN_OR_RETURN(const auto objects, ObjectsOf(*active_, *repository));
    if (objects == nullptr) return false;
    REPOTXN_ASSIGN_OR_RETURN(const bool exists, objects->Exists(oid));
    // A purge on demand does not wait, and may have taken the directory away during the call.
    if (!exists && repository->live != nullptr) REPOTXN_RETURN_IF_ERROR(repository->live->CheckNotPurged());
    if (!exists) REPOTXN_RETURN_IF_ERROR(CheckNotLeftToPool(*active_, *repository, oid));
    if (!exists || active_->is_read_only()) return exists;
    repository->found_objects.push_back(oid);
    // Declares where it was looked for.
    REPOTXN_RETURN_IF_ERROR(LinkGraph(*active_).Chain(id).status());
    return exists;
  });
}

absl::Status Transaction::AddPack(const RepositoryId& id, std::shared_ptr<ObjectStaging> staging) {
  return active_->ChangeRepository(id, [&](StagedRepository* repository) -> absl::Status {
    auto staged = std::dynamic_pointer_cast<StagedObjects>(std::move(staging));
    if (staged == nullptr) {
      return absl::InvalidArgumentError("staged objects belong to another store");
    }
    if (staged->transaction_id() != active_->id()) {
      return absl::InvalidArgumentError("staged objects belong to another transaction");
    }
    if (staged->format() != repository->format()) {
      return absl::InvalidArgumentError("pack does not match the repository's object format");
    }
    if (!staged->has_pack()) return absl::OkStatus();
    if (repository->objects != nullptr && repository->objects != staged) {
      return absl::FailedPreconditionError("repository already has a staged pack");
    }
    REPOTXN_RETURN_IF_ERROR(staged->Seal());
    auto previous = std::exchange(repository->objects, std::move(staged));
    const size_t needed = repository->needed_objects.size();
    absl::Status checked = CheckShallowPack(*active_, repository);
    if (!checked.ok()) {
      repository->objects = std::move(previous);
      repository->needed_objects.resize(needed);
    }
    return checked;
  });
}

absl::StatusOr<PackMerge> MergePacksWith(ActiveTransaction& txn, const RepositoryId& id, const PackMergeOptions& options,
                                         PackEffort effort) {
  return RunPackCall(txn, id, [&](StagedRepository* repository) -> absl::StatusOr<PackMerge> {
    if (repository->is_repacked()) return absl::FailedPreconditionError("transaction already repacks a repository");
    // A merge that needs Git makes a staging directory, which writes the packs out.
    REPOTXN_RETURN_IF_ERROR(CheckDirectoriesAreWhole(txn, id, /*has_borrowers=*/false, PackReader::kThisProcess));
    return StageMerge(txn, repository, options, effort);
  });
}

absl::StatusOr<PackMerge> Transaction::MergePacks(const RepositoryId& id, const PackMergeOptions& options) {
  return MergePacksWith(*active_, id, options, {});
}

absl::StatusOr<RepositoryId> Transaction::CreatePool(const RepositoryId& member,
                                                     const RepositoryPath& path) {
  return active_->ManageRepository(member, [&](const StagedRepository* borrower) -> absl::StatusOr<RepositoryId> {
    const std::shared_ptr<RepositoryState> live = borrower->live;
    if (live == nullptr) return CreatedInSameTransaction();
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> alternates, LinkGraph(*active_).Pools(member));
    if (!alternates.empty()) {
      return absl::FailedPreconditionError(
          "cannot create a pool from a repository that borrows objects");
    }
    REPOTXN_RETURN_IF_ERROR(PackAllPendingObjects(*active_));
    REPOTXN_RETURN_IF_ERROR(CheckDirectoriesAreWhole(*active_, member));
    REPOTXN_RETURN_IF_ERROR(StageUsedSpares(*active_));
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, CreateIn(*active_, path, {.format = live->format()}, live->partition()));
    auto undo = absl::MakeCleanup([&] { active_->changes().repositories.erase(id); });
    StagedRepository& pool = active_->changes().repositories[id];
    REPOTXN_RETURN_IF_ERROR(active_->GuardPacks(member, {}));
    const LinkedObjects wanted{.from = {member}, .with_staged = true, .is_long_step = true};
    const absl::Status pooled = StageLinkedObjects(*active_, wanted, &pool);
    REPOTXN_RETURN_IF_ERROR(ConflictOr(*active_, member, pooled));
    if (borrower->objects != nullptr) REPOTXN_RETURN_IF_ERROR(CheckPushedPackInPool(*active_, *borrower->objects, pool));
    for (const auto& written : borrower->written_packs) {
      const absl::Status checked = CheckPushedPackInPool(*active_, *written, pool);
      // Unlike a pushed pack, it is built again by a retry.
      if (absl::IsFailedPrecondition(checked)) return LostToPrune(*active_, absl::AbortedError(checked.message()), member);
      REPOTXN_RETURN_IF_ERROR(checked);
    }
    REPOTXN_RETURN_IF_ERROR(CopyShallow(*this, member, id));
    REPOTXN_RETURN_IF_ERROR(LinkAlternate(member, id));
    std::move(undo).Cancel();
    StagePath(path, id, &active_->changes());
    return id;
  });
}

}  // namespace repotxn::txn
