// A server's retention times, noted in its store so that offline commands keep as much as it does.
//
// A time above its default is a file in meta/ that holds the number of seconds. Other releases
// ignore those files. The functions are thread-compatible; `root` is an absolute path.
#ifndef REPOTXN_ADMIN_RETENTION_RECORD_H_
#define REPOTXN_ADMIN_RETENTION_RECORD_H_

#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "txn/store.h"

namespace repotxn::admin {

struct RecordedRetention {
  absl::Duration unreachable_grace;
  absl::Duration outcome_retention;
  absl::Duration ref_history_objects_kept;
};

// Durable on return. The caller has the store open. Errors are those of the file system.
absl::Status RecordRetention(const std::string& root, const txn::StoreOptions& options);

// A time without a record is the default, and one whose record is unreadable is the longest.
RecordedRetention ReadRecordedRetention(const std::string& root);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_RETENTION_RECORD_H_
