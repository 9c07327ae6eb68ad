// What the store answered during a scenario, as plain values. This is all that the model sees.
#ifndef REPOTXN_FUZZ_SCENARIO_HISTORY_H_
#define REPOTXN_FUZZ_SCENARIO_HISTORY_H_

#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "fuzz/scenario/language.h"

namespace repotxn::scenario {

inline constexpr absl::Duration kUndeleteRetention = absl::Hours(1);
inline constexpr absl::Duration kIdleLease = absl::Hours(12);
inline constexpr absl::Duration kOutcomeRetention = absl::Hours(24);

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
  uint64_t snapshot = 0;  // of the transaction after the call
  Moment begun, ended;
  int line = 0;
};

struct TransactionRecord {
  std::string id, request;
  bool is_read_only = false;
  uint64_t first_snapshot = 0;
  Moment begun;
  std::vector<Call> calls;
  Call commit;       // its result is empty if there was no commit
  uint64_t lsn = 0;  // of its log entry; 0: none
};

// A complete reading of the store.
struct Observation {
  bool is_of_disk = false;
  uint64_t lsn = 0;
  Rows rows;
  Moment at;
  int line = 0;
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
};

// A call of Store::AcceptDamage(). Its entry, if it has one, is after `after_lsn` and at most
// `until_lsn`.
struct Acceptance {
  std::string repository;
  uint64_t after_lsn = 0, until_lsn = 0;
};

// Everything between one opening of the store and its close or crash.
struct History {
  std::deque<TransactionRecord> transactions;
  std::vector<Observation> observations;
  std::vector<Answer> answers;
  std::vector<Acceptance> acceptances;
  uint64_t last_lsn = 0;
  int callbacks_owed = 0;  // of asynchronous commits
};

struct Finding {
  std::string kind;  // stays the same while a scenario is minimized
  int line = 0;      // 0: after the last step
  std::string detail;
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_HISTORY_H_
