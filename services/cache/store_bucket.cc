#include "services/cache/store_bucket.h"

#include <algorithm>
#include <optional>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "storage/bucket/bucket_file.h"
#include "storage/bucket/bucket_rules.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::txn::cache {
namespace {

// Further ones are left to the scrubber.
constexpr size_t kRefusalsRememberedMax = 4096;
constexpr size_t kRefusalsListedMax = 5;

}  // namespace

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

absl::Status StoreBucket::NoteRead(absl::Status status, const std::string& object) {
  ++calls_;
  if (absl::IsCancelled(status)) return status;
  const bool is_refused = IsRefusedObject(status);
  const bool has_answered =
      status.ok() || absl::IsNotFound(status) || absl::IsOutOfRange(status) || is_refused;
  if (!has_answered || is_refused) ++errors_;
  const storage::MutexLock lock(&mutex_);
  if (const auto known = refused_.find(object); known != refused_.end()) {
    if (has_answered) known->second = is_refused ? std::string(status.message()) : "";
  } else if (is_refused && refused_.size() < kRefusalsRememberedMax) {
    refused_[object] = std::string(status.message());
  }
  if (!object.empty()) object_of_outage_ = has_answered ? "" : object;
  // A listing does not show that reads work again.
  if (has_answered && !object_of_outage_.empty()) return status;
  if (outage_.ok() && !has_answered)
    storage::LogError(absl::StrCat("cannot read the bucket: ", status.message()));
  if (!outage_.ok() && has_answered) storage::LogInfo("the bucket answers again");
  outage_ = has_answered ? absl::OkStatus() : status;
  return status;
}

bool StoreBucket::IsDetached() const {
  const auto attachment = records_->ReadAttachment().value_or(std::nullopt);
  return attachment && attachment->state == Attachment::State::kDetached;
}

absl::Status StoreBucket::outage() const {
  absl::Status failure;
  {
    const storage::MutexLock lock(&mutex_);
    failure = outage_;
  }
  return failure.ok() || IsDetached() ? absl::OkStatus() : failure;
}

std::string StoreBucket::object_of_outage() const {
  const storage::MutexLock lock(&mutex_);
  return object_of_outage_;
}

std::set<std::string> StoreBucket::NextRefused(size_t count) {
  std::set<std::string> objects;
  const storage::MutexLock lock(&mutex_);
  while (objects.size() < std::min(count, refused_.size())) {
    auto next = refused_.upper_bound(last_retried_);
    if (next == refused_.end()) next = refused_.begin();
    last_retried_ = next->first;
    objects.insert(next->first);
  }
  return objects;
}

void StoreBucket::Forget(const std::string& object) {
  const storage::MutexLock lock(&mutex_);
  refused_.erase(object);
  if (object.empty() || object != object_of_outage_) return;
  object_of_outage_.clear();
  outage_ = absl::OkStatus();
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
  absl::Status status =
      bucket.ok() ? (*bucket)->Get(name, offset, size, take, cancel) : bucket.status();
  if (taken.ok() && absl::IsPermissionDenied(status) && !storage::BlamesCredentials(status)) {
    // If the same credentials can list the object, the refusal may concern no other.
    const auto skip = [](const storage::BucketObject&) { return absl::OkStatus(); };
    if (List(name, skip, cancel).ok())
      status = RefusedObjectError(absl::StrCat(kIsUnreadable, status.message()));
  }
  taken.Update(NoteRead(taken.ok() ? status : absl::OkStatus(), std::string(name)));
  return taken;
}

absl::Status StoreBucket::List(absl::string_view prefix, Visitor visit,
                               const storage::CancellationToken& cancel) {
  const auto bucket = Open();
  absl::Status taken;
  const auto take = [&](const storage::BucketObject& object) { return taken = visit(object); };
  const absl::Status status = bucket.ok() ? (*bucket)->List(prefix, take, cancel) : bucket.status();
  taken.Update(NoteRead(taken.ok() ? status : absl::OkStatus(), ""));
  return taken;
}

absl::Status StoreBucket::Delete(absl::string_view name, const storage::CancellationToken& cancel) {
  REPOTXN_ASSIGN_OR_RETURN(const auto bucket, Open());
  ++calls_;
  REPOTXN_RETURN_IF_ERROR(bucket->Delete(name, cancel));
  Forget(std::string(name));
  return absl::OkStatus();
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

absl::StatusOr<StoreBucket::Listing> StoreBucket::ListOf(const Attachment& attachment,
                                                         const RepositoryId& id,
                                                         const storage::CancellationToken& cancel) {
  Listing objects;
  const auto add = [&objects](const storage::BucketObject& object) {
    objects.emplace(object.name, object);
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(List(absl::StrCat(attachment.prefix(), id.ToHex(), "/"), add, cancel));
  return objects;
}

absl::Status StoreBucket::Prove(const RepositoryId& id, const Bundle& bundle, const Listing& listed,
                                const Proof& proof, const storage::CancellationToken& cancel) {
  const absl::StatusOr<storage::BucketObject> seen =
      listed.contains(bundle.object) ? listed.at(bundle.object)
                                     : storage::StatObject(*this, bundle.object, cancel);
  if (!absl::IsNotFound(seen.status())) REPOTXN_RETURN_IF_ERROR(seen.status());
  const bool has_size = seen.ok() && seen->size == bundle.bytes();
  const bool has_new_time = has_size && seen->modified != bundle.stored_at;
  if (has_size && !has_new_time && !proof.reads_all) return ProbeObject(*this, bundle, cancel);
  REPOTXN_RETURN_IF_ERROR(VerifyObject(*this, bundle, cancel, proof.pacer));
  // The listing came first, so its time cannot be that of a change after the check. The copy is
  // proven even if that time stays unrecorded, which only costs another check.
  if (has_new_time && !records_->Redate(id, bundle, seen->modified).ok() &&
      !records_->refusal().ok())
    proof.tell_owner();
  return absl::OkStatus();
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
  std::map<std::string, std::string> refused;
  {
    const storage::MutexLock lock(&mutex_);
    refused = refused_;
  }
  std::map<RepositoryId, std::string> reasons;
  for (const auto& [object, reason] : refused) {
    if (reason.empty() || reasons.size() == kRefusalsListedMax) continue;
    const auto users = records_->UsersOf(object);
    if (users.ok() && !users->empty()) reasons.emplace(users->begin()->first, reason);
  }
  for (const auto& [id, reason] : reasons)
    status->problems.push_back(absl::StrCat("an object of ", records_->NameOf(id), " ", reason));
}

}  // namespace repotxn::txn::cache
