#include "server/admin/base/diff_output.h"

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "storage/status_macros.h"

namespace repotxn::admin {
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

// A record is "OLD-MODE NEW-MODE OLD-ID NEW-ID STATUS", then the old path of a rename, and the
// path.
absl::StatusOr<Json> TakeRawRecord(absl::string_view* output) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string head, TakeDiffField(output));
  const std::vector<std::string> words = absl::StrSplit(head, ' ', absl::SkipEmpty());
  if (words.size() != 5) return UnexpectedDiff();
  const char letter = words[4].front();
  Json file = {{"status", letter == 'A'   ? "added"
                          : letter == 'D' ? "deleted"
                          : letter == 'R' ? "renamed"
                                          : "modified"}};
  REPOTXN_ASSIGN_OR_RETURN(std::string path, TakeDiffField(output));
  if (letter == 'R') {
    SetBytes(file, "old_path", path);
    REPOTXN_ASSIGN_OR_RETURN(path, TakeDiffField(output));
  }
  SetBytes(file, "path", path);
  if (letter != 'A') file.update({{"old_mode", words[0]}, {"old_id", words[2]}});
  if (letter != 'D') file.update({{"mode", words[1]}, {"id", words[3]}});
  return file;
}

}  // namespace

absl::StatusOr<Json> TakeChangedFiles(absl::string_view* output) {
  Json files = Json::array();
  std::map<std::string, size_t> places;
  while (absl::ConsumePrefix(output, ":")) {
    REPOTXN_ASSIGN_OR_RETURN(files.emplace_back(), TakeRawRecord(output));
    places[files.back().at("path").get<std::string>()] = files.size() - 1;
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
    int64_t added = 0;
    int64_t deleted = 0;
    if (absl::SimpleAtoi(words[0], &added) && absl::SimpleAtoi(words[1], &deleted)) {
      files[place->second].update({{"additions", added}, {"deletions", deleted}});
    } else {
      files[place->second]["binary"] = true;
    }
  }
  return files;
}

}  // namespace repotxn::admin
