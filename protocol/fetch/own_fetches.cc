#include "protocol/fetch/own_fetches.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/cleanup/cleanup.h"
#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "objects/read/object_set.h"
#include "protocol/fetch/negotiation.h"
#include "protocol/fetch/pack_writer.h"
#include "storage/base/checksum.h"
#include "storage/clock.h"
#include "storage/status_macros.h"
#include "txn/stored_objects.h"

namespace repotxn::protocol {
namespace {

constexpr size_t kOwnFetchHavesMax = 1024;
constexpr size_t kPeeledTagsKeptMax = 100'000;
// Later fetches continue where one has reached this limit.
constexpr int kTagsPeeledAtOnceMax = 4096;
// For more commits than this, subtracting bitmaps is faster than comparing trees.
constexpr size_t kComparedCommitsMax = 48;
// Whole files may only have been moved, copied or restored. So many bytes of them are worth a look
// at all that the client has, and so many are worth starting Git if only it has a bitmap for that.
constexpr size_t kUncheckedWholeBytes = 4 << 10;
constexpr size_t kWholeBytesWorthBitmap = 16 << 10;

// A table may leave out this many searched objects, or the share that housekeeping leaves
// unindexed.
constexpr int64_t kSearchedOutsideTableMax = 2048;
// A deeper history would use up the budget of a fetch without a table, and go to Git after all.
constexpr int kDepthWithoutTableMax = 256;
// Beyond these, Git's delta search is worth the cost of starting it.
constexpr FetchBudget kSmallFetchBudget = {.read_bytes = 16 << 20, .pack_bytes = 4 << 20};
constexpr FetchBudget kStreamedFetchBudget = {.read_bytes = 128 << 20, .pack_bytes = 48 << 20};

absl::Status FetchNeedsGit() { return absl::UnimplementedError("the fetch needs Git"); }

BitmapMemo::Demand DemandOf(const ResolvedFetch& fetch) {
  const FetchRequest& request = fetch.request;
  auto kind = static_cast<TableLedger::Kind>(request.depth);
  // A partial clone asks for its blobs later, without haves.
  const bool wants_blobs =
      fetch.lookup->Type(request.wants[0]).value_or(objects::ObjectType::kCommit) ==
      objects::ObjectType::kBlob;
  for (const bool trait :
       {wants_blobs, request.omits_blobs, request.haves.empty(), request.shallows.empty()})
    kind = 2 * kind + (trait ? 1 : 0);
  const bool is_whole_clone =
      !wants_blobs && !request.omits_blobs && request.haves.empty() && !request.is_shallow();
  return {fetch.files.lock(), fetch.lookup, kind, is_whole_clone};
}

// As in `clone --depth 1 --reference`. The walk ends before it meets the client's versions of
// files.
bool NeedsBasesBeyondItsDepth(const FetchRequest& request) {
  return request.depth > 0 && request.shallows.empty() && !request.haves.empty();
}

// As after a large push. Git walks so many objects faster, and their stored deltas are good.
bool HasMuchOutsideTable(const ResolvedFetch& fetch, const objects::BitmappedPacks& table) {
  int64_t outside = 0;
  for (const txn::PackDeltas& pack : fetch.packs) {
    if (!pack.awaits_search() && !absl::c_linear_search(table.names(), pack.name))
      outside += pack.objects;
  }
  return outside > std::max<int64_t>(kSearchedOutsideTableMax, table.table().count() / 16);
}

// These files alter the history, or forbid deltas for some paths.
absl::Status CheckNoFileNeedsGit(txn::Transaction& transaction, const RepositoryId& id) {
  for (const absl::string_view path : {"shallow", "info/grafts", "info/attributes"}) {
    if (!absl::IsNotFound(transaction.ReadFile(id, path).status())) return FetchNeedsGit();
  }
  return absl::OkStatus();
}

absl::Status KeepExisting(objects::ObjectLookup& lookup, std::vector<ObjectId>* ids) {
  if (ids->size() > kOwnFetchHavesMax) return FetchNeedsGit();
  for (const ObjectId& oid : std::exchange(*ids, {})) {
    REPOTXN_ASSIGN_OR_RETURN(const bool exists, lookup.Exists(oid));
    if (exists) ids->push_back(oid);
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> WholeResponse(absl::StatusOr<std::unique_ptr<FetchOutput>> output) {
  REPOTXN_RETURN_IF_ERROR(output.status());
  std::string response;
  std::array<char, 16 << 10> buffer;
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const size_t size,
                             (*output)->Read(absl::MakeSpan(buffer), absl::InfiniteFuture()));
    if (size == 0) return response;
    response.append(buffer.data(), size);
  }
}

// The trees and files that are sent whole, with their compressed sizes.
using WholeFiles = absl::flat_hash_map<ObjectId, size_t>;

WholeFiles WholeFilesOf(const PackPlan& plan, const PackEntries& entries) {
  WholeFiles files;
  for (const auto& [slot, built] : entries.built) {
    if (built.base.empty() && built.data->type != objects::ObjectType::kCommit)
      files[plan.objects[slot].oid] = built.data->compressed.size();
  }
  return files;
}

size_t BytesOfFiles(const WholeFiles& files) {
  size_t bytes = 0;
  for (const auto& [oid, size] : files) bytes += size;
  return bytes;
}

// Drops the files that the pushes of the new commits brought whole and that no other pack has. The
// client is unlikely to have those. A wrong guess only makes the response larger.
absl::Status DropJustPushed(objects::ObjectLookup& lookup, const FetchWalk& walk,
                            const PackPlan& plan, WholeFiles* files) {
  absl::flat_hash_set<std::string> pushed;
  for (const ObjectId& commit : walk.new_commits()) {
    const auto place = lookup.Locate(commit);
    if (!place.ok() || place->first == nullptr) return place.status();
    const objects::PackIndex& index = place->first->index();
    const auto is_held = [&](const ObjectId& oid) {
      return index.Find(oid).value_or(0).has_value();
    };
    // A pushed object brings at most one delta base along. Any other pack has older history too.
    if (index.count() <= 2 * std::ssize(plan.objects) && absl::c_none_of(walk.boundary(), is_held))
      pushed.insert(place->first->file().name());
  }
  if (pushed.empty()) return absl::OkStatus();
  std::vector<storage::StorePath> directories;
  absl::flat_hash_map<storage::StorePath, objects::SharedPackSet> sets;
  for (const auto& set : lookup.sets()) sets[directories.emplace_back(set->objects)] = set;
  const objects::PackLister older_packs = objects::Hiding(
      [&sets](const storage::StorePath& directory) { return sets.at(directory); },
      [&pushed](const objects::ListedPack& pack) { return pushed.contains(pack.file.text()); });
  REPOTXN_ASSIGN_OR_RETURN(
      const auto older,
      objects::ObjectSet::Open(*lookup.file_system(), directories, lookup.format(), older_packs));
  absl::erase_if(*files, [&](const auto& file) {
    const auto place = lookup.Locate(file.first);
    if (!place.ok() || place->first == nullptr) return false;
    // The client may have the base of a delta at another path.
    const auto header = place->first->file().ReadHeader(place->second);
    return header.ok() && !header->IsDelta() && !older->Holds(file.first).value_or(true);
  });
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<ResolvedFetch> ResolvedFetch::Of(txn::Transaction& transaction,
                                                const RepositoryId& id,
                                                const FetchRequest& request) {
  if (!request.is_plain || request.wants.empty()) return FetchNeedsGit();
  REPOTXN_RETURN_IF_ERROR(CheckNoFileNeedsGit(transaction, id));
  REPOTXN_ASSIGN_OR_RETURN(txn::StoredObjects * stored, txn::StoredObjects::Of(transaction, id));
  ResolvedFetch fetch = {request, request.haves, {}, nullptr};
  REPOTXN_ASSIGN_OR_RETURN(fetch.lookup, stored->Lookup());
  for (const ObjectId& want : request.wants) {
    if (!fetch.lookup->Exists(want).value_or(false)) return FetchNeedsGit();
  }
  REPOTXN_RETURN_IF_ERROR(KeepExisting(*fetch.lookup, &fetch.request.haves));
  REPOTXN_RETURN_IF_ERROR(KeepExisting(*fetch.lookup, &fetch.request.shallows));
  for (const ObjectId& oid : fetch.request.shallows) {
    REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectType type, fetch.lookup->Type(oid));
    if (type != objects::ObjectType::kCommit) return FetchNeedsGit();
  }
  if (!request.includes_tags) return fetch;
  REPOTXN_ASSIGN_OR_RETURN(const auto tags, transaction.ListRefs(id, "refs/tags/"));
  for (const auto& tag : tags) {
    if (!tag.second.is_object()) return FetchNeedsGit();
    fetch.tags.push_back(tag.second.oid());
  }
  return fetch;
}

std::string ResolvedFetch::Digest() const {
  storage::Sha256Stream digest;
  for (const std::vector<ObjectId>* ids : {&request.haves, &request.shallows, &tags}) {
    digest.Update(absl::StrCat(ids->size(), ":"));
    for (const ObjectId& oid : *ids) digest.Update(oid.bytes());
  }
  return digest.Finish();
}

absl::Status OwnFetches::IncludeTags(const ResolvedFetch& fetch, FetchObjectReader& reader,
                                     absl::FunctionRef<bool(const ObjectId&)> is_sent,
                                     PackPlan* plan) {
  if (fetch.tags.size() > kPeeledTagsKeptMax) return FetchNeedsGit();
  int unknown = 0;
  for (const ObjectId& oid : fetch.tags) {
    ObjectId target;
    {
      const storage::MutexLock lock(&mutex_);
      if (const auto it = peeled_.find(oid); it != peeled_.end()) target = it->second;
    }
    if (target.empty()) {
      if (++unknown > kTagsPeeledAtOnceMax) return FetchNeedsGit();
      REPOTXN_ASSIGN_OR_RETURN(const auto peeled, reader.lookup().Peel(oid));
      target = peeled.oid;
      const storage::MutexLock lock(&mutex_);
      if (peeled_.size() >= kPeeledTagsKeptMax) peeled_.clear();
      peeled_.emplace(oid, target);
    }
    if (is_sent(target) && !is_sent(oid))
      REPOTXN_RETURN_IF_ERROR(PlanTags(reader, oid, plan).status());
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> OwnFetches::Answer(const ResolvedFetch& fetch) {
  const FetchRequest& request = fetch.request;
  const bool is_streamed = request.haves.empty() || request.is_shallow() || request.omits_blobs;
  if (is_streamed && request.round == FetchRound::kDone) return FetchIsLarge();
  FetchObjectReader reader(fetch.lookup.get(), &commits_, &entries_, kSmallFetchBudget);
  FetchWalk walk(&reader);
  REPOTXN_ASSIGN_OR_RETURN(const Negotiation agreed,
                           NegotiateFetch(request, fetch.offered, reader, walk));
  if (!agreed.has_pack) return agreed.head;
  if (is_streamed) return FetchIsLarge();

  REPOTXN_RETURN_IF_ERROR(walk.FindNewCommits());
  const bool is_long = walk.new_commits().size() > kComparedCommitsMax;
  if (is_long && bitmaps_.Get(DemandOf(fetch)).packs != nullptr) return FetchIsLarge();
  const absl::Cleanup charge = [&, begun = storage::MonotonicNow()] {
    if (is_long) Charge(fetch, storage::MonotonicNow() - begun);
  };
  REPOTXN_ASSIGN_OR_RETURN(PackPlan plan, walk.Plan());
  const auto is_sent = [&plan](const ObjectId& oid) { return plan.planned.contains(oid); };
  REPOTXN_RETURN_IF_ERROR(IncludeTags(fetch, reader, is_sent, &plan));
  REPOTXN_ASSIGN_OR_RETURN(PackEntries entries, ChooseEntries(reader, plan, request));
  WholeFiles files = WholeFilesOf(plan, entries);
  REPOTXN_ASSIGN_OR_RETURN(
      std::string quick,
      WholeResponse(StreamPack(agreed.head, std::move(entries), nullptr, request, *fetch.lookup)));
  const size_t unchecked = std::max(kUncheckedWholeBytes, quick.size() / 4);
  // A merge may remove a pack meanwhile. All files then stay in question.
  if (BytesOfFiles(files) > unchecked)
    DropJustPushed(*fetch.lookup, walk, plan, &files).IgnoreError();
  const size_t whole = BytesOfFiles(files);
  if (whole <= unchecked) return quick;
  const BitmapMemo::Found table = bitmaps_.Get(DemandOf(fetch));
  if (table.has_bitmap && table.packs == nullptr && whole > kWholeBytesWorthBitmap)
    return FetchNeedsGit();
  REPOTXN_ASSIGN_OR_RETURN(std::string exact, AnswerExactly(fetch, walk, table.packs, agreed.head));
  return std::move(exact.size() < quick.size() ? exact : quick);
}

absl::StatusOr<std::string> OwnFetches::AnswerExactly(
    const ResolvedFetch& fetch, const FetchWalk& walk,
    const std::shared_ptr<const objects::BitmappedPacks>& packs, std::string head) {
  FetchObjectReader reader(fetch.lookup.get(), &commits_, &entries_, kSmallFetchBudget);
  FetchRequest request = fetch.request;
  if (packs != nullptr) {
    REPOTXN_RETURN_IF_ERROR(reader.Prefer(packs.get()));
  } else {
    // Like Git without a bitmap, this looks no further back than the boundary.
    request.haves = request.shallows = walk.boundary();
  }
  REPOTXN_ASSIGN_OR_RETURN(const PackPlan plan, Select(fetch, request, reader, packs.get(),
                                                       /*shallows=*/{}, /*finds_versions=*/true));
  REPOTXN_ASSIGN_OR_RETURN(PackEntries entries, ChooseEntries(reader, plan, request));
  return WholeResponse(
      StreamPack(std::move(head), std::move(entries), packs, request, *fetch.lookup));
}

absl::StatusOr<PackPlan> OwnFetches::Select(const ResolvedFetch& fetch, const FetchRequest& request,
                                            FetchObjectReader& reader,
                                            const objects::BitmappedPacks* packs,
                                            const ShallowUpdate& shallows, bool finds_versions) {
  ObjectSelection selection(&reader, packs);
  REPOTXN_RETURN_IF_ERROR(selection.Select(request, shallows, finds_versions));
  PackPlan tags;
  const auto is_sent = [&selection](const ObjectId& oid) { return selection.IsSelected(oid); };
  REPOTXN_RETURN_IF_ERROR(IncludeTags(fetch, reader, is_sent, &tags));
  for (const PackPlan::Object& tag : tags.objects) selection.Add(tag.oid);
  PackPlan plan = selection.TakePlan();
  if (packs == nullptr) return plan;
  for (const std::string& name : packs->names()) {
    const auto pack = std::ranges::find(fetch.packs, name, &txn::PackDeltas::name);
    const bool is_searched = pack == fetch.packs.end() || !pack->awaits_search();
    // Even in a searched pack, the newest versions are whole although the client has earlier ones.
    plan.trusts_pack.push_back(is_searched && !finds_versions);
  }
  return plan;
}

void OwnFetches::Charge(const ResolvedFetch& fetch, absl::Duration cost) {
  if (!NeedsBasesBeyondItsDepth(fetch.request)) bitmaps_.Charge(DemandOf(fetch), cost);
}

absl::StatusOr<std::unique_ptr<FetchOutput>> OwnFetches::Stream(const ResolvedFetch& fetch) {
  const FetchRequest& request = fetch.request;
  if (NeedsBasesBeyondItsDepth(request)) return FetchNeedsGit();
  const auto packs = bitmaps_.Get(DemandOf(fetch)).packs;
  // Only the history of a shallow client is short enough to be walked whole.
  if (packs == nullptr &&
      (request.haves.empty() || request.shallows.empty() || request.depth > kDepthWithoutTableMax))
    return FetchNeedsGit();
  if (packs != nullptr && !request.is_shallow() && HasMuchOutsideTable(fetch, *packs))
    return FetchNeedsGit();
  FetchObjectReader reader(fetch.lookup.get(), &commits_, &entries_,
                           packs == nullptr ? kSmallFetchBudget : kStreamedFetchBudget);
  if (packs != nullptr) REPOTXN_RETURN_IF_ERROR(reader.Prefer(packs.get()));
  FetchWalk walk(&reader);
  REPOTXN_ASSIGN_OR_RETURN(Negotiation agreed,
                           NegotiateFetch(request, fetch.offered, reader, walk));
  if (!agreed.has_pack) return FetchNeedsGit();

  const absl::Cleanup charge = [&, begun = storage::MonotonicNow()] {
    if (packs == nullptr) Charge(fetch, storage::MonotonicNow() - begun);
  };
  const bool has_bases = !request.haves.empty();
  REPOTXN_ASSIGN_OR_RETURN(PackPlan plan,
                           Select(fetch, request, reader, packs.get(), agreed.shallows,
                                  has_bases && request.is_shallow()));
  // A bitmap does not tell which of the client's objects are earlier versions of the new ones.
  if (has_bases && !request.is_shallow() && HasMuchToSearch(plan)) {
    REPOTXN_ASSIGN_OR_RETURN(plan, Select(fetch, request, reader, packs.get(), agreed.shallows,
                                          /*finds_versions=*/true));
  }
  REPOTXN_ASSIGN_OR_RETURN(PackEntries entries, ChooseEntries(reader, plan, request));
  return StreamPack(std::move(agreed.head), std::move(entries), packs, request, *fetch.lookup);
}

}  // namespace repotxn::protocol
