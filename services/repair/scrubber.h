// Scans repositories, repairs what can be made again or copied from other nodes, and keeps the
// results: private to txn/. ScrubWorker decides when.
//
// Only damaged repositories take memory. Construction does no I/O.
//
// Thread-safe. The pointers must outlive it.
#ifndef REPOTXN_TXN_SCRUBBER_H_
#define REPOTXN_TXN_SCRUBBER_H_

#include <functional>
#include <optional>
#include <set>
#include <vector>

#include "services/repair/peer_repair.h"
#include "services/scan/disputes.h"
#include "services/scan/repository_inspector.h"
#include "services/scan/scrub_records.h"
#include "storage/base/sync.h"
#include "txn/scrub.h"

namespace repotxn::txn {

class Scrubber {
 public:
  Scrubber(storage::FileSystem* fs, storage::Clock* clock, storage::MetadataStore* metadata,
           RepositoryInspector* inspector)
      : fs_(fs), clock_(clock), metadata_(metadata), inspector_(inspector), records_(metadata) {}

  struct Options {
    objects::ReadPacer pacer;
    PeerRepair* peers = nullptr;   // Null: no comparison with other nodes.
    bool rebuilds_indexes = true;  // False: it only reports those that are damaged.
    bool reads_checksums = true;
    // False if this scrub does not repeat all the checks that may have found earlier damage.
    bool may_clear_damage = true;
    // Whether it also reads the copies in the bucket, if it reads checksums.
    bool checks_bucket = false;
  };
  struct Result {
    bool is_damaged = false;
    bool needs_comparison = false;  // The other nodes could not confirm it this time.
    int64_t files_repaired = 0;
    bool has_run_git = false;
  };
  // Damage is a result, not an error. A purged repository is undamaged.
  absl::StatusOr<Result> ScrubRepository(const RepositoryId& id, const Options& options);
  // Lists the repositories as damaged until a scrub has passed `git fsck`. Durable on return.
  absl::Status Doubt(const std::set<RepositoryId>& ids);
  // Lists what the bucket has lost as damage, until a scrub finds it intact.
  void NoteLossInBucket(const RepositoryId& id, std::vector<FileDamage> damage);
  // `write` runs the housekeeping task that replaces commit-graphs and multi-pack indexes.
  using DerivedWriter = std::function<absl::Status(const RepositoryId&)>;
  void SetDerivedWriter(DerivedWriter write);
  // Reads every row, which verifies the block checksums. Damage shows in Overview().
  absl::Status ScrubMetadata(const objects::ReadPacer& pacer);

  // The repository after `id` in a pass. Drops the records of purged ones on the way.
  absl::StatusOr<std::optional<RepositoryId>> NextAfter(const RepositoryId& id);
  RepositoryId LoadCursor() { return records_.Cursor(); }
  void SaveCursor(const RepositoryId& id);
  void CompletePass();
  // Makes the records durable.
  void Sync();

  RepositoryScrub StatusOf(const RepositoryId& id);
  ScrubOverview Overview();
  std::vector<RepositoryId> DamagedRepositories();
  absl::StatusOr<std::set<RepositoryId>> DisputedRepositories() { return Disputes(fs_).List(); }

 private:
  absl::StatusOr<std::vector<FileDamage>> FindAndRepair(const RepositoryId& id,
                                                        const Options& options, Result* result);
  // Returns the files that it has replaced or removed.
  std::vector<std::string> RebuildDerivedFiles(const RepositoryId& id,
                                               const std::vector<FileDamage>& damage);
  // Some findings can be disproved only by the check that made them.
  bool HasFinding(const RepositoryId& id, bool (*is_of_kind)(const FileDamage&));
  // Those of `git fsck` stay unless `has_run_git`, also those that came during the scan.
  void RecordDamage(const RepositoryId& id, std::vector<FileDamage> damage, bool has_run_git);
  // Runs `write` unless the disk is nearly full. A failure is logged.
  void Persist(absl::FunctionRef<absl::Status()> write);
  ScrubRecords::DamageMap& Damage() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  storage::FileSystem* const fs_;
  storage::Clock* const clock_;
  storage::MetadataStore* const metadata_;
  RepositoryInspector* const inspector_;
  ScrubRecords records_;

  storage::Mutex mutex_{storage::MutexRank::kSnapshot};
  ScrubRecords::DamageMap damage_ ABSL_GUARDED_BY(mutex_);  // Loaded at first use.
  absl::Status damage_loaded_ ABSL_GUARDED_BY(mutex_) = absl::UnknownError("not loaded yet");
  DerivedWriter write_derived_ ABSL_GUARDED_BY(mutex_);
  ScrubOverview totals_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_SCRUBBER_H_
