// Tells from Git's error output whether it has failed because of this machine. Git has no exit code
// for that. Its children run in the C locale, so the words are those of its source.
//
// Thread-safe.
#ifndef REPOTXN_OBJECTS_CHILD_GIT_ERRORS_H_
#define REPOTXN_OBJECTS_CHILD_GIT_ERRORS_H_

#include <cerrno>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "objects/git_child.h"

namespace repotxn::objects {

// The errors of a system call that speak against the disk, and not against the input.
inline constexpr int kLocalErrors[] = {ENOSPC, EDQUOT, EIO,    EROFS, EMFILE,
                                       ENFILE, EFBIG,  EACCES, EPERM, EUCLEAN};

// Git quotes pushed content, including newlines, so only the start of its first informative line is
// certain to be its own.
struct GitErrorCause {
  // One of kLocalErrors with which that line reports failed I/O, or 0.
  int io_error = 0;
  // That line reports damage in a stored pack.
  bool shows_damage = false;
  // These two hold for any line, so a client can fake them.
  bool mentions_local_error = false;
  bool mentions_shortage = false;  // Of space, quota, memory, descriptors or processes.
};

GitErrorCause CauseOfGitErrors(absl::string_view errors);

// Whether an absolute path can follow this character in a message of Git.
constexpr bool MayPrecedePath(char c) {
  return c == ' ' || c == '\'' || c == '"' || c == '(' || c == '\n' || c == '\r';
}

// The first `lines_max` lines of a child's standard error for people: control characters other than
// newline replaced, lines cut at 200 bytes, absolute paths that begin with `private_prefix`
// shortened to what follows it, and others to what follows the directories that they share with it.
inline constexpr int kErrorLinesMax = 5;  // what a status carries of them
std::string SanitisedErrors(absl::string_view errors, int lines_max,
                            absl::string_view private_prefix);

// The status of a child that was_killed(). kUnavailable if the signal came from outside. kInternal
// if Git has crashed, which it would do again; its words are then logged.
absl::Status KilledGitStatus(const GitResult& result);

// The status of a child that has failed while it was to `activity`, such as "pack objects".
// kResourceExhausted for a shortage, that of KilledGitStatus() for a signal, kUnavailable for
// failed I/O, and else `otherwise`.
absl::Status LocalGitFailureOr(const GitResult& result, absl::string_view activity,
                               absl::Status otherwise);

// For a child whose failure would be taken for damage of `subject`, such as "the refs".
// kResourceExhausted if it met a shortage or a signal, which is how a limit on memory ends it.
// The words of a crash are logged.
absl::Status RequireGitVerdict(const GitResult& result, absl::string_view subject);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_CHILD_GIT_ERRORS_H_
