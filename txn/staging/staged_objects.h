// ObjectStaging over the store's directories.
//
//   staging/objects-<transaction id>/   the object snapshot; wiped at open if we die at any step
//   payload/<transaction id>/{0,1,2}    pack, rev, idx once sealed, unless they are small (txn/apply/transaction_payload.h)
#ifndef REPOTXN_TXN_STAGED_OBJECTS_H_
#define REPOTXN_TXN_STAGED_OBJECTS_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "objects/format/indexed_pack.h"
#include "objects/read/object_lookup.h"
#include "storage/clock.h"
#include "storage/file_system.h"
#include "storage/wait_limit.h"
#include "txn/apply/snapshot_maker.h"
#include "txn/apply/transaction_payload.h"
#include "txn/object_staging.h"
#include "txn/disk/leftovers.h"
#include "txn/packs/pack_gate.h"
#include "txn/state/repository_state.h"
#include "txn/state/snapshot_registry.h"
#include "wal/operation.h"

namespace repotxn::txn {

class CommittedState;

struct StagingOptions {
  // Content of `shallow` in the object snapshot; unset: the live repository's.
  std::optional<std::string> shallow{};
  // The object snapshot is made only when a child needs it.
  bool waits_with_directory = false;
  // The object directories that Git sees in place of the live repository's, unless there are none.
  std::vector<storage::StorePath> borrowed = {};
  // Ends the child that indexes a pack.
  storage::WaitLimit limit = {};
  // That child holds no large blob in memory.
  bool streams_blobs = false;
  // A small pack that is indexed in process stays in memory until WritePack() or MakeDirectory().
  bool holds_small_pack = false;
  // Packs that are replaced while the staging lives stay on the disk.
  bool keeps_replaced_packs = true;
};

class StagedObjects final : public ObjectStaging {
 public:
  struct Context {
    storage::FileSystem* fs = nullptr;
    TransactionPayloads* payloads = nullptr;
    SnapshotMaker* snapshots = nullptr;
    // Told while a Git child works; may be null.
    std::shared_ptr<SnapshotRegistry> registry;
    storage::Clock* clock = nullptr;
    int lock_descriptor = -1;
    // Where Git looks for what a pack names.
    std::vector<RepositoryId> links_from;
    // Whether removed packs lie about from which a child might be answered though their objects are gone; may be unset.
    std::function<bool()> are_links_doubtful;
    // Packs of at most so many bytes are indexed in this process, when they are plain; 0: none.
    int64_t small_pack_bytes_max = 0;
    StagingOptions options;
    // Keeps new objects from using up the reserve of a full disk.
    std::function<absl::Status()> check_space = nullptr;
    // CommittedState::unlinks() before any object was looked up.
    uint64_t unlinks_seen = 0;
    Leftovers* leftovers = nullptr;
    // Fails once the store is closed, when its files may belong to another process.
    std::function<absl::Status()> check_open = nullptr;
    // A handle that the store has given out, which keeps what these fields point to in memory; may be null.
    std::shared_ptr<const void> store_handle = nullptr;
    // The hold on the live repository and its pools.
    PackHold packs = nullptr;
    CommittedState* state = nullptr;  // Needed for a HookDirectory.
  };

  // `live` is the repository, or nullptr for one that the transaction creates.
  static absl::StatusOr<std::shared_ptr<StagedObjects>> Create(const Context& context,
                                                               const TransactionId& id,
                                                               std::shared_ptr<RepositoryState> live,
                                                               ObjectFormat format);
  ~StagedObjects() override;

  absl::Status IndexPack(const ByteSource& source, const IndexPackOptions& options) override;
  bool has_pack() const override { return !pack_name_.empty(); }
  absl::Status MakeDirectory() override;
  absl::Status CompleteWithRefs() override;
  const std::string& absolute_path() const override { return absolute_path_; }
  absl::Status Seal() override;

  // IndexPack() for a pack that builds on `known`, the objects of StagingOptions::borrowed. Null: the live repository's.
  absl::Status IndexPackOn(const std::shared_ptr<objects::ObjectLookup>& known, const ByteSource& source,
                           const IndexPackOptions& options);
  // kUnavailable once the store is closed.
  absl::Status CheckStoreIsOpen() const { return context_.check_open ? context_.check_open() : absl::OkStatus(); }

  // Stages a pack that is indexed and known to be sound. Without a Git child: for stores that are on no disk.
  absl::Status StageIndexedPack(absl::string_view name, absl::string_view pack, absl::string_view index,
                                absl::string_view reverse_index);
  // The same, but a small pack stays in memory until WritePack() or MakeDirectory(). Making and removing the directory would be
  // a quarter of the cost of a small push.
  absl::Status HoldIfSmall(objects::IndexedPack pack);

