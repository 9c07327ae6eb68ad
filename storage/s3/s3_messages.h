// Reads S3's replies, and writes the one document that it needs from us. All functions are pure,
// and a malformed reply is kUnavailable.
#ifndef REPOTXN_STORAGE_S3_S3_MESSAGES_H_
#define REPOTXN_STORAGE_S3_S3_MESSAGES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/types/span.h"
#include "storage/bucket.h"
#include "storage/s3/s3_address.h"

namespace repotxn::storage {

struct S3Outcome {
  absl::Status status;  // With the codes of storage/bucket.h.
  bool is_transient = false;
  std::string code{};  // S3's name for the error, if it gave one.
  bool needs_new_connection = false;
};

// Judges a whole reply that is not the content of an object. If `document` is not empty, a success
// must be XML with that root. The message quotes the reply, and must be cleaned before it is shown.
S3Outcome JudgeS3Reply(int http_status, absl::string_view body, absl::string_view document);

struct ContentRange {
  int64_t begin = 0;
  int64_t end = 0;  // Exclusive.
  int64_t object_size = 0;
};
std::optional<ContentRange> ParseContentRange(absl::string_view header);

template <typename Row>
struct S3Page {
  std::vector<Row> rows;
  S3Query next;  // The parameters that ask for the next page. Empty on the last one.
};

struct UnfinishedUpload {
  std::string name;
  std::string id;
  std::optional<absl::Time> began;
};

// The names in these pages are whole keys.
absl::StatusOr<S3Page<BucketObject>> ParseObjectPage(absl::string_view body);
absl::StatusOr<S3Page<UnfinishedUpload>> ParseUploadPage(absl::string_view body);

absl::StatusOr<std::string> ParseUploadId(absl::string_view body);
// When the first part in a reply to ListParts was stored, if there is one.
std::optional<absl::Time> ParseFirstPartTime(absl::string_view body);

// The body of CompleteMultipartUpload for the parts 1, 2 and so on.
std::string CompletionDocument(absl::Span<const std::string> etags);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_S3_S3_MESSAGES_H_
