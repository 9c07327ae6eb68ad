#include "services/cache/uploader.h"

#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/status_macros.h"

namespace repotxn::txn::cache {
namespace {

constexpr absl::Duration kSharingLevelPause = absl::Seconds(30);

}  // namespace

absl::StatusOr<bool> Uploader::MayShare() {
  const StoreRoot& root = records_->root();
  const absl::Duration now = root.clock()->Monotonic();
  if (const storage::MutexLock lock(&mutex_); now < ask_level_at_) return false;
  absl::Status allowed = records_->AllowSharers();
  if (allowed.ok()) return true;
  // A second copy stays for good. That is the price of not waiting for another node, but an error
  // of the disk is worth a retry.
  if (!peers_->is_cluster() || storage::ErrnoOf(allowed) != 0) return allowed;
  const storage::MutexLock lock(&mutex_);
  ask_level_at_ = now + kSharingLevelPause;
  return false;
}

absl::Status Uploader::FindShared(const RepositoryId& id, Upload* upload,
                                  const storage::CancellationToken& cancel) {
  REPOTXN_ASSIGN_OR_RETURN(const auto twins, meter_->TwinsOf(id, upload->bundle));
  std::set<std::string> tried = {upload->replaces};
  for (const RepositoryId& twin : twins) {
    REPOTXN_ASSIGN_OR_RETURN(const auto record, records_->ReadBundle(twin, upload->bundle.stem()));
    if (!record || record->files != upload->bundle.files || !tried.insert(record->object).second)
      continue;
    const StoreBucket::Proof proof{.reads_all = !upload->replaces.empty(), .tell_owner = [] {}};
    const absl::Status fault = bucket_->Prove(twin, *record, {}, proof, cancel);
    if (IsFaultOfObject(fault)) {
      // Two repairs that fail must not call for each other without end.
      if (upload->replaces.empty()) peers_->Suspect(twin);
      continue;
    }
    REPOTXN_RETURN_IF_ERROR(fault);
    REPOTXN_ASSIGN_OR_RETURN(const bool may_share, MayShare());
    if (!may_share) break;
    upload->bundle.object = record->object;
    upload->bundle.stored_at = record->stored_at;
    upload->twin = twin;
    break;
  }
  return absl::OkStatus();
}

absl::StatusOr<Bundle> Uploader::Send(const Attachment& attachment, const RepositoryId& id,
                                      const Bundle& bundle, const Source& source,
                                      const storage::CancellationToken& cancel) {
  const std::string digest(bundle.files.front().content.sha256());
  Bundle put;
  if (const storage::MutexLock lock(&mutex_); unread_.contains(digest))
    put = std::move(unread_.extract(digest).mapped());
  const absl::Cleanup keep = [&] {
    const storage::MutexLock lock(&mutex_);
    if (!put.object.empty()) unread_.emplace(digest, put);
  };
  const auto kept = ParseBundleName(put.object);
  if (kept && (kept->id != id || kept->session != attachment.sessions.back() ||
               put.files != bundle.files)) {
    // This call cannot record it, but it shows whether another upload would be of any use.
    const absl::Status read = ProbeObject(*bucket_, put, cancel);
    if (!absl::IsDataLoss(read)) REPOTXN_RETURN_IF_ERROR(read);
    REPOTXN_RETURN_IF_ERROR(bucket_->Delete(put.object, cancel));
    put.object.clear();
  }
  const bool is_new = put.object.empty();
  if (is_new) {
    REPOTXN_ASSIGN_OR_RETURN(put, PutBundle(*bucket_, attachment, *records_->root().random(), id,
                                            bundle, source, cancel));
  }
  put.modified = bundle.modified;
  absl::StatusOr<Bundle> record = ReadBack(*bucket_, &put, cancel);
  // An object that was lost while it waited says nothing about the next upload.
  if (!is_new && put.object.empty()) return Send(attachment, id, bundle, source, cancel);
  if (record.ok()) put.object.clear();
  return record;
}

absl::Status Uploader::DiscardUnread(absl::string_view session,
                                     const storage::CancellationToken& cancel) {
  std::multimap<std::string, Bundle> unread;
  const auto swap = [&] {
    const storage::MutexLock lock(&mutex_);
    unread.swap(unread_);
  };
  swap();
  absl::Status status;
  std::erase_if(unread, [&](const auto& each) {
    if (!status.ok() || ParseBundleName(each.second.object)->session == session) return false;
    status = bucket_->Delete(each.second.object, cancel);
    return status.ok();
  });
  swap();
  return status;
}

absl::StatusOr<Uploader::Upload> Uploader::UploadNew(const Attachment& attachment,
                                                     const RepositoryId& id,
                                                     const Holdings& holdings,
                                                     const std::string& stem,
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
  Upload upload{bundle, local.info};
  REPOTXN_RETURN_IF_ERROR(FindShared(id, &upload, cancel));
  if (upload.twin) return upload;
  const Source source =
      local.is_evicted ? FromBucket(bucket_, cancel) : FromDisk(&records_->files(), id);
  REPOTXN_ASSIGN_OR_RETURN(upload.bundle, Send(attachment, id, bundle, source, cancel));
  return upload;
}

absl::Status Uploader::Sync(const Attachment& attachment, const RepositoryId& id,
                            absl::Time settled, const storage::CancellationToken& cancel) {
  for (bool is_done = false; !is_done;) {
    REPOTXN_ASSIGN_OR_RETURN(const Holdings holdings, records_->ReadHoldings(id));
    std::set<std::string> stems, packs;
    for (const auto& [stem, local] : holdings.local) {
      if (!holdings.inventory || !holdings.Awaits(stem) ||
          SettlingSince(local.info.modified, records_->root().clock()->Now()) > settled)
        continue;
      stems.insert(stem);
      if (IsPackStem(stem)) packs.insert(stem);
    }
    const auto sync = [&]() -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(is_done, SyncStems(attachment, id, holdings, stems, cancel));
      return absl::OkStatus();
    };
    REPOTXN_RETURN_IF_ERROR(packs_.Run(packs, cancel, sync));
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> Uploader::SyncStems(const Attachment& attachment, const RepositoryId& id,
                                         const Holdings& holdings,
                                         const std::set<std::string>& stems,
                                         const storage::CancellationToken& cancel) {
  std::vector<Upload> uploads;
  absl::Status status;
  for (const std::string& stem : stems) {
    absl::StatusOr<Upload> upload = UploadNew(attachment, id, holdings, stem, cancel);
    if (upload.ok()) {
      uploads.push_back(*std::move(upload));
      continue;
    }
    if (!absl::IsDataLoss(upload.status()) && !absl::IsNotFound(upload.status())) {
      status.Update(upload.status());
      break;
    }
    // A repository that is set aside may have got only some files of a new pack.
    if (const auto state = records_->state().FindState(id)) REPOTXN_RETURN_IF_ERROR(state->fault());
    // No snapshot is held during an upload, so a commit may have removed or replaced the files.
    REPOTXN_ASSIGN_OR_RETURN(const Holdings now, records_->ReadHoldings(id));
    if (now.Awaits(stem) && IsSameFile(now.local.at(stem).info, holdings.local.at(stem).info))
      status.Update(
          absl::DataLossError(absl::StrCat(stem, " is damaged: ", upload.status().message())));
  }
  absl::StatusOr<bool> recorded = Record(attachment, id, uploads);
  REPOTXN_RETURN_IF_ERROR(status);
  return recorded;
}

absl::StatusOr<Bundle> Uploader::SendFromAnyDisk(const Attachment& attachment,
                                                 const RepositoryId& id, const Bundle& bundle,
                                                 const storage::CancellationToken& cancel) {
  REPOTXN_ASSIGN_OR_RETURN(const auto twins, meter_->TwinsOf(id, bundle));
  std::vector<RepositoryId> places = {id};
  places.insert(places.end(), twins.begin(), twins.end());
  absl::Status obstacle;
  for (const RepositoryId& place : places) {
    // A node that does not answer must not be awaited for each fork.
    REPOTXN_ASSIGN_OR_RETURN(std::vector<Source> disks,
                             obstacle.ok() ? peers_->Disks(place, cancel) : std::vector<Source>());
    disks.insert(disks.begin(), FromDisk(&records_->files(), place));
    for (const Source& disk : disks) {
      auto sent =
          UploadBundle(*bucket_, attachment, *records_->root().random(), id, bundle, disk, cancel);
      const absl::Status& status = sent.status();
      if (sent.ok() || IsRefusedObject(status)) return sent;
      if (absl::IsDataLoss(status) || absl::IsNotFound(status) || IsEvicted(status)) continue;
      // Nor is a failing bucket sent the pack of each.
      if (!obstacle.ok() && place != id) return obstacle;
      obstacle.Update(status);
    }
  }
  REPOTXN_RETURN_IF_ERROR(obstacle);
  return absl::DataLossError("no disk has it");
}

absl::Status Uploader::Replace(const Attachment& attachment, const RepositoryId& id,
                               const Bundle& bad, const storage::CancellationToken& cancel) {
  Upload upload{.bundle = bad, .replaces = bad.object};
  REPOTXN_RETURN_IF_ERROR(FindShared(id, &upload, cancel));
  if (!upload.twin) {
    REPOTXN_ASSIGN_OR_RETURN(upload.bundle, SendFromAnyDisk(attachment, id, bad, cancel));
  }
  REPOTXN_ASSIGN_OR_RETURN(const bool is_recorded, Record(attachment, id, {upload}));
  if (!is_recorded) return absl::AbortedError("the intact copy was retired meanwhile");
  upload.twin = upload.twin.value_or(id);
  REPOTXN_ASSIGN_OR_RETURN(const auto users, records_->UsersOf(bad.object));
  for (const auto& [user, record] : users) {
    upload.bundle.modified = record.modified;
    // Its check withdraws a finding, or repairs it if this entry does not.
    peers_->Suspect(user);
    REPOTXN_RETURN_IF_ERROR(Record(attachment, user, {upload}).status());
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> Uploader::Record(const Attachment& attachment, const RepositoryId& id,
                                      const std::vector<Upload>& uploads) {
  const absl::Time now = records_->root().clock()->Now();
  bool is_complete = true;
  const absl::Status committed = records_->Commit([&](wal::Lsn at,
                                                      RecordEdit* edit) -> absl::Status {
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
        if (!upload.twin) edit->Retire(id, upload.bundle, now);
        continue;
      }
      if (upload.twin) {
        // An object gains a user only while it has one, so its last retirement is final.
        edit->RelyOnKeys(UploadedKey(*upload.twin, stem));
        REPOTXN_ASSIGN_OR_RETURN(const auto shared, records_->ReadBundle(*upload.twin, stem, at));
        if (!shared || shared->object != upload.bundle.object) {
          is_complete = false;
          continue;
        }
        // The repository may have had this pack before.
        edit->Delete(RetiredKey(id, shared->object));
      }
      if (old != nullptr) edit->Retire(id, *old, now);
      edit->Record(id, upload.bundle);
    }
    return absl::OkStatus();
  });
  REPOTXN_RETURN_IF_ERROR(committed);
  for (const Upload& upload : uploads) uploaded_bytes_ += upload.twin ? 0 : upload.bundle.bytes();
  REPOTXN_RETURN_IF_ERROR(meter_->Measure(id));
  return is_complete;
}

}  // namespace repotxn::txn::cache
