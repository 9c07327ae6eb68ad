// The calls of txn/fork_network.h, which need nothing but the public interface.
#include "txn/fork_network.h"

#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "locks/derivation.h"
#include "storage/base/client_message.h"
#include "storage/base/status_payload.h"
#include "storage/base/unknown_outcome.h"
#include "storage/status_macros.h"
#include "txn/store.h"

namespace repotxn::txn {
namespace {

static_assert(kNetworkPoolPrefix == locks::kNetworkPathPrefix);

// The root of the tree of forks that `path` is in, and then its descendants, nearest first.
absl::StatusOr<std::vector<RepositoryInfo>> ListForkTree(Transaction& transaction,
                                                         const RepositoryPath& path) {
  REPOTXN_ASSIGN_OR_RETURN(RepositoryId root, transaction.OpenRepository(path));
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const auto network, NetworkOf(transaction, root));
    REPOTXN_ASSIGN_OR_RETURN(const auto alternates, transaction.Alternates(root));
    if (network || alternates.empty()) break;
    root = alternates.front();
  }
  std::vector<RepositoryInfo> tree;
  std::set<RepositoryId> seen = {root};
  REPOTXN_ASSIGN_OR_RETURN(tree.emplace_back(), transaction.Describe(root));
  for (size_t i = 0; i < tree.size(); ++i) {
    REPOTXN_ASSIGN_OR_RETURN(const auto forks, transaction.Members(tree[i].id));
    for (const RepositoryId& fork : forks) {
      if (!seen.insert(fork).second) continue;
      REPOTXN_ASSIGN_OR_RETURN(tree.emplace_back(), transaction.Describe(fork));
    }
  }
  return tree;
}

}  // namespace

absl::StatusOr<std::optional<RepositoryId>> NetworkOf(Transaction& transaction,
                                                      const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const auto alternates, transaction.Alternates(id));
  for (const RepositoryId& pool : alternates) {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryInfo info, transaction.Describe(pool));
    if (locks::IsNetworkPool(pool, info.path)) return pool;
  }
  return std::nullopt;
}

absl::StatusOr<bool> IsSharing(Transaction& transaction, const RepositoryId& id) {
  // This tells a missing repository from a missing file.
  REPOTXN_RETURN_IF_ERROR(transaction.Describe(id).status());
  absl::Status read = transaction.ReadFile(id, kSharingMarker).status();
  if (read.ok() || absl::IsNotFound(read)) return read.ok();
  return read;
}

absl::Status SetSharing(Transaction& transaction, const RepositoryId& id, bool is_sharing) {
  REPOTXN_ASSIGN_OR_RETURN(const bool was_sharing, IsSharing(transaction, id));
  if (was_sharing == is_sharing) return absl::OkStatus();
  if (!is_sharing) return transaction.RemoveFile(id, kSharingMarker);
  return transaction.PutFile(id, kSharingMarker,
                             {.content = "Set and cleared by `repotxn repo share`.\n"});
}

absl::StatusOr<ConvertedForks> ConvertForksToNetwork(
    Store& store, const RepositoryPath& path, const storage::CancellationToken& cancellation) {
  RunOptions options;
  options.begin.cancellation = cancellation;
  std::vector<RepositoryInfo> tree;
  const auto list = [&](Transaction& transaction) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(tree, ListForkTree(transaction, path));
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(store.Run(options, list).status);

  ConvertedForks converted;
  for (size_t i = 0; i < tree.size(); ++i) {
    // The root founds the network. Then leaves go first, since a repository that joins conflicts
    // with pushes to those that still borrow from it.
    const RepositoryInfo& next = tree[i == 0 ? 0 : tree.size() - i];
    bool is_gone = false;
    RepositoryId pool;
    const CommitResult result = store.Run(options, [&](Transaction& transaction) -> absl::Status {
      transaction.SetActor("repotxn", "fork network");
      is_gone = i > 0 && absl::IsNotFound(transaction.Describe(next.id).status());
      if (is_gone) return absl::OkStatus();
      REPOTXN_ASSIGN_OR_RETURN(pool, transaction.JoinNetwork(next.id));
      return absl::OkStatus();
    });
    if (!result.committed()) {
      const std::string message =
          absl::StrCat(next.path, " cannot join the network: ", result.status.message());
      absl::Status refusal = storage::WithHostMessage(result.status, message);
      // The caller has named only one repository of the tree.
      storage::SetPayloadText(
          refusal, storage::kClientMessagePayload,
          absl::StrCat(next.path == path.text() ? next.path : "a related repository",
                       " cannot join the network: ", storage::ClientMessage(result.status)));
      return result.outcome == CommitOutcome::kUnknown ? storage::WithUnknownOutcome(refusal)
                                                       : refusal;
    }
    if (i == 0) converted.pool = pool;
    if (!is_gone) ++converted.repositories;
    if (result.lsn != wal::Lsn::Zero()) ++converted.joined;
  }
  return converted;
}

}  // namespace repotxn::txn
