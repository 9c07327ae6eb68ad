// Keeps shallow repositories and their borrowers cloneable. Private to txn/.
//
// Invariant: every commit that a repository can see, its own or borrowed, has its parents or is
// listed in that repository's own `shallow` file. Git does not read the file of an alternate.
// If a pool lists a commit and its member does not, one of those two holds the parents itself.
// A third repository would not know that they are needed.
//
// Each check declares what it reads, so its result holds at commit. kFailedPrecondition means that
// the change would break the invariant. Not thread-safe.
#ifndef REPOTXN_TXN_SHALLOW_RULES_H_
#define REPOTXN_TXN_SHALLOW_RULES_H_

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

// The commits that a `shallow` file lists.
using Boundary = std::set<ObjectId>;

// Skips malformed lines, so that a damaged file can be replaced.
Boundary ParseBoundary(absl::string_view content, ObjectFormat format);
// The file of `id` as the transaction sees it. A declared read.
absl::StatusOr<Boundary> ReadBoundary(ActiveTransaction& txn, const RepositoryId& id,
                                      ObjectFormat format);
// The file at `at`, a snapshot in use. Declares no read.
absl::StatusOr<Boundary> ReadCommittedBoundary(RepositoryState& repository, wal::Lsn at);
// No value if the transaction leaves the file as it is.
std::optional<Boundary> StagedBoundary(const StagedRepository& repository);

// Before `shallow` gets `content`. A removal is empty content.
absl::Status CheckShallowChange(ActiveTransaction& txn, StagedRepository* repository,
                                absl::string_view content);

// Once the link from `member` to `pool` is in `member->alternates`.
absl::Status CheckShallowLink(ActiveTransaction& txn, StagedRepository* member,
                              const RepositoryId& pool);

// Once `fork` is linked to the pool of a network. It has the staged file of `source`, but only the
// committed objects.
absl::Status CheckShallowFork(ActiveTransaction& txn, const StagedRepository& source,
                              StagedRepository* fork);

// Once `repository->objects` is set. The pack may have been indexed under an older `shallow` file.
absl::Status CheckShallowPack(ActiveTransaction& txn, StagedRepository* repository);

// The parents of the commits that `repository` or one of its pools lists, sorted. A repack must not
// give them up.
absl::StatusOr<std::vector<ObjectId>> ParentsOfShallowCommits(ActiveTransaction& txn,
                                                              const StagedRepository& repository);

// Those of them that must not be pruned: the repository or one of its `borrowers` does not list
// their child. Git's walk in the repository may not reach them. Sorted.
absl::StatusOr<std::vector<ObjectId>> ParentsOfUnlistedCommits(
    ActiveTransaction& txn, const StagedRepository& repository,
    const std::set<RepositoryId>& borrowers);

// The repository's `shallow` file without the commits that are gone and that no pool lists. No
// value if there are none.
absl::StatusOr<std::optional<std::string>> ShallowWithoutStaleLines(ActiveTransaction& txn,
                                                                    const RepositoryId& id);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_SHALLOW_RULES_H_
