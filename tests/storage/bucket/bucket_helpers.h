// What the tests of buckets share.
#ifndef REPOTXN_TESTS_STORAGE_BUCKET_BUCKET_HELPERS_H_
#define REPOTXN_TESTS_STORAGE_BUCKET_BUCKET_HELPERS_H_

#include <set>
#include <string>

#include "absl/strings/str_join.h"
#include "storage/bucket.h"
#include "tests/support/status_matchers.h"

namespace repotxn::storage::bucket_test {

using Code = absl::StatusCode;
using ::testing::HasSubstr;
using testing::IsOkAndHolds;
using ::testing::Not;
using testing::StatusIs;

// Its period is a prime, so parts or ranges in the wrong order differ.
inline std::string Pattern(size_t size) {
  std::string bytes;
  bytes.reserve(size);
  while (bytes.size() < 251) bytes.push_back(static_cast<char>(bytes.size()));
  while (bytes.size() < size) bytes.append(bytes, 0, size - bytes.size());
  bytes.resize(size);
  return bytes;
}

inline absl::StatusOr<std::string> Read(Bucket& bucket, absl::string_view name, int64_t offset,
                                        int64_t size, const CancellationToken& cancel = {}) {
  std::string all;
  const auto append = [&](absl::string_view bytes) {
    all.append(bytes.data(), bytes.size());
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(bucket.Get(name, offset, size, append, cancel));
  return all;
}

// Sorted, and separated by spaces.
inline absl::StatusOr<std::string> Names(Bucket& bucket, absl::string_view prefix) {
  std::multiset<std::string> names;
  const auto insert = [&](const BucketObject& object) {
    names.insert(object.name);
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(bucket.List(prefix, insert, {}));
  return absl::StrJoin(names, " ");
}

}  // namespace repotxn::storage::bucket_test

#endif  // REPOTXN_TESTS_STORAGE_BUCKET_BUCKET_HELPERS_H_
