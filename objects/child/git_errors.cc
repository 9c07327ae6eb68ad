#include "objects/child/git_errors.h"

#include <algorithm>
#include <csignal>
#include <string>
#include <system_error>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/types/span.h"
#include "storage/base/check.h"
#include "storage/log.h"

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
// A program raises these itself. SIGBUS is not among them, because it stands for failed I/O on a
// mapped file.
constexpr int kCrashSignals[] = {SIGABRT, SIGSEGV, SIGILL, SIGFPE, SIGTRAP, SIGSYS};
// A failed assertion comes last, after any number of warnings.
constexpr size_t kCrashWordsBytesMax = 1000;
constexpr size_t kErrorLineBytesMax = 200;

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

// Git also names the directories that it borrows objects from, which lie beside `prefix`.
std::string WithoutPrivateDirectories(absl::string_view line, absl::string_view prefix) {
  std::string text;
  while (!line.empty()) {
    const auto common = static_cast<size_t>(std::ranges::mismatch(line, prefix).in1 - line.begin());
    size_t dropped = common == prefix.size() ? common : 0;
    if (dropped == 0 && common > 0 && MayPrecedePath(text.empty() ? ' ' : text.back())) {
      const size_t slash = line.rfind('/', common - 1);
      if (slash != absl::string_view::npos && slash > 0) dropped = slash + 1;
    }
    if (dropped == 0) text += line.front();
    line.remove_prefix(std::max<size_t>(dropped, 1));
  }
  return text;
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

absl::Status KilledGitStatus(const GitResult& result) {
  REPOTXN_DCHECK(result.was_killed());
  const int signal = result.exit_code - 128;
  if (!absl::c_linear_search(kCrashSignals, signal))
    return absl::UnavailableError("Git process was killed by a signal");
  absl::string_view words = absl::StripTrailingAsciiWhitespace(result.errors);
  if (words.size() > kCrashWordsBytesMax) words.remove_prefix(words.size() - kCrashWordsBytesMax);
  const std::string crash = absl::StrCat("Git crashed with signal ", signal);
  // Only the log gets the words, since they may name local files.
  storage::LogError(absl::StrCat(crash, words.empty() ? "" : ": ", words));
  return absl::InternalError(absl::StrCat(
      crash, ", so a retry will not help: see the server's log, and use a newer Git there"));
}

absl::Status LocalGitFailureOr(const GitResult& result, absl::string_view activity,
                               absl::Status otherwise) {
  const GitErrorCause cause = CauseOfGitErrors(result.errors);
  if (cause.mentions_shortage) {
    return absl::ResourceExhaustedError(
        absl::StrCat("not enough disk space, memory or file descriptors to ", activity));
  }
  if (result.was_killed()) return KilledGitStatus(result);
  if (cause.io_error == 0) return otherwise;
  return absl::UnavailableError(
      absl::StrCat("cannot ", activity, ": ", TextOfErrno(cause.io_error)));
}

absl::Status RequireGitVerdict(const GitResult& result, absl::string_view subject) {
  if (result.exit_code == 0) return absl::OkStatus();
  const auto unchecked = [subject](absl::string_view why) {
    return absl::ResourceExhaustedError(absl::StrCat("could not check ", subject, ": ", why));
  };
  if (result.was_killed()) {
    const absl::Status killed = KilledGitStatus(result);
    if (absl::IsInternal(killed)) return unchecked(killed.message());
  }
  // Git leaves some checks to children of its own.
  if (result.was_killed() || absl::StrContains(result.errors, " died of signal ")) {
    return unchecked("Git was killed by a signal, perhaps for lack of memory");
  }
  if (!CauseOfGitErrors(result.errors).mentions_shortage) return absl::OkStatus();
  return unchecked("Git ran out of memory, disk space, processes or file descriptors");
}

std::string SanitisedErrors(absl::string_view errors, int lines_max,
                            absl::string_view private_prefix) {
  std::string result;
  int lines = 0;
  for (const absl::string_view line : absl::StrSplit(errors, '\n', absl::SkipEmpty())) {
    if (lines++ >= lines_max) break;
    std::string text = WithoutPrivateDirectories(line, private_prefix);
    for (char& c : text) {
      if (absl::ascii_iscntrl(static_cast<unsigned char>(c))) c = '?';
    }
    absl::StrAppend(&result, text.substr(0, kErrorLineBytesMax), "\n");
  }
  return result;
}

}  // namespace repotxn::objects
