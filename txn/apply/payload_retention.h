// Which payload directories of logged entries are still needed, and when they go.
//
// A directory belongs to its entry until a checkpoint covers that: what it holds is durable in the repositories then.
// One file is needed longer: a manifest that was too large for the record. Whoever reads the log again, a consumer,
// reads it, so its directory stays until the low-water mark has passed the entry as well. Likewise a directory with the
// content of large files stays until the consumers that asked for it have passed the entry: that is `files_mark`.
//
// Thread-safe. Mutex: rank kLeaf.
#ifndef REPOTXN_TXN_PAYLOAD_RETENTION_H_
#define REPOTXN_TXN_PAYLOAD_RETENTION_H_

#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_set.h"
#include "absl/functional/function_ref.h"
#include "storage/base/sync.h"
#include "storage/id128.h"
#include "wal/format/entry_codec.h"
#include "wal/lsn.h"

namespace repotxn::txn {

// The size of the files that `manifest` writes and whose content is payload. If there are any, its packs count too.
int64_t LargeFileBytes(const wal::Manifest& manifest);

class PayloadRetention {
 public:
  // The committed entry at `lsn` has a payload directory. `manifest_bytes`: size of its manifest's file, 0 when the
  // manifest stands in the record. `file_bytes`: its LargeFileBytes().
  void Note(wal::Lsn lsn, const TransactionId& id, int64_t manifest_bytes, int64_t file_bytes = 0)
      ABSL_LOCKS_EXCLUDED(mutex_);
  void Note(const wal::DecodedEntry& entry) ABSL_LOCKS_EXCLUDED(mutex_);
  // Bytes of payload that were committed since the store was opened.
  struct Totals {
    int64_t all = 0;
    int64_t replayed = 0;  // At least what recovery would keep in memory.
  };
  // Adds to the totals. Note() of a decoded entry does so itself.
  void Count(const std::vector<wal::PayloadFile>& files, int64_t replayed_bytes) ABSL_LOCKS_EXCLUDED(mutex_);
  Totals totals() const ABSL_LOCKS_EXCLUDED(mutex_);
  // Takes out what nobody needs: covered by `applied`, and not wanted above the two marks. All three are durable.
  std::vector<TransactionId> Take(wal::Lsn applied, wal::Lsn low_water_mark, wal::Lsn files_mark = wal::Lsn::Max())
      ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether Take() would find something.
  bool HasAny(wal::Lsn applied, wal::Lsn low_water_mark, wal::Lsn files_mark = wal::Lsn::Max()) const
      ABSL_LOCKS_EXCLUDED(mutex_);
  absl::flat_hash_set<TransactionId> ids() const ABSL_LOCKS_EXCLUDED(mutex_);
  bool Has(const TransactionId& id) const ABSL_LOCKS_EXCLUDED(mutex_);
  // Bytes of manifests, and optionally of large files, above `lsn` that are kept for readers of the log.
  int64_t BytesAbove(wal::Lsn lsn, bool with_files = false) const ABSL_LOCKS_EXCLUDED(mutex_);
  // The entries above `lsn` that have payload, in order, with its bytes. `measure` is called without the mutex, once for
  // each directory whose size is not known. Of very many such directories, some are left for the next call.
  using Sizes = std::vector<std::pair<wal::Lsn, int64_t>>;
  Sizes SizesAbove(wal::Lsn lsn, absl::FunctionRef<int64_t(const TransactionId&)> measure) ABSL_LOCKS_EXCLUDED(mutex_);
  // Those of them that are known to have at least `bytes_min`.
  std::map<wal::Lsn, TransactionId> LargeAbove(wal::Lsn lsn, int64_t bytes_min) const ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  struct Payload {
    wal::Lsn lsn;
    TransactionId id;
    int64_t manifest_bytes = 0;
    int64_t file_bytes = 0;
    std::optional<int64_t> bytes = std::nullopt;  // Of the whole directory.

    bool IsNeeded(wal::Lsn applied, wal::Lsn low_water_mark, wal::Lsn files_mark) const;
  };

  void Add(const Payload& payload) ABSL_LOCKS_EXCLUDED(mutex_);
  void LowerFirst(const Payload& payload) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  Totals totals_ ABSL_GUARDED_BY(mutex_);
  std::vector<Payload> payloads_ ABSL_GUARDED_BY(mutex_);
  // The lowest LSN in payloads_ of each kind. A payload with a manifest file counts as that alone.
  wal::Lsn first_plain_ ABSL_GUARDED_BY(mutex_) = wal::Lsn::Max();
  wal::Lsn first_files_ ABSL_GUARDED_BY(mutex_) = wal::Lsn::Max();
  wal::Lsn first_manifest_ ABSL_GUARDED_BY(mutex_) = wal::Lsn::Max();
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_PAYLOAD_RETENTION_H_
