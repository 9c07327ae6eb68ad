// A repository's size, and its quota: the most bytes that its own pack files may take.
//
// What counts are the repository's `.pack` files, and the shares that writers have reserved for
// packs that are not committed yet. Borrowed objects, loose objects, indexes and other files do
// not count. A push reserves its share by itself. Any other transaction is bound by the quota only
// if it uses a QuotaReservation, so housekeeping and deleting refs always work.
//
//   QuotaReservation reservation(store);
//   const CommitResult result = store->Run({}, [&](Transaction& transaction) -> absl::Status {
//     ...  // Write objects and refs of the repository `id`.
//     return reservation.ReserveStaged(transaction, id);
//   });
//   reservation.Release();
//
// A call that takes a transaction has the errors and the threading rules of Transaction.
#ifndef REPOTXN_TXN_QUOTA_H_
#define REPOTXN_TXN_QUOTA_H_

#include <cstdint>
#include <memory>
#include <optional>

#include "../storage/id128.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::txn {

class QuotaAccount;
class Store;
class Transaction;

// The bytes of packs with their indexes, and of ordinary files, whether or not they are evicted.
struct RepositorySize {
  int64_t own_bytes = 0;
  // The packs of all its pools, which other repositories may borrow too. The founder of a fork
  // network has nearly all its objects there.
  int64_t borrowed_bytes = 0;
};

// The newest committed size, which is not a declared read. It reads no file of the repository.
// kFailedPrecondition if the repository is not committed, or it or a pool has no inventory yet.
absl::StatusOr<RepositorySize> ReadSize(Transaction& transaction, const RepositoryId& id);

// The quota is this key of the repository, in decimal. So it is committed, replicated and backed
// up with the repository, a fork does not inherit it, and neither a push nor a hook can change it.
inline constexpr absl::string_view kQuotaKey = "repotxn/quota";

// No value if the repository has no quota. A declared read. kFailedPrecondition if the key holds
// something other than a positive number.
absl::StatusOr<std::optional<int64_t>> ReadQuota(Transaction& transaction, const RepositoryId& id);

// Stages a quota, or with no value its removal. It may be less than the repository has. Once it is
// committed, it also binds the pushes that began earlier. kInvalidArgument unless it is positive.
absl::Status SetQuota(Transaction& transaction, const RepositoryId& id,
                      std::optional<int64_t> bytes);

struct QuotaUsage {
  int64_t used_bytes = 0;      // The committed packs.
  int64_t reserved_bytes = 0;  // The shares of writers on this node.
};

// What counts against the quota now. Also works for a repository without one, for which nothing is
// reserved. Thread-safe. kNotFound if the repository does not exist.
absl::StatusOr<QuotaUsage> ReadQuotaUsage(Store& store, const RepositoryId& id);

// One writer's share of one repository's quota. Shares exist only in memory, so writers do not
// conflict over them. Keep the share until the outcome of the commit is known.
//
// Each call replaces the share. If the new one does not fit, the call fails with
// kResourceExhausted and gives up the old one too, so that a rival may still finish. A share of
// zero bytes always fits. kInvalidArgument for a negative size or for a second repository.
//
// Not thread-safe, but any number of reservations may be used at once. Must not outlive the store.
class QuotaReservation {
 public:
  explicit QuotaReservation(Store* store) : store_(store) {}
  ~QuotaReservation() { Release(); }
  QuotaReservation(const QuotaReservation&) = delete;
  QuotaReservation& operator=(const QuotaReservation&) = delete;

  // Reserves the packs and objects that `transaction` has staged for the repository, under the
  // quota that it sees. Call it last in each attempt.
  absl::Status ReserveStaged(Transaction& transaction, const RepositoryId& id);

  // For data that is still arriving, to refuse it early. Reserves `bytes` under `quota`, a result
  // of ReadQuota(). It is cheap enough to call for each piece.
  absl::Status Reserve(const RepositoryId& id, int64_t quota, int64_t bytes);

  // Gives up the share. The reservation can then be used again, for any repository.
  void Release();

 private:
  absl::Status Join(const RepositoryId& id);

  Store* const store_;
  std::shared_ptr<QuotaAccount> account_;  // Null before the first share.
};

// Whether `status` is the refusal of a QuotaReservation. A full disk has the same code.
bool IsOverQuota(const absl::Status& status);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_QUOTA_H_
