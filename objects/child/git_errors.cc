#include "objects/child/git_errors.h"

#include <string>
#include <system_error>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/types/span.h"

namespace repotxn::objects {
namespace {

// These quote paths at most.
constexpr absl::string_view kGitIoErrors[] = {
    "fatal: write error: ",           "fatal: sha1 file '",
    "fatal: fsync error on '",        "fatal: Unable to create temporary file '",
    "fatal: unable to create '",      "fatal: error while closing pack file: ",
    "fatal: cannot pread pack file: "};
// These are about a pack that Git has read from a repository, and quote its path.
constexpr absl::string_view kGitDamageErrors[] = {
    "fatal: packed object ",       "error: packfile ",
    "error: unknown object type ", "error: failed to read delta base object ",
    "error: failed to unpack ",    "error: failed to validate delta base reference "};
// This quotes no path, but only a pack that already has an index can disagree with it.
constexpr absl::string_view kGitBadCrc = "error: bad packed object CRC for ";
// These precede the others, and quote nothing.
constexpr absl::string_view kGitDecodingErrors[] = {
    "error: inflate: ", "error: bad object header", "error: delta replay has gone wild",
    "error: unexpected delta opcode ", "error: failed to apply delta"};

// Git appends the text of errno, except for ENOSPC in csum-file.c, which writes every pack and
// index, and for failed allocations in wrapper.c and its wrapper of zlib.
constexpr absl::string_view kGitOutOfSpace = "write error. Out of diskspace";
constexpr absl::string_view kGitOutOfMemory[] = {"Out of memory", ": out of memory",
                                                 ": attempting to allocate "};
// EAGAIN is a thread or a process that could not be created.
constexpr int kShortageErrors[] = {ENOSPC, EDQUOT, EFBIG, EMFILE, ENFILE, ENOMEM, EAGAIN};

bool IsOneOfGitErrors(absl::string_view line, absl::Span<const absl::string_view> prefixes) {
  return absl::c_any_of(
      prefixes, [line](absl::string_view prefix) { return absl::StartsWith(line, prefix); });
}

std::string TextOfErrno(int error) { return std::generic_category().message(error); }

absl::string_view FirstInformativeLine(absl::string_view errors) {
  for (const absl::string_view line : absl::StrSplit(errors, '\n')) {
    if (!IsOneOfGitErrors(line, kGitDecodingErrors)) return line;
  }
  return "";
}

int IoErrorOfLine(absl::string_view line) {
  if (!IsOneOfGitErrors(line, kGitIoErrors)) return 0;
  for (const int error : kLocalErrors) {
    if (absl::EndsWith(line, ": " + TextOfErrno(error))) return error;
  }
  return absl::EndsWith(line, kGitOutOfSpace) ? ENOSPC : 0;
}

}  // namespace

GitErrorCause CauseOfGitErrors(absl::string_view errors) {
  const auto has_text = [errors](absl::string_view text) {
    return absl::StrContains(errors, text);
  };
  const auto has_error = [&](int error) {
    return has_text(TextOfErrno(error)) || (error == ENOSPC && has_text(kGitOutOfSpace));
  };
  const absl::string_view line = FirstInformativeLine(errors);
  return {.io_error = IoErrorOfLine(line),
          .shows_damage = absl::StartsWith(line, kGitBadCrc) ||
                          (IsOneOfGitErrors(line, kGitDamageErrors) &&
                           absl::StrContains(line, ".git/objects/pack/pack-")),
          .mentions_local_error = absl::c_any_of(kLocalErrors, has_error),
          .mentions_shortage = absl::c_any_of(kShortageErrors, has_error) ||
                               absl::c_any_of(kGitOutOfMemory, has_text)};
}

absl::Status LocalGitFailureOr(const GitResult& result, absl::string_view activity,
                               absl::Status otherwise) {
  const GitErrorCause cause = CauseOfGitErrors(result.errors);
  if (cause.mentions_shortage) {
    return absl::ResourceExhaustedError(
        absl::StrCat("not enough disk space, memory or file descriptors to ", activity));
  }
  if (result.was_killed()) return absl::UnavailableError("Git process was killed by a signal");
  if (cause.io_error == 0) return otherwise;
  return absl::UnavailableError(
      absl::StrCat("cannot ", activity, ": ", TextOfErrno(cause.io_error)));
}

absl::Status RequireGitVerdict(const GitResult& result, absl::string_view subject) {
  if (result.exit_code == 0) return absl::OkStatus();
  const auto unchecked = [subject](absl::string_view why) {
    return absl::ResourceExhaustedError(absl::StrCat("could not check ", subject, ": ", why));
  };
  // Git leaves some checks to children of its own.
  if (result.was_killed() || absl::StrContains(result.errors, " died of signal ")) {
    return unchecked("Git was killed by a signal, perhaps for lack of memory");
  }
  if (!CauseOfGitErrors(result.errors).mentions_shortage) return absl::OkStatus();
  return unchecked("Git ran out of memory, disk space, processes or file descriptors");
}

}  // namespace repotxn::objects
