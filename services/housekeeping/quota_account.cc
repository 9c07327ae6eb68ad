#include "services/housekeeping/quota_account.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "objects/error_detail.h"
#include "objects/format/git_path.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"
#include "txn/staging/active_transaction.h"
#include "txn/store.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kQuotaDetail = "quota";

struct OpenQuotaAccounts {
  storage::Mutex mutex{storage::MutexRank::kLeaf};
  absl::flat_hash_map<std::pair<const Store*, RepositoryId>, std::weak_ptr<QuotaAccount>> accounts
      ABSL_GUARDED_BY(mutex);
};

// It is never destroyed, because a host may keep its store and its server in globals.
OpenQuotaAccounts& AllQuotaAccounts() {
  static auto* const open = new OpenQuotaAccounts;
  return *open;
}

// The packs in the newest committed state of the repository.
absl::StatusOr<PackBytes> MeasureOwnPacks(Store& store, const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const auto reader, store.Begin(LocalReading()));
  REPOTXN_RETURN_IF_ERROR(reader->Objects(id).status());  // This opens the repository.
  const StagedRepository* const repository = ActiveTransaction::Of(*reader).Find(id);
  REPOTXN_DCHECK(repository != nullptr && repository->live != nullptr);
  REPOTXN_ASSIGN_OR_RETURN(const auto inventory, repository->live->Inventory());
  PackBytes packs;
  if (inventory) {
    for (const auto& [path, item] : inventory->items()) {
      const objects::GitPath file = objects::ClassifyPath(path);
      if (file.kind == objects::PathKind::kPack) packs[std::string(file.pack)] = item.size;
    }
    return packs;
  }
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryInfo info, reader->Describe(id));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryPath path, RepositoryPath::Parse(info.path));
  const absl::StatusOr<HousekeepingPlan> plan = store.PlanHousekeeping(path);
  // The directory was found by path, so a move in between would have shown another or none.
  REPOTXN_RETURN_IF_ERROR(reader->Extend());
  REPOTXN_RETURN_IF_ERROR(plan.status());
  packs[""] = plan->sizes.pack_bytes;
  return packs;
}

absl::Status OverQuotaError(int64_t quota, const QuotaUsage& usage, int64_t wanted) {
  return objects::WithDetail(
      absl::ResourceExhaustedError(absl::StrCat(
          "over quota: the repository may hold ", quota, " bytes and has ", usage.used_bytes,
          usage.reserved_bytes > 0
              ? absl::StrCat(", other writers have reserved ", usage.reserved_bytes)
              : "",
          ", and at least ", wanted, " more are needed")),
      kQuotaDetail, absl::StrCat(quota));
}

}  // namespace

bool IsOverQuota(const absl::Status& status) {
  return absl::IsResourceExhausted(status) && !objects::ErrorDetail(status, kQuotaDetail).empty();
}

std::shared_ptr<QuotaAccount> QuotaAccount::Of(Store* store, const RepositoryId& id) {
  OpenQuotaAccounts& open = AllQuotaAccounts();
  const storage::MutexLock lock(&open.mutex);
  std::weak_ptr<QuotaAccount>& known = open.accounts[{store, id}];
  std::shared_ptr<QuotaAccount> account = known.lock();
  if (account == nullptr)
    known = account = std::shared_ptr<QuotaAccount>(new QuotaAccount(store, id));
  return account;
}

QuotaAccount::~QuotaAccount() {
  REPOTXN_DCHECK(shares_.empty());
  OpenQuotaAccounts& open = AllQuotaAccounts();
  const storage::MutexLock lock(&open.mutex);
  // Of() may have made a successor since the last reference to this account went.
  const auto found = open.accounts.find({store_, id_});
  if (found != open.accounts.end() && found->second.expired()) open.accounts.erase(found);
}

int64_t QuotaAccount::UnstoredBytes(const PackBytes& share) const {
  // A pack is visible a moment before its writer releases the share, and must not count twice.
  int64_t bytes = 0;
  for (const auto& [name, size] : share) {
    if (name.empty() || !stored_->contains(name)) bytes += size;
  }
  return bytes;
}

QuotaUsage QuotaAccount::Sum() const {
  REPOTXN_DCHECK(stored_.has_value());
  QuotaUsage usage;
  for (const auto& [name, size] : *stored_) usage.used_bytes += size;
  for (const auto& [holder, share] : shares_) usage.reserved_bytes += UnstoredBytes(share);
  return usage;
}

absl::Status QuotaAccount::Admit(const PackBytes& share, int64_t quota) {
  const auto check = [&]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    const QuotaUsage usage = Sum();
    const int64_t wanted = UnstoredBytes(share);
    const bool fits = wanted == 0 || wanted <= quota - usage.used_bytes - usage.reserved_bytes;
    return fits ? absl::OkStatus() : OverQuotaError(quota, usage, wanted);
  };
  // Housekeeping and writers without a reservation change the packs unnoticed. The last measurement
  // is therefore good enough only to let more data arrive, not to refuse it or to commit it.
  if (stored_ && share.contains("") && check().ok()) return absl::OkStatus();
  absl::StatusOr<PackBytes> measured = MeasureOwnPacks(*store_, id_);
  // The writer's transaction creates the repository, or else it is about to fail.
  if (absl::IsNotFound(measured.status())) measured = PackBytes();
  REPOTXN_ASSIGN_OR_RETURN(stored_, std::move(measured));
  return check();
}

absl::Status QuotaAccount::Reserve(const QuotaReservation* holder, const PackBytes& share,
                                   int64_t quota) {
  const storage::MutexLock lock(&mutex_);
  shares_.erase(holder);
  REPOTXN_RETURN_IF_ERROR(Admit(share, quota));
  shares_.emplace(holder, share);
  return absl::OkStatus();
}

void QuotaAccount::Release(const QuotaReservation* holder) {
  const storage::MutexLock lock(&mutex_);
  shares_.erase(holder);
  stored_.reset();
}

absl::StatusOr<QuotaUsage> QuotaAccount::Usage() {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_ASSIGN_OR_RETURN(stored_, MeasureOwnPacks(*store_, id_));
  return Sum();
}

}  // namespace repotxn::txn
