// Direct access to a repository's committed objects, for serving fetches. Not part of the API.
//
// Owned by the transaction and valid until that is destroyed. One caller at a time may use the two.
// Errors are those of every Transaction call.
#ifndef REPOTXN_TXN_STORED_OBJECTS_H_
#define REPOTXN_TXN_STORED_OBJECTS_H_

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "objects/read/object_graph.h"
#include "objects/read/object_lookup.h"
#include "objects/read/tree_listing.h"
#include "txn/repository_objects.h"
#include "txn/transaction.h"

namespace repotxn::txn {

class Store;

class StoredObjects : public RepositoryObjects {
 public:
  static absl::StatusOr<StoredObjects*> Of(Transaction& transaction, const RepositoryId& id);

  // The objects of the repository and its pools. Reads through it are not declared. It holds their
  // files until it is destroyed or the transaction is aborted; a download may outlast the snapshot.
  virtual absl::StatusOr<std::shared_ptr<objects::ObjectLookup>> Lookup() = 0;
  // The same for a reader that works for the transaction `holder`, whose abort ends the hold. One
  // that was aborted before is not noticed, so check for that afterwards.
  virtual absl::StatusOr<std::shared_ptr<objects::ObjectLookup>> LookupFor(
      const TransactionId& holder) = 0;

  // An opaque value that changes with the path, refs, files, objects and links of the repository
  // or of its pools, and never recurs while the store is open. kAborted if one of them has changed
  // since the transaction's snapshot.
  virtual absl::StatusOr<std::string> Version() = 0;

  // Whether `commit` is a commit that one of `tips` is or reaches. They are values of refs in the
  // transaction's snapshot, of any type.
  virtual absl::StatusOr<bool> IsReached(const ObjectId& commit,
                                         absl::Span<const ObjectId> tips) = 0;

  // As ReadTree(), without a copy. The result may outlive the store.
  virtual absl::StatusOr<objects::TreeListing> ListTree(const ObjectId& oid) = 0;
  // The sizes that Info() gives, at the fixed cost of one call.
  virtual absl::StatusOr<std::vector<int64_t>> SizesOf(absl::Span<const ObjectId> oids) = 0;
  // Runs `read` as one call of the transaction. What it reads is not declared.
  virtual absl::Status ReadWith(absl::FunctionRef<absl::Status(objects::ObjectSource&)> read) = 0;
  // A read-only transaction otherwise assumes that the repository keeps its pools.
  virtual void ForgetPools() = 0;
};

// Store::KeepFilesOf() on this node's state, for a reader that starts no Git. Packs that wait in
// memory stay there, so it also works on a volume that takes no writes. Thread-safe.
absl::StatusOr<std::shared_ptr<const wal::Lsn>> KeepFilesInProcess(Store& store,
                                                                   const RepositoryPath& path);

// The ref that the name of a revision stands for, with its resolved value; none if there is no such
// ref. Refs that the patterns `hidden` hide count as absent, and so do symbolic refs that lead to
// one that `hidden_targets` hide. kInvalidArgument if it stands for several refs that differ:
// otherwise whoever may push a tag could replace a protected branch.
absl::StatusOr<std::optional<refs::NamedRef>> FindNamedRef(
    Transaction& transaction, const RepositoryId& id, const std::string& name,
    absl::Span<const std::string> hidden = {}, absl::Span<const std::string> hidden_targets = {});

// For GitOptions::environment in a read-only transaction. Git then reads the live object
// directories directly, whereas a current one would first look for each object in the empty
// directory of its view. It would also write there, so this is only for commands that write no
// object and start no program of the repository's choice.
absl::StatusOr<std::vector<std::pair<std::string, std::string>>> EnvironmentOfLiveObjects(
    Transaction& transaction, const RepositoryId& id);

// Ends a read-only transaction as soon as its next ReadBlobStream() or RunGit() streams. A slow
// client then keeps nothing of other repositories, not even what an expunge removes there.
absl::Status EndWithNextStream(Transaction& transaction, const RepositoryId& id);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STORED_OBJECTS_H_
