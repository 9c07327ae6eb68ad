#include "services/scan/fsck_verdict.h"

#include <initializer_list>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "objects/child/git_errors.h"
#include "objects/object_type.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

bool StartsWithAnyOf(absl::string_view line, std::initializer_list<absl::string_view> starts) {
  return absl::c_any_of(starts, [line](auto start) { return absl::StartsWith(line, start); });
}

bool EndsWithEmptyTree(absl::string_view line) {
  return absl::EndsWith(line, " tree " + objects::EmptyTree(ObjectFormat::kSha1).ToHex()) ||
         absl::EndsWith(line, " tree " + objects::EmptyTree(ObjectFormat::kSha256).ToHex());
}

bool IsAboutUnparsableObject(absl::string_view line) {
  // Without a path after it, "corrupt or missing" is said of an object whose hash was right.
  return absl::EndsWith(line, ": object corrupt or missing") ||
         absl::StrContains(line, ": object could not be parsed: ") ||
         absl::EndsWith(line, ": broken links") ||
         absl::EndsWith(line, ": wrong object type in link") ||
         (absl::StartsWith(line, "error: object ") && absl::StrContains(line, ", not a ")) ||
         StartsWithAnyOf(
             line, {"error: bogus commit object", "error: bad tree pointer", "error: bad parent",
                    "error: bad tag pointer", "error: unknown tag type", "error: too-short tree",
                    "error: malformed mode in tree", "error: empty filename in tree"});
}

// Empty unless `line` is an error about something that Git serves.
absl::string_view NoteForFsckError(absl::string_view line) {
  if (absl::StartsWith(line, "error in ")) return "contains objects that fail Git's strict checks";
  // A HEAD outside refs/heads/ is no damage: Gerrit points HEAD at refs/meta/config.
  if (absl::StrContains(line, "error: HEAD points to something strange (refs/") ||
      absl::StrContains(line, "error: HEAD: badHeadTarget: ") ||
      absl::StartsWith(line, "error: HEAD: not a commit")) {
    return "HEAD points to a ref that is not a branch";
  }
  // Git says the same of a damaged ref file, which every caller finds by reading the refs itself.
  if (absl::StrContains(line, ": invalid sha1 pointer 0000000000000000000000000000000000000000")) {
    return "a symbolic ref points to a ref that does not exist";
  }
  if (StartsWithAnyOf(line, {"missing ", "broken link "}) && EndsWithEmptyTree(line)) {
    return "relies on the empty tree that is built into Git";
  }
  return "";
}

void JudgeFsckLine(absl::string_view line, FsckVerdict* verdict) {
  if (StartsWithAnyOf(line, {"warning", "notice: ", "hint: ", "dangling ", "unreachable ", "root ",
                             "tagged ", "Checking ", "bad sha1 file: "})) {
    return;
  }
  if (IsAboutUnparsableObject(line)) {
    verdict->unparsable.emplace_back(line);
  } else if (const absl::string_view note = NoteForFsckError(line); !note.empty()) {
    if (!absl::c_linear_search(verdict->notes, note)) verdict->notes.emplace_back(note);
  } else if (StartsWithAnyOf(line, {"missing ", "broken link ", "error: Could not read"}) ||
             absl::StrContains(line, ": invalid sha1 pointer ")) {
    verdict->missing.emplace_back(line);
  } else {
    verdict->damage.emplace_back(line);
  }
}

}  // namespace

std::vector<std::string> FsckArguments() {
  return {"fsck", "--full", "--strict", "--no-dangling", "--no-progress", "--no-reflogs"};
}

std::vector<std::string> FsckSettings() {
  // These messages quote a value from .gitmodules, whose line breaks would start lines of any kind.
  return {"fsck.gitmodulesName=ignore", "fsck.gitmodulesPath=ignore",
          "fsck.gitmodulesUpdate=ignore", "fsck.gitmodulesUrl=ignore"};
}

FsckVerdict JudgeFsck(const objects::GitResult& result) {
  FsckVerdict verdict;
  // Git prints the two ends of a broken link on two lines.
  const std::string output = absl::StrReplaceAll(result.output, {{"\n              to ", " to "}});
  for (const std::string* text : {&output, &result.errors}) {
    for (const absl::string_view line : absl::StrSplit(*text, '\n', absl::SkipWhitespace())) {
      JudgeFsckLine(absl::StripTrailingAsciiWhitespace(line), &verdict);
    }
  }
  const bool has_finished =
      result.exit_code < 128 && std::ssize(result.errors) < kFsckOutputBytesMax;
  const bool is_explained = result.exit_code == 0 || !verdict.missing.empty() ||
                            !verdict.unparsable.empty() || !verdict.notes.empty();
  if (verdict.damage.empty() && !(has_finished && is_explained)) {
    verdict.damage.push_back(absl::StrCat("git fsck exited with status ", result.exit_code));
  }
  return verdict;
}

absl::StatusOr<FsckVerdict> JudgeFinishedFsck(const objects::GitResult& result) {
  FsckVerdict verdict = JudgeFsck(result);
  // The other lines can quote pushed content, which must not be able to call off the check.
  REPOTXN_RETURN_IF_ERROR(objects::RequireGitVerdict(
      {result.exit_code, "", absl::StrJoin(verdict.damage, "\n")}, "the objects"));
  return verdict;
}

}  // namespace repotxn::txn
