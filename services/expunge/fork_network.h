// Finds out what an expunge has to remove from a fork network, and which refs prevent that.
//
// The survey holds no snapshot while it reads objects, so its result may be out of date. Safety
// does not rest on it: each repack keeps whatever is referred to when it commits. Thread-safe.
#ifndef REPOTXN_SERVICES_EXPUNGE_FORK_NETWORK_H_
#define REPOTXN_SERVICES_EXPUNGE_FORK_NETWORK_H_

#include <vector>

#include "absl/status/statusor.h"
#include "services/expunge.h"
#include "services/expunge/store_parts.h"
#include "txn/format/catalogue.h"

namespace repotxn::txn::expunge {

struct NetworkMember {
  RepositoryId id;
  RepositoryRow row;
  std::vector<RepositoryId> chain;  // Itself and all that it borrows from.
};

// The repositories that alternates connect with `id`, deleted ones included. A borrower comes
// before its pools. Empty if `id` is purged.
absl::StatusOr<std::vector<NetworkMember>> ListForkNetwork(CommittedState& state,
                                                           const RepositoryId& id);

struct NetworkSurvey {
  struct Target {
    NetworkMember member;
    std::vector<ObjectId> objects;  // Its own copies of the named and reached ones, and referrers.
    bool has_loose_objects = false;
  };

  std::vector<NetworkMember> members;
  std::vector<Target> targets;  // The live members that have any, in the same order.
  // Refs, deleted forks, and unreachable commits that have some of `reached` too.
  std::vector<ExpungeHolder> holders;
  // Those of the named objects that no member has.
  std::vector<ObjectId> absent;
  // What the named objects reach and no ref does, sorted. It is not looked for while a ref or a
  // deleted fork holds a named object.
  std::vector<ObjectId> reached;
};

// `reached` is that of an earlier survey, when the named objects may still have existed. Both lists
// are sorted. kCancelled; kDataLoss if a member is damaged.
absl::StatusOr<NetworkSurvey> SurveyForkNetwork(const StoreParts& parts, const RepositoryId& id,
                                                const std::vector<ObjectId>& named,
                                                const std::vector<ObjectId>& reached,
                                                const storage::CancellationToken& cancellation);

// The holder for a deleted repository.
ExpungeHolder DeletedForkHolder(const RepositoryId& id, const RepositoryRow& row);

}  // namespace repotxn::txn::expunge

#endif  // REPOTXN_SERVICES_EXPUNGE_FORK_NETWORK_H_
