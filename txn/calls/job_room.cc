#include "txn/calls/job_room.h"

#include <algorithm>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "objects/error_detail.h"
#include "txn/commit/pack_jobs.h"

namespace repotxn::txn {
namespace {

// This covers a line in a list of objects and a row in each index, also with SHA-256.
constexpr int64_t kJobBytesPerObject = 200;
// Clients write for as long as a job runs, so their share grows with it. A small merge frees space,
// and has to run even when there is little.
constexpr int64_t kClientRoomMin = 1 << 20;
constexpr int64_t kClientRoomMax = 256 << 20;
constexpr int64_t kJobBytesPerClientByte = 4;
constexpr absl::string_view kNeededBytesDetail = "needed_bytes";

}  // namespace

absl::Status SetRoomAsideForJob(const ActiveTransaction& txn, int64_t pack_bytes, int64_t objects) {
  // Without a reserve, writes are attempted until they fail.
  if (txn.job() == nullptr || txn.committed().root().options().reserve_bytes == 0)
    return absl::OkStatus();
  const int64_t bytes = pack_bytes + objects * kJobBytesPerObject;
  const int64_t of_all_jobs = txn.job()->SetRoomAside(bytes);
  // The old packs may stay, as for a fork, so the background must not use up the released reserve.
  const int64_t kept_back =
      txn.job()->is_background() ? txn.committed().root().space()->released_bytes() / 2 : 0;
  // What the others have written so far counts twice, which must not hold up the smallest merges.
  const int64_t needed = kept_back + (bytes > kClientRoomMin ? of_all_jobs : bytes) +
                         std::clamp(bytes / kJobBytesPerClientByte, kClientRoomMin, kClientRoomMax);
  const auto measure = [&] { return txn.fs().FreeBytes().value_or(needed); };
  int64_t free_bytes = measure();
  if (free_bytes < needed && txn.committed().gate() != nullptr) {
    txn.committed().gate()->EvictFor(needed, txn.limit().cancellation);
    free_bytes = measure();
  }
  if (free_bytes >= needed) return absl::OkStatus();
  txn.job()->SetRoomAside(0);
  const absl::Status put_off = absl::FailedPreconditionError(
      absl::StrCat("the task is put off: it needs ", (needed >> 20) + 1,
                   " MiB of free disk space, and there are ", free_bytes >> 20, " MiB"));
  return objects::WithDetail(put_off, kNeededBytesDetail, absl::StrCat(needed));
}

int64_t RoomNeededBy(const absl::Status& status) {
  int64_t bytes = 0;
  return absl::SimpleAtoi(objects::ErrorDetail(status, kNeededBytesDetail), &bytes) ? bytes : 0;
}

}  // namespace repotxn::txn
