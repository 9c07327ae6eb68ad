#include "services/cache/collector.h"

#include <algorithm>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/format/index_search.h"
#include "storage/base/checksum.h"
#include "storage/status_macros.h"

namespace repotxn::txn::cache {
namespace {

constexpr size_t kSweptAtOnce = 256;
constexpr size_t kDeletionsAtOnce = 4;
constexpr size_t kIndexesReadAtOnce = 8;

absl::StatusOr<std::pair<RepositoryId, std::string>> KeyOfRecord(const Row& row) {
  if (auto key = SplitBucketRow(row.key)) return *std::move(key);
  return absl::DataLossError("malformed record of the bucket");
}

absl::Status DropRetirement(const Row& row, RecordEdit* edit) {
  REPOTXN_ASSIGN_OR_RETURN(const auto key, KeyOfRecord(row));
  edit->Delete(RetiredKey(key.first, key.second));
  if (HasOtherOrigin(key.second, key.first)) edit->Delete(SharerKey(key.first, key.second));
  return absl::OkStatus();
}

}  // namespace

absl::Status Collector::RetireUnrecorded(const Attachment& attachment, const Listed& listed) {
  const absl::Time now = records_->root().clock()->Now();
  return records_->Commit([&](wal::Lsn at, RecordEdit* edit) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const Attachment current, records_->ReadAttached(at));
    if (current.sessions.back() != attachment.sessions.back())
      return absl::AbortedError("another node has taken over the bucket meanwhile");
    std::map<RepositoryId, Bundles> uploaded;
    for (const auto& [id, object] : listed) {
      if (!uploaded.contains(id)) {
        REPOTXN_ASSIGN_OR_RETURN(uploaded[id], records_->ReadUploaded(id, at));
      }
      const auto recorded = std::ranges::find(uploaded[id], object.name,
                                              [](const auto& each) { return each.second.object; });
      if (recorded != uploaded[id].end()) {
        // Nothing else finds the records of a repository that was purged just before a restart.
        REPOTXN_ASSIGN_OR_RETURN(const auto row, records_->state().RowOf(id, at));
        if (row) continue;
        edit->Delete(UploadedKey(id, recorded->first));
      }
      const std::string key = RetiredKey(id, object.name);
      REPOTXN_ASSIGN_OR_RETURN(const auto retired,
                               records_->state().rows()->Get(RowOfBucketKey(key), at));
      if (!retired) edit->Put(key, Encode(Retired{now, object.size}));
    }
    return absl::OkStatus();
  });
}

absl::Status Collector::Sweep(const storage::CancellationToken& cancel, BucketSearch* expunge) {
  REPOTXN_ASSIGN_OR_RETURN(const Attachment attachment,
                           claim_->Ensure(BucketClaim::Want::kNewSession, cancel));
  REPOTXN_RETURN_IF_ERROR(claim_->CheckSoleUse(attachment, cancel));
  Listed listed;
  const auto visit = [&](const storage::BucketObject& object) -> absl::Status {
    const auto name = ParseBundleName(object.name);
    if (!name || name->session == attachment.sessions.back()) return absl::OkStatus();
    if (name->generation == attachment.generation) {
      REPOTXN_ASSIGN_OR_RETURN(auto holders, records_->HoldersOf(object.name));
      if (holders.empty()) holders.insert(name->id);
      for (const RepositoryId& id : holders) listed.emplace_back(id, object);
    } else if (expunge != nullptr) {
      expunge->other_prefixes.insert(
          absl::StrCat(bucket_->url(), "/packs/", name->generation, "/"));
    }
    return listed.size() < kSweptAtOnce ? absl::OkStatus()
                                        : RetireUnrecorded(attachment, std::exchange(listed, {}));
  };
  REPOTXN_RETURN_IF_ERROR(
      bucket_->List(expunge != nullptr ? "packs/" : attachment.prefix(), visit, cancel));
  REPOTXN_RETURN_IF_ERROR(RetireUnrecorded(attachment, listed));
  may_have_unfinished_ = true;
  Attachment swept = attachment;
  swept.swept_at = records_->root().clock()->Now();
  return records_->ReplaceAttachment(attachment, swept);
}

