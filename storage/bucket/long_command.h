// Makes this thread's requests to any bucket outlast an outage, because a failure would waste the
// work of a long command. That starts with the first answer, so that a wrong address still fails
// soon, and ends when a request is given up, so that the clean-up does not wait again.
//
// An object belongs to the thread that created it. Objects may be nested.
#ifndef REPOTXN_STORAGE_BUCKET_LONG_COMMAND_H_
#define REPOTXN_STORAGE_BUCKET_LONG_COMMAND_H_

#include <algorithm>
#include <utility>

#include "absl/time/time.h"

namespace repotxn::storage {

class LongCommand {
 public:
  // A thread that helps another passes that thread's IsPatient().
  explicit LongCommand(bool is_patient = IsPatient())
      : outer_(std::exchange(current_, this)), is_patient_(is_patient) {}
  ~LongCommand() { current_ = outer_; }
  LongCommand(const LongCommand&) = delete;
  LongCommand& operator=(const LongCommand&) = delete;

  static bool IsPatient() { return current_ != nullptr && current_->is_patient_; }
  // How long a request of this thread may go without progress.
  static absl::Duration Patience(absl::Duration usual) {
    return IsPatient() ? std::max(usual, kPatience) : usual;
  }
  static void NoteRequest(bool was_answered) {
    if (current_ != nullptr) current_->is_patient_ = was_answered;
  }

 private:
  // The lease on a backup directory lasts longer.
  static constexpr absl::Duration kPatience = absl::Seconds(90);
  static inline thread_local LongCommand* current_ = nullptr;

  LongCommand* const outer_;
  bool is_patient_;
};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_BUCKET_LONG_COMMAND_H_
