// Proves that a transaction which drops a link or a line of `shallow` loses no object: in its final
// state, every ref and object still finds what it names.
//
// The calls have copied what they found necessary. This check shares none of their lists, and goes
// by the packs and links that the entry names, so that a mistake of theirs ends in a refusal.
//
//   Repository                                   What is checked
//   Loses a link, or borrows from one that does  All its refs and objects, and the rows below
//   Gets refs or packs                           Those
//   Drops a line, or sees a pool that has one    The parents of that commit
//
// Founding a network only moves whole packs. There it is enough to compare their checksums.
//
// A link that was broken before the transaction does not count, and neither does an object that
// cannot be read. Writes after the check are left to the locks and to ObjectLooks.
//
// Private to txn/. Not thread-safe.
#ifndef REPOTXN_TXN_FORKS_LINK_PROOF_H_
#define REPOTXN_TXN_FORKS_LINK_PROOF_H_

#include "absl/status/status.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

// Call it once all packs are staged, and before the manifest is built, since the snapshot may
// advance. It does nothing for any other transaction.
//
// Errors: kFailedPrecondition with the detail "oid" if an object would be lost, or kAborted if a
// concurrent commit may be the cause; those of the transaction's limit, the disk and the bucket.
absl::Status ProveNothingIsLost(ActiveTransaction& txn);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_FORKS_LINK_PROOF_H_
