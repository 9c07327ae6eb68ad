#include "services/cache/store_bucket.h"

#include <optional>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::txn::cache {

bool StoreBucket::is_configured() const {
  return records_->options().bucket != nullptr || !records_->options().url.empty();
}

absl::StatusOr<std::shared_ptr<storage::Bucket>> StoreBucket::Open() const {
  const BucketCacheOptions& options = records_->options();
  if (options.bucket != nullptr) return options.bucket;
  std::pair place(options.url, options.endpoint);
  REPOTXN_ASSIGN_OR_RETURN(const auto attachment, records_->ReadAttachment());
  if (attachment && place.first.empty()) place.first = attachment->url;
  if (attachment && place.second.empty() && absl::StripSuffix(place.first, "/") == attachment->url)
    place.second = attachment->endpoint;
  if (place.first.empty())
    return absl::FailedPreconditionError("no bucket is attached: name it with --bucket");
  const storage::MutexLock lock(&mutex_);
  std::shared_ptr<storage::Bucket>& bucket = opened_[place];
  if (bucket != nullptr) return bucket;
  REPOTXN_ASSIGN_OR_RETURN(bucket, storage::OpenBucket(place.first, {.endpoint = place.second}));
  return bucket;
}

std::string StoreBucket::url() const {
  if (const auto bucket = Open(); bucket.ok()) return (*bucket)->url();
  const auto attachment = records_->ReadAttachment().value_or(std::nullopt);
  return attachment && !is_configured() ? attachment->url : records_->options().url;
}

absl::Status StoreBucket::NoteRead(absl::Status status) {
  ++calls_;
  if (absl::IsCancelled(status)) return status;
  const bool has_answered = status.ok() || absl::IsNotFound(status) || absl::IsOutOfRange(status);
  if (!has_answered) ++errors_;
  const storage::MutexLock lock(&mutex_);
  if (outage_.ok() && !has_answered)
    storage::LogError(absl::StrCat("cannot read the bucket: ", status.message()));
  if (!outage_.ok() && has_answered) storage::LogInfo("the bucket answers again");
  outage_ = has_answered ? absl::OkStatus() : status;
  return status;
}

absl::Status StoreBucket::outage() const {
  const storage::MutexLock lock(&mutex_);
  return outage_;
}

absl::StatusOr<std::unique_ptr<storage::BucketUpload>> StoreBucket::Put(
    absl::string_view name, const storage::CancellationToken& cancel) {
  REPOTXN_ASSIGN_OR_RETURN(const auto bucket, Open());
  ++calls_;
  return bucket->Put(name, cancel);
}

absl::Status StoreBucket::Get(absl::string_view name, int64_t offset, int64_t size, Sink sink,
                              const storage::CancellationToken& cancel) {
  const auto bucket = Open();
  absl::Status taken;
  const auto take = [&](absl::string_view bytes) { return taken = sink(bytes); };
  const absl::Status status =
      bucket.ok() ? (*bucket)->Get(name, offset, size, take, cancel) : bucket.status();
  taken.Update(NoteRead(taken.ok() ? status : absl::OkStatus()));
  return taken;
}

absl::Status StoreBucket::List(absl::string_view prefix, Visitor visit,
                               const storage::CancellationToken& cancel) {
  const auto bucket = Open();
  absl::Status taken;
  const auto take = [&](const storage::BucketObject& object) { return taken = visit(object); };
  const absl::Status status = bucket.ok() ? (*bucket)->List(prefix, take, cancel) : bucket.status();
  taken.Update(NoteRead(taken.ok() ? status : absl::OkStatus()));
  return taken;
}

absl::Status StoreBucket::Delete(absl::string_view name, const storage::CancellationToken& cancel) {
  REPOTXN_ASSIGN_OR_RETURN(const auto bucket, Open());
  ++calls_;
  return bucket->Delete(name, cancel);
}

absl::Status StoreBucket::DeleteAbandonedUploads(absl::string_view prefix, absl::Time before,
                                                 const storage::CancellationToken& cancel) {
  REPOTXN_ASSIGN_OR_RETURN(const auto bucket, Open());
  ++calls_;
  return bucket->DeleteAbandonedUploads(prefix, before, cancel);
}

absl::StatusOr<std::set<std::string>> StoreBucket::ListClaims(
    const Attachment& attachment, const storage::CancellationToken& cancel) {
  const std::string prefix = attachment.claims();
  std::set<std::string> sessions;
  const auto add = [&](const storage::BucketObject& object) {
    sessions.insert(object.name.substr(prefix.size()));
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(List(prefix, add, cancel));
  return sessions;
}

absl::Status StoreBucket::CheckIsOurs(const storage::CancellationToken& cancel) {
  REPOTXN_ASSIGN_OR_RETURN(const auto attachment, records_->ReadAttachment());
  REPOTXN_ASSIGN_OR_RETURN(
      const auto sessions,
      ListClaims(attachment.value_or(Attachment{.generation = "none"}), cancel));
  if (!attachment || !sessions.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      url(), " has no ", attachment->claims(), ": expected the bucket of this store, which was ",
      attachment->url, "; check --bucket and --bucket-endpoint"));
}

absl::StatusOr<std::map<std::string, storage::BucketObject>> StoreBucket::ListOf(
    const Attachment& attachment, const RepositoryId& id,
    const storage::CancellationToken& cancel) {
  std::map<std::string, storage::BucketObject> objects;
  const auto add = [&objects](const storage::BucketObject& object) {
    objects.emplace(object.name, object);
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(List(absl::StrCat(attachment.prefix(), id.ToHex(), "/"), add, cancel));
  return objects;
}

void StoreBucket::AddTo(CacheStatus* status) const {
  status->url = url();
  status->bucket_calls = calls_.load();
  status->bucket_errors = errors_.load();
  const absl::Status failure = outage();
  status->is_reachable = failure.ok();
  if (!failure.ok())
    status->problems.push_back(
        absl::StrCat("evicted repositories are unavailable: ", failure.message()));
}

}  // namespace repotxn::txn::cache
