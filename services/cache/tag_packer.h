// Packs the loose refs that may be tags. A listing has to peel them, which would download an
// evicted repository, whereas packed-refs has their peeled ids.
//
// Thread-safe. The arguments must outlive it.
#ifndef REPOTXN_SERVICES_CACHE_TAG_PACKER_H_
#define REPOTXN_SERVICES_CACHE_TAG_PACKER_H_

#include <map>

#include "services/cache/bucket_records.h"
#include "services/housekeeping/ref_packer.h"

namespace repotxn::txn::cache {

class TagPacker {
 public:
  TagPacker(BucketRecords* records, RefPacker* packer) : records_(records), packer_(packer) {}

  // Called for each entry before it becomes visible. Does no I/O.
  void NoteEntry(const EntryEffects& effects) ABSL_LOCKS_EXCLUDED(mutex_);
  // Both do nothing unless this node owns the log and has the packs. A failure costs only a
  // download, so it is logged.
  void Pack(const RepositoryId& id);
  // For the other nodes, which may have evicted a repository that this one keeps.
  void PackSettled() ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  absl::Status TryToPack(const RepositoryId& id);

  BucketRecords* const records_;
  RefPacker* const packer_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::map<RepositoryId, absl::Time> tagged_at_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn::cache

#endif  // REPOTXN_SERVICES_CACHE_TAG_PACKER_H_
