#include "services/cache/bucket_keeper.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/format/git_path.h"
#include "storage/bucket/bucket_file.h"
#include "storage/bucket/long_command.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/damage.h"

namespace repotxn::txn::cache {
namespace {

constexpr size_t kUploadsAtOnce = 4;
// A round of the background begins no upload after this time, so that other work gets a turn.
constexpr absl::Duration kUploadRoundMax = absl::Seconds(30);
constexpr absl::Duration kUploadRoundBeforeRepairMax = absl::Seconds(1);
constexpr absl::Duration kFailedUploadPause = absl::Minutes(1);
constexpr absl::Duration kFailedUploadPauseMax = absl::Minutes(5);
constexpr size_t kCacheProblemsListedMax = 10;

FileDamage FindingOfCopy(const std::string& stem, const std::string& object,
                         const absl::Status& fault) {
  // The wording of a refusal's kind already has the first words of its message.
  return MakeDamage(
      IsRefusedObject(fault) ? DamageKind::kCopyUnreadable : DamageKind::kCopyLost,
      IsPackStem(stem) ? objects::PackFileName(stem, objects::PathKind::kPack) : stem,
      absl::StrCat(absl::StripPrefix(fault.message(), kIsUnreadable), " (", object, ")"));
}

bool IsCurrentCopy(const Holdings& holdings, const Bundle& copy) {
  const Bundle* const current = holdings.Uploaded(copy.stem());
  return current != nullptr && current->object == copy.object;
}

}  // namespace

void BucketKeeper::Suspect(const RepositoryId& id) {
  const storage::MutexLock lock(&mutex_);
  suspects_.insert(id);
}

void BucketKeeper::SetLossSink(LossSink sink) {
  const storage::MutexLock lock(&mutex_);
  note_loss_ = std::move(sink);
}

absl::Status BucketKeeper::UploadDue(bool waits_to_settle, bool is_paced,
                                     const CacheControl& control) {
  const StoreRoot& root = records_->root();
  REPOTXN_ASSIGN_OR_RETURN(const Attachment attachment,
                           claim_.Ensure(BucketClaim::Want::kSession, control.cancellation));
  REPOTXN_RETURN_IF_ERROR(
      uploader_.DiscardUnread(attachment.sessions.back(), control.cancellation));
  // Until each repository is measured, a fork may not find the object that it could share.
  if (waits_to_settle && !meter_->has_passed()) return absl::OkStatus();
  const absl::Time due = waits_to_settle ? root.clock()->Now() : absl::InfiniteFuture();
  const absl::Duration begun = root.clock()->Monotonic();
  std::vector<RepositoryId> ids = table_->Due(due);
  {
    std::set<RepositoryId> all(ids.begin(), ids.end());
    const storage::MutexLock lock(&mutex_);
    std::erase_if(failed_uploads_,
                  [&](const auto& each) { return !is_paced || !all.contains(each.first); });
    for (const auto& [id, failure] : failed_uploads_) {
      if (failure.retry_at > begun) all.erase(id);
    }
    std::erase_if(ids, [&all](const RepositoryId& id) { return !all.contains(id); });
  }
  absl::Status of_one;  // Guarded by the mutex.
  const int64_t bytes_before = uploader_.uploaded_bytes();
  const auto caller = std::this_thread::get_id();
  const absl::Status all_tried = ForEachInParallel(
      ids.size(), root.options().background_thread ? kUploadsAtOnce : 1,
      [&](size_t i) -> absl::Status {
        REPOTXN_RETURN_IF_ERROR(storage::WaitLimit{.cancellation = control.cancellation}.Check());
        if (is_paced) {
          const absl::Duration spent = root.clock()->Monotonic() - begun;
          const storage::MutexLock lock(&mutex_);
          if (spent > (suspects_.empty() ? kUploadRoundMax : kUploadRoundBeforeRepairMax) ||
              turn_.has_waiters())
            return absl::OkStatus();
        }
        if (std::this_thread::get_id() == caller)
          storage::ReportProgress(control.progress, {"uploading repositories",
                                                     static_cast<int64_t>(i), std::ssize(ids)});
        before_upload_(ids[i]);
        // The background comes back by itself, but a command would end.
        std::optional<storage::LongCommand> patient;
        if (!is_paced) patient.emplace(uploader_.uploaded_bytes() > bytes_before);
        absl::Status status = uploader_.Sync(
            attachment, ids[i], due - records_->options().settle_time, control.cancellation);
        if (const storage::MutexLock lock(&mutex_); status.ok()) failed_uploads_.erase(ids[i]);
        if (status.ok() || !records_->refusal().ok()) return status;
        // One damaged repository must not hold up the others. So the claim is written again, to see
        // whether the fault is the bucket's.
        REPOTXN_RETURN_IF_ERROR(storage::PutBytes(
            *bucket_, attachment.claims() + attachment.sessions.back(), "", control.cancellation));
        std::string text =
            absl::StrCat("cannot upload ", records_->NameOf(ids[i]), ": ", status.message());
        const absl::Duration first_pause =
            absl::IsDataLoss(status) ? kFailedUploadPause : 5 * records_->options().interval;
        const storage::MutexLock lock(&mutex_);
        of_one.Update({status.code(), text});
        Failure& failure = failed_uploads_[ids[i]];
        const absl::Duration pause =
            std::max(first_pause, std::min(2 * failure.pause, kFailedUploadPauseMax));
        failure = {std::move(text), root.clock()->Monotonic() + pause, pause};
        return absl::OkStatus();
      });
  REPOTXN_RETURN_IF_ERROR(all_tried);
  return is_paced ? absl::OkStatus() : of_one;
}

absl::Status BucketKeeper::Collect(const storage::CancellationToken& cancel) {
  REPOTXN_ASSIGN_OR_RETURN(const Attachment attachment,
                           claim_.Ensure(BucketClaim::Want::kSession, cancel));
  absl::Status status = collector_.DeleteDue(attachment, cancel);
  // A sweep would begin a session in each round, only to meet the same obstacle.
  if (absl::IsFailedPrecondition(status) || (!status.ok() && !bucket_->outage().ok()))
    return status;
  const absl::Duration period =
      std::clamp(records_->options().grace, absl::Seconds(10), absl::Hours(24));
  if (absl::AbsDuration(records_->root().clock()->Now() - attachment.swept_at) >= period)
    status.Update(collector_.Sweep(cancel));
  if (status.ok() && claim_.MayDeleteInherited()) return collector_.RemoveUnfinished(cancel);
  return status;
}

absl::Status BucketKeeper::RunRound(bool is_paced, const storage::CancellationToken& cancel) {
  const BucketCacheOptions& options = records_->options();
  std::set<RepositoryId> suspects;
  LossSink note_loss;
  absl::Status status = InTurn(cancel, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_wanted, claim_.IsWanted());
    if (!is_wanted || !records_->refusal().ok()) {
      collector_.ResetUnclaimed();
      const storage::MutexLock lock(&mutex_);
      upload_failure_ = deletion_failure_ = absl::OkStatus();
      failed_uploads_.clear();
      return absl::OkStatus();
    }
    // Other nodes cannot ask for uploads, so the backlog is kept well below the size of a cache.
    const bool is_hurried =
        is_hurried_.exchange(false) ||
        (options.cache_bytes > 0 && table_->totals().backlog > options.cache_bytes / 4);
    absl::Status uploaded = UploadDue(!is_hurried, is_paced, {.cancellation = cancel});
    std::optional<absl::Status> collected;
    // A full bucket refuses uploads until something is deleted.
    const absl::Duration now = records_->root().clock()->Monotonic();
    if ((uploaded.ok() || absl::IsResourceExhausted(uploaded)) &&
        (!is_paced || now >= collect_at_)) {
      collect_at_ = now + std::min(options.grace / 4, absl::Minutes(1));
      collected = Collect(cancel);
      // The status must not go on showing an outage that has ended.
      if (absl::IsUnavailable(*collected))
        collect_at_ = std::min(collect_at_, now + 5 * options.interval);
    }
    const storage::MutexLock lock(&mutex_);
    upload_failure_ = uploaded;
    if (collected) uploaded.Update(deletion_failure_ = *collected);
    note_loss = note_loss_;
    if (upload_failure_.ok() && note_loss) suspects.swap(suspects_);
    return uploaded;
  });
  for (const RepositoryId& id : suspects) {
    const auto checked = CheckCopies(id, PackGate::Check::kRepair, nullptr, cancel);
    if (!checked.ok()) Suspect(id);
    if (checked.ok() && records_->refusal().ok()) note_loss(id, checked->damage);
    status.Update(checked.status());
  }
  return status;
}

