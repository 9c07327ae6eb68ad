// Applies entries to a store that is being restored. They are written to its log, and the store is
// opened and closed, so that recovery does the work. The new log has its own chain.
// Not thread-safe. The file system must outlive the object.
#ifndef REPOTXN_TXN_BACKUP_LOG_REPLAY_H_
#define REPOTXN_TXN_BACKUP_LOG_REPLAY_H_

#include <functional>
#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "storage/file_system.h"
#include "txn/store.h"
#include "wal/format/entry_codec.h"
#include "wal/format/format_level.h"
#include "wal/log/local_replicator.h"

namespace repotxn::txn::backup {

class LogReplay {
 public:
  // `store` has the rows and files of a checkpoint at `base`. They may show later entries.
  LogReplay(storage::FileSystem* store, const StoreId& id, wal::FormatLevel level,
            const wal::LogPosition& base)
      : store_(store), id_(id), level_(level), applied_(base), last_(base) {}

  // Notes that the store gets data of `level` beside the entries.
  void RequireLevel(wal::FormatLevel level);
  // Its payload files must be in place.
  absl::Status Add(const wal::DecodedEntry& entry);
  // Whether the entries since the last Apply() take as much memory as one recovery should.
  bool is_full() const;
  // Leaves a cleanly closed store with an empty log. The first call needs every entry that the rows
  // and files show. `inspect`, if set, gets the store while it is open.
  using Inspector = std::function<absl::Status(Store&)>;
  absl::Status Apply(const Inspector& inspect = {});

 private:
  absl::Status StartLog();
  absl::Status OpenLog();
  absl::Status WriteGroup();
  absl::StatusOr<wal::PreparedEntry> Prepare(const wal::Manifest& manifest);
  absl::Status WriteFeatureLevel();
  absl::Status Recover(const Inspector& inspect);

  storage::FileSystem* const store_;
  const StoreId id_;
  wal::FormatLevel level_;
  wal::FormatLevel feature_level_ = wal::kBaseFormatLevel;  // Since the last Apply().
  wal::LogPosition applied_, last_;
  int64_t segment_bytes_ = 256 << 10;  // Grows when a record needs it.
  bool has_log_ = false;
  std::unique_ptr<wal::LocalReplicator> log_;
  std::vector<wal::SealedEntry> group_;
  int64_t group_bytes_ = 0;
  int64_t pending_bytes_ = 0;
};

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_TXN_BACKUP_LOG_REPLAY_H_
