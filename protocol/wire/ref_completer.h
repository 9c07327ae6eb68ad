// Resolves and peels the refs of a listing that packed-refs does not describe.
//
// Thread-compatible.
#ifndef REPOTXN_PROTOCOL_REF_COMPLETER_H_
#define REPOTXN_PROTOCOL_REF_COMPLETER_H_

#include <cstdint>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "refs/ref_list.h"
#include "txn/transaction.h"

namespace repotxn::protocol {

class RefCompleter {
 public:
  // `txn` must outlive it. With `trusts_branches` it reads no object for HEAD or a branch.
  RefCompleter(txn::Transaction& txn, const RepositoryId& id, bool peel,
               bool trusts_branches = false)
      : txn_(txn), id_(id), peel_(peel), trusts_branches_(trusts_branches) {}

  // A dangling symbolic ref becomes absent and has a target. If its chain is circular or too long
  // for Git, it has none. Returns the errors of reading refs and objects.
  absl::Status Complete(refs::RefList::Override* ref);

 private:
  absl::Status Follow(refs::RefList::Override* ref);

  txn::Transaction& txn_;
  const RepositoryId id_;
  const bool peel_;
  const bool trusts_branches_;
  absl::flat_hash_map<ObjectId, ObjectId> peeled_;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_REF_COMPLETER_H_