absl::StatusOr<int64_t> BucketKeeper::Upload(const CacheControl& control) {
  const int64_t before = uploader_.uploaded_bytes();
  REPOTXN_RETURN_IF_ERROR(meter_->MeasureAll(control.cancellation));
  const auto upload = [&] {
    // The operator may have mended something that helps only new objects, such as their key.
    REPOTXN_RETURN_IF_ERROR(uploader_.DiscardUnread(/*session=*/"", control.cancellation));
    return UploadDue(/*waits_to_settle=*/false, /*is_paced=*/false, control);
  };
  REPOTXN_RETURN_IF_ERROR(InTurn(control.cancellation, upload));
  if (const auto id = table_->FindStuck()) {
    REPOTXN_ASSIGN_OR_RETURN(const Holdings holdings, records_->ReadHoldings(*id));
    if (holdings.exists && !holdings.inventory)
      return absl::FailedPreconditionError(
          absl::StrCat("cannot upload ", records_->NameOf(*id), ": it has no inventory yet"));
  }
  return uploader_.uploaded_bytes() - before;
}

absl::Status BucketKeeper::Ensure(BucketClaim::Want want,
                                  const storage::CancellationToken& cancel) {
  return InTurn(cancel, [&] {
    REPOTXN_RETURN_IF_ERROR(claim_.Ensure(want, cancel).status());
    if (want == BucketClaim::Want::kSoleUse) {
      claim_.Grant();
      collector_.ResetUnclaimed();
    }
    collect_at_ = absl::ZeroDuration();
    const storage::MutexLock lock(&mutex_);
    deletion_failure_ = absl::OkStatus();
    return absl::OkStatus();
  });
}

