// The bucket that holds the packs, and this node's cache of them (services/bucket_cache.h).
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/admin/base/bucket_json.h"
#include "server/admin/base/json_fields.h"
#include "server/admin/routes/node_calls.h"
#include "server/admin/routes/routes.h"
#include "services/bucket_cache.h"
#include "storage/status_macros.h"

namespace repotxn::admin {
namespace {

txn::CacheControl CacheControlOf(const Call& call) { return {call.cancellation, call.progress}; }

// A bucket that is full or refuses the server's credentials is no fault of the request or its
// token.
absl::Status AsServerFault(const absl::Status& status) {
  const bool blames_caller = absl::IsPermissionDenied(status) || absl::IsResourceExhausted(status);
  return blames_caller ? absl::UnavailableError(status.message()) : status;
}

Reply AttachmentReply(const txn::CacheStatus& status) {
  return {200,
          {{"state", std::string(txn::CacheStateName(status.state))},
           {"url", status.url},
           {"prefix", status.prefix}}};
}

absl::StatusOr<Reply> ShowBucket(const Matched& matched) {
  txn::BucketCache& cache = *matched.store.cache();
  Json body = CacheStatusJson(cache.Status());
  if (matched.call.query.contains("repository")) {
    REPOTXN_ASSIGN_OR_RETURN(const auto path,
                             txn::RepositoryPath::Parse(matched.call.query.at("repository")));
    body["path"] = path.text();
    REPOTXN_ASSIGN_OR_RETURN(body["is_cached"], cache.IsCached(path));
  }
  return ReplyFromThisNode(matched.store, std::move(body));
}

absl::StatusOr<Reply> UploadToBucket(const Matched& matched) {
  const auto bytes = matched.store.cache()->Upload(CacheControlOf(matched.call));
  REPOTXN_RETURN_IF_ERROR(AsServerFault(bytes.status()));
  return Reply{200, {{"uploaded_bytes", *bytes}}};
}

absl::StatusOr<Reply> EvictFromCache(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(matched.call.body));
  REPOTXN_ASSIGN_OR_RETURN(const std::string name, fields.String("repository"));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  REPOTXN_ASSIGN_OR_RETURN(const auto path, txn::RepositoryPath::Parse(name));
  txn::BucketCache& cache = *matched.store.cache();
  const absl::StatusOr<int64_t> bytes = cache.Evict(path);
  REPOTXN_RETURN_IF_ERROR(AsServerFault(bytes.status()));
  REPOTXN_ASSIGN_OR_RETURN(const bool is_cached, cache.IsCached(path));
  if (*bytes == 0 && is_cached) {
    return absl::FailedPreconditionError(absl::StrCat(
        "nothing was evicted: no pack of ", path.text(), " is uploaded; see `bucket upload`"));
  }
  return ReplyFromThisNode(matched.store, {{"path", path.text()}, {"evicted_bytes", *bytes}});
}

absl::StatusOr<Reply> AttachBucket(const Matched& matched) {
  REPOTXN_RETURN_IF_ERROR(AsServerFault(matched.store.cache()->Attach()));
  return AttachmentReply(matched.store.cache()->Status());
}

absl::StatusOr<Reply> ClaimBucket(const Matched& matched) {
  const std::string& body = matched.call.body;
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(body.empty() ? "{}" : body));
  REPOTXN_ASSIGN_OR_RETURN(const auto confirmed, fields.OptionalString("confirm"));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  const txn::CacheStatus status = matched.store.cache()->Status();
  if (status.prefix.empty() || status.state == txn::CacheStatus::State::kDetached)
    return absl::FailedPreconditionError("no bucket is attached");
  // The prefix ends in a random name, so the digest of another store does not fit.
  constexpr size_t kDigestLength = 12;
  const std::string digest = status.prefix.substr(status.prefix.find('/') + 1, kDigestLength);
  if (confirmed && *confirmed != digest) {
    return FieldError("wrong digest: expected the one that `bucket claim` prints", "confirm");
  }
  if (confirmed) REPOTXN_RETURN_IF_ERROR(AsServerFault(matched.store.cache()->Claim()));
  Reply reply = AttachmentReply(status);
  reply.body["claimed"] = confirmed.has_value();
  reply.body["digest"] = digest;
  return reply;
}

absl::StatusOr<Reply> DetachBucket(const Matched& matched) {
  txn::BucketCache& cache = *matched.store.cache();
  REPOTXN_RETURN_IF_ERROR(AsServerFault(cache.Detach(CacheControlOf(matched.call))));
  const txn::CacheStatus status = cache.Status();
  // The operator deletes the prefix of this reply, so it must be neither empty nor a new one.
  if (status.state != txn::CacheStatus::State::kDetached) {
    return absl::AbortedError(
        "a bucket was attached again, or the store is closing; see `bucket status`");
  }
  return AttachmentReply(status);
}

}  // namespace

std::vector<RouteRule> BucketRoutes() {
  using enum Right;
  using enum PrefixRule;
  // Each of these waits for the uploads that are under way.
  const RouteTraits on_owner = {.kind = CallKind::kLong};
  const RouteTraits claim = {.takes_body = true, .kind = CallKind::kLong};
  const RouteTraits evict = {.takes_body = true, .is_local = true};
  return {
      {"GET", "bucket", ShowBucket, kRead, kStore, {.query = {"repository"}, .is_local = true}},
      {"POST", "bucket/upload", UploadToBucket, kAdmin, kStore, on_owner},
      {"POST", "bucket/evict", EvictFromCache, kAdmin, kStore, evict},
      {"POST", "bucket/attach", AttachBucket, kAdmin, kStore, on_owner},
      {"POST", "bucket/claim", ClaimBucket, kAdmin, kStore, claim},
      {"POST", "bucket/detach", DetachBucket, kAdmin, kStore, on_owner},
  };
}

}  // namespace repotxn::admin
