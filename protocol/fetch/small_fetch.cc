#include "protocol/fetch/small_fetch.h"

#include "absl/strings/str_cat.h"
#include "protocol/fetch/fetch_walk.h"
#include "protocol/fetch/pack_writer.h"
#include "protocol/wire/pkt_line.h"
#include "storage/status_macros.h"
#include "txn/stored_objects.h"

namespace repotxn::protocol {
namespace {

constexpr size_t kSmallFetchHavesMax = 1024;
constexpr size_t kPeeledTagsKeptMax = 100'000;
// Later fetches continue where one has reached this limit.
constexpr int kTagsPeeledAtOnceMax = 4096;

absl::Status FetchNeedsGit() { return absl::UnimplementedError("the fetch needs Git"); }

absl::Status CheckHistoryIsUnaltered(txn::Transaction& transaction, const RepositoryId& id) {
  for (const absl::string_view path : {"shallow", "info/grafts"}) {
    if (!absl::IsNotFound(transaction.ReadFile(id, path).status())) return FetchNeedsGit();
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status SmallFetch::IncludeTags(txn::Transaction& transaction, const RepositoryId& id,
                                     FetchObjectReader& reader, PackPlan* plan) {
  REPOTXN_ASSIGN_OR_RETURN(const auto tags, transaction.ListRefs(id, "refs/tags/"));
  if (tags.size() > kPeeledTagsKeptMax) return FetchNeedsGit();
  int unknown = 0;
  for (const auto& tag : tags) {
    if (!tag.second.is_object()) return FetchNeedsGit();
    const ObjectId oid = tag.second.oid();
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
    if (plan->planned.contains(target)) {
      REPOTXN_RETURN_IF_ERROR(PlanTags(reader, oid, plan).status());
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> SmallFetch::Answer(txn::Transaction& transaction,
                                               const RepositoryId& id,
                                               const FetchRequest& request) {
  if (!request.is_plain || request.wants.empty() || request.haves.empty() ||
      request.haves.size() > kSmallFetchHavesMax) {
    return FetchNeedsGit();
  }
  REPOTXN_RETURN_IF_ERROR(CheckHistoryIsUnaltered(transaction, id));
  REPOTXN_ASSIGN_OR_RETURN(txn::StoredObjects * stored, txn::StoredObjects::Of(transaction, id));
  REPOTXN_ASSIGN_OR_RETURN(const auto lookup, stored->Lookup());
  FetchObjectReader reader(lookup.get());
  FetchWalk walk(&reader, &commits_);
  for (const ObjectId& want : request.wants) REPOTXN_RETURN_IF_ERROR(walk.AddWant(want));
  std::string acks;
  for (const ObjectId& have : request.haves) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_common, walk.AddHave(have));
    if (is_common) AppendPkt(absl::StrCat("ACK ", have.ToHex(), "\n"), &acks);
  }

  std::string response;
  if (!request.is_done) {
    AppendPkt("acknowledgments\n", &response);
    if (acks.empty()) AppendPkt("NAK\n", &response);
    response += acks;
    REPOTXN_ASSIGN_OR_RETURN(const bool is_ready, walk.IsReady());
    if (!is_ready) {
      AppendFlush(&response);
      return response;
    }
    AppendPkt("ready\n", &response);
    AppendDelimiter(&response);
  } else if (acks.empty()) {
    return FetchNeedsGit();
  }

  REPOTXN_ASSIGN_OR_RETURN(PackPlan plan, walk.Plan());
  if (request.includes_tags) REPOTXN_RETURN_IF_ERROR(IncludeTags(transaction, id, reader, &plan));
  REPOTXN_ASSIGN_OR_RETURN(const std::string pack, WriteFetchPack(reader, plan, request));
  AppendPkt("packfile\n", &response);
  if (request.shows_progress) {
    AppendBand(Band::kProgress,
               absl::StrCat("Enumerating objects: ", plan.objects.size(), ", done.\n"), &response);
  }
  AppendBand(Band::kData, pack, &response);
  AppendFlush(&response);
  return response;
}

}  // namespace repotxn::protocol
