#include "services/cache/offloader.h"

#include "absl/strings/match.h"
#include "services/cache/bundle_transfer.h"
#include "storage/base/check.h"
#include "storage/kv/metadata_store.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"
#include "txn/format/layout.h"
#include "txn/packs/evictable_file_system.h"
#include "txn/state/stored_level.h"

namespace repotxn::txn::cache {

absl::StatusOr<std::unique_ptr<Offloader>> Offloader::Open(
    const BucketCacheOptions& options, const storage::CancellationToken& cancel) {
  std::shared_ptr<storage::Bucket> bucket = options.bucket;
  if (bucket == nullptr) {
    if (options.url.empty()) return nullptr;
    REPOTXN_ASSIGN_OR_RETURN(bucket,
                             storage::OpenBucket(options.url, {.endpoint = options.endpoint}));
  }
  REPOTXN_ASSIGN_OR_RETURN(
      Attachment attachment,
      NewAttachment(*bucket, *storage::SystemRandom(), storage::Clock::System()->Now(), cancel));
  attachment.endpoint = options.endpoint;
  return std::make_unique<Offloader>(std::move(bucket), std::move(attachment), cancel);
}

absl::StatusOr<wal::PartitionId> Offloader::PartitionOf(storage::FileSystem* store,
                                                        const RepositoryId& id) {
  if (partitions_.contains(id)) return partitions_[id];
  // All rows are read at once, because opening the metadata store is slow.
  REPOTXN_ASSIGN_OR_RETURN(
      const auto metadata,
      storage::MetadataStore::OpenWith(store, layout::Metadata(), {.is_synchronous = true}));
  const auto add = [this](absl::string_view key, absl::string_view value) {
    const auto each = RepositoryId::FromBytes(key.substr(2));
    const auto stored = SplitVersion(value);
    // The checks of the restore report a damaged row.
    const auto row = DecodeRepositoryRow(stored.ok() ? stored->second : "");
    if (each.ok() && row.ok()) partitions_[*each] = row->partition;
    return true;
  };
  REPOTXN_RETURN_IF_ERROR(metadata->Scan("r/", storage::PrefixEnd("r/"), add));
  REPOTXN_RETURN_IF_ERROR(metadata->Close());
  return partitions_[id];
}

absl::Status Offloader::Offload(storage::FileSystem* store, const RepositoryId& id) {
  EvictableFileSystem files(store);
  REPOTXN_ASSIGN_OR_RETURN(const LocalBundles bundles, files.ListBundles(id));
  for (const auto& [stem, local] : bundles) {
    if (local.is_evicted) continue;
    absl::StatusOr<Bundle> bundle = DescribeFiles(files, id, stem);
    if (absl::IsDataLoss(bundle.status()) || absl::IsNotFound(bundle.status())) continue;
    REPOTXN_RETURN_IF_ERROR(bundle.status());
    REPOTXN_ASSIGN_OR_RETURN(const wal::PartitionId partition, PartitionOf(store, id));
    const RepositoryId twin = partition != 0 && IsPackStem(stem)
                                  ? std::exchange(twins_[{partition, stem}], id)
                                  : RepositoryId();
    absl::StatusOr<Bundle> uploaded = files.ReadMarker(twin, stem);
    if (!uploaded.ok() || uploaded->files != bundle->files)
      uploaded = UploadBundle(*bucket_, attachment_, *storage::SystemRandom(), id, *bundle,
                              FromDisk(store, id), cancel_);
    REPOTXN_RETURN_IF_ERROR(uploaded.status());
    uploaded->modified = local.info.modified;
    REPOTXN_RETURN_IF_ERROR(WriteMarker(*store, layout::RepositoryDirectory(id), *uploaded));
    REPOTXN_RETURN_IF_ERROR(files.Evict(id, *uploaded));
    offloaded_.insert(id);
  }
  return absl::OkStatus();
}

absl::Status Offloader::Finish(storage::FileSystem* store, wal::Lsn lsn) {
  EvictableFileSystem files(store);
  REPOTXN_ASSIGN_OR_RETURN(
      const auto metadata,
      storage::MetadataStore::OpenWith(store, layout::Metadata(), {.is_synchronous = true}));
  const auto put = [&](absl::string_view key, absl::string_view value) {
    storage::MetadataBatch batch;
    batch.Put(RowOfBucketKey(key), WithVersion(lsn, value));
    return metadata->Write(batch, storage::MetadataSync::kUnsynced);
  };
  // The objects of packs that the replay has removed get no record, so the first sweep finds them.
  for (const RepositoryId& id : offloaded_) {
    REPOTXN_ASSIGN_OR_RETURN(const LocalBundles bundles, files.ListBundles(id));
    for (const auto& [stem, local] : bundles) {
      if (!local.has_marker) continue;
      REPOTXN_ASSIGN_OR_RETURN(const Bundle bundle, files.ReadMarker(id, stem));
      REPOTXN_DCHECK(absl::StartsWith(bundle.object, attachment_.prefix()));
      REPOTXN_RETURN_IF_ERROR(put(UploadedKey(id, stem), Encode(bundle)));
      if (!HasOtherOrigin(bundle.object, id)) continue;
      REPOTXN_RETURN_IF_ERROR(RaiseStoredLevel(*store, wal::kSharingFormatLevel));
      REPOTXN_RETURN_IF_ERROR(put(SharerKey(id, bundle.object), ""));
    }
  }
  REPOTXN_RETURN_IF_ERROR(put(kAttachmentKey, Encode(attachment_)));
  REPOTXN_RETURN_IF_ERROR(metadata->Flush());
  return metadata->Close();
}

absl::Status Offloader::Abandon() {
  const auto remove = [this](const storage::BucketObject& object) {
    return bucket_->Delete(object.name, {});
  };
  return bucket_->List(attachment_.prefix(), remove, {});
}

}  // namespace repotxn::txn::cache
