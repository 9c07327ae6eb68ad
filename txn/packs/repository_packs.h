// The packs of one repository, each with the entries that added and removed it. Does no I/O.
//
// A record is in one of these states, and a pack may be *arriving* besides:
//
//   live       Readers get it.
//   condemned  A published entry has removed it. Only older readers get it, and its files stay for
//              as long as a hold keeps them. The catalogue has a row for it.
//   arriving   A durable entry is putting its files in place, and is not published yet. It is
//              not deleted, and no listing takes it for an old pack. Only lookups search it.
//
// Externally synchronised by StorePacks, except where noted.
#ifndef REPOTXN_TXN_PACKS_REPOSITORY_PACKS_H_
#define REPOTXN_TXN_PACKS_REPOSITORY_PACKS_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "objects/read/pack_set.h"
#include "storage/id128.h"
#include "wal/lsn.h"

namespace repotxn::txn {

struct PackRecord {
  RepositoryId id;
  std::shared_ptr<const objects::ListedPack> pack{};
  wal::Lsn added{};         // Zero if it is older than every snapshot.
  wal::Lsn absent_since{};  // Before this entry, a pack of the same name may have been there.
  wal::Lsn removed{};       // Zero while it is live.
  // Snapshots from this one on find all objects of the removed pack in other packs.
  wal::Lsn redundant_since = wal::Lsn::Max();
  bool has_files = true;  // They may go before the record does.
  uint64_t revision = 0;  // Of its repository, when it was last added.

  const std::string& name() const { return pack->name; }
};

// What RepositoryPacks::NamesAt() does about a pack that was removed after the snapshot.
enum class RemovedPacks : uint8_t { kAbort, kLeftOut, kIncluded };

class RepositoryPacks {
 public:
  using Records = absl::flat_hash_map<std::string, PackRecord>;

  explicit RepositoryPacks(const RepositoryId& id);

  // These five need no lock.
  const RepositoryId& id() const { return id_; }
  const storage::StorePath& objects() const { return objects_; }
  // Rises with every change that a reader could notice.
  uint64_t revision() const { return revision_.load(); }
  // The newest entry that changed the packs or pools. It may not be published yet.
  wal::Lsn changed() const { return wal::Lsn(changed_.load()); }
  // The newest entry that removed a pack other than by a merge. The repository may rely on its
  // pools for more since.
  wal::Lsn objects_given_up() const { return wal::Lsn(objects_given_up_.load()); }

  // Until the directory has been listed, only the packs that entries have named are known.
  bool is_listed() const { return is_listed_; }
  // Takes a listing that began at `revision`, unless that may be out of date. Pools that an entry
  // has set stay.
  void TakeListing(const objects::PackSet& listed, std::vector<RepositoryId> pools,
                   uint64_t revision);
  void NeedListing();
  // Not OK while a published pack may be missing from the directory.
  const absl::Status& fault() const { return fault_; }
  void set_fault(absl::Status fault) { fault_ = std::move(fault); }

  // The steps of an entry. Only Announce() may come out of order.
  void Announce(const std::string& name, bool is_cruft, wal::Lsn lsn);
  // Returns whether the pack was condemned.
  bool Add(const std::string& name, bool is_cruft, wal::Lsn lsn);
  void Remove(const std::string& name, wal::Lsn lsn, wal::Lsn redundant_since);
  void NoteObjectsGivenUp(wal::Lsn lsn) { objects_given_up_.store(lsn.value()); }
  // `relinked` is zero for a repository that the entry creates.
  void SetPools(std::vector<RepositoryId> pools, wal::Lsn relinked);

  // The end of a condemned pack.
  bool MayDelete(const PackRecord& record) const;
  void NoteFilesGone(const std::string& name);
  void Forget(const std::string& name);

  // These four need a listing.
  const objects::SharedPackSet& Newest();
  // The same with the arriving packs, whose files may be missing. Git does not write an object that
  // it finds in one of them, so the check of its result has to find the object too.
  objects::SharedPackSet WithArriving();
  // The newest packs, those that the snapshot `at` cannot do without, and all that were removed
  // after both `at` and `held_since`.
  objects::SharedPackSet Readable(wal::Lsn at, wal::Lsn held_since);
  // Sorted. kAborted if `removed` says so, or if a pack was removed and added again since.
  absl::StatusOr<std::vector<std::string>> NamesAt(wal::Lsn at, RemovedPacks removed) const;

  // False if the pack came after `at`, or may have.
  bool HadPackAt(absl::string_view name, wal::Lsn at) const;
  bool Knows(absl::string_view name) const {
    return live_.contains(name) || condemned_.contains(name) || arriving_.contains(name);
  }
  bool has_arriving() const { return !arriving_.empty(); }
  const Records& live() const { return live_; }
  const Records& condemned() const { return condemned_; }
  const std::optional<std::vector<RepositoryId>>& pools() const { return pools_; }
  wal::Lsn relinked() const { return relinked_; }
  // Whether a listing would tell the snapshots from `oldest` on all that this object knows.
  bool IsAtRest(wal::Lsn oldest) const {
    return condemned_.empty() && arriving_.empty() && fault_.ok() && changed() <= oldest;
  }

  bool has_lookup = false;  // Somebody searches the packs, and will soon ask a new one.

 private:
  struct Arriving {
    wal::Lsn newest;  // Several entries may bring the same pack.
    bool follows_listing;
    std::shared_ptr<const objects::ListedPack> pack;
  };

  void NoteChange(wal::Lsn lsn);
  objects::SharedPackSet MakeSet(std::vector<const PackRecord*> removed) const;

  const RepositoryId id_;
  const storage::StorePath objects_;
  std::atomic<uint64_t> revision_{0}, changed_{0}, objects_given_up_{0};

  Records live_, condemned_;
  absl::flat_hash_map<std::string, Arriving> arriving_;
  std::optional<std::vector<RepositoryId>> pools_;
  wal::Lsn published_, relinked_;
  // The newest removal outlasts its record, because it aborts the repacks of older snapshots.
  std::pair<wal::Lsn, std::string> last_removal_;
  bool is_listed_ = false;
  bool has_loose_objects_ = false;
  uint64_t listings_void_before_ = 0;
  absl::Status fault_;
  objects::SharedPackSet newest_;  // Null until somebody asks.
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_PACKS_REPOSITORY_PACKS_H_