absl::Status Collector::RemoveUnfinished(const storage::CancellationToken& cancel) {
  if (!may_have_unfinished_) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const Attachment attachment,
                           claim_->Ensure(BucketClaim::Want::kSession, cancel));
  REPOTXN_RETURN_IF_ERROR(claim_->CheckSoleUse(attachment, cancel));
  // This node uploads nothing meanwhile, and those of earlier sessions cannot be recorded.
  REPOTXN_RETURN_IF_ERROR(
      bucket_->DeleteAbandonedUploads(attachment.prefix(), absl::InfiniteFuture(), cancel));
  may_have_unfinished_ = false;
  return absl::OkStatus();
}

absl::StatusOr<std::vector<Row>> Collector::LeaveToOthers(const std::vector<Row>& unused) {
  std::vector<Row> last;
  const auto fill = [&](wal::Lsn at, RecordEdit* edit) -> absl::Status {
    last.clear();
    std::map<std::string, std::set<RepositoryId>> holders;
    for (const Row& row : unused) {
      REPOTXN_ASSIGN_OR_RETURN(const auto key, KeyOfRecord(row));
      const auto& [id, object] = key;
      // Under another owner, the repository may have shared the object again since it was asked.
      edit->RelyOnKeys(RetiredKey(id, object));
      REPOTXN_ASSIGN_OR_RETURN(const auto now, records_->state().rows()->Get(row.key, at));
      if (!now || now->version != row.version)
        return absl::AbortedError("another node has taken over the bucket meanwhile");
      if (!holders.contains(object)) {
        REPOTXN_ASSIGN_OR_RETURN(holders[object], records_->HoldersOf(object, at));
      }
      holders[object].erase(id);
      if (holders[object].empty() || REPOTXN_PLANT("cache.delete_shared")) {
        last.push_back(row);
      } else {
        REPOTXN_RETURN_IF_ERROR(DropRetirement(row, edit));
      }
    }
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(records_->Commit(fill));
  return last;
}

absl::StatusOr<std::vector<Row>> Collector::Delete(const Attachment& attachment,
                                                   std::vector<Row> rows,
                                                   const storage::CancellationToken& cancel) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<Row> unused, peers_->Unused(rows));
  if (unused.empty()) return rows;
  REPOTXN_RETURN_IF_ERROR(claim_->CheckSoleUse(attachment, cancel));
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<Row> last, LeaveToOthers(unused));
  const size_t threads = records_->root().options().background_thread ? kDeletionsAtOnce : 1;
  const absl::Status deleted =
      ForEachInParallel(last.size(), threads, [&](size_t i) -> absl::Status {
        REPOTXN_ASSIGN_OR_RETURN(const auto key, KeyOfRecord(last[i]));
        REPOTXN_ASSIGN_OR_RETURN(const Retired retired, DecodeRetired(last[i].value));
        if (REPOTXN_NEVER(!absl::StartsWith(key.second, attachment.prefix())))
          return absl::OkStatus();
        REPOTXN_RETURN_IF_ERROR(bucket_->Delete(key.second, cancel));
        deleted_bytes_ += retired.bytes;
        return absl::OkStatus();
      });
  REPOTXN_RETURN_IF_ERROR(deleted);
  const auto drop = [&last](wal::Lsn, RecordEdit* edit) {
    for (const Row& row : last) REPOTXN_RETURN_IF_ERROR(DropRetirement(row, edit));
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(records_->Commit(drop));
  std::erase_if(rows, [&unused](const Row& row) {
    return std::ranges::binary_search(unused, row.key, {}, &Row::key);
  });
  return rows;
}

