#include "txn/state/repository_versions.h"

#include <algorithm>

#include "refs/ref_backend.h"

namespace repotxn::txn {

void RepositoryVersions::SetDisk(std::shared_ptr<const refs::RefImage> disk) {
  disk_ = std::move(disk);
  loose_refs_bound_ = kLooseRefsUnknown;
}

std::optional<RefFormat> RepositoryVersions::RefFormatAt(wal::Lsn at) const {
  if (const auto* version = formats_.FindAt(kFormatName, at)) return version->state.format;
  return disk_ == nullptr ? std::nullopt : std::optional(disk_->backend().format());
}

bool RepositoryVersions::IsConvertingAt(wal::Lsn at) const {
  // After a crash, the conversion may have begun in an earlier process.
  const auto* const format = formats_.FindAt(kFormatName, at);
  return is_converting_ || (format != nullptr && format->lsn > converted_lsn_);
}

std::map<std::string, refs::RefValue> RepositoryVersions::NewestLooseRefs() {
  std::map<std::string, refs::RefValue> loose;
  if (!formats_.has_dirty() && disk_->backend().traits().needs_packing) {
    loose = disk_->singles();
    for (const auto& dirty : refs_.dirty()) {
      const RefState& newest = dirty->second.back().state;
      if (newest.is_packed || newest.value.is_absent()) {
        loose.erase(dirty->first);
      } else {
        loose.insert_or_assign(dirty->first, newest.value);
      }
    }
  }
  loose_refs_bound_ = std::ssize(loose);
  return loose;
}

std::optional<std::pair<std::string, wal::Lsn>> RepositoryVersions::FindRefSetTo(
    const ObjectId& oid, wal::Lsn after, std::optional<wal::Lsn> kept_at) const {
  for (const auto& [name, chain] : refs_.chains()) {
    // A packing writes the same value again, so the first version of the last run has set it.
    std::optional<wal::Lsn> set_at;
    for (const auto& version : chain) {
      if (kept_at && version.lsn > *kept_at) break;
      const refs::RefValue& value = version.state.value;
      set_at = value.is_object() && value.oid() == oid ? std::optional(set_at.value_or(version.lsn))
                                                       : std::nullopt;
      if (!kept_at && set_at && version.lsn > after) return std::pair(name, version.lsn);
    }
    if (set_at && *set_at > after) return std::pair(name, *set_at);
  }
  return std::nullopt;
}

RepositoryVersions::Changes RepositoryVersions::DirtyAt(wal::Lsn target,
                                                        BeforeName before_ref) const {
  Changes changes{refs_.DirtyAt(target, before_ref), files_.DirtyAt(target)};
  // A conversion is not repeated because a later one is due: it would remove files that are
  // ordinary ones by then.
  const auto* const format = formats_.has_dirty() ? formats_.FindAt(kFormatName, target) : nullptr;
  if (format != nullptr && format->lsn > converted_lsn_) changes.ref_format = *format;
  return changes;
}

RepositoryVersions::Batch RepositoryVersions::BeginBatch(wal::Lsn target, BeforeName before_ref) {
  // A snapshot may have been ahead of a round that began before it, and may have failed half way.
  // The disk never goes back.
  target = std::max({target, materialized_lsn_, unfinished_target_});
  Batch batch{DirtyAt(target, before_ref), target, disk_, has_unfinished_batch()};
  unfinished_target_ = target;
  return batch;
}

void RepositoryVersions::FinishBatch(const Batch& batch, std::shared_ptr<const refs::RefImage> disk,
                                     wal::Lsn oldest, BeforeName before_ref) {
  REPOTXN_DCHECK(unfinished_target_ == batch.target);
  // Readers may come between any two refs. Every base is therefore captured before the image is
  // replaced, and versions go only afterwards.
  for (const auto& [name, version] : batch.refs) {
    if (version.lsn <= oldest) continue;
    before_ref();
    if (refs_.NeedsBase(name, oldest)) {
      refs_.CaptureBase(name, wal::Lsn::Zero(), RefState{disk_->Find(name)});
    }
  }
  if (batch.ref_format) {
    if (formats_.NeedsBase(kFormatName, oldest)) {
      formats_.CaptureBase(kFormatName, wal::Lsn::Zero(), {disk_->backend().format()});
    }
    formats_.Materialized(kFormatName, batch.target, oldest);
    converted_lsn_ = batch.ref_format->lsn;
    is_converting_ = false;
    loose_refs_bound_ = kLooseRefsUnknown;
  }
  disk_ = std::move(disk);
  for (const auto& [path, version] : batch.files) files_.Materialized(path, batch.target, oldest);
  for (const auto& [name, version] : batch.refs) {
    before_ref();
    refs_.Materialized(name, batch.target, oldest);
  }
  materialized_lsn_ = batch.target;
  unfinished_target_ = wal::Lsn::Zero();
}

void RepositoryVersions::Trim(wal::Lsn oldest, BeforeName before_ref) {
  refs_.TrimClean(oldest, before_ref);
  files_.TrimClean(oldest);
  formats_.TrimClean(oldest);
}

wal::Lsn RepositoryVersions::next_trim() const {
  return std::min({refs_.next_trim(), files_.next_trim(), formats_.next_trim()});
}

}  // namespace repotxn::txn