absl::Status BucketKeeper::Detach(const CacheControl& control) {
  return InTurn(control.cancellation, [&]() -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(records_->refusal());
    REPOTXN_ASSIGN_OR_RETURN(const auto before, records_->ReadAttachment());
    if (!before) return absl::FailedPreconditionError("no bucket is attached");
    if (before->state != Attachment::State::kDetached) {
      Attachment detaching = *before;
      detaching.state = Attachment::State::kDetaching;
      REPOTXN_RETURN_IF_ERROR(records_->ReplaceAttachment(before, detaching));
      absl::Status filled = peers_->FillAll(control);
      // A new owner calls the detachment off with a new session, after which nodes may evict.
      Attachment after = detaching;
      after.state = filled.ok() ? Attachment::State::kDetached : Attachment::State::kAttached;
      filled.Update(records_->ReplaceAttachment(detaching, after));
      REPOTXN_RETURN_IF_ERROR(filled);
    }
    REPOTXN_RETURN_IF_ERROR(claim_.DropRecords());
    // A node that joined at the last moment has trusted the records.
    return peers_->is_cluster() ? peers_->FillAll(control) : absl::OkStatus();
  });
}

absl::Status BucketKeeper::Replace(const RepositoryId& id, const Bundle& bad,
                                   const absl::Status& fault,
                                   const storage::CancellationToken& cancel) {
  storage::Clock* const clock = records_->root().clock();
  // This finds the forks that have an intact copy. The repair is worth trying even without them.
  if (const absl::Status measured = meter_->MeasureAll(cancel); !measured.ok())
    storage::LogWarning(absl::StrCat("cannot measure the cache: ", measured.message()));
  return InTurn(cancel, [&]() -> absl::Status {
    // While new objects are refused too, the whole cache would be uploaded over and over.
    if (IsRefusedObject(fault) && clock->Monotonic() < replace_refused_at_) return fault;
    REPOTXN_ASSIGN_OR_RETURN(const Attachment attachment,
                             claim_.Ensure(BucketClaim::Want::kSession, cancel));
    absl::Status replaced = uploader_.Replace(attachment, id, bad, cancel);
    if (IsRefusedObject(replaced)) replace_refused_at_ = clock->Monotonic() + kFailedUploadPause;
    if (!absl::IsDataLoss(replaced)) return replaced;
    // While this call waited for its turn, the pack may have been removed, or uploaded again and
    // evicted. No disk has it then, but nothing is lost.
    REPOTXN_ASSIGN_OR_RETURN(const Holdings now, records_->ReadHoldings(id));
    return IsCurrentCopy(now, bad) ? replaced : absl::OkStatus();
  });
}

