// The answer to a push: one line for the pack, one for each ref, and explanations for people.
//
// Reasons are those of stock Git where it has one, because tools and people recognise them; what
// the refused ref raced with goes behind it, and to band 2 in a sentence. A client crashes on a
// refusal without reason, and prints whatever bytes it gets: a reason is never empty and holds no
// control character.
//
// Pure. Thread-compatible.
#ifndef REPOTXN_PROTOCOL_PUSH_REPORT_H_
#define REPOTXN_PROTOCOL_PUSH_REPORT_H_

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "protocol/push/push_request.h"
#include "storage/base/clean_text.h"

namespace repotxn::protocol {

// Reasons that stock Git gives.
namespace reason {
inline constexpr absl::string_view kUpdateFailed = "failed to update ref";
inline constexpr absl::string_view kMissingObjects = "missing necessary objects";
inline constexpr absl::string_view kBadName = "funny refname";
inline constexpr absl::string_view kHidden = "deny updating a hidden ref";
inline constexpr absl::string_view kHiddenDeletion = "deny deleting a hidden ref";
inline constexpr absl::string_view kInconsistentAlias = "inconsistent aliased update";
inline constexpr absl::string_view kDeletionProhibited = "deletion prohibited";
inline constexpr absl::string_view kCurrentBranch = "deletion of the current branch prohibited";
inline constexpr absl::string_view kNonFastForward = "non-fast-forward";
inline constexpr absl::string_view kPreReceiveDeclined = "pre-receive hook declined";
inline constexpr absl::string_view kUpdateHookDeclined = "hook declined";
inline constexpr absl::string_view kProcReceiveFailed = "fail to run proc-receive hook";
inline constexpr absl::string_view kProcReceiveSilent = "proc-receive failed to report status";
inline constexpr absl::string_view kAbortedByHook = "ref updates aborted by hook";
inline constexpr absl::string_view kHookWriteNotKept =
    "a hook's write cannot be kept: the hook must make it outside the repository";
inline constexpr absl::string_view kAtomicRefused = "atomic push failure";
inline constexpr absl::string_view kAtomicFailed = "atomic transaction failed";
inline constexpr absl::string_view kShallowNotAllowed = "shallow update not allowed";
inline constexpr absl::string_view kUnpackerError = "unpacker error";
}  // namespace reason

// A ref that the proc-receive hook changed for a command. What is unset is as in the command.
struct RefRewrite {
  std::string name = {};
  std::optional<ObjectId> old_value = {};
  std::optional<ObjectId> new_value = {};
  bool is_forced = false;

  friend bool operator==(const RefRewrite&, const RefRewrite&) = default;
};

// What became of one command.
struct RefReport {
  std::string name;
  std::string refusal;  // empty: done
  // Sentence for people on band 2, without the newline; may be empty.
  std::string detail;
  // The proc-receive hook carries it out instead of the server.
  bool is_delegated = false;
  std::vector<RefRewrite> rewrites = {};
  // If the name is a symbolic ref, the ref at the end of its chain.
  std::string target = {};
  // The command for `target`, if the push has one with the same values.
  std::optional<size_t> alias_of = {};
  // It is refused, and the server has not kept its objects.
  bool is_left_out = false;
  // What it was refused for, if a concurrent commit may be the cause and the store has not noticed that.
  std::string lost_ref = {};
  bool has_lost_tip = false;

  bool ok() const { return refusal.empty(); }
  // Whether the server writes a ref for it.
  bool is_applied() const { return ok() && !is_delegated && !alias_of; }
};

struct PushReport {
  std::string unpack_error;  // empty: "unpack ok"
  std::vector<RefReport> refs;

  // Refuses every command that is not refused yet.
  void RefuseAll(absl::string_view why);
  bool HasRefusal() const;
  // Passes refusals on to aliases, and in an atomic push to every command. Returns whether a
  // command is left.
  bool Narrow(bool is_atomic);
};

using storage::CleanLine;
using storage::CleanText;

// Body of the answer: band-2 details (with side bands), then the report as the client asked for
// it, then the final flush. Empty for a client that wants no report and has no side bands.
std::string EncodePushReport(const PushReport& report, const PushCapabilities& capabilities);

// One sentence on band 3: the client shows it and gives up. Only with side bands.
std::string EncodeFatal(absl::string_view text);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_PUSH_REPORT_H_
