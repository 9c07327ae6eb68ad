// Finds the hooks that a push runs: the server's first, then the repository's.
//
// Thread-compatible.
#ifndef REPOTXN_PROTOCOL_HOOK_SET_H_
#define REPOTXN_PROTOCOL_HOOK_SET_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "protocol/push/push_policy.h"
#include "storage/id128.h"
#include "txn/transaction.h"

namespace repotxn::protocol {

enum class Hook : uint8_t {
  kPreReceive,
  kUpdate,
  kReferenceTransaction,
  kProcReceive,
  kPostReceive,
  kPostUpdate,
};

// The name of its file.
absl::string_view HookName(Hook hook);

struct HookSet {
  // For each Hook, its programs in order. A relative path starts at the repository.
  std::array<std::vector<std::string>, 6> programs;
  // For the pusher: why a hook that someone may rely on does not run. Not compared.
  std::vector<std::string> hints = {};

  const std::vector<std::string>& of(Hook hook) const {
    return programs[static_cast<size_t>(hook)];
  }
  bool has(Hook hook) const { return !of(hook).empty(); }
  bool has_pre_receive() const { return has(Hook::kPreReceive); }
  bool has_update() const { return has(Hook::kUpdate); }
  bool has_post_receive() const { return has(Hook::kPostReceive); }
  bool has_any_before() const;
  bool has_any_after() const;
  friend bool operator==(const HookSet& a, const HookSet& b) { return a.programs == b.programs; }
};

// The executable hooks in `directory`; none if that is empty. kFailedPrecondition if it cannot be
// read, since it may hold a hook that would refuse the push.
absl::StatusOr<HookSet> ReadServerHooks(const std::string& directory);

// Appends the repository's executable hooks, from hooks/ or core.hooksPath, to `hooks`. Files of
// the repository are declared reads. kFailedPrecondition if the directory cannot be read or is a
// relative path that leaves the repository.
absl::StatusOr<HookSet> ReadHookSet(txn::Transaction& txn, const RepositoryId& id,
                                    const PushPolicy& policy = {}, HookSet hooks = {});

// Adds a hint if core.hooksPath names no directory. Reads nothing unless it is set.
absl::Status HintAtMissingHooksPath(txn::Transaction& txn, const RepositoryId& id,
                                    const PushPolicy& policy, HookSet* hooks);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_HOOK_SET_H_
