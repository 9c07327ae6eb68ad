// What the store answered during a scenario, as plain values. This is all that the model sees.
#ifndef REPOTXN_FUZZ_SCENARIO_HISTORY_H_
#define REPOTXN_FUZZ_SCENARIO_HISTORY_H_

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "fuzz/scenario/language.h"

namespace repotxn::scenario {

inline constexpr absl::Time kScenarioEpoch = absl::FromUnixSeconds(1'700'000'000);
inline constexpr absl::Duration kUndeleteRetention = absl::Hours(1);
inline constexpr absl::Duration kUnusedRepositoriesKept = absl::Seconds(30);
inline constexpr absl::Duration kIdleLease = absl::Hours(12);
inline constexpr absl::Duration kOutcomeRetention = absl::Hours(24);
inline constexpr absl::Duration kGracePeriod = absl::Hours(1);
// How long housekeeping and joins keep the objects of the ref history.
inline constexpr absl::Duration kHistoryObjectsKept = absl::Hours(1);

// The result of a step that could not be attempted, such as one on a repository never created.
inline constexpr const char* kSkipped = "skipped";
// The result of a step that a fault, or the closing of the store, has made fail.
inline constexpr const char* kFailed = "failed";

// After such a result the scenario aborts the transaction, as the body of Store::Run() would.
inline bool EndsTransaction(const std::string& result) {
  return result == kFailed || result == "cancelled" || result == "late";
}

// The keys that `put-keys` writes. Two such sets do not fit into one record of the log.
inline std::vector<std::string> LongKeys(const std::string& stem) {
  std::vector<std::string> keys(9, stem + std::string(950, '_'));
  for (size_t i = 0; i < keys.size(); ++i) absl::StrAppend(&keys[i], i);
  return keys;
}

// The state of a store as one sorted map. With a repository named A:
//
//   path:g/a             "A", or "group"
//   A:repository         its path, or "(deleted)"
//   A:file:d/f           the content, or "/" for a directory
//   A:format             "reftable"; absent for the files format
//   A:ref:HEAD           an object's name, or the name of another ref
//   A:key:k              the value; also store:key:k and partition:key:k
//   A:pools              the repositories that A borrows from, in order
//   A:object:c1          present if A's own packs hold the object
//   member:P:A           "live" or "(deleted)" if A borrows from P
using Rows = std::map<std::string, std::string>;
inline constexpr const char* kDeletedRow = "(deleted)";
inline constexpr const char* kDirectoryRow = "/";
inline constexpr const char* kGroupRow = "group";
inline constexpr const char* kReadOnlyRow = ":file:repotxn-read-only";
// An observation has "A:listed-as-deleted" for what ListDeletedRepositories() returns.
inline constexpr const char* kListedAsDeletedRow = ":listed-as-deleted";
inline constexpr const char* kRemovedRows = ":removed:";
inline constexpr const char* kFiles = "files";
inline constexpr const char* kReftable = "reftable";
// Follows the word for a `config` that declares the reftable format.
inline constexpr const char* kDeclaresReftable = "+reftable";
// The word for a `config` that declares the format which its repository does not have.
inline constexpr const char* kForeignConfig = "foreign";

inline std::string MemberRow(const std::string& pool, const std::string& member) {
  return absl::StrCat("member:", pool, ":", member);
}

// "ok a=x b=y".
template <typename Pairs>
std::string ListResult(const Pairs& rows) {
  std::string result = "ok";
  for (const auto& [key, value] : rows) absl::StrAppend(&result, " ", key, "=", value);
  return result;
}

// "ok a b".
template <typename Strings>
std::string NamesResult(const Strings& names) {
  std::string result = "ok";
  for (const std::string& name : names) absl::StrAppend(&result, " ", name);
  return result;
}

struct Moment {
  int64_t tick = 0;  // orders all events
  absl::Duration clock;
};

struct Call {
  Verb verb = Verb::kCheck;
  // Letters are resolved: the second repository created under the letter A is named A2.
  std::vector<std::string> arguments;
  std::string result;
  std::string listing;        // The refs that a restore says it has changed.
  uint64_t snapshot = 0;      // of the transaction after the call
  uint64_t conflict_lsn = 0;  // the entry that an abort names; 0: none
  std::string winner;         // the transaction that it names, in hex
  bool lost_to_use = false;   // It would have removed an object that the winner uses.
  std::string lost_on_pack;   // The hex name of the pack whose file the conflict is on.
  bool lost_on_row = false;   // It is on the lock of one ref or key, which every check has.
  bool lacks_object = false;
  bool is_listed = false;      // RecentConflicts() has its transaction.
  bool is_unwidened = false;   // It is listed, and not put down to a widened lock.
  std::string blocked_ref;     // The row of a ref that it could not create beside the winner's.
  bool follows_fault = false;  // a file-system call has failed since the store was opened
  Moment begun, ended;
  int line = 0;
};

struct TransactionRecord {
  std::string id, request;
  bool is_read_only = false;
  uint64_t first_snapshot = 0;
  Moment begun;
  absl::Duration deadline = absl::InfiniteDuration();
  int64_t cancelled_tick = INT64_MAX;
  std::vector<Call> calls;
  Call commit;       // its result is empty if there was no commit
  uint64_t lsn = 0;  // of its log entry; 0: none
  // Store::Run() has returned the error of this attempt's body, at `commit.ended`.
  bool has_failed_body = false;
  bool ends_run = false;  // The result of its commit is that of Store::Run().
};

// A complete reading of the store, or of one snapshot directory.
struct Observation {
  bool is_of_disk = false;
  uint64_t lsn = 0;
  Rows rows;
  Moment at;
  int line = 0;
  std::string repository = {};  // of the snapshot directory; its rows lack this name
  bool is_at_rest = false;      // No removed pack is left on the disk.
};

// What a consumer, or the ref history, says that an entry changed. An absent row is empty.
struct ReportedChanges {
  uint64_t lsn = 0;
  std::string repository = {};  // of the ref history; empty for a consumer
  Rows before = {}, after = {};
  int line = 0;
  // Each is a member and its pool.
  std::vector<std::pair<std::string, std::string>> unlinked = {}, linked = {};
  std::string transaction = {};  // Empty if the report does not say.
  // The actor, the origin and the push options, which `annotate` all sets to one word.
  std::vector<std::string> annotations = {};
  bool is_creation = false;  // The ref history starts here, and lists no changes for this entry.
};

// A statement of the store about the outcome of a transaction id or a request id.
struct Answer {
  std::string id;
  bool is_request = false;
  bool is_commit = false;  // made by the commit itself
  bool is_committed = false;
  uint64_t lsn = 0;
  Moment begun, ended;
  int line = 0;
  std::string transaction = {};  // The id of the commit that it names.
};

// A call of Store::AcceptDamage(). Its entry, if it has one, is after `after_lsn` and at most
// `until_lsn`.
struct Acceptance {
  std::string repository;
  uint64_t after_lsn = 0, until_lsn = 0;
};

// A call of Store::PurgeRepository(), with the same bounds.
struct Purge {
  std::string repository;
  uint64_t after_lsn = 0, until_lsn = 0;
  Call call;
};

// A call of Expunger::Expunge(), with the same bounds. Its arguments are a repository and an
// object.
struct Expunge {
  uint64_t after_lsn = 0, until_lsn = 0;
  Call call;
};

// Everything between one opening of the store and its close or crash.
struct History {
  std::deque<TransactionRecord> transactions;
  std::vector<Observation> observations;
  std::vector<Answer> answers;
  // The tick at which OutcomeOfRequest() was first called for each request id.
  std::map<std::string, int64_t> first_queries;
  std::vector<Acceptance> acceptances;
  std::vector<Purge> purges;
  std::vector<Expunge> expunges;
  std::vector<ReportedChanges> reports;
  uint64_t last_lsn = 0;
  bool has_faults = false;
  int callbacks_owed = 0;  // of asynchronous commits
};

// How the store went down, and what it had when it was opened again.
struct Restart {
  std::optional<int64_t> crash_tick;
  uint64_t recovered_lsn = 0;
  int line = 0;
};

struct Finding {
  std::string kind;  // stays the same while a scenario is minimized
  int line = 0;      // 0: after the last step
  std::string detail;
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_HISTORY_H_
