// What bounds the Git children of a transaction and their input. Private to txn/. Thread-safe.
#ifndef REPOTXN_TXN_STAGING_CHILD_LIMITS_H_
#define REPOTXN_TXN_STAGING_CHILD_LIMITS_H_

#include <algorithm>
#include <cstdint>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "storage/wait_limit.h"
#include "txn/object_staging.h"

namespace repotxn::txn {

// When a blob is streamed, neither this process nor Git holds more of it in memory.
inline constexpr int64_t kStreamedBlobBytesMin = 4 << 20;

// `timeout`, or less if the deadline of `limit` comes first.
inline absl::Duration TimeLeft(const storage::WaitLimit& limit, absl::Duration timeout) {
  if (limit.deadline == absl::InfiniteFuture()) return timeout;
  return std::min(timeout, std::max(limit.deadline - limit.clock->Now(), absl::Milliseconds(1)));
}

// Calls a source that the embedder wrote, and refuses an answer that cannot be true.
inline absl::StatusOr<size_t> ReadFromSource(const ByteSource& source, absl::Span<char> out) {
  if (!source) return absl::InvalidArgumentError("invalid source: expected a function");
  absl::StatusOr<size_t> size = source(out);
  if (!size.ok() || *size <= out.size()) return size;
  return absl::InvalidArgumentError(
      absl::StrCat("a source returned ", *size, " bytes: expected at most ", out.size()));
}

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_CHILD_LIMITS_H_
