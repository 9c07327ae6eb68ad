#include "services/cache/probation.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"

namespace repotxn::txn::cache {
namespace {

// A running store looks for the claims of others at least once a minute, between its uploads.
constexpr absl::Duration kProbationMax = absl::Minutes(15);

}  // namespace

Probation::Probation(BucketRecords* records, bool was_closed_cleanly) : records_(records) {
  const auto attachment = records_->ReadAttachment();
  if ((attachment.ok() && !*attachment) || REPOTXN_PLANT("cache.no_probation")) return;
  storage::MetadataStore* const metadata = records_->state().metadata();
  is_owed_ = !was_closed_cleanly || !absl::IsNotFound(metadata->Get(kProbationKey).status());
  if (was_closed_cleanly) return;
  // A clean close flushes the row, and any other end begins a new probation.
  storage::MetadataBatch batch;
  batch.Put(kProbationKey, "");
  if (const auto noted = metadata->Write(batch, storage::MetadataSync::kUnsynced); !noted.ok())
    storage::LogWarning(absl::StrCat("cannot note the crash for the bucket: ", noted.message()));
}

absl::Status Probation::NoteClaim() {
  if (!claimed_at_) claimed_at_ = records_->root().clock()->Monotonic();
  return left() > absl::ZeroDuration() ? absl::OkStatus() : Waive();
}

absl::Status Probation::Waive() {
  if (!is_owed_) return absl::OkStatus();
  storage::MetadataBatch batch;
  batch.Delete(kProbationKey);
  REPOTXN_RETURN_IF_ERROR(
      records_->state().metadata()->Write(batch, storage::MetadataSync::kUnsynced));
  is_owed_ = false;
  return absl::OkStatus();
}

absl::Duration Probation::left() const {
  if (!is_owed_) return absl::ZeroDuration();
  const absl::Duration now = records_->root().clock()->Monotonic();
  const absl::Duration length = std::min(records_->options().grace, kProbationMax);
  return std::max(claimed_at_.value_or(now) + length - now, absl::ZeroDuration());
}

}  // namespace repotxn::txn::cache
