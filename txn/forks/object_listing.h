// The own objects of one repository, before and after a transaction. Both come from one listing of
// its directory, so they differ only by what the entry adds and removes. Packs with a damaged index
// are in neither.
//
// Private to txn/. The caller holds the repository's files. Not thread-safe.
#ifndef REPOTXN_TXN_FORKS_OBJECT_LISTING_H_
#define REPOTXN_TXN_FORKS_OBJECT_LISTING_H_

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/status/statusor.h"
#include "objects/format/pack_index.h"
#include "objects/read/outer_links.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

class ObjectListing {
 public:
  enum class Moment : bool { kBefore, kAfter };

  // All packs of the transaction must be sealed. Errors: those of the file system.
  static absl::StatusOr<ObjectListing> Take(const ActiveTransaction& txn, const RepositoryId& id,
                                            ObjectFormat format);

  absl::StatusOr<bool> Has(const ObjectId& oid, Moment moment) const;
  // The checksums of the packs. Those before leave out what was pushed after the snapshot, if that
  // can be told.
  absl::StatusOr<std::set<std::string>> PackChecksums(Moment moment) const;
  const absl::flat_hash_set<ObjectId>& loose() const { return loose_; }
  // The object directories that hold any of them.
  std::vector<storage::StorePath> Directories() const;

  // Show the links of the committed objects that stay, and of those that the entry adds. A link
  // within a pack is left out. So is the pushed pack, which ObjectLooks proves, and the packs whose
  // checksums are in `except`. They read nothing at the snapshot, and end at the transaction's
  // deadline.
  absl::Status VisitKeptLinks(objects::OuterLinkVisitor visit) const;
  absl::Status VisitAddedLinks(const std::set<std::string>& except,
                               objects::OuterLinkVisitor visit) const;
  bool is_empty() const { return packs_.empty() && loose_.empty(); }

 private:
  enum class Fate : uint8_t { kKept, kRemoved, kAdded, kPushed };
  struct Pack {
    storage::StorePath objects;
    std::string name, checksum;
    Fate fate = Fate::kKept;
    std::unique_ptr<objects::PackIndex> index;

    bool IsThere(Moment moment) const {
      return fate == Fate::kKept || (fate == Fate::kRemoved) == (moment == Moment::kBefore);
    }
  };

  ObjectListing(const ActiveTransaction& txn, const RepositoryId& id, ObjectFormat format);
  absl::Status ListCommitted(const StagedRepository* staged);
  absl::Status ListStaged(const StagedRepository& staged);
  absl::Status AddPack(const storage::StorePath& objects, const std::string& name, Fate fate);
  absl::Status VisitPacks(Fate fate, const std::set<std::string>& except,
                          objects::OuterLinkVisitor visit) const;

  const ActiveTransaction& txn_;
  RepositoryId id_;
  ObjectFormat format_;
  storage::StorePath objects_;
  std::vector<Pack> packs_;
  absl::flat_hash_set<ObjectId> loose_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_FORKS_OBJECT_LISTING_H_
