#include "protocol/push/borrowed_tips.h"

#include "absl/strings/string_view.h"
#include "protocol/push/push_judge.h"
#include "protocol/push/push_policy.h"
#include "storage/status_macros.h"
#include "txn/ref_selection.h"

namespace repotxn::protocol {
namespace {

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

}  // namespace

absl::StatusOr<std::vector<ObjectId>> BorrowedTips(txn::Transaction& transaction,
                                                   const RepositoryId& id,
                                                   absl::flat_hash_set<ObjectId> known,
                                                   absl::Span<const std::string> hidden,
                                                   size_t tips_max) {
  std::vector<ObjectId> tips;
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> chain, Chain(transaction, id));
  for (const RepositoryId& pool : chain) {
    REPOTXN_ASSIGN_OR_RETURN(const PushPolicy policy, ReadPushPolicy(transaction, pool, {}));
    // Branches go first, and are known by the time all refs are walked.
    for (const char* prefix : {"refs/heads/", ""}) {
      if (tips.size() == tips_max) return tips;
      REPOTXN_ASSIGN_OR_RETURN(const txn::RefSelection listed, transaction.SelectRefs(pool, {prefix}));
      listed.refs.ForEach([&](const refs::RefList::Ref& ref) {
        if (ref.hex.empty() || policy.IsHidden(ref.name) || objects::IsRefHidden(hidden, ref.name)) return true;
        const absl::StatusOr<ObjectId> oid = ObjectId::FromHex(ref.hex);
        if (oid.ok() && known.insert(*oid).second) tips.push_back(*oid);
        return tips.size() < tips_max;
      });
    }
  }
  return tips;
}

}  // namespace repotxn::protocol
