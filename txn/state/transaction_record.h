// What other threads may know about a transaction, and the decision between its commit and an
// abort from outside. The attempts of Store::Run() share one record.
//
// One thread at a time calls the setters. For a usual transaction they neither lock nor allocate.
// Everything else is thread-safe.
#ifndef REPOTXN_TXN_STATE_TRANSACTION_RECORD_H_
#define REPOTXN_TXN_STATE_TRANSACTION_RECORD_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "storage/id128.h"
#include "storage/wait_limit.h"

namespace repotxn::txn {

// The start of an actor or origin, padded with zero bytes.
class ShortName {
 public:
  using Words = std::array<uint64_t, 7>;

  ShortName() = default;
  explicit ShortName(absl::string_view text);
  explicit ShortName(const Words& words) : words_(words) {}

  std::string text() const;
  const Words& words() const { return words_; }
  bool empty() const { return words_[0] == 0; }
  friend bool operator==(const ShortName&, const ShortName&) = default;

 private:
  Words words_ = {};
};

class TransactionRecord {
 public:
  enum class Phase : uint8_t {
    kOpen,
    kAdmitted,  // In or past its conflict check.
    kAborted,   // Final.
    kEnded,     // Final. Only tracked work reaches it.
  };
  struct Description {
    std::string actor, origin;
    std::vector<std::string> paths;
    std::vector<RepositoryId> repositories;
    bool has_more_repositories = false;
    bool is_read_only = false;
    const char* stage = nullptr;
    absl::Duration stage_since;
  };

  // Times are monotonic. Only a record that `is_tracked` has a cancellation token.
  explicit TransactionRecord(absl::Duration begun_at, bool is_tracked = false);

  void SetActor(absl::string_view actor, absl::string_view origin) ABSL_LOCKS_EXCLUDED(mutex_);
  void SetReadOnly(bool is_read_only) { is_read_only_.store(is_read_only, kRelaxed); }
  void AddRepository(const RepositoryId& id);
  // For a repository that may not exist yet.
  void AddPath(absl::string_view path) ABSL_LOCKS_EXCLUDED(mutex_);
  void SetStage(const char* stage, absl::Duration now) ABSL_LOCKS_EXCLUDED(mutex_);
  // For the thread that calls the setters.
  const ShortName& actor() const { return actor_; }

  Description Describe() const ABSL_LOCKS_EXCLUDED(mutex_);
  bool is_read_only() const { return is_read_only_.load(kRelaxed); }
  absl::Duration begun_at() const { return begun_at_; }
  Phase phase() const { return phase_.load(); }

  // Precedes the conflict check. Fails if it was aborted; otherwise it cannot be until Reopen().
  absl::Status Admit() ABSL_LOCKS_EXCLUDED(mutex_);
  // The commit that was admitted did not happen.
  void Reopen();
  // Returns the resulting phase. The first reason stays.
  Phase Abort(const absl::Status& why) ABSL_LOCKS_EXCLUDED(mutex_);
  void End();
  // The reason of an abort, or OK.
  absl::Status CheckNotAborted() const ABSL_LOCKS_EXCLUDED(mutex_);
  // Its callbacks may lock, so trigger it with no mutex held.
  storage::CancellationSource& cancellation() { return cancellation_; }

 private:
  static constexpr size_t kRepositoriesMax = 8;
  static constexpr std::memory_order kRelaxed = std::memory_order_relaxed;

  const absl::Duration begun_at_;
  std::atomic<Phase> phase_{Phase::kOpen};
  std::atomic<bool> is_read_only_{false};
  storage::CancellationSource cancellation_;
  // Published by has_actor_, and changed under the mutex after that.
  ShortName actor_, origin_;
  std::atomic<bool> has_actor_{false};
  // Published by repository_count_, which is one above the maximum if some were left out.
  std::array<RepositoryId, kRepositoriesMax> repositories_;
  std::atomic<size_t> repository_count_{0};

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::vector<std::string> paths_ ABSL_GUARDED_BY(mutex_);
  bool has_more_paths_ ABSL_GUARDED_BY(mutex_) = false;
  const char* stage_ ABSL_GUARDED_BY(mutex_) = nullptr;
  absl::Duration stage_since_ ABSL_GUARDED_BY(mutex_);
  absl::Status abort_reason_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STATE_TRANSACTION_RECORD_H_
