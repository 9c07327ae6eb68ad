#include "storage/s3/s3_bucket.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "storage/bucket/bucket_file.h"
#include "storage/bucket/bucket_rules.h"
#include "storage/bucket/open_bucket.h"
#include "storage/s3.h"
#include "storage/s3/s3_session.h"
#include "storage/s3/s3_upload.h"
#include "storage/status_macros.h"

namespace repotxn::storage {
namespace {

// A server has least work with ranges that are the parts of the upload.
constexpr int64_t kS3RangeBytes = 8 << 20;
// The sink gets no more at once, so that a slow one notices a cancellation soon.
constexpr size_t kS3SinkBytes = 256 << 10;

class S3Bucket final : public Bucket {
 public:
  explicit S3Bucket(std::unique_ptr<S3Client> client) : client_(std::move(client)) {}

  std::string url() const override { return client_->address().url; }

  absl::StatusOr<std::unique_ptr<BucketUpload>> Put(absl::string_view name,
                                                    const CancellationToken& cancel) override {
    REPOTXN_RETURN_IF_ERROR(CheckObjectName(name));
    REPOTXN_RETURN_IF_ERROR(CheckNotCancelled(cancel));
    return NewS3Upload(this, client_.get(), name, cancel);
  }

  absl::Status Get(absl::string_view name, int64_t offset, int64_t size, Sink sink,
                   const CancellationToken& cancel) override {
    REPOTXN_RETURN_IF_ERROR(CheckObjectRange(name, offset, size));
    const int64_t end = offset + size;
    if (size == 0) {
      // HTTP has no empty range.
      REPOTXN_ASSIGN_OR_RETURN(const BucketObject object, StatObject(*this, name, cancel));
      return object.size < end ? ObjectTooShortError(url(), name, end) : absl::OkStatus();
    }
    // The oldest range goes to the sink as it arrives, while the later ones fill their buffers.
    S3Session session(*client_, cancel);
    S3Reply spare;
    while (offset < end || session.size() > 0) {
      while (offset < end && session.size() < kS3ConnectionsPerCall) {
        const int64_t bytes = std::min(end - offset, kS3RangeBytes);
        session.Add({.method = "GET", .name = std::string(name), .offset = offset, .size = bytes},
                    std::exchange(spare.body, {}));
        offset += bytes;
      }
      REPOTXN_RETURN_IF_ERROR(StreamOldest(session, sink, cancel));
      REPOTXN_ASSIGN_OR_RETURN(spare, session.TakeOldest());
    }
    return absl::OkStatus();
  }

  absl::Status List(absl::string_view prefix, Visitor visit,
                    const CancellationToken& cancel) override {
    return VisitRows(
        {"GET", "", {{"list-type", "2"}, {"max-keys", "1000"}}, "", "ListBucketResult"},
        ParseObjectPage, prefix, cancel, visit);
  }

  absl::Status Delete(absl::string_view name, const CancellationToken& cancel) override {
    REPOTXN_RETURN_IF_ERROR(CheckObjectName(name));
    S3Session session(*client_, cancel);
    const absl::StatusOr<S3Reply> reply = session.Send({"DELETE", std::string(name)});
    return session.error_code() == "NoSuchKey" ? absl::OkStatus() : reply.status();
  }

  absl::Status DeleteAbandonedUploads(absl::string_view prefix, absl::Time before,
                                      const CancellationToken& cancel) override {
    return VisitRows({"GET", "", {{"uploads", ""}}, "", "ListMultipartUploadsResult"},
                     ParseUploadPage, prefix, cancel, [&](const UnfinishedUpload& upload) {
                       return AbortIfOlder(upload, before, cancel);
                     });
  }

 private:
  static absl::Status StreamOldest(S3Session& session, Sink sink, const CancellationToken& cancel) {
    for (size_t passed = 0;;) {
      const absl::string_view fresh = session.oldest_content().substr(passed, kS3SinkBytes);
      if (fresh.empty() && session.is_oldest_done()) return absl::OkStatus();
      REPOTXN_RETURN_IF_ERROR(CheckNotCancelled(cancel));
      REPOTXN_RETURN_IF_ERROR(fresh.empty() ? session.Step() : sink(fresh));
      passed += fresh.size();
    }
  }

  // Visits the rows of a paged listing, with object names in place of their keys.
  template <typename Row, typename Visit>
  absl::Status VisitRows(const S3Request& listing,
                         absl::StatusOr<S3Page<Row>> (*parse)(absl::string_view),
                         absl::string_view prefix, const CancellationToken& cancel, Visit visit) {
    REPOTXN_RETURN_IF_ERROR(CheckObjectPrefix(prefix));
    const std::string key_prefix = absl::StrCat(client_->address().prefix, prefix);
    S3Query position;
    do {
      S3Request request = listing;
      request.query["prefix"] = key_prefix;
      request.query.insert(position.begin(), position.end());
      REPOTXN_ASSIGN_OR_RETURN(const S3Reply reply, S3Session(*client_, cancel).Send(request));
      absl::StatusOr<S3Page<Row>> page = parse(reply.body);
      if (!page.ok()) return client_->Located(prefix, page.status());
      if (!position.empty() && page->next == position) {
        return client_->Located(prefix, absl::UnavailableError("the listing does not advance"));
      }
      for (Row& row : page->rows) {
        REPOTXN_RETURN_IF_ERROR(CheckNotCancelled(cancel));
        if (!absl::StartsWith(row.name, key_prefix)) continue;
        row.name.erase(0, client_->address().prefix.size());
        // Other programs leave keys that are not names, such as the markers of folders.
        if (CheckObjectName(row.name).ok()) REPOTXN_RETURN_IF_ERROR(visit(row));
      }
      position = std::move(page->next);
    } while (!position.empty());
    return absl::OkStatus();
  }

  absl::Status AbortIfOlder(const UnfinishedUpload& upload, absl::Time before,
                            const CancellationToken& cancel) {
    S3Session session(*client_, cancel);
    std::optional<absl::Time> began = upload.began;
    if (!began.has_value()) {
      // SeaweedFS dates only the parts. An upload without any takes no space.
      const absl::StatusOr<S3Reply> parts =
          session.Send({"GET",
                        upload.name,
                        {{"max-parts", "1"}, {"uploadId", upload.id}},
                        "",
                        "ListPartsResult"});
      if (session.error_code() == "NoSuchUpload") return absl::OkStatus();
      REPOTXN_RETURN_IF_ERROR(parts.status());
      began = ParseFirstPartTime(parts->body);
    }
    if (!began.has_value() || *began >= before) return absl::OkStatus();
    return AbortS3Upload(session, upload.name, upload.id);
  }

  const std::unique_ptr<S3Client> client_;
};

}  // namespace

absl::StatusOr<std::shared_ptr<Bucket>> OpenS3Bucket(absl::string_view location,
                                                     const BucketOptions& options,
                                                     AwsVariables variables) {
  REPOTXN_ASSIGN_OR_RETURN(auto client, S3Client::Open(location, options, std::move(variables)));
  return std::make_shared<S3Bucket>(std::move(client));
}

void EnableS3() {
  SetS3Opener([](absl::string_view location, const BucketOptions& options) {
    return OpenS3Bucket(location, options, ProcessAwsVariables());
  });
}

}  // namespace repotxn::storage
