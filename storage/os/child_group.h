// Ends a child and all that it started: on request, with the work that it belongs to, and when this
// process ends in any way.
#ifndef REPOTXN_STORAGE_OS_CHILD_GROUP_H_
#define REPOTXN_STORAGE_OS_CHILD_GROUP_H_

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/os/descriptor.h"
#include "storage/wait_limit.h"

namespace repotxn::storage {

// Work that children belong to, such as a transaction. A child belongs to the current scope of the
// thread that starts it, provided that it inherits a descriptor. Git inherits the store's LOCK.
// Hooks inherit nothing, because some of them must run after their transaction has failed.
//
// End() is thread-safe. The rest is for the one thread at a time that does the work.
class ChildScope {
 public:
  explicit ChildScope(WaitLimit limit = {}) : limit_(std::move(limit)) {}
  ~ChildScope() { Release(); }
  ChildScope(const ChildScope&) = delete;
  ChildScope& operator=(const ChildScope&) = delete;

  // Makes `scope`, which may be null, the current one of this thread. Returns the previous one,
  // which the caller restores before `scope` is destroyed.
  static ChildScope* MakeCurrent(ChildScope* scope);

  // Kills its children and refuses new ones. Their calls fail with `why`. The first reason stays.
  void End(const absl::Status& why);
  // Present and future children no longer belong to it, and are free of its limit.
  void Release();

 private:
  friend class ChildGroup;

  const WaitLimit limit_;
  bool has_had_children_ = false;
  bool is_released_ = false;
  absl::Status end_;  // Guarded by the mutex of the list of groups.
};

// Kills the children that inherited `descriptor`, and refuses such children until it is destroyed.
// Their calls fail with `why`.
class DescriptorBan {
 public:
  DescriptorBan(int descriptor, absl::Status why);
  ~DescriptorBan();
  DescriptorBan(const DescriptorBan&) = delete;
  DescriptorBan& operator=(const DescriptorBan&) = delete;

 private:
  friend class ChildGroup;

  const int descriptor_;
  const absl::Status why_;
};

// Kills the children that were started in `directory`. Their calls fail with `why`. Thread-safe.
void EndChildrenIn(absl::string_view directory, const absl::Status& why);

// The process group of one ChildProcess. Thread-safe.
//
// This process holds both ends of a pipe, the lifeline, and the kernel is told to send SIGKILL to
// the group at any event on it (O_ASYNC, F_SETSIG). Closing either end is such an event, so the
// group dies with this process even if no code of ours runs any more. The kernel refers to the
// group itself and not to its number, so a later group with the same number is safe.
class ChildGroup {
 public:
  // For a child that is about to start. Fails as Check() does, and if descriptors have run out.
  static absl::StatusOr<std::unique_ptr<ChildGroup>> Make(std::string directory,
                                                          std::vector<int> inherited);
  // Kills the group unless it was released.
  ~ChildGroup();
  ChildGroup(const ChildGroup&) = delete;
  ChildGroup& operator=(const ChildGroup&) = delete;

  // The child makes its group the owner (F_SETOWN) of both ends before it calls exec.
  const Pipe& lifeline() const { return lifeline_; }

  void Kill() const;
  // From now on nothing kills the group, not even Kill().
  void Release() const;

  // Why a scope, a ban or EndChildrenIn() has killed the group, or OK.
  absl::Status end() const;
  // The same, or the error of its scope's limit. Nothing announces the latter, so whoever waits for
  // a child that has_limit() calls this from time to time.
  absl::Status Check() const;
  bool has_limit() const { return has_limit_; }

 private:
  friend class ChildScope;
  friend class DescriptorBan;
  friend void EndChildrenIn(absl::string_view directory, const absl::Status& why);

  ChildGroup(std::string directory, std::vector<int> inherited, Pipe lifeline);
  bool Inherits(int descriptor) const;
  // Requires the mutex of the list of groups.
  void End(const absl::Status& why);

  const std::string directory_;
  const std::vector<int> inherited_;
  const Pipe lifeline_;
  bool has_limit_ = false;
  // Guarded by the mutex of the list of groups.
  const ChildScope* scope_ = nullptr;
  absl::Status end_;
};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_OS_CHILD_GROUP_H_