absl::Status Collector::DeleteDue(const Attachment& attachment,
                                  const storage::CancellationToken& cancel) {
  const bool deletes_inherited = claim_->MayDeleteInherited();
  absl::Status sole_use = claim_->CheckSoleUse(attachment, cancel);
  if (!absl::IsFailedPrecondition(sole_use)) REPOTXN_RETURN_IF_ERROR(sole_use);
  int64_t unclaimed = 0;
  absl::flat_hash_set<uint64_t> counted;
  const absl::Time cutoff = records_->root().clock()->Now() - records_->options().grace;
  const absl::Status visited = records_->VisitPages(
      RowOfBucketKey(kRetiredKeys), [&](const std::vector<Row>& rows) -> absl::Status {
        std::vector<Row> due;
        for (const Row& row : rows) {
          REPOTXN_ASSIGN_OR_RETURN(const Retired retired, DecodeRetired(row.value));
          if (retired.since > cutoff) continue;
          REPOTXN_ASSIGN_OR_RETURN(const auto key, KeyOfRecord(row));
          if (sole_use.ok() && (deletes_inherited || claim_->IsOwn(key.second))) {
            due.push_back(row);
          } else if (!sole_use.ok() || !claim_->is_claimed()) {
            // A claim would free a shared object once, and only if no fork still uses it.
            if (!counted.insert(storage::Xxh3(key.second)).second) continue;
            REPOTXN_ASSIGN_OR_RETURN(const auto users, records_->UsersOf(key.second));
            if (users.empty()) unclaimed += retired.bytes;
          }
        }
        return Delete(attachment, std::move(due), cancel).status();
      });
  REPOTXN_RETURN_IF_ERROR(visited);
  unclaimed_bytes_.store(unclaimed);
  return sole_use;
}

absl::StatusOr<std::vector<Collector::Found>> Collector::FindIn(
    const std::vector<Row>& rows, BucketSearch* search, const storage::CancellationToken& cancel) {
  std::vector<Found> found;
  std::map<RepositoryId, Holdings> holdings;
  std::map<std::string, int64_t> index_bytes;  // By object. An index comes first in its bundle.
  for (const Row& row : rows) {
    REPOTXN_ASSIGN_OR_RETURN(const auto key, KeyOfRecord(row));
    const auto& [id, name] = key;
    if (absl::StartsWith(row.key, RowOfBucketKey(kRetiredKeys))) {
      REPOTXN_ASSIGN_OR_RETURN(const Retired retired, DecodeRetired(row.value));
      found.push_back({row, id, name});
      index_bytes[name] =
          retired.bundle ? retired.bundle->files.front().content.size : retired.bytes;
    } else {
      REPOTXN_ASSIGN_OR_RETURN(const Bundle bundle, DecodeBundle(row.value));
      if (const auto known = search->holds.find(bundle.object);
          known != search->holds.end() && !known->second)
        continue;
      if (!holdings.contains(id)) {
        REPOTXN_ASSIGN_OR_RETURN(holdings[id], records_->ReadHoldings(id));
      }
      const bool is_named = holdings[id].Names(bundle);
      // A marker outlasts a download, so no pack falls between this search and that of the disk.
      if (is_named && (!IsPackStem(name) || !holdings[id].local[name].has_marker)) continue;
      found.push_back({row, id, bundle.object, is_named});
      index_bytes[bundle.object] = bundle.files.front().content.size;
    }
  }
  std::vector<std::pair<std::string, bool>> unread;
  for (const auto& [object, bytes] : index_bytes) {
    if (!search->holds.contains(object)) unread.emplace_back(object, false);
  }
  const auto read_index = [&](size_t i) {
    objects::IndexSearch index(search->objects);
    const auto feed = [&index](absl::string_view piece) {
      index.Feed(piece);
      return absl::OkStatus();
    };
    auto& [object, holds] = unread[i];
    const absl::Status read = bucket_->Get(object, 0, index_bytes.at(object), feed, cancel);
    holds = index.found();
    return absl::IsNotFound(read) || absl::IsOutOfRange(read) ? absl::OkStatus() : read;
  };
  const size_t threads = records_->root().options().background_thread ? kIndexesReadAtOnce : 1;
  REPOTXN_RETURN_IF_ERROR(ForEachInParallel(unread.size(), threads, read_index));
  search->holds.insert(unread.begin(), unread.end());
  std::erase_if(found, [search](const Found& each) { return !search->holds.at(each.object); });
  return found;
}

