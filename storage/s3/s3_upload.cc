#include "storage/s3/s3_upload.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/bucket/bucket_file.h"
#include "storage/bucket/bucket_rules.h"
#include "storage/status_macros.h"

namespace repotxn::storage {
namespace {

// Parts are gathered up to this size and then sent side by side. No request is left half sent
// between two calls, where a slow writer would make it time out.
constexpr size_t kS3BatchBytes = 32 << 20;
// A destructor must not hold up a shutdown.
constexpr absl::Duration kS3AbortPatience = absl::Milliseconds(500);
// A server may be silent while it joins the parts, and giving up would waste all of them.
constexpr int kS3CompletionPatiences = 6;

class S3Upload final : public BucketUpload {
 public:
  S3Upload(Bucket* bucket, S3Client* client, absl::string_view name, CancellationToken cancel)
      : bucket_(*bucket), client_(*client), name_(name), cancel_(std::move(cancel)) {}

  ~S3Upload() override {
    if (id_.empty()) return;
    S3Session session(client_, {}, kS3AbortPatience);
    IgnoreBecause(AbortS3Upload(session, name_, id_), "DeleteAbandonedUploads() tries again");
  }

  absl::Status Append(absl::string_view bytes) override {
    status_.Update(CheckNotCancelled(cancel_));
    while (status_.ok() && !bytes.empty()) {
      const size_t batch_bytes = std::max(kS3BatchBytes, S3PartBytes(etags_.size()));
      const absl::string_view taken = bytes.substr(0, batch_bytes - batch_.size());
      // Growing by doubling would overshoot, and hold two copies meanwhile.
      if (batch_.size() + taken.size() > kS3BatchBytes / 32) batch_.reserve(batch_bytes);
      batch_.append(taken.data(), taken.size());
      size_ += std::ssize(taken);
      bytes.remove_prefix(taken.size());
      if (batch_.size() == batch_bytes) status_ = SendBatch();
    }
    return status_;
  }

  absl::Status Finish() override {
    REPOTXN_RETURN_IF_ERROR(status_);
    status_ = UploadEndedError();
    if (id_.empty() && batch_.size() <= S3PartBytes(0)) {
      return S3Session(client_, cancel_).Send({"PUT", name_, {}, batch_}).status();
    }
    REPOTXN_RETURN_IF_ERROR(SendBatch());
    REPOTXN_RETURN_IF_ERROR(Complete());
    id_.clear();
    return absl::OkStatus();
  }

 private:
  absl::Status SendBatch() {
    S3Session session(client_, cancel_);
    if (id_.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(
          const S3Reply reply,
          session.Send({"POST", name_, {{"uploads", ""}}, "", "InitiateMultipartUploadResult"}));
      const absl::StatusOr<std::string> id = ParseUploadId(reply.body);
      if (!id.ok()) return client_.Located(name_, id.status());
      id_ = *id;
    }
    for (absl::string_view rest = batch_; !rest.empty();) {
      const size_t earlier = etags_.size() + session.size();
      const absl::string_view part = rest.substr(0, S3PartBytes(earlier));
      if (part.empty()) {
        return client_.Located(name_, absl::ResourceExhaustedError("the object is too large"));
      }
      session.Add(
          {"PUT", name_, {{"partNumber", absl::StrCat(earlier + 1)}, {"uploadId", id_}}, part});
      rest.remove_prefix(part.size());
    }
    while (session.size() > 0) {
      REPOTXN_ASSIGN_OR_RETURN(S3Reply reply, session.TakeOldest());
      etags_.push_back(std::move(reply.etag));
    }
    batch_.clear();
    return absl::OkStatus();
  }

  absl::Status Complete() {
    REPOTXN_DCHECK(batch_.empty() && !etags_.empty());
    const std::string parts = CompletionDocument(etags_);
    S3Session session(client_, cancel_,
                      LongCommand::Patience(kS3CompletionPatiences * client_.patience()));
    S3Request request{"POST", name_, {{"uploadId", id_}}, parts, "CompleteMultipartUploadResult"};
    request.is_slow = true;
    const absl::StatusOr<S3Reply> reply = session.Send(std::move(request));
    if (session.error_code() != "NoSuchUpload") return reply.status();
    // Either the upload was aborted, or the reply to an earlier attempt was lost. A name has only
    // one content, so an object of the right size is ours.
    const absl::StatusOr<BucketObject> object = StatObject(bucket_, name_, cancel_);
    if (!object.ok() && !absl::IsNotFound(object.status())) return object.status();
    return object.ok() && object->size == size_ ? absl::OkStatus() : reply.status();
  }

  Bucket& bucket_;
  S3Client& client_;
  const std::string name_;
  const CancellationToken cancel_;
  absl::Status status_;  // The first error stays, so that a partial object is never published.
  std::string batch_;
  int64_t size_ = 0;
  std::string id_;  // Of the multipart upload, while there is one to abort.
  std::vector<std::string> etags_;
};

}  // namespace

size_t S3PartBytes(size_t earlier_parts) {
  // The size of the object is not known in advance, so the later half of the parts is larger.
  constexpr size_t kPartsMax = 10'000;
  constexpr size_t kSmallBytes = 8 << 20;
  static_assert(kPartsMax / 2 * kSmallBytes % kS3BatchBytes == 0, "a batch has parts of one size");
  static_assert(kS3BatchBytes <= kS3ConnectionsPerCall * kSmallBytes);
  if (earlier_parts >= kPartsMax) return 0;
  return earlier_parts < kPartsMax / 2 ? kSmallBytes : 8 * kSmallBytes;
}

std::unique_ptr<BucketUpload> NewS3Upload(Bucket* bucket, S3Client* client, absl::string_view name,
                                          CancellationToken cancel) {
  return std::make_unique<S3Upload>(bucket, client, name, std::move(cancel));
}

absl::Status AbortS3Upload(S3Session& session, const std::string& name, const std::string& id) {
  REPOTXN_DCHECK(!name.empty() && !id.empty());
  const absl::StatusOr<S3Reply> reply = session.Send({"DELETE", name, {{"uploadId", id}}});
  return session.error_code() == "NoSuchUpload" ? absl::OkStatus() : reply.status();
}

}  // namespace repotxn::storage
