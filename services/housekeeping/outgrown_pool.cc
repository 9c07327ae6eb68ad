#include "services/housekeeping/outgrown_pool.h"

#include <algorithm>

#include "locks/derivation.h"
#include "txn/calls/transaction_parts.h"
#include "txn/fork_network.h"
#include "txn/quota.h"
#include "txn/staging/delta_records.h"
#include "txn/staging/network_staging.h"

namespace repotxn::txn {
namespace {

// A clone walks fewer objects than this in about the time that Git takes to start.
constexpr int64_t kOutgrowingObjectsMin = 1000;
// A cluster sends each linked pack to every node, so the links must be in proportion to the
// member.
constexpr int64_t kLinkedPerOwnBytesMax = 4;

absl::StatusOr<std::optional<RepositoryId>> FindOutgrownPool(CommittedState& state,
                                                             TransactionManager& transactions,
                                                             RepositoryState* member) {
  const ScopedSnapshot snapshot(state.registry());
  REPOTXN_ASSIGN_OR_RETURN(const auto pools, state.AlternatesOf(member, snapshot.lsn()));
  if (pools.size() != 1) return std::nullopt;
  REPOTXN_ASSIGN_OR_RETURN(const auto row, state.RowOf(pools[0], snapshot.lsn()));
  if (!row || !locks::IsNetworkPool(pools[0], row->path)) return std::nullopt;
  REPOTXN_ASSIGN_OR_RETURN(const auto pooled, DeltasOfAll(state, *state.OpenState(pools[0], *row)));
  REPOTXN_ASSIGN_OR_RETURN(const auto packs, DeltasOfAll(state, *member));
  PackDeltas own, linked;
  for (const PackDeltas& pack : pooled) linked.bytes += pack.bytes;
  for (const PackDeltas& pack : packs) {
    if (std::ranges::binary_search(pooled, pack.name, {}, &PackDeltas::name)) continue;
    own.objects += pack.objects;
    own.bytes += pack.bytes;
  }
  if (own.objects < kOutgrowingObjectsMin || linked.bytes > kLinkedPerOwnBytesMax * own.bytes)
    return std::nullopt;

  BeginOptions begin;
  begin.access = Access::kReadOnly;
  REPOTXN_ASSIGN_OR_RETURN(const auto reader, transactions.Begin(begin));
  MarkAsHousekeeping(*reader);
  REPOTXN_ASSIGN_OR_RETURN(const bool is_sharing, IsSharing(*reader, member->id()));
  REPOTXN_ASSIGN_OR_RETURN(const auto quota, ReadQuota(*reader, member->id()));
  // The links count toward the quota, and must leave room for pushes.
  if (is_sharing || (quota && own.bytes + linked.bytes > *quota / 2)) return std::nullopt;
  return pools[0];
}

}  // namespace

std::optional<RepositoryId> OutgrownPool(CommittedState& state, TransactionManager& transactions,
                                         RepositoryState* member) {
  return FindOutgrownPool(state, transactions, member).value_or(std::nullopt);
}

CommitResult LinkPoolPacks(TransactionManager& transactions, const RepositoryId& member,
                           PackJob::Terms terms, const storage::WaitLimit& limit) {
  const auto link = [&](Transaction& transaction, PackJob*) -> absl::Status {
    MarkAsHousekeeping(transaction);
    REPOTXN_ASSIGN_OR_RETURN(const auto parts, TransactionParts::Of(transaction, member));
    return parts.Call([&](const ActiveCall& call) -> absl::Status {
      REPOTXN_RETURN_IF_ERROR(call.CheckWritable());
      NetworkStaging network(&transaction, parts.state, parts.validator, parts.stager,
                             parts.changes);
      REPOTXN_RETURN_IF_ERROR(network.LinkPoolPacks(member));
      network.Keep();
      return absl::OkStatus();
    });
  };
  return RunAsJob(transactions, *transactions.stager()->pack_jobs(), member, terms, limit, link);
}

}  // namespace repotxn::txn
