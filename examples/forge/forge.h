// The storage daemon of a small forge: Git over SSH, protected branches, quotas, forks, pull
// requests, a merge queue and pull mirrors. Thread-safe.
//
// tests/examples/forge runs it through a day's work with real Git clients and a real sshd.
#ifndef REPOTXN_EXAMPLES_FORGE_FORGE_H_
#define REPOTXN_EXAMPLES_FORGE_FORGE_H_

#include <repotxn/protocol/server.h>
#include <repotxn/txn/store.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "ssh.h"

namespace forge {

// The value of the key "pull/<number>" of the base repository.
struct Pull {
  std::string state;   // "open", "queued", "conflict" or "merged"
  std::string target;  // A full ref name.
  std::string merge_commit = "-";
  std::string title = {};
};

struct Changes {
  std::vector<repotxn::ObjectId> commits;
  std::string patch;
};

struct Merged {
  std::string commit;
  int attempts = 0;
};

class Forge {
 public:
  // Sessions arrive from Relay() at the Unix socket.
  static absl::StatusOr<std::unique_ptr<Forge>> Open(const std::string& root,
                                                     const std::string& socket);
  absl::Status Close();
  repotxn::txn::Store& store() { return *store_; }

  absl::Status Create(const std::string& path, const repotxn::txn::CreateOptions& options);
  absl::Status Fork(const std::string& from, const std::string& to);
  // The ref can then be neither deleted nor rewound.
  absl::Status Protect(const std::string& path, const std::string& ref);
  absl::Status SetQuota(const std::string& path, int64_t bytes);

  // Each later push to `source` in the fork also moves refs/pull/<number>/head in the base.
  absl::StatusOr<int> OpenPull(const std::string& base, const std::string& target,
                               const std::string& fork, const std::string& source,
                               const std::string& title);
  absl::StatusOr<Pull> ReadPull(const std::string& base, int number);
  absl::StatusOr<Changes> Review(const std::string& base, int number);
  // kFailedPrecondition names the paths with conflicts.
  absl::StatusOr<Merged> Merge(const std::string& base, int number);

  absl::Status Enqueue(const std::string& base, int number);
  // Merges the queued pull requests in order into refs/queue/head, and lands them together if
  // `check` passes. It starts again if `target` has moved, and returns the number of rounds.
  absl::StatusOr<int> RunQueue(const std::string& base, const std::string& target,
                               const std::function<bool()>& check);

  // Takes over the branches, tags and HEAD of a git:// URL in one transaction.
  absl::Status Mirror(const std::string& path, const std::string& url);

 private:
  // Each is destroyed before the one above it.
  std::unique_ptr<repotxn::txn::Store> store_;
  std::optional<repotxn::protocol::Server> server_;
  std::unique_ptr<SshListener> ssh_;
};

}  // namespace forge

#endif  // REPOTXN_EXAMPLES_FORGE_FORGE_H_
