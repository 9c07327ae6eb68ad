// Decides when committed packs come to the disk. Private to the library.
//
// Until a checkpoint, the log has the only durable copy of a small pack anyway. So it *waits* in
// memory, where a merge usually replaces it before anybody has needed its files. This process reads
// it through txn/packs/waiting_file_system.h. Whatever else reads the disk calls WriteOut() first,
// and need not know whether anything was left to write.
//
// The directory is a sound repository all the while, for a running Git and for whoever finds it
// after a kill. A pack comes to the disk after those that it refers to, and before a ref, a derived
// file or a changed link can depend on it. An object that is there stays there when its pack is
// replaced.
//
// Sizes are those that the files will have on the disk, where room is held back for them. Packs
// are written, idlest first, once they take three quarters of the bound. No further one waits while
// fewer than 32,768 inodes or four times the reserve are free, so a full disk shows before a
// commit.
//
// Thread-safe. Its mutex is innermost, and is not held over I/O or a callback.
#ifndef REPOTXN_TXN_PACKS_PACK_KEEPER_H_
#define REPOTXN_TXN_PACKS_PACK_KEEPER_H_

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "objects/format/git_path.h"
#include "storage/base/sync.h"
#include "storage/file_system.h"
#include "storage/id128.h"
#include "txn/disk/disk_space.h"
#include "txn/disk/leftovers.h"
#include "txn/format/entry_effects.h"
#include "txn/packs/pack_room.h"
#include "wal/lsn.h"

namespace repotxn::txn {

// In the order of writing: Git takes a pack for complete when it sees the index.
inline constexpr std::array kWaitingFiles = {
    objects::PathKind::kPack, objects::PathKind::kReverseIndex, objects::PathKind::kPackIndex};

// A repository's packs are written once it has got none for so long. With the pause between two
// background rounds, and the writing, that stays within the five seconds that the manual promises.
inline constexpr absl::Duration kIdleBeforeWriting = absl::Seconds(3);

struct WaitingPack {
  // These are constant once it has been added.
  RepositoryId id;
  std::string name;
  // The entries that brought its objects lie between these two. They differ after a merge. So a
  // pack can refer to another only if its `last` is not before the other's `first`.
  wal::Lsn first, last;
  absl::Time modified;
  absl::Duration added_at;  // Monotonic.
  std::array<std::string, kWaitingFiles.size()> contents;
  // The same files in payload/, if they are there. A link to one needs no space.
  std::vector<storage::StorePath> sources;
  uint64_t number = 0;  // Add() sets it. It names the one temporary file of all attempts to write.

  // The mutex of the table guards these.
  bool may_have_files = false;  // Then they are replaced by renames.
  bool is_being_written = false;
  absl::Status failure;  // Of the last attempt to write it.
  int wanted = 0;        // So many calls are about to write it.

  std::atomic<bool> was_reported{false};  // Its failure is in the log.
  std::atomic<bool> has_left{false};      // It has been written or dropped.
};

class PackKeeper {
 public:
  // A share of the bound. It may outlive the table.
  using Claim = std::shared_ptr<const void>;
  using Packs = std::vector<std::shared_ptr<WaitingPack>>;

  // What the table needs of the objects above it.
  struct Surroundings {
    // Makes objects/pack of a repository, whatever stands in the way.
    std::function<absl::Status(const RepositoryId&)> make_directory;
    // The repository and all that it borrows from.
    std::function<absl::StatusOr<std::vector<RepositoryId>>(const RepositoryId&)> chain_of;
    // Readers that have the pack open would keep its memory.
    std::function<void(const RepositoryId&, absl::string_view name)> on_written;
  };

  // The pointers must outlive it. With `holds_room`, a claim is backed by space on the disk.
  PackKeeper(storage::FileSystem* disk, DiskSpace* space, Leftovers* leftovers, int64_t bytes_max,
             bool holds_room);
  // The disk as this process sees it, with all committed packs at their places.
  storage::FileSystem* file_system() const { return with_waiting_.get(); }
  // Call it before the first claim.
  void set_surroundings(Surroundings surroundings) { surroundings_ = std::move(surroundings); }

  // Room for a pack with files of these sizes. Null if it has to go to the disk at once: the bound
  // is reached, the disk is nearly full, or some waiting pack cannot be written.
  Claim TryClaim(absl::Span<const int64_t> sizes, bool needs_disk_space);

  // These return once the packs that waited at the call are on the disk. They are not synced. A
  // pack that cannot be written goes on waiting, and the first error is returned.
  absl::Status WriteOut(absl::Span<const RepositoryId> ids);
  absl::Status WriteOutWithPools(const RepositoryId& id);
  absl::Status WriteOutAll();
  // Call it before an entry replaces derived files or changes links. Git sees those at once, and
  // then looks for the packs on the disk.
  absl::Status WriteOutBeforeChanges(const EntryEffects& effects);
  // For the background: writes the packs of idle repositories and what has to go for lack of memory
  // or disk space, and tries again what has failed. `now` is monotonic.
  absl::Status WriteOutWhatIsDue(absl::Duration now);

