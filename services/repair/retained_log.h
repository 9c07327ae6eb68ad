// Reads the whole retained log without knowing the applied position. Private to txn/.
//
// Recovery cannot replay entries below that position: their payload may be gone, and a purge or an
// adoption cannot be repeated after later changes. So the log is reduced to the last state of each
// row, ref, file and pack, which is right whatever the directories already contain.
#ifndef REPOTXN_TXN_RETAINED_LOG_H_
#define REPOTXN_TXN_RETAINED_LOG_H_

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "storage/file_system.h"
#include "txn/format/entry_effects.h"
#include "wal/log/recovery.h"

namespace repotxn::txn {

template <typename Operation>
struct LoggedOperation {
  Operation operation;
  TransactionId transaction;
  absl::Time created_at;
};

// The net effect of the log on one repository.
struct LoggedRepository {
  std::optional<wal::CreateRepository> created;
  // Set if a later entry, or a checkpoint, proves that the directory work of `created` was done.
  bool is_creation_done = false;
  std::map<std::string, RefState> refs;
  std::map<std::string, FileState> files;  // a file without content is already on disk
  std::map<std::string, LoggedOperation<wal::AddPack>> packs;
  std::map<std::string, LoggedOperation<wal::ReplaceDerived>> derived;
  std::optional<std::vector<RepositoryId>> alternates;
  bool is_purged = false;
  std::string released_to;
  std::optional<RefFormat> ref_format;  // the last that an entry set
};

struct LoggedRow {
  wal::Lsn version;
  std::optional<std::string> value;  // nullopt: deleted
};
using LoggedRows = std::map<std::string, LoggedRow>;

struct RetainedLog {
  // The entries after `start`, up to `end`, are included.
  wal::Lsn start;
  wal::LogPosition end;
  absl::Time newest_time = absl::InfinitePast();
  LoggedRows rows;
  std::map<RepositoryId, LoggedRepository> repositories;
};

// `files` is the result of wal::ScanLog(). Changes nothing. Errors: kDataLoss if the log or its
// payload is damaged, kUnimplemented, and those of the file system.
absl::StatusOr<RetainedLog> ReadRetainedLog(storage::FileSystem* fs,
                                            const std::vector<wal::ScannedFile>& files);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_RETAINED_LOG_H_
