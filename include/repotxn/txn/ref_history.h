// The history of each repository's refs: who changed what and when, and a way to put it back.
//
//   store->Run({}, [&](Transaction& txn) {
//     return store->ref_history()->StageRestore(txn, id, {.at = wal::Lsn(56)}).status();
//   });
//
// A change is listed once its commit is visible and is as durable as that commit. The history
// belongs to the repository's id, so it follows moves and undeletion and ends with a purge. Changes
// expire after StoreOptions::ref_history_retention. Each node of a cluster records the entries that
// it applies. See docs/server/backup.md.
//
// Errors of Log() and StageRestore():
//   kFailedPrecondition  the history is turned off.
//   kNotFound            there is no such repository.
//   kDataLoss            a row of the history is damaged.
//   kUnavailable         the store is closed, or meta/ cannot be read.
//
// Thread-safe. It lives as long as its store.
#ifndef REPOTXN_TXN_REF_HISTORY_H_
#define REPOTXN_TXN_REF_HISTORY_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "../refs/ref_name.h"
#include "../refs/ref_value.h"
#include "../storage/id128.h"
#include "../wal/lsn.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace repotxn::txn {

class CommittedState;
class HistoryTable;
class Transaction;

// The values have no peeled ids.
struct RefTransition {
  refs::RefName name;
  refs::RefValue old_value, new_value;

  friend bool operator==(const RefTransition&, const RefTransition&) = default;
};

struct RefLogEntry {
  wal::Lsn lsn;
  absl::Time time;            // by the committing node's clock, in whole microseconds
  std::string actor, origin;  // of Transaction::SetActor(); the first 256 bytes of each
  RefTransition change;

  friend bool operator==(const RefLogEntry&, const RefLogEntry&) = default;
};

// A place in a repository's history, the same on every node. The default is its newest end.
struct RefLogCursor {
  wal::Lsn lsn = wal::Lsn::Max();
  uint32_t index = 0;  // among the repository's changes at that LSN
};

struct RefLogQuery {
  std::optional<refs::RefName> ref{};  // unset: all refs and HEAD
  RefLogCursor from{};
  int limit = 100;                  // positive, or the call returns kInvalidArgument
  bool allows_stale_reads = false;  // as in ReadOptions (txn/store.h)
};

// The oldest point that can be restored. The history has every change after it.
struct RefLogStart {
  enum class Reason : uint8_t {
    kCreated,     // The repository was created, forked, adopted or imported then.
    kExpired,     // The changes up to then have expired.
    kUnrecorded,  // The store recorded no history before, or interrupted it.
  };
  Reason reason = Reason::kUnrecorded;
  wal::Lsn lsn;
  absl::Time time;
};

struct RefLogPage {
  std::vector<RefLogEntry> entries;  // newest first, and by name within one LSN
  // Exactly one is set. Entries at or before start->lsn may have unrecorded changes between them.
  std::optional<RefLogCursor> next;
  std::optional<RefLogStart> start;
};

struct RefRestoreOptions {
  // An LSN names the state after that entry. A time names the state before the repository's first
  // change whose time is later. kFailedPrecondition if the clock went back across that time.
  std::variant<wal::Lsn, absl::Time> at;
  // Unset: all refs and HEAD. A symbolic ref is restored itself, not the ref that it names.
  std::optional<refs::RefName> ref{};
  // If set, a successful call stores whether HEAD stays as it is because its old value is no
  // commit.
  bool* has_skipped_head = nullptr;
};

class RefHistory {
 public:
  // Use Store::ref_history().
  RefHistory(CommittedState* state, HistoryTable* table, std::function<absl::Status()> catch_up)
      : state_(state), table_(table), catch_up_(std::move(catch_up)) {}

  // Lists changes. The repository may be deleted but not purged.
  absl::StatusOr<RefLogPage> Log(const RepositoryId& id, const RefLogQuery& query) const;

  // Stages the updates that give the refs their values at `options.at`, and returns them by name.
  // The refs that `options` selects join the read set, so a concurrent change of one aborts the
  // commit. No hook runs. After an error the transaction must be aborted.
  //
  // Further errors:
  //   kInvalidArgument     the point is in the future.
  //   kFailedPrecondition  the point is before the start of the history; objects have been removed
  //                        (the message names the refs); or another ref is in the way of `ref`.
  //   kNotFound            `ref` has not existed since that point.
  //   kAborted             the repository was purged after the transaction's snapshot.
  absl::StatusOr<std::vector<RefTransition>> StageRestore(Transaction& transaction,
                                                          const RepositoryId& id,
                                                          const RefRestoreOptions& options) const;

  // Makes `transaction` depend on the existing objects that housekeeping keeps for the history of
  // the repository and its borrowers. UnlinkAlternate() does so by itself, and copies them. An
  // object that a borrower has itself is not copied for that borrower. Does nothing if the history
  // is turned off.
  absl::Status KeepObjects(Transaction& transaction, const RepositoryId& id) const;

 private:
  CommittedState* const state_;
  HistoryTable* const table_;
  const std::function<absl::Status()> catch_up_;
};

// RFC 3339 in UTC with microseconds, the precision of the history.
std::string FormatRefLogTime(absl::Time time);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REF_HISTORY_H_
