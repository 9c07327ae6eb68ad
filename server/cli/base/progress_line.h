// One line on a terminal that shows how far a command is, and is redrawn in place.
//
// Thread-safe.
#ifndef REPOTXN_CLI_PROGRESS_LINE_H_
#define REPOTXN_CLI_PROGRESS_LINE_H_

#include <cstddef>
#include <cstdint>
#include <ostream>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "storage/progress.h"

namespace repotxn::cli {

// Such as "17" or "1.2 GiB".
std::string ProgressAmount(int64_t amount, storage::Progress::Unit unit);

// Such as "copying files: 42% (1.2 GiB of 2.9 GiB)", in printable ASCII and at most `width` long.
std::string FormatProgress(const storage::Progress& progress, size_t width);

class ProgressLine {
 public:
  // `terminal` must outlive it. If it is null, nothing is drawn.
  explicit ProgressLine(std::ostream* terminal) : terminal_(terminal) {}
  ~ProgressLine() { Erase(); }

  // Draws at most ten times a second.
  void Update(const storage::Progress& progress) ABSL_LOCKS_EXCLUDED(mutex_);
  void Erase() ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  std::ostream* const terminal_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  size_t drawn_width_ ABSL_GUARDED_BY(mutex_) = 0;
  absl::Duration drawn_at_ ABSL_GUARDED_BY(mutex_) = -absl::InfiniteDuration();
};

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_PROGRESS_LINE_H_
