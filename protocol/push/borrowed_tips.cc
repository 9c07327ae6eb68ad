#include "protocol/push/borrowed_tips.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "protocol/push/push_judge.h"
#include "protocol/push/push_policy.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/fork_network.h"
#include "txn/ref_selection.h"
#include "txn/stored_objects.h"

namespace repotxn::protocol {
namespace {

// The members that one call checks until each has had its turn, and afterwards.
constexpr size_t kMembersCheckedAtFirst = 1024;
constexpr size_t kMembersCheckedLater = 16;
constexpr size_t kRememberedNetworksMax = 4096;
// Bounds the commits that are read to get from the tips of a member back to the pool.
constexpr int kUnpooledCommitsMax = 1024;

// Every repository on the chain once, near ones first. Chains are short (txn::Transaction::LinkAlternate).
absl::StatusOr<std::vector<RepositoryId>> Chain(txn::Transaction& transaction,
                                                const RepositoryId& id) {
  std::vector<RepositoryId> chain = {id};
  absl::flat_hash_set<RepositoryId> seen = {id};
  for (size_t i = 0; i < chain.size(); ++i) {
    const RepositoryId member = chain[i];
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> pools, transaction.Alternates(member));
    for (const RepositoryId& pool : pools) {
      if (seen.insert(pool).second) chain.push_back(pool);
    }
  }
  chain.erase(chain.begin());
  return chain;
}

// Appends the unhidden tips of `owner` that are new to `known`, until there are `tips_max`.
absl::Status AppendTipsOf(txn::Transaction& transaction, const RepositoryId& owner, absl::Span<const std::string> hidden,
                          size_t tips_max, absl::flat_hash_set<ObjectId>* known, std::vector<ObjectId>* tips) {
  REPOTXN_ASSIGN_OR_RETURN(const PushPolicy policy, ReadPushPolicy(transaction, owner, {.conceals_hidden_refs = true}));
  // Branches go first, and are known by the time all refs are walked.
  for (const char* prefix : {"refs/heads/", ""}) {
    if (tips->size() == tips_max) break;
    REPOTXN_ASSIGN_OR_RETURN(const txn::RefSelection listed, txn::SelectRefs(transaction, owner, {prefix}));
    listed.refs.ForEach([&](const refs::RefList::Ref& ref) {
      if (ref.hex.empty() || policy.IsHidden(ref.name) || objects::IsRefHidden(hidden, ref.name)) return true;
      const absl::StatusOr<ObjectId> oid = ObjectId::FromHex(ref.hex);
      if (oid.ok() && known->insert(*oid).second) tips->push_back(*oid);
      return tips->size() < tips_max;
    });
  }
  return absl::OkStatus();
}

// Appends the member's unhidden tips that the pool has. A branch has usually moved on since it was last shared, so
// its first parents are tried too.
absl::Status AppendPooled(txn::Transaction& transaction, const RepositoryId& member, const RepositoryId& pool,
                          absl::Span<const std::string> hidden, size_t tips_max, absl::flat_hash_set<ObjectId>* known,
                          std::vector<ObjectId>* tips) {
  std::vector<ObjectId> candidates;
  REPOTXN_RETURN_IF_ERROR(AppendTipsOf(transaction, member, hidden, tips_max - tips->size(), known, &candidates));
  if (candidates.empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(txn::StoredObjects * of_pool, txn::StoredObjects::Of(transaction, pool));
  REPOTXN_ASSIGN_OR_RETURN(txn::StoredObjects * of_member, txn::StoredObjects::Of(transaction, member));
  REPOTXN_ASSIGN_OR_RETURN(const auto pooled, of_pool->Lookup());
  int reads = 0;
  for (size_t i = 0; i < candidates.size(); ++i) {
    if (pooled->Locate(candidates[i]).ok()) {
      tips->push_back(candidates[i]);
    } else if (++reads <= kUnpooledCommitsMax) {
      REPOTXN_ASSIGN_OR_RETURN(const auto own, of_member->Lookup());
      const auto parents = own->CommitParents(candidates[i]);
      if (parents.ok() && !parents->empty() && known->insert(parents->front()).second) candidates.push_back(parents->front());
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::set<RepositoryId>> SharingMembers::Of(txn::Transaction& transaction, const RepositoryId& pool) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> members, transaction.Members(pool));
  Network network;
  {
    const storage::MutexLock lock(&mutex_);
    if (networks_.size() >= kRememberedNetworksMax) networks_.clear();
    network = networks_[pool];
  }
  const size_t turn = network.checked < members.size() ? kMembersCheckedAtFirst : kMembersCheckedLater;
  for (size_t i = 0; i < std::min(turn, members.size()); ++i) network.sharing.insert(members[network.checked++ % members.size()]);
  std::erase_if(network.sharing, [&](const RepositoryId& member) {
    return !txn::IsSharing(transaction, member).value_or(false) || std::ranges::find(members, member) == members.end();
  });
  const storage::MutexLock lock(&mutex_);
  networks_[pool] = network;
  return std::move(network.sharing);
}

absl::StatusOr<std::vector<ObjectId>> BorrowedTips(txn::Transaction& transaction,
                                                   const RepositoryId& id, SharingMembers& sharing,
                                                   absl::flat_hash_set<ObjectId> known,
                                                   absl::Span<const std::string> hidden,
                                                   size_t tips_max) {
  std::vector<ObjectId> tips;
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> chain, Chain(transaction, id));
  REPOTXN_ASSIGN_OR_RETURN(std::optional<RepositoryId> network, txn::NetworkOf(transaction, id));
  for (const RepositoryId& pool : chain) {
    // The borrower serves any object whose id is known, so a tip gives away all that leads to it.
    REPOTXN_ASSIGN_OR_RETURN(const bool is_sharing, txn::IsSharing(transaction, pool));
    if (is_sharing) REPOTXN_RETURN_IF_ERROR(AppendTipsOf(transaction, pool, hidden, tips_max, &known, &tips));
    if (network) continue;
    REPOTXN_ASSIGN_OR_RETURN(network, txn::NetworkOf(transaction, pool));
  }
  if (!network) return tips;
  REPOTXN_ASSIGN_OR_RETURN(const std::set<RepositoryId> members, sharing.Of(transaction, *network));
  for (const RepositoryId& member : members) {
    if (member == id) continue;
    // The damage of another member must not stop this push.
    const absl::Status status = AppendPooled(transaction, member, *network, hidden, tips_max, &known, &tips);
    if (!status.ok()) storage::LogWarning(absl::StrCat("cannot advertise the tips of ", member.ToHex(), ": ", status.message()));
  }
  return tips;
}

}  // namespace repotxn::protocol
