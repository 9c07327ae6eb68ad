// Stock Git: as the maker of what both sides start from, and as the peer.
//
// Git runs with an environment of its own, no system or user configuration, and no automatic
// housekeeping.
#ifndef REPOTXN_BENCH_GIT_PEER_H_
#define REPOTXN_BENCH_GIT_PEER_H_

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/child_process.h"
#include "storage/object_id.h"

namespace repotxn::bench {

// Options for `git <arguments>`; streams are pipes, stderr is dropped.
storage::ChildOptions GitCommand(const std::vector<std::string>& arguments);

// Runs `git <arguments>` with `input` to its end. Its output, or kUnknown with what it said.
// `environment`: NAME=value, besides that of all.
absl::StatusOr<std::string> RunGit(const std::vector<std::string>& arguments,
                                   absl::string_view input = {},
                                   const std::vector<std::string>& environment = {});

// A bare repository with a line of commits, all objects in one pack, and the branch main at the
// last.
struct History {
  std::string directory;  // absolute
  std::vector<ObjectId> commits;
};
absl::StatusOr<History> MakeHistory(const std::string& directory, int commits);

// Makes a history of one commit, which has the files "files/0", "files/1" and so on. They hold
// random hex digits, so each compresses to a half.
absl::StatusOr<History> MakeHistoryOfFiles(const std::string& directory, int count, size_t bytes);

// Copies the one pack of a history into the objects of another repository.
absl::Status CopyPack(const History& history, const std::string& repository_directory);
// Makes a bare repository with that pack and without refs.
absl::Status MakeRepository(const History& history, const std::string& repository_directory);

// A git process that answers one question after another.
//
// Single-threaded.
class GitSession {
 public:
  static absl::StatusOr<std::unique_ptr<GitSession>> Start(
      const std::vector<std::string>& arguments);

  // Writes `question` and reads until the answer ends with `end`.
  absl::StatusOr<std::string> Ask(absl::string_view question, absl::string_view end);

 private:
  explicit GitSession(std::unique_ptr<storage::ChildProcess> child) : child_(std::move(child)) {}
  const std::unique_ptr<storage::ChildProcess> child_;
};

// One `git update-ref --stdin` that makes a transaction of every update, with refs synced.
//
// Single-threaded.
class UpdateRefSession {
 public:
  static absl::StatusOr<std::unique_ptr<UpdateRefSession>> Start(
      const std::string& repository_directory);

  // Sets refs, whatever they were, in one transaction. OK once git said that it is committed.
  absl::Status Set(const std::vector<std::string>& refs, const ObjectId& oid);

 private:
  explicit UpdateRefSession(std::unique_ptr<GitSession> git) : git_(std::move(git)) {}
  const std::unique_ptr<GitSession> git_;
};

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_GIT_PEER_H_