  // For a purge, and for a store that gives up its lock.
  void DropAllOf(const RepositoryId& id);
  void DropAll();
  // Gives the disk space back: at a close, and before recovery writes what had been waiting.
  void ClearRoom() { room_.Clear(); }

  bool IsWrittenOut(const RepositoryId& id) const;
  // No entry up to this one has objects that are only in memory.
  wal::Lsn WrittenUpTo() const;
  bool empty() const { return count_.load() == 0; }
  int64_t count() const { return count_.load(); }
  // Includes the claims.
  int64_t bytes() const { return claimed_->bytes.load(); }
  bool has_failure() const { return failures_.load() > 0; }
  // The repositories with a pack that could not be written, and why.
  std::map<RepositoryId, absl::Status> Failures() const;

 private:
  friend class PackPlacer;
  friend class StorePacks;
  friend class WaitingFileSystem;

  // Takes the pack of a durable entry, whatever the bound. False if one of that name waits already.
  bool Add(std::shared_ptr<WaitingPack> pack);
  // Whether the pack waits, and nobody has asked for its files.
  bool IsOnlyInMemory(const RepositoryId& id, absl::string_view name) const;
  // Null unless it waits.
  std::shared_ptr<WaitingPack> Find(const RepositoryId& id, absl::string_view name) const;
  Packs PacksOf(const RepositoryId& id) const;
  // Writes what a pack of `id` may refer to whose objects are not newer than the entry `last`.
  absl::Status WriteOutBefore(const RepositoryId& id, wal::Lsn last,
                              absl::FunctionRef<bool(const WaitingPack&)> is_replaced);
  // The entry at `lsn` removes packs and is not known to be a merge, so any pack may have the
  // objects now. Entries come in order.
  void NoteRepack(wal::Lsn lsn) { repacked_at_.store(lsn.value()); }
  // Call it before deleting the files of a pack that the entry at `removed` has removed.
  absl::Status WriteOutBeforeDeletion(const RepositoryId& id, wal::Lsn removed);
  // WriteOut() for a caller that may hold a leaf mutex. It makes no room and clears no way.
  absl::Status Settle(const RepositoryId& id);
  // Forgets a removed pack, if it waits. The disk may have files of that name all the same.
  void Drop(const RepositoryId& id, absl::string_view name);

  // Of the waiting packs and the claims.
  struct Totals {
    std::atomic<int64_t> bytes{0}, files{0};
  };
  class Share;
  struct Repository {
    absl::flat_hash_map<std::string, std::shared_ptr<WaitingPack>> packs;
    wal::Lsn newest;
    absl::Duration idle_since;
  };

  // The repositories that have waiting packs and have got none after the time `until`, the one that
  // has been idle longest first.
  std::vector<RepositoryId> ListByIdleness(absl::Duration until = absl::InfiniteDuration()) const;
  absl::Status WriteWanted(absl::Span<const RepositoryId> ids, bool persists);
  // After a failure, this makes room or clears the way, and tries once more.
  absl::Status WritePersistently(const std::shared_ptr<WaitingPack>& pack);
  absl::Status WriteOnce(const std::shared_ptr<WaitingPack>& pack);
  absl::Status WriteFiles(const WaitingPack& pack, bool may_have_files);
  absl::Status CreateFile(const WaitingPack& pack, size_t file, const storage::StorePath& path);
  // Returns at once if the pack has left. With `spares_wanted`, its writers go first.
  void Forget(WaitingPack& pack, bool spares_wanted) ABSL_LOCKS_EXCLUDED(mutex_);
  void Erase(WaitingPack& pack) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  storage::FileSystem* const disk_;
  const std::unique_ptr<storage::FileSystem> with_waiting_;
  DiskSpace* const space_;
  Leftovers* const leftovers_;
  const int64_t bytes_max_;
  const bool holds_room_;
  PackRoom room_;
  Surroundings surroundings_;
  const std::shared_ptr<Totals> claimed_ = std::make_shared<Totals>();
  std::atomic<int64_t> count_{0};
  std::atomic<int64_t> failures_{0};
  std::atomic<uint64_t> repacked_at_{0};

  mutable storage::Mutex mutex_{storage::MutexRank::kInnermost};
  storage::CondVar changed_;
  uint64_t added_ ABSL_GUARDED_BY(mutex_) = 0;
  absl::flat_hash_map<RepositoryId, Repository> repositories_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_PACKS_PACK_KEEPER_H_