absl::StatusOr<std::optional<FileDamage>> BucketKeeper::Mend(
    const RepositoryId& id, const Bundle& bad, const absl::Status& fault, PackGate::Check check,
    const storage::CancellationToken& cancel) {
  const std::string stem = bad.stem();
  FileDamage finding = FindingOfCopy(stem, bad.object, fault);
  REPOTXN_RETURN_IF_ERROR(bucket_->CheckIsOurs(cancel));
  if (!IsRefusedObject(fault)) evictor_->Doubt(bad.object);
  if (check < PackGate::Check::kRepair) return finding;
  const absl::Status replaced = Replace(id, bad, fault, cancel);
  if (IsRefusedObject(fault) && !replaced.ok() && !absl::IsCancelled(replaced)) {
    if (check != PackGate::Check::kAccept) return finding;
    return absl::FailedPreconditionError(
        absl::StrCat(finding.file, " is not lost and cannot be given up: ", finding.problem));
  }
  if (!absl::IsDataLoss(replaced)) {
    REPOTXN_RETURN_IF_ERROR(replaced);
    bucket_->Forget(bad.object);
    storage::LogWarning(absl::StrCat("uploaded ", stem, " of repository ", id.ToHex(),
                                     " again: ", finding.problem));
    return std::nullopt;
  }
  if (check == PackGate::Check::kAccept || !IsPackStem(stem))
    REPOTXN_RETURN_IF_ERROR(records_->files().Unmark(id, stem));
  if (!IsPackStem(stem)) {
    // Housekeeping writes a derived file anew.
    REPOTXN_RETURN_IF_ERROR(records_->Commit([&](wal::Lsn, RecordEdit* edit) {
      edit->Delete(UploadedKey(id, stem));
      return absl::OkStatus();
    }));
    return std::nullopt;
  }
  absl::StrAppend(&finding.problem, ", and no disk has it");
  return finding;
}

absl::StatusOr<std::vector<FileDamage>> BucketKeeper::CheckStranded(
    const RepositoryId& id, const Holdings& holdings, const storage::CancellationToken& cancel) {
  std::vector<FileDamage> damage;
  for (const auto& [stem, local] : holdings.local) {
    if (!holdings.IsStranded(stem)) continue;
    REPOTXN_RETURN_IF_ERROR(bucket_->probed_outage());
    const absl::StatusOr<Bundle> marker = records_->files().ReadMarker(id, stem);
    absl::Status fault = marker.ok() ? ProbeObject(*bucket_, *marker, cancel) : marker.status();
    if (fault.ok()) continue;
    // The pack may have been removed or uploaded during the check.
    REPOTXN_ASSIGN_OR_RETURN(const Holdings now, records_->ReadHoldings(id));
    if (!now.IsStranded(stem)) continue;
    if (!IsFaultOfObject(fault)) return fault;
    damage.push_back(FindingOfCopy(stem, marker.ok() ? marker->object : "unknown", fault));
  }
  return damage;
}

