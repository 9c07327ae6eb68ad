// Lets one repository read the objects of another for a while, without a link and without a copy.
// That is how two forks are compared, or one is merged into the other. Not part of the API.
//
// Meanwhile the borrower finds every object of the lender by its id, so resolve what a client has
// named first. At most one call may stage objects, in the borrower, and Settle() must follow it.
//
// Errors are those of every Transaction call. Not thread-safe. The transaction must outlive it.
#ifndef REPOTXN_TXN_OBJECT_LOAN_H_
#define REPOTXN_TXN_OBJECT_LOAN_H_

#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "txn/stored_objects.h"
#include "txn/transaction.h"

namespace repotxn::txn {

struct StagedRepository;

class ObjectLoan {
 public:
  ObjectLoan(Transaction* transaction, const RepositoryId& borrower, const RepositoryId& lender)
      : transaction_(*transaction), borrower_id_(borrower), lender_id_(lender) {}
  ~ObjectLoan() { End(); }
  ObjectLoan(const ObjectLoan&) = delete;
  ObjectLoan& operator=(const ObjectLoan&) = delete;

  // It works in a read-only transaction, and does nothing if the two are the same.
  // kFailedPrecondition if their object formats differ, or the lender is shallow and the borrower
  // lacks the history below its boundary.
  absl::Status Begin();

  // Ends the loan, and copies what `tip` and the borrower's new objects need of the lender. Nothing
  // else is copied, so a squash does not publish the commits that it replaces. `tip` was made from
  // the lender's commit `lent`. If it descends from that, the history may have any size; otherwise
  // the copy has the limits of a merge. After an error the transaction must not commit.
  absl::Status Settle(const ObjectId& tip, const ObjectId& lent);

  // Ends it without a copy, if nothing was staged.
  void End();

 private:
  Transaction& transaction_;
  const RepositoryId borrower_id_, lender_id_;
  // These are set while the loan lasts. The last three are what the borrower had before.
  StagedRepository* borrower_ = nullptr;
  StoredObjects* objects_ = nullptr;
  std::optional<std::vector<RepositoryId>> alternates_;
  size_t found_objects_ = 0, needed_objects_ = 0;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_OBJECT_LOAN_H_
