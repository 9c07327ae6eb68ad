// Runs stock Git in a closed environment: nothing of the machine's or the caller's configuration
// gets in.
//
// The environment is built from nothing: GitSearchPath(), LC_ALL=C, no inherited GIT_* variable, no
// system and no global configuration, no terminal prompt. Settings that a repository's own
// configuration must not decide (hooks path, file system monitor, ssh command, automatic gc,
// reflogs, fsync) go on the command line as `-c`, which wins over the repository. Live refs are not
// advertised through alternates (`core.alternateRefsPrefixes=refs/none`). A configuration file that
// includes others is refused: the included file is outside the snapshot and outside the log.
//
// objects::RunGit() below runs Git outside any transaction, in a directory that you name, and is
// for commands whose output is small. To run Git in a transaction, use txn::RunGit() in
// txn/git_operations.h.
//
// Thread-safe.
#ifndef REPOTXN_OBJECTS_GIT_CHILD_H_
#define REPOTXN_OBJECTS_GIT_CHILD_H_

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "../storage/wait_limit.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "absl/types/span.h"

namespace repotxn::objects {

// Chooses the Git program for every store in this process. `path` is a path, or a name on the
// process's PATH. The default is the first `git` on that PATH. Running children are not affected.
//
// Errors, after which the choice is unchanged
//   kNotFound            there is no such executable file.
//   kFailedPrecondition  it does not run, or is not Git 2.39 or later.
absl::Status SetGitProgram(const std::string& path);
// The PATH of Git children (/usr/local/bin:/usr/bin:/bin) and of hooks (that of this process). A
// directory is put in front if `git` would otherwise not be the chosen program.
std::string GitSearchPath();
std::string HookSearchPath();

struct GitCommand {
  // Absolute path of the bare repository or snapshot: GIT_DIR and the only `safe.directory`. Names
  // no newline.
  std::string repository;
  // Subcommand and its arguments. Names given by users must stand behind `--end-of-options` or
  // `--`.
  std::vector<std::string> arguments;
  // Further variables (name, value), after the fixed ones; the same name replaces. GIT_CONFIG*
  // names are refused.
  std::vector<std::pair<std::string, std::string>> environment;
  // Further settings (`key=value`), after the fixed ones; the last wins.
  std::vector<std::string> settings;
  // Absolute directory of hooks; empty: none run.
  std::string hooks_path;
  // Connectivity and content checks: replace refs off, and what Git derives from objects: a
  // commit-graph hides holes, and a damaged multi-pack-index ends the child.
  bool is_check = false;
  // Descriptor of the store's LOCK, kept open in the child so that a new daemon waits for it; -1:
  // none. With it the child is killed when that store closes. If it is started in a call of a
  // transaction or in the body of Store::Run(), it also ends at that transaction's deadline,
  // cancellation or abort.
  int lock_fd = -1;
  // Ends the child, and what waits for it, when it is requested.
  storage::CancellationToken cancellation{};
  // "git" is the program of SetGitProgram(). Another name is looked for in GitSearchPath().
  std::string program = "git";
};

// Gives the child's input piece by piece: fills a prefix of the span and returns its length, 0 at
// the end. An error ends the child and becomes the result, as does an exception (kInternal).
using InputSource = std::function<absl::StatusOr<size_t>(absl::Span<char>)>;
// The whole of `text`.
InputSource TextSource(std::string text);

struct RunLimits {
  // Wall-clock bound; the child is killed when it passes. A source that waits at that moment is
  // waited for: it keeps a deadline of its own.
  absl::Duration timeout = absl::Minutes(10);
  // Most bytes kept of standard output; more is an error and kills the child.
  int64_t output_bytes_max = 1 << 20;
  // Bytes kept of standard error; the rest is read and dropped.
  int64_t error_bytes_max = 16 << 10;
  // Of the child, mapped files included. Zero means no limit.
  uint64_t address_space_bytes_max = 0;
};

struct GitResult {
  int exit_code = 0;  // 128 + signal when one ended the child
  std::string output;
  std::string errors;

  // Git itself exits with 255 after some errors, which is no signal.
  bool was_killed() const { return exit_code > 128 && exit_code <= 128 + 64; }
};

// Runs the command to its end. A child that exits with any code is a result, not an error; so is
// one that closed its input early, after which the source is not asked again (`errors` tells why).
//
// Errors
//   kInvalidArgument    a field of the command breaks its rule.
//   kDeadlineExceeded   the timeout passed; the child and its process group are gone.
//   kCancelled          it was called off; the same.
//   kResourceExhausted  more output than allowed, or no process could be made.
//   kUnavailable        the store of `lock_fd` is closing; the child and its group are gone.
// and those of the source, and of a transaction that has ended the child. No child is left behind
// after an error.
absl::StatusOr<GitResult> RunGit(const GitCommand& command, InputSource input,
                                 const RunLimits& limits);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_GIT_CHILD_H_
