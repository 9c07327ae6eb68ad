// Reads the write-ahead log of a closed store from its first retained entry to its last, without
// opening the store.
//
// Every frame checksum, every part checksum and the chain are verified, and every manifest is
// decoded. A torn tail is no damage: it is what a power failure leaves behind the last answered
// entry, and the next open cuts it off.
//
// Read-only.
#ifndef REPOTXN_TXN_VERIFY_LOG_CHECK_H_
#define REPOTXN_TXN_VERIFY_LOG_CHECK_H_

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/verify/findings.h"
#include "storage/file_system.h"
#include "wal/format/entry_codec.h"

namespace repotxn::txn::verify {

struct LogSummary : VerifiedLog {
  wal::LogPosition end;  // newest entry, retained or not
};

// Damage goes to `findings` under "log"; the summary covers what could be read.
//
// Errors: those of reading the files, and of `limit`.
absl::StatusOr<LogSummary> CheckLog(storage::FileSystem& fs, Findings& findings,
                                    const storage::WaitLimit& limit = {});

// Whether the log of a cleanly closed store ends where CLEAN says. A log that ends earlier has lost
// answered entries, however whole it looks; a torn tail cannot be there either.
absl::Status CheckLogEnd(storage::FileSystem& fs, const LogSummary& log, Findings& findings);

}  // namespace repotxn::txn::verify

#endif  // REPOTXN_TXN_VERIFY_LOG_CHECK_H_
