#include "services/cache/uploader.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::txn::cache {

absl::StatusOr<Bundle> Uploader::UploadNew(const Attachment& attachment, const RepositoryId& id,
                                           const Holdings& holdings, const std::string& stem,
                                           const storage::CancellationToken& cancel) {
  const LocalBundle& local = holdings.local.at(stem);
  Bundle bundle;
  // An evicted file has no record after the catalogue was rebuilt.
  if (local.is_evicted) {
    REPOTXN_ASSIGN_OR_RETURN(bundle, records_->files().ReadMarker(id, stem));
  } else if (!IsPackStem(stem)) {
    REPOTXN_ASSIGN_OR_RETURN(bundle, DescribeFiles(records_->files(), id, stem));
  }
  if (IsPackStem(stem)) bundle.files = FilesInInventory(*holdings.inventory, stem);
  if (!local.is_evicted) bundle.modified = local.info.modified;
  const Source source =
      local.is_evicted ? FromBucket(bucket_, cancel) : FromDisk(&records_->files(), id);
  return UploadBundle(*bucket_, attachment, *records_->root().random(), id, bundle, source, cancel);
}

absl::Status Uploader::Sync(const Attachment& attachment, const RepositoryId& id,
                            absl::Time settled, const storage::CancellationToken& cancel) {
  REPOTXN_ASSIGN_OR_RETURN(const Holdings holdings, records_->ReadHoldings(id));
  std::vector<Upload> uploads;
  absl::Status status;
  for (const auto& [stem, local] : holdings.local) {
    if (!holdings.inventory || !holdings.Awaits(stem) || local.info.modified > settled) continue;
    absl::StatusOr<Bundle> bundle = UploadNew(attachment, id, holdings, stem, cancel);
    if (bundle.ok()) {
      uploads.push_back({*std::move(bundle), local.info});
      continue;
    }
    if (!absl::IsDataLoss(bundle.status()) && !absl::IsNotFound(bundle.status())) {
      status.Update(bundle.status());
      break;
    }
    // A repository that is set aside may have got only some files of a new pack.
    if (const auto state = records_->state().FindState(id)) REPOTXN_RETURN_IF_ERROR(state->fault());
    // No snapshot is held during an upload, so a commit may have removed or replaced the files.
    REPOTXN_ASSIGN_OR_RETURN(const Holdings now, records_->ReadHoldings(id));
    if (now.Awaits(stem) && IsSameFile(now.local.at(stem).info, local.info))
      status.Update(
          absl::DataLossError(absl::StrCat(stem, " is damaged: ", bundle.status().message())));
  }
  status.Update(Record(attachment, id, uploads));
  return status;
}

absl::Status Uploader::Replace(const Attachment& attachment, const RepositoryId& id,
                               const Bundle& bad, const storage::CancellationToken& cancel) {
  REPOTXN_ASSIGN_OR_RETURN(std::vector<Source> disks, peers_->Disks(id, cancel));
  disks.insert(disks.begin(), FromDisk(&records_->files(), id));
  absl::Status obstacle;
  for (const Source& disk : disks) {
    auto bundle =
        UploadBundle(*bucket_, attachment, *records_->root().random(), id, bad, disk, cancel);
    if (bundle.ok())
      return Record(attachment, id, {{.bundle = *std::move(bundle), .replaces = bad.object}});
    const absl::Status& status = bundle.status();
    if (!absl::IsDataLoss(status) && !absl::IsNotFound(status) && !IsEvicted(status))
      obstacle.Update(status);
  }
  REPOTXN_RETURN_IF_ERROR(obstacle);
  return absl::DataLossError("no disk has it");
}

absl::Status Uploader::Record(const Attachment& attachment, const RepositoryId& id,
                              const std::vector<Upload>& uploads) {
  const absl::Time now = records_->root().clock()->Now();
  const absl::Status committed =
      records_->Commit([&](wal::Lsn at, RecordEdit* edit) -> absl::Status {
        REPOTXN_ASSIGN_OR_RETURN(const Attachment current, records_->ReadAttached(at));
        // The sweep of a later session may have taken these objects for garbage.
        if (current.sessions.back() != attachment.sessions.back() &&
            !REPOTXN_PLANT("cache.late_upload"))
          return absl::AbortedError("another node has taken over the bucket meanwhile");
        // The inventory and the disk may be ahead of the snapshot, but then the entry has a
        // conflict.
        REPOTXN_ASSIGN_OR_RETURN(Holdings holdings, records_->ReadHoldings(id, at));
        const auto state = records_->state().FindState(id);
        if (state != nullptr && !uploads.empty()) REPOTXN_RETURN_IF_ERROR(state->fault());
        edit->RelyOnKeys(UploadedKey(id, ""));
        for (const auto& [stem, bundle] : holdings.uploaded) {
          if (holdings.Names(bundle) && !REPOTXN_PLANT("cache.retire_live")) continue;
          if (holdings.exists) edit->RelyOn(id, bundle);
          edit->Delete(UploadedKey(id, stem));
          edit->Retire(id, bundle, now);
        }
        for (const Upload& upload : uploads) {
          const std::string stem = upload.bundle.stem();
          const Bundle* const old = holdings.Uploaded(stem);
          const bool is_wanted =
              upload.replaces.empty()
                  ? holdings.Awaits(stem) && holdings.Names(upload.bundle) &&
                        (IsPackStem(stem) || IsSameFile(holdings.local.at(stem).info, upload.seen))
                  : old != nullptr && old->object == upload.replaces;
          if (!is_wanted) {
            edit->Retire(id, upload.bundle, now);
            continue;
          }
          if (old != nullptr) edit->Retire(id, *old, now);
          edit->RelyOn(id, upload.bundle);
          edit->Put(UploadedKey(id, stem), Encode(upload.bundle));
        }
        return absl::OkStatus();
      });
  REPOTXN_RETURN_IF_ERROR(committed);
  for (const Upload& upload : uploads) uploaded_bytes_ += upload.bundle.bytes();
  return meter_->Measure(id);
}

}  // namespace repotxn::txn::cache
