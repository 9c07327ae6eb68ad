// Whatever a bucket replies, sizes and ranges are valid, and only NoSuchKey means an absent object.
#include <cstddef>
#include <cstdint>

#include "storage/s3/s3_messages.h"
#include "tests/support/require.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace storage = repotxn::storage;
  const absl::string_view text(reinterpret_cast<const char*>(data), size);
  for (const int http_status : {200, 404}) {
    const storage::S3Outcome outcome = storage::JudgeS3Reply(http_status, text, "ListBucketResult");
    Require(absl::IsNotFound(outcome.status) == (outcome.code == "NoSuchKey"));
    Require(http_status == 200 || !outcome.status.ok());
  }
  if (const auto range = storage::ParseContentRange(text)) {
    Require(0 <= range->begin && range->begin < range->end && range->end <= range->object_size);
  }
  if (const auto page = storage::ParseObjectPage(text); page.ok()) {
    for (const storage::BucketObject& object : page->rows) Require(object.size >= 0);
  }
  if (const auto page = storage::ParseUploadPage(text); page.ok()) {
    for (const storage::UnfinishedUpload& upload : page->rows) Require(!upload.id.empty());
  }
  Require(!storage::ParseUploadId(text).value_or("none").empty());
  storage::ParseFirstPartTime(text);
  return 0;
}
