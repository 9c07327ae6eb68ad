#include "txn/quota.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "objects/read/pending_objects.h"
#include "services/housekeeping/quota_account.h"
#include "storage/status_macros.h"
#include "txn/staged_pack.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {
namespace {

// The packs of new objects that a commit would add. Those of a merge or repack replace others.
absl::StatusOr<PackBytes> NewPacksOf(const StagedRepository& repository) {
  PackBytes packs;
  std::vector<std::shared_ptr<StagedObjects>> stagings = repository.written_packs;
  if (repository.objects != nullptr) stagings.push_back(repository.objects);
  for (const std::shared_ptr<StagedObjects>& staged : stagings) {
    REPOTXN_ASSIGN_OR_RETURN(const int64_t bytes, StagedPackBytes(*staged));
    if (bytes > 0) packs[staged->pack_name()] = bytes;
  }
  if (repository.pending_objects != nullptr) {
    REPOTXN_ASSIGN_OR_RETURN(const objects::IndexedPack pack,
                             repository.pending_objects->ToPack(repository.format()));
    packs[pack.name] = std::ssize(pack.pack);
  }
  // The fork of a network's member may take over the packs of its source.
  if (repository.is_fork) {
    for (const wal::AddPack& linked : repository.packs) packs[linked.name] = linked.pack.size;
  }
  return packs;
}

}  // namespace

absl::StatusOr<RepositorySize> ReadSize(Transaction& transaction, const RepositoryId& id) {
  ActiveTransaction& txn = ActiveTransaction::Of(transaction);
  const auto sum = [&](StagedRepository* repository) -> absl::StatusOr<RepositorySize> {
    if (repository->live == nullptr)
      return absl::FailedPreconditionError("the repository has no size before it is committed");
    RepositorySize size;
    REPOTXN_ASSIGN_OR_RETURN(const auto chain, txn.ChainAtSnapshot(id));
    for (const RepositoryId& each : chain) {
      REPOTXN_ASSIGN_OR_RETURN(const auto state, txn.committed().StateOf(each, txn.snapshot_lsn()));
      REPOTXN_ASSIGN_OR_RETURN(const auto summary, state->SummaryOfInventory());
      if (!summary)
        return absl::FailedPreconditionError("the repository or its pool has no inventory yet");
      if (each == id) size.own_bytes = summary->pack_bytes + summary->file_bytes;
      if (each != id) size.borrowed_bytes += summary->pack_bytes;
    }
    return size;
  };
  return txn.ReadRepository(id, sum);
}

absl::StatusOr<std::optional<int64_t>> ReadQuota(Transaction& transaction, const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<std::string> text,
                           transaction.GetKey(KeySpace::OfRepository(id), kQuotaKey));
  if (!text) return std::optional<int64_t>();
  int64_t bytes = 0;
  if (absl::SimpleAtoi(*text, &bytes) && bytes > 0) return std::optional(bytes);
  return absl::FailedPreconditionError(
      absl::StrCat("invalid quota in the repository's key ", kQuotaKey,
                   ": expected a positive number of bytes; set it again with `repo quota`"));
}

absl::Status SetQuota(Transaction& transaction, const RepositoryId& id,
                      std::optional<int64_t> bytes) {
  if (!bytes) return transaction.DeleteKey(KeySpace::OfRepository(id), kQuotaKey);
  if (*bytes <= 0) {
    return absl::InvalidArgumentError("invalid quota: expected a positive number of bytes");
  }
  return transaction.PutKey(KeySpace::OfRepository(id), kQuotaKey, absl::StrCat(*bytes));
}

absl::StatusOr<QuotaUsage> ReadQuotaUsage(Store& store, const RepositoryId& id) {
  return QuotaAccount::Of(&store, id)->Usage();
}

absl::Status QuotaReservation::Join(const RepositoryId& id) {
  if (account_ == nullptr) account_ = QuotaAccount::Of(store_, id);
  if (account_->id() == id) return absl::OkStatus();
  return absl::InvalidArgumentError(
      "the quota reservation belongs to another repository: expected one for each repository");
}

absl::Status QuotaReservation::ReserveStaged(Transaction& transaction, const RepositoryId& id) {
  ActiveTransaction& txn = ActiveTransaction::Of(transaction);
  REPOTXN_RETURN_IF_ERROR(txn.CheckOpen());
  const StagedRepository* const repository = txn.Find(id);
  std::optional<int64_t> quota;
  // A transaction without new objects does not depend on the quota, not even on an invalid one.
  if (repository != nullptr && (repository->has_new_objects() || repository->is_fork)) {
    REPOTXN_ASSIGN_OR_RETURN(quota, ReadQuota(transaction, id));
  }
  if (account_ != nullptr) {
    // The retry of a transaction that creates its repository draws another id.
    const bool is_obsolete = account_->id() == id ? !quota : txn.Find(account_->id()) == nullptr;
    if (is_obsolete) Release();
  }
  if (!quota) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(Join(id));
  REPOTXN_ASSIGN_OR_RETURN(PackBytes packs, NewPacksOf(*txn.Find(id)));
  return account_->Reserve(this, packs, *quota);
}

absl::Status QuotaReservation::Reserve(const RepositoryId& id, int64_t quota, int64_t bytes) {
  if (quota <= 0 || bytes < 0) {
    return absl::InvalidArgumentError(
        "invalid reservation: expected a positive quota and a size that is not negative");
  }
  REPOTXN_RETURN_IF_ERROR(Join(id));
  return account_->Reserve(this, {{"", bytes}}, quota);
}

void QuotaReservation::Release() {
  if (account_ != nullptr) std::exchange(account_, nullptr)->Release(this);
}

}  // namespace repotxn::txn
