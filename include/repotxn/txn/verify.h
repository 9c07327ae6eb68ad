// Verification compares a store's log, catalogue and repositories with each other and with what
// stock Git reads. It finds all that a scrub finds on the same node, but repairs nothing. Use
// VerifyStore() for a closed store and Store::Verify() for an open one. See
// docs/server/troubleshooting.md.
//
// The functions are thread-safe. The structs are plain values.
#ifndef REPOTXN_TXN_VERIFY_H_
#define REPOTXN_TXN_VERIFY_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "../storage/id128.h"
#include "../storage/progress.h"
#include "../storage/wait_limit.h"
#include "../txn/repository_path.h"
#include "absl/status/statusor.h"

namespace repotxn::txn {

struct VerifyOptions {
  // Limits the per-repository checks. Unset: all repositories, including deleted ones.
  std::optional<RepositoryPath> repository = std::nullopt;
  // Takes refs and ordinary files that differ from what was committed as the right ones, and
  // reports them as notes. Durable at the next checkpoint or close. Without `repository`, this and
  // `accept_objects` are kInvalidArgument.
  bool accept_files = false;
  // Ends the call, and its Git process, with kCancelled.
  storage::CancellationToken cancellation{};
  // Gets reports of the progress.
  storage::ProgressCallback progress{};
  // Also takes the packs on disk as the right ones, and reports each accepted loss as a note. The
  // objects of a missing pack stay lost. Implies `accept_files`. See Store::AcceptDamage().
  bool accept_objects = false;
};

struct VerifyFinding {
  // A stable name: "clean-marker", "layout", "left-over", "log", "catalogue", "checksums", "files",
  // "packs", "alternates", "fsck" or "refs". "repositories" and "deleted" mean that a live or a
  // deleted repository could not be examined.
  std::string check;
  std::string subject;  // A repository, or a file relative to the store's root. Any bytes.
  std::string text;     // For people; the wording may change. Any bytes.
  std::optional<RepositoryId> repository = std::nullopt;  // Set if it concerns one.

  friend bool operator==(const VerifyFinding&, const VerifyFinding&) = default;
};

// The readable part of a closed store's log.
struct VerifiedLog {
  int64_t segments = 0;
  int64_t spare_segments = 0;  // Preallocated or being recycled.
  int64_t entries = 0;
  uint64_t first_lsn = 0;  // Both are 0 if no entry is retained.
  uint64_t last_lsn = 0;
  int64_t torn_bytes = 0;  // Left after the last entry by an interrupted write.
};

struct VerifyReport {
  bool is_healthy() const { return findings.empty(); }

  std::vector<VerifyFinding> findings;
  std::vector<VerifyFinding> notes;         // Worth knowing, but not damage.
  std::map<std::string, int64_t> examined;  // The number of items, by check.
  std::optional<VerifiedLog> log;           // Unset for an open store, or if it was not read.
};

// Verifies the closed store at the absolute path `root`. Damage is a finding, not an error.
//
// The layout and the log are examined first, because opening would clean them up. After an unclean
// shutdown or with a damaged log, that is all. Otherwise the store is opened, examined and closed.
// If `was_opened` is not null, it tells whether the call got that far.
//
// Errors: kNotFound (no such store or repository), kUnavailable (the store is in use), kCancelled,
// and those of Store::Open() and Store::Close().
absl::StatusOr<VerifyReport> VerifyStore(const std::string& root, const VerifyOptions& options = {},
                                         bool* was_opened = nullptr);

// Verifies only the log, without opening the store, so it also works after a crash.
//
// Errors: kNotFound, kUnavailable and kCancelled as above, and those of the file system.
absl::StatusOr<VerifyReport> VerifyLog(const std::string& root,
                                       const storage::CancellationToken& cancellation = {});

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_VERIFY_H_
