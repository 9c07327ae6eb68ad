// The model's rules for alternates and objects, as functions of the rows.
//
// The API leaves open which unreachable objects an unlink copies or a repack keeps. The model
// therefore bounds each repository's objects from both sides: an object row with the value
// kOptionalObject may or may not be on disk.
#ifndef REPOTXN_FUZZ_SCENARIO_MODEL_MODEL_GRAPH_H_
#define REPOTXN_FUZZ_SCENARIO_MODEL_MODEL_GRAPH_H_

#include <set>
#include <string>
#include <vector>

#include "fuzz/scenario/model/row_view.h"

namespace repotxn::scenario {

using Names = std::set<std::string>;
inline constexpr int kChainLinksMax = 4;
inline constexpr const char* kOptionalObject = "?";

// These record what they read.
std::vector<std::string> PoolsOf(RowView& view, const std::string& repository);
Names LiveMembersOf(RowView& view, const std::string& pool);
// The repository and all that it borrows from.
Names ChainOf(RowView& view, const std::string& repository);
// The repository and all that borrow from it, deleted or not.
Names UsersOf(RowView& view, const std::string& repository);
// All that links connect to the repository, in either direction.
Names NetworkOf(RowView& view, const std::string& repository);
// The number of links in the longest chain that starts, or ends, at the repository.
int DepthBelow(RowView& view, const std::string& repository);
int DepthAbove(RowView& view, const std::string& repository);

// These record nothing.
Names PeekChain(const RowView& view, const std::string& repository);
// Objects that must, and that may, be readable through `repositories`:
Names RequiredObjects(const RowView& view, const Names& repositories);
Names PossibleObjects(const RowView& view, const Names& repositories);
// What their refs, before or after the view's writes, and their possible objects lead to.
Names ReachedObjects(const RowView& view, const Names& repositories);
// What their ref history may lead to.
Names RememberedObjects(const RowView& view, const Names& repositories);
// What the ref history of `users` is sure to keep at `clock`.
Names RecentlyLogged(const RowView& view, const Names& users, absl::Duration clock);
// Adds `object`, if it names one, and all that is reachable from it.
void AddReachable(const std::string& object, Names* objects);

// Whether a call may make a repository join a network, or shorten a chain for that.
bool MayJoinNetwork(Verb verb);
// Whether the store may have purged it by `clock`: a deleted repository, or the pool of a network
// whose members may all be gone.
bool MayBePurged(const Rows& rows, const std::string& repository, absl::Duration clock);
// All repositories, deleted or not.
Names RepositoriesIn(const Rows& rows);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_MODEL_MODEL_GRAPH_H_
