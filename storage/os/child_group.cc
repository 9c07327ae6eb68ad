#include "storage/os/child_group.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <mutex>

#include "absl/container/flat_hash_set.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/base/fork_count.h"
#include "storage/status_macros.h"

namespace repotxn::storage {
namespace {

// No other mutex is taken, and no clock is read, while `mutex` is held.
struct GroupList {
  std::mutex mutex;
  absl::flat_hash_set<ChildGroup*> groups;
  std::vector<const DescriptorBan*> bans;
};

thread_local ChildScope* current_child_scope = nullptr;

absl::StatusOr<Pipe> MakeLifeline() {
  REPOTXN_ASSIGN_OR_RETURN(Pipe pipe, MakePipe());
  // A user's pipes share a budget of pages, and this one never holds more than a few bytes.
  fcntl(pipe.writer.get(), F_SETPIPE_SZ, 1);
  // The end that is closed first signals the owner of the other one, and the order is not ours.
  for (const int end : {pipe.reader.get(), pipe.writer.get()}) {
    if (fcntl(end, F_SETSIG, SIGKILL) != 0 || fcntl(end, F_SETFL, O_ASYNC | O_NONBLOCK) != 0) {
      return ErrnoStatus(errno, "tie a child to this process");
    }
  }
  return pipe;
}

}  // namespace

ChildScope* ChildScope::MakeCurrent(ChildScope* scope) {
  return std::exchange(current_child_scope, scope);
}

void ChildScope::End(const absl::Status& why) {
  REPOTXN_DCHECK(!why.ok());
  GroupList& list = PerProcess<GroupList>();
  const std::lock_guard lock(list.mutex);
  end_.Update(why);
  for (ChildGroup* group : list.groups) {
    if (group->scope_ == this) group->End(why);
  }
}

void ChildScope::Release() {
  // Most transactions start no child, and must not meet on the mutex.
  if (std::exchange(is_released_, true) || !has_had_children_) return;
  GroupList& list = PerProcess<GroupList>();
  const std::lock_guard lock(list.mutex);
  for (ChildGroup* group : list.groups) {
    if (group->scope_ == this) group->scope_ = nullptr;
  }
}

DescriptorBan::DescriptorBan(int descriptor, absl::Status why)
    : descriptor_(descriptor), why_(std::move(why)) {
  REPOTXN_DCHECK(!why_.ok());
  GroupList& list = PerProcess<GroupList>();
  const std::lock_guard lock(list.mutex);
  list.bans.push_back(this);
  for (ChildGroup* group : list.groups) {
    if (group->Inherits(descriptor_)) group->End(why_);
  }
}

DescriptorBan::~DescriptorBan() {
  GroupList& list = PerProcess<GroupList>();
  const std::lock_guard lock(list.mutex);
  std::erase(list.bans, this);
}

void EndChildrenIn(absl::string_view directory, const absl::Status& why) {
  REPOTXN_DCHECK(!why.ok());
  GroupList& list = PerProcess<GroupList>();
  const std::lock_guard lock(list.mutex);
  for (ChildGroup* group : list.groups) {
    if (group->directory_ == directory) group->End(why);
  }
}

ChildGroup::ChildGroup(std::string directory, std::vector<int> inherited, Pipe lifeline)
    : directory_(std::move(directory)),
      inherited_(std::move(inherited)),
      lifeline_(std::move(lifeline)) {}

absl::StatusOr<std::unique_ptr<ChildGroup>> ChildGroup::Make(std::string directory,
                                                             std::vector<int> inherited) {
  REPOTXN_ASSIGN_OR_RETURN(Pipe lifeline, MakeLifeline());
  std::unique_ptr<ChildGroup> group(
      new ChildGroup(std::move(directory), std::move(inherited), std::move(lifeline)));
  {
    GroupList& list = PerProcess<GroupList>();
    const std::lock_guard lock(list.mutex);
    list.groups.insert(group.get());
    for (const DescriptorBan* ban : list.bans) {
      if (group->Inherits(ban->descriptor_)) group->end_.Update(ban->why_);
    }
    ChildScope* const scope = current_child_scope;
    if (scope != nullptr && !scope->is_released_ && !group->inherited_.empty()) {
      scope->has_had_children_ = true;
      group->scope_ = scope;
      group->end_.Update(scope->end_);
      group->has_limit_ = scope->limit_.deadline != absl::InfiniteFuture() ||
                          scope->limit_.cancellation.stop_possible();
    }
  }
  REPOTXN_RETURN_IF_ERROR(group->Check());
  return group;
}

ChildGroup::~ChildGroup() {
  GroupList& list = PerProcess<GroupList>();
  const std::lock_guard lock(list.mutex);
  list.groups.erase(this);
}

bool ChildGroup::Inherits(int descriptor) const {
  return std::ranges::find(inherited_, descriptor) != inherited_.end();
}

void ChildGroup::End(const absl::Status& why) {
  end_.Update(why);
  Kill();
}

void ChildGroup::Kill() const {
  // The byte is taken out again because some kernels signal only a write to an empty pipe, and an
  // earlier call may have come before the child started.
  char byte = 0;
  [[maybe_unused]] const bool has_passed =
      write(lifeline_.writer.get(), &byte, 1) == 1 && read(lifeline_.reader.get(), &byte, 1) == 1;
  REPOTXN_DCHECK(has_passed);
}

void ChildGroup::Release() const {
  for (const int end : {lifeline_.reader.get(), lifeline_.writer.get()}) fcntl(end, F_SETOWN, 0);
}

absl::Status ChildGroup::end() const {
  const std::lock_guard lock(PerProcess<GroupList>().mutex);
  return end_;
}

absl::Status ChildGroup::Check() const {
  WaitLimit limit;
  {
    const std::lock_guard lock(PerProcess<GroupList>().mutex);
    REPOTXN_RETURN_IF_ERROR(end_);
    if (scope_ != nullptr) limit = scope_->limit_;
  }
  return limit.Check();
}

}  // namespace repotxn::storage
