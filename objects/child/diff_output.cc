#include "objects/child/diff_output.h"

#include <charconv>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

absl::Status UnexpectedDiff() {
  return absl::InternalError("cannot read the output of git diff-tree");
}

absl::StatusOr<std::string> TakeDiffField(absl::string_view* output) {
  const size_t end = output->find('\0');
  if (end == absl::string_view::npos) return UnexpectedDiff();
  std::string field(output->substr(0, end));
  output->remove_prefix(end + 1);
  return field;
}

// Both stay empty for the side that lacks the file.
bool ParseDiffSide(const std::string& octal, const std::string& hex, EntryMode* mode,
                   ObjectId* oid) {
  uint32_t bits = 0;
  const absl::StatusOr<ObjectId> parsed = ObjectId::FromHex(hex);
  if (!parsed.ok() ||
      std::from_chars(octal.data(), octal.data() + octal.size(), bits, 8).ec != std::errc())
    return false;
  *mode = EntryMode{bits};
  if (bits != 0) *oid = *parsed;
  return true;
}

// A record is "OLD-MODE NEW-MODE OLD-ID NEW-ID STATUS", then the old path of a rename, and the
// path.
absl::StatusOr<ChangedFile> TakeRawRecord(absl::string_view* output) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string head, TakeDiffField(output));
  const std::vector<std::string> words = absl::StrSplit(head, ' ', absl::SkipEmpty());
  ChangedFile file;
  if (words.size() != 5 || !ParseDiffSide(words[0], words[2], &file.old_mode, &file.old_oid) ||
      !ParseDiffSide(words[1], words[3], &file.mode, &file.oid))
    return UnexpectedDiff();
  using enum ChangedFile::Kind;
  const char letter = words[4].front();
  file.kind = letter == 'A'   ? kAdded
              : letter == 'D' ? kDeleted
              : letter == 'R' ? kRenamed
                              : kModified;
  if (file.kind == kRenamed) {
    REPOTXN_ASSIGN_OR_RETURN(file.old_path, TakeDiffField(output));
  }
  REPOTXN_ASSIGN_OR_RETURN(file.path, TakeDiffField(output));
  return file;
}

}  // namespace

absl::StatusOr<std::vector<ChangedFile>> TakeChangedFiles(absl::string_view* output) {
  std::vector<ChangedFile> files;
  std::map<std::string, size_t> places;
  while (absl::ConsumePrefix(output, ":")) {
    REPOTXN_ASSIGN_OR_RETURN(files.emplace_back(), TakeRawRecord(output));
    places[files.back().path] = files.size() - 1;
  }
  // The counts follow, as "ADDED\tDELETED\tPATH". An empty field comes before the patch.
  while (!output->empty()) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string line, TakeDiffField(output));
    if (line.empty()) break;
    std::vector<std::string> words = absl::StrSplit(line, absl::MaxSplits('\t', 2));
    if (words.size() != 3) return UnexpectedDiff();
    if (words[2].empty()) {
      // The two paths of a rename have fields of their own.
      REPOTXN_RETURN_IF_ERROR(TakeDiffField(output).status());
      REPOTXN_ASSIGN_OR_RETURN(words[2], TakeDiffField(output));
    }
    const auto place = places.find(words[2]);
    if (place == places.end()) return UnexpectedDiff();
    ChangedFile& file = files[place->second];
    file.is_binary = !absl::SimpleAtoi(words[0], &file.additions) ||
                     !absl::SimpleAtoi(words[1], &file.deletions);
  }
  return files;
}

}  // namespace repotxn::objects