absl::StatusOr<PackGate::Checked> BucketKeeper::CheckCopies(
    const RepositoryId& id, PackGate::Check check, const PackGate::Pacer& pacer,
    const storage::CancellationToken& cancel) {
  PackGate::Checked checked;
  const bool reads = check != PackGate::Check::kSizes;
  if (reads && !records_->refusal().ok()) return checked;
  REPOTXN_ASSIGN_OR_RETURN(const Holdings holdings, records_->ReadHoldings(id));
  REPOTXN_ASSIGN_OR_RETURN(checked.damage, CheckStranded(id, holdings, cancel));
  REPOTXN_ASSIGN_OR_RETURN(const auto attachment, records_->ReadAttachment());
  if (!attachment || attachment->state == Attachment::State::kDetached || holdings.uploaded.empty())
    return checked;
  if (!reads) REPOTXN_RETURN_IF_ERROR(bucket_->probed_outage());
  REPOTXN_ASSIGN_OR_RETURN(const auto listed, bucket_->ListOf(*attachment, id, cancel));
  const StoreBucket::Proof proof{reads, pacer, [&] { peers_->Suspect(id); }};
  // During the check, a pack may be removed, its object replaced, or the bucket detached. What has
  // gone wrong with the copy is then of no concern.
  const auto is_obsolete = [&](const Bundle& copy) -> absl::StatusOr<bool> {
    if (bucket_->IsDetached()) return true;
    REPOTXN_ASSIGN_OR_RETURN(const Holdings now, records_->ReadHoldings(id));
    return !IsCurrentCopy(now, copy);
  };
  for (const auto& [stem, bundle] : holdings.uploaded) {
    absl::Status fault = bucket_->Prove(id, bundle, listed, proof, cancel);
    if (fault.ok()) continue;
    if (!IsFaultOfObject(fault)) return fault;
    REPOTXN_ASSIGN_OR_RETURN(const bool is_skipped, is_obsolete(bundle));
    if (is_skipped) continue;
    const auto mended = Mend(id, bundle, fault, check, cancel);
    if (absl::IsFailedPrecondition(mended.status()) && is_obsolete(bundle).value_or(false))
      continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto finding, mended);
    if (finding) checked.damage.push_back(*finding);
    if (!finding) ++checked.repaired;
  }
  if (!reads && !checked.damage.empty()) peers_->Suspect(id);
  return checked;
}

absl::Status BucketKeeper::Search(BucketSearch* search, bool deletes,
                                  const storage::CancellationToken& cancel) {
  search->repositories.clear();
  search->left.clear();
  // This takes nearly all the time, and uploads go on meanwhile.
  REPOTXN_RETURN_IF_ERROR(collector_.ReadIndexes(search, cancel));
  return InTurn(cancel, [&] { return collector_.Search(search, deletes, cancel); });
}

bool BucketKeeper::are_uploads_working() const {
  const storage::MutexLock lock(&mutex_);
  return upload_failure_.ok() && failed_uploads_.empty();
}

void BucketKeeper::AddTo(CacheStatus* status) const {
  status->uploaded_bytes = uploader_.uploaded_bytes();
  status->deleted_bytes = collector_.deleted_bytes();
  status->is_claimed = claim_.is_claimed();
  status->unclaimed_bytes = collector_.unclaimed_bytes();
  const auto add = [status](std::string text) {
    if (status->problems.size() < kCacheProblemsListedMax)
      status->problems.push_back(std::move(text));
  };
  const storage::MutexLock lock(&mutex_);
  if (!upload_failure_.ok()) add(absl::StrCat("nothing is uploaded: ", upload_failure_.message()));
  if (!deletion_failure_.ok())
    add(absl::StrCat("nothing is deleted from the bucket: ", deletion_failure_.message()));
  for (const auto& [id, failure] : failed_uploads_) add(failure.text);
}

}  // namespace repotxn::txn::cache