absl::Status Collector::ReadIndexes(BucketSearch* search,
                                    const storage::CancellationToken& cancel) {
  // In a wrong bucket, every index would seem to be gone.
  REPOTXN_RETURN_IF_ERROR(bucket_->CheckIsOurs(cancel));
  const auto read = [&](const std::vector<Row>& rows) {
    return FindIn(rows, search, cancel).status();
  };
  REPOTXN_RETURN_IF_ERROR(records_->VisitPages(RowOfBucketKey(kUploadedKeys), read));
  return records_->VisitPages(RowOfBucketKey(kRetiredKeys), read);
}

absl::Status Collector::Search(BucketSearch* search, bool deletes,
                               const storage::CancellationToken& cancel) {
  if (deletes && !search->has_swept) REPOTXN_RETURN_IF_ERROR(Sweep(cancel, search));
  search->has_swept |= deletes;
  REPOTXN_ASSIGN_OR_RETURN(
      const Attachment attachment,
      deletes ? claim_->Ensure(BucketClaim::Want::kSession, cancel) : records_->ReadAttached());
  REPOTXN_RETURN_IF_ERROR(bucket_->CheckIsOurs(cancel));
  const absl::Status inherited = claim_->CheckMayDeleteInherited();
  const absl::Status sole_use = claim_->CheckSoleUse(attachment, cancel);
  if (!absl::IsFailedPrecondition(sole_use)) REPOTXN_RETURN_IF_ERROR(sole_use);
  search->obstacle = std::string((sole_use.ok() ? inherited : sole_use).message());
  const auto obstacle_of = [&](const std::string& object) {
    return sole_use.ok() && claim_->IsOwn(object) ? "" : search->obstacle;
  };
  const auto visit_uploaded = [&](const std::vector<Row>& rows) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto found, FindIn(rows, search, cancel));
    for (const Found& each : found) {
      if (each.is_named) {
        search->repositories.insert(each.id);
        continue;
      }
      if (deletes)
        REPOTXN_RETURN_IF_ERROR(uploader_->Sync(attachment, each.id, absl::InfinitePast(), cancel));
      REPOTXN_ASSIGN_OR_RETURN(const auto unretired, records_->FindBundle(each.id, each.object));
      if (unretired) search->left[each.object] = obstacle_of(each.object);
    }
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(records_->VisitPages(RowOfBucketKey(kUploadedKeys), visit_uploaded));
  const auto visit_retired = [&](const std::vector<Row>& rows) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto found, FindIn(rows, search, cancel));
    std::vector<Row> due;
    for (const Found& each : found) {
      if (deletes && obstacle_of(each.object).empty()) {
        due.push_back(each.row);
      } else {
        search->left[each.object] = obstacle_of(each.object);
      }
    }
    if (due.empty()) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const auto in_use, Delete(attachment, std::move(due), cancel));
    for (const Row& row : in_use) search->left.try_emplace(KeyOfRecord(row)->second);
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(records_->VisitPages(RowOfBucketKey(kRetiredKeys), visit_retired));
  // An unfinished upload cannot be searched, and no copy of the store has a record of it. At worst
  // its removal makes a source that still runs upload the pack again, so it needs no claim.
  return deletes ? RemoveUnfinished(cancel) : absl::OkStatus();
}

}  // namespace repotxn::txn::cache
