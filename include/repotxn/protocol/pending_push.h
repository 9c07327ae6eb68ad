// A push inside its transaction, as the callbacks in ReceivePackOptions see it.
#ifndef REPOTXN_PROTOCOL_PENDING_PUSH_H_
#define REPOTXN_PROTOCOL_PENDING_PUSH_H_

#include <cstdint>
#include <string>
#include <vector>

#include "../protocol/request.h"
#include "../protocol/result.h"
#include "../txn/transaction.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"

namespace repotxn::protocol {

// Valid only during the callback. Not thread-safe.
class PendingPush {
 public:
  virtual ~PendingPush() = default;

  virtual const Request& request() const = 0;
  // The updates that were still accepted when the callback began; never empty. Their names are
  // valid. Their old values are current, except for updates that the proc-receive hook took over.
  virtual const std::vector<PushedRef>& refs() const = 0;
  // The values of `git push --push-option`.
  virtual const std::vector<std::string>& push_options() const = 0;

  // Sees the pushed objects. Its reads are validated and its writes commit with the push. Do not
  // commit or abort it.
  virtual txn::Transaction& transaction() = 0;
  virtual const RepositoryId& repository() const = 0;

  // Whether the new value of `ref`, one of refs(), descends from the old one. True for a creation
  // and false for a deletion. kFailedPrecondition if a value does not lead to a commit.
  virtual absl::StatusOr<bool> IsFastForward(const PushedRef& ref) = 0;

  // Refuses one of refs(). The others go on unless the push is atomic or the proc-receive hook
  // took this one over.
  virtual void Refuse(const PushedRef& ref, absl::string_view why) = 0;

  // Shows `text` to the user as "remote:" lines. End it with a newline.
  virtual void Print(absl::string_view text) = 0;

  // The size of the pushed pack as it will be stored, which is what it adds to the repository's
  // quota. It includes the delta bases that the client left out. Zero if no object was pushed.
  virtual int64_t pack_bytes() const = 0;

  // The commits that the new values of `updates` reach and no ref of the repository does, as with
  // `git rev-list NEW... --not --all`. Each comes once, after its parents. `updates` are among
  // refs(): pass all of them, or `{ref}`. Read the commits through transaction().Objects().
  //
  // A commit can be new although it is not in the pack, such as one that a fork borrows. Wrong
  // commit times may add old commits to the list, but never remove a new one. The refs that are
  // compared with are not declared reads. kFailedPrecondition if a new value is missing;
  // kOutOfRange beyond 10 million parent links; kDeadlineExceeded after 2 minutes.
  virtual absl::StatusOr<std::vector<ObjectId>> NewCommits(absl::Span<const PushedRef> updates) = 0;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_PENDING_PUSH_H_
