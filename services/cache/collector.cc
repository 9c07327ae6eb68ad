#include "services/cache/collector.h"

#include <algorithm>
#include <optional>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/format/index_search.h"
#include "storage/status_macros.h"

namespace repotxn::txn::cache {
namespace {

constexpr size_t kSweptAtOnce = 256;
constexpr size_t kDeletionsAtOnce = 4;

absl::StatusOr<std::pair<RepositoryId, std::string>> KeyOfRecord(const Row& row) {
  if (auto key = SplitBucketRow(row.key)) return *std::move(key);
  return absl::DataLossError("malformed record of the bucket");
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
  const bool removes_unfinished = expunge != nullptr || claim_->MayDeleteInherited();
  REPOTXN_RETURN_IF_ERROR(claim_->CheckSoleUse(attachment, cancel));
  Listed listed;
  const auto visit = [&](const storage::BucketObject& object) {
    const auto name = ParseBundleName(object.name);
    if (!name || name->session == attachment.sessions.back()) return absl::OkStatus();
    if (name->generation == attachment.generation) {
      listed.emplace_back(name->id, object);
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
  // This node uploads nothing meanwhile, and those of earlier sessions cannot be recorded.
  if (removes_unfinished)
    REPOTXN_RETURN_IF_ERROR(
        bucket_->DeleteAbandonedUploads(attachment.prefix(), absl::InfiniteFuture(), cancel));
  Attachment swept = attachment;
  swept.swept_at = records_->root().clock()->Now();
  return records_->ReplaceAttachment(attachment, swept);
}

absl::StatusOr<std::vector<Row>> Collector::Delete(const Attachment& attachment,
                                                   std::vector<Row> rows,
                                                   const storage::CancellationToken& cancel) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<Row> unused, peers_->Unused(rows));
  if (unused.empty()) return rows;
  REPOTXN_RETURN_IF_ERROR(claim_->CheckSoleUse(attachment, cancel));
  std::vector<std::string> keys(unused.size());
  const size_t threads = records_->root().options().background_thread ? kDeletionsAtOnce : 1;
  const absl::Status deleted =
      ForEachInParallel(unused.size(), threads, [&](size_t i) -> absl::Status {
        REPOTXN_ASSIGN_OR_RETURN(const auto key, KeyOfRecord(unused[i]));
        REPOTXN_ASSIGN_OR_RETURN(const Retired retired, DecodeRetired(unused[i].value));
        keys[i] = RetiredKey(key.first, key.second);
        if (REPOTXN_NEVER(!absl::StartsWith(key.second, attachment.prefix())))
          return absl::OkStatus();
        REPOTXN_RETURN_IF_ERROR(bucket_->Delete(key.second, cancel));
        deleted_bytes_ += retired.bytes;
        return absl::OkStatus();
      });
  REPOTXN_RETURN_IF_ERROR(deleted);
  REPOTXN_RETURN_IF_ERROR(records_->Commit([&keys](wal::Lsn, RecordEdit* edit) {
    for (const std::string& key : keys) edit->Delete(key);
    return absl::OkStatus();
  }));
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
            unclaimed += retired.bytes;
          }
        }
        return Delete(attachment, std::move(due), cancel).status();
      });
  REPOTXN_RETURN_IF_ERROR(visited);
  unclaimed_bytes_.store(unclaimed);
  return sole_use;
}

absl::StatusOr<bool> Collector::Holds(BucketSearch* search, const std::string& object,
                                      int64_t bytes, const storage::CancellationToken& cancel) {
  if (const auto known = search->holds.find(object); known != search->holds.end())
    return known->second;
  objects::IndexSearch index(search->objects);
  const auto feed = [&index](absl::string_view piece) {
    index.Feed(piece);
    return absl::OkStatus();
  };
  const absl::Status read = bucket_->Get(object, 0, bytes, feed, cancel);
  if (!absl::IsNotFound(read) && !absl::IsOutOfRange(read)) REPOTXN_RETURN_IF_ERROR(read);
  return search->holds[object] = index.found();
}

absl::Status Collector::Search(BucketSearch* search, bool deletes,
                               const storage::CancellationToken& cancel) {
  search->repositories.clear();
  search->left.clear();
  if (deletes && !search->has_swept) REPOTXN_RETURN_IF_ERROR(Sweep(cancel, search));
  search->has_swept |= deletes;
  REPOTXN_ASSIGN_OR_RETURN(
      const Attachment attachment,
      deletes ? claim_->Ensure(BucketClaim::Want::kSession, cancel) : records_->ReadAttached());
  REPOTXN_RETURN_IF_ERROR(bucket_->CheckIsOurs(cancel));
  const absl::Status may_delete = claim_->CheckMayExpunge(attachment, cancel);
  if (!absl::IsFailedPrecondition(may_delete)) REPOTXN_RETURN_IF_ERROR(may_delete);
  search->obstacle = std::string(may_delete.message());
  std::optional<RepositoryId> previous;
  const absl::Status visited = records_->VisitPages(
      RowOfBucketKey(kUploadedKeys), [&](const std::vector<Row>& rows) -> absl::Status {
        for (const Row& row : rows) {
          REPOTXN_ASSIGN_OR_RETURN(const auto key, KeyOfRecord(row));
          const RepositoryId& id = key.first;
          if (std::exchange(previous, id) == id) continue;
          if (deletes)
            REPOTXN_RETURN_IF_ERROR(uploader_->Sync(attachment, id, absl::InfinitePast(), cancel));
          REPOTXN_ASSIGN_OR_RETURN(Holdings holdings, records_->ReadHoldings(id));
          for (const auto& [stem, bundle] : holdings.uploaded) {
            // A marker outlasts a download, so no pack falls between this search and that of the
            // disk.
            if (!IsPackStem(stem) || (holdings.Names(bundle) && !holdings.local[stem].has_marker))
              continue;
            REPOTXN_ASSIGN_OR_RETURN(
                const bool holds,
                Holds(search, bundle.object, bundle.files.front().content.size, cancel));
            if (holds && holdings.Names(bundle)) search->repositories.insert(id);
            if (holds && !holdings.Names(bundle)) search->left.push_back(bundle.object);
          }
        }
        return absl::OkStatus();
      });
  REPOTXN_RETURN_IF_ERROR(visited);
  return records_->VisitPages(
      RowOfBucketKey(kRetiredKeys), [&](const std::vector<Row>& rows) -> absl::Status {
        std::vector<Row> found;
        for (const Row& row : rows) {
          REPOTXN_ASSIGN_OR_RETURN(const auto key, KeyOfRecord(row));
          REPOTXN_ASSIGN_OR_RETURN(const Retired retired, DecodeRetired(row.value));
          REPOTXN_ASSIGN_OR_RETURN(
              const bool holds,
              Holds(search, key.second,
                    retired.bundle ? retired.bundle->files.front().content.size : retired.bytes,
                    cancel));
          if (holds) found.push_back(row);
        }
        if (deletes && may_delete.ok()) {
          REPOTXN_ASSIGN_OR_RETURN(found, Delete(attachment, std::move(found), cancel));
        }
        for (const Row& row : found) search->left.push_back(KeyOfRecord(row)->second);
        return absl::OkStatus();
      });
}

}  // namespace repotxn::txn::cache