  // The directory, an object snapshot (objects/write/quarantine.h) once it is made.
  const storage::StorePath& directory() const { return directory_; }
  bool is_directory_made() const { return is_directory_made_; }
  // Puts a pack that is held in memory into objects/pack of the directory. Call it before reading those files.
  absl::Status WritePack() const;
  // The size of the pack file; 0 without one.
  absl::StatusOr<int64_t> PackBytes() const;
  // Stages the pack `name` ("pack-…"), which somebody wrote to objects/pack of the directory and knows to be sound; with its
  // times, when it is a cruft pack.
  void UsePack(std::string name, bool is_cruft = false) {
    pack_name_ = std::move(name);
    is_cruft_ = is_cruft;
    held_.reset();
    lookup_ = nullptr;
  }
  // The LSN up to which removals of objects were taken into account when the links of the pack were proved last; zero: in
  // doubt, since a child may have been answered from a removed file.
  wal::Lsn links_checked() const { return links_checked_; }
  // Repositories in which the links were looked for, sorted: the one that it was staged for and all that this one borrowed from.
  const std::vector<RepositoryId>& links_from() const { return links_from_; }
  void NoteLinksChecked(wal::Lsn lsn, std::vector<RepositoryId> from) {
    links_checked_ = lsn;
    links_from_ = std::move(from);
  }
  uint64_t unlinks_seen() const { return context_.unlinks_seen; }
  const std::string& pack_name() const { return pack_name_; }
  const Context& context() const { return context_; }
  // Null for a repository that the transaction creates.
  const std::shared_ptr<RepositoryState>& live() const { return live_; }

  const TransactionId& transaction_id() const { return id_; }
  ObjectFormat format() const { return format_; }
  // The staged objects in front of the repository's. Kept, since opening a pack costs reading its index.
  std::shared_ptr<objects::ObjectLookup> Lookup(std::shared_ptr<objects::ObjectLookup> live);
  // The same in front of the repository that it was staged for.
  absl::StatusOr<std::shared_ptr<objects::ObjectLookup>> AllObjects();
  // The operation that adds the sealed pack. Requires Seal() and has_pack().
  wal::AddPack AddPackTo(const RepositoryId& repository) const;
  // Returns kAborted in place of an error if the repository is purged. An explicit purge does not wait for staging,
  // and the files that it takes away would otherwise be blamed on the disk or on the sender.
  absl::Status UnlessPurged(absl::Status status) const;

 private:
  absl::Status Index(const std::shared_ptr<objects::ObjectLookup>& known, const ByteSource& source,
                     const IndexPackOptions& options);
  absl::Status CopyPackForHooks();
  absl::Status WritePackFiles(absl::string_view name, absl::string_view pack, absl::string_view index,
                              absl::string_view reverse_index) const;
  // The live and the borrowed objects; null if there are neither.
  absl::StatusOr<std::shared_ptr<objects::ObjectLookup>> StoredObjects() const;
  // Indexes `pack` here, without a child; false: it is for the child to judge.
  absl::StatusOr<bool> IndexHere(std::shared_ptr<objects::ObjectLookup> known, absl::string_view pack,
                                 const IndexPackOptions& options);
  // Lets Git, in a directory that is already made, find what has been committed since.
  absl::Status WriteOutCommittedPacks() const;

  StagedObjects(const Context& context, const TransactionId& id, std::shared_ptr<RepositoryState> live,
                ObjectFormat format);

  const Context context_;
  const TransactionId id_;
  const std::shared_ptr<RepositoryState> live_;
  const ObjectFormat format_;
  wal::Lsn begun_;  // the committed LSN when it was made
  wal::Lsn links_checked_;
  std::vector<RepositoryId> links_from_;
  storage::StorePath directory_;
  // The copy that CompleteWithRefs() makes; absolute_path_ names it from then on.
  std::optional<storage::StorePath> hook_directory_;
  std::string absolute_path_;
  bool is_directory_made_ = false;
  mutable bool may_have_files_ = false;
  std::string pack_name_;
  bool is_cruft_ = false;
  // The pack, until it has files in the directory. Writing them changes nothing that a caller can see.
  struct HeldPack {
    objects::IndexedPack files;
    std::shared_ptr<const objects::Pack> open;
  };
  mutable std::optional<HeldPack> held_;
  mutable std::shared_ptr<objects::ObjectLookup> lookup_live_, lookup_;  // what Lookup() gave last, and for what
  std::shared_ptr<TransactionPayload> payload_;
  wal::AddPack operation_;
  bool is_sealed_ = false;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGED_OBJECTS_H_
