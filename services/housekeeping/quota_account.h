// The shares that writers have reserved of one repository's quota (txn/quota.h). An account exists
// only while somebody holds it. Thread-safe.
#ifndef REPOTXN_SERVICES_HOUSEKEEPING_QUOTA_ACCOUNT_H_
#define REPOTXN_SERVICES_HOUSEKEEPING_QUOTA_ACCOUNT_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "storage/base/sync.h"
#include "storage/id128.h"
#include "txn/quota.h"

namespace repotxn::txn {

// The sizes of packs by name. Bytes whose pack is not known have the empty name.
using PackBytes = absl::flat_hash_map<std::string, int64_t>;

class QuotaAccount {
 public:
  // All callers get the same account for the same arguments. It must not outlive `store`.
  static std::shared_ptr<QuotaAccount> Of(Store* store, const RepositoryId& id);
  ~QuotaAccount();

  const RepositoryId& id() const { return id_; }

  // Replaces the share of `holder`. After an error it has none.
  absl::Status Reserve(const QuotaReservation* holder, const PackBytes& share, int64_t quota)
      ABSL_LOCKS_EXCLUDED(mutex_);
  void Release(const QuotaReservation* holder) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<QuotaUsage> Usage() ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  QuotaAccount(Store* store, const RepositoryId& id) : store_(store), id_(id) {}

  absl::Status Admit(const PackBytes& share, int64_t quota) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // These require stored_.
  int64_t UnstoredBytes(const PackBytes& share) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  QuotaUsage Sum() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  Store* const store_;
  const RepositoryId id_;

  // It is held while the packs are measured. A writer releases its share after its commit, so its
  // pack is then either still among the shares or already among the measured packs.
  storage::Mutex mutex_{storage::MutexRank::kLifecycle};
  absl::flat_hash_map<const QuotaReservation*, PackBytes> shares_ ABSL_GUARDED_BY(mutex_);
  // The committed packs, if they were measured after the last release.
  std::optional<PackBytes> stored_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_HOUSEKEEPING_QUOTA_ACCOUNT_H_
