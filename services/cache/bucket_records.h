// Reads and logs the records of txn/format/bundle.h, and compares them with this node's disk.
// Errors are those of the metadata store, the disk and a commit. Thread-safe. The arguments must
// outlive it.
#ifndef REPOTXN_SERVICES_CACHE_BUCKET_RECORDS_H_
#define REPOTXN_SERVICES_CACHE_BUCKET_RECORDS_H_

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "txn/commit/commit_pipeline.h"
#include "txn/format/bundle.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn::cache {

using Bundles = std::map<std::string, Bundle>;  // By stem.

// One repository as the log and this node's disk have it.
struct Holdings {
  bool exists = false;
  wal::PartitionId partition = 0;
  std::optional<RepositoryInventory> inventory;  // It may be newer than `uploaded`.
  Bundles uploaded;
  LocalBundles local;

  // Whether the repository still has the files of `bundle`. Without an inventory it may.
  bool Names(const Bundle& bundle) const;
  // The record of `stem`, if it is known to be that of the present files.
  const Bundle* Uploaded(const std::string& stem) const;
  // Whether `stem` is on this disk or evicted, belongs to the repository, and is not uploaded.
  bool Awaits(const std::string& stem) const;
  // Whether `stem` is an evicted pack that only its marker names, as after a rebuilt catalogue.
  bool IsStranded(const std::string& stem) const;
};

// The operations of one entry, and what they rely on.
class RecordEdit {
 public:
  void Put(absl::string_view key, std::string value);
  void Delete(absl::string_view key);
  // Makes `bundle` the record of its stem, and the repository a sharer unless it is the origin.
  void Record(const RepositoryId& id, const Bundle& bundle);
  void Retire(const RepositoryId& id, const Bundle& bundle, absl::Time now);
  // The entry conflicts with one that adds, replaces or removes these files.
  void RelyOn(const RepositoryId& id, const Bundle& bundle);
  void RelyOnKeys(absl::string_view prefix);

 private:
  friend class BucketRecords;
  std::map<std::string, std::optional<std::string>> keys_;
  locks::DeclaredReads reads_;
};

class BucketRecords {
 public:
  BucketRecords(StoreRoot* root, CommittedState* state, CommitPipeline* pipeline)
      : root_(root), state_(state), pipeline_(pipeline) {}

  // Without `at`, which is a snapshot in use, these read the newest state.
  using At = std::optional<wal::Lsn>;
  absl::StatusOr<std::optional<Attachment>> ReadAttachment(At at = {});
  // kFailedPrecondition unless it is attached.
  absl::StatusOr<Attachment> ReadAttached(At at = {});
  absl::StatusOr<Bundles> ReadUploaded(const RepositoryId& id, At at = {});
  absl::StatusOr<Holdings> ReadHoldings(const RepositoryId& id, At at = {});
  absl::StatusOr<std::optional<Bundle>> ReadBundle(const RepositoryId& id, const std::string& stem,
                                                   At at = {});
  // The repository's Bundle that names `object`.
  absl::StatusOr<std::optional<Bundle>> FindBundle(const RepositoryId& id,
                                                   const std::string& object, At at = {});
  // The repositories that have a Bundle or a Retired for `object`. It stays while there is one.
  absl::StatusOr<std::set<RepositoryId>> HoldersOf(const std::string& object, At at = {});
  // Those of them that have a Bundle.
  absl::StatusOr<std::map<RepositoryId, Bundle>> UsersOf(const std::string& object);
  // Visits the rows that begin with `prefix` a page at a time. Without `at`, no snapshot is in use
  // during a visit.
  absl::Status VisitPages(absl::string_view prefix,
                          absl::FunctionRef<absl::Status(const std::vector<Row>&)> visit,
                          At at = {});
  // Includes deleted ones.
  absl::Status VisitRepositories(absl::FunctionRef<absl::Status(const RepositoryId&)> visit);
  // The objects that should hold the files of an evicted bundle, the likeliest first. kNotFound if
  // its marker has gone, and kDataLoss if that is damaged and nothing else is known.
  absl::StatusOr<std::vector<Bundle>> CopiesOf(const RepositoryId& id, const std::string& stem);

  // Commits what `fill` adds, if anything, and calls it again after a conflict. Every entry relies
  // on the attachment.
  absl::Status Commit(absl::FunctionRef<absl::Status(wal::Lsn at, RecordEdit*)> fill);
  // kAborted unless the attachment is still `before`.
  absl::Status ReplaceAttachment(const std::optional<Attachment>& before, const Attachment& after);
  // Records a new time of the object of `checked`, unless its record has changed meanwhile.
  absl::Status Redate(const RepositoryId& id, const Bundle& checked, absl::Time stored_at);
  // Raises the store, and its cluster, to the format level that has sharers.
  absl::Status AllowSharers() { return pipeline_->RequireFormatLevel(wal::kSharingFormatLevel); }
  // Why this node cannot commit, or OK.
  absl::Status refusal() const { return pipeline_->refusal(); }

  // Null if it is purged.
  absl::StatusOr<std::shared_ptr<RepositoryState>> Open(const RepositoryId& id);
  // Its path, or else its id, for messages.
  std::string NameOf(const RepositoryId& id);
  StoreRoot& root() const { return *root_; }
  CommittedState& state() const { return *state_; }
  EvictableFileSystem& files() const { return *root_->evictable(); }
  const BucketCacheOptions& options() const { return root_->options().bucket; }
  // Whether uploads, evictions and deletions run in the background.
  bool has_rounds() const {
    return root().options().background_thread && options().interval > absl::ZeroDuration();
  }

 private:
  StoreRoot* const root_;
  CommittedState* const state_;
  CommitPipeline* const pipeline_;
};

// When a file with this time has begun to settle. One from a clock that was far ahead would
// otherwise fill the disk until that time.
inline absl::Time SettlingSince(absl::Time modified, absl::Time now) {
  return modified > now + absl::Minutes(15) ? absl::UnixEpoch() : modified;
}

}  // namespace repotxn::txn::cache

#endif  // REPOTXN_SERVICES_CACHE_BUCKET_RECORDS_H_
