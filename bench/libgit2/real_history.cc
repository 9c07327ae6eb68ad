#include "bench/libgit2/real_history.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

using Fields = std::vector<std::string>;

absl::StatusOr<Fields> GitFields(const std::string& directory, Fields arguments, char separator,
                                 absl::string_view input = {}) {
  arguments.insert(arguments.begin(), {"-C", directory});
  REPOTXN_ASSIGN_OR_RETURN(const std::string output, RunGit(arguments, input));
  Fields fields = absl::StrSplit(output, separator, absl::SkipEmpty());
  return fields;
}

// Sorting by id removes duplicates, and gives an order that is random but the same in every run.
using FilesByBlob = std::map<std::string, HostRequest>;

absl::Status ChooseFiles(RealHistory& history) {
  // Every file is read once before the measurement, which must not take long.
  constexpr size_t kFilesMax = 4000;
  REPOTXN_ASSIGN_OR_RETURN(const Fields entries, GitFields(history.copy.directory,
                                                           {"ls-tree", "-rz", kMainBranch}, '\0'));
  FilesByBlob files;
  for (const std::string& entry : entries) {
    const Fields words = absl::StrSplit(entry, absl::MaxSplits(absl::ByAnyChar(" \t"), 3));
    if (words[1] == "blob") files[words[2]] = {"", words[3]};
  }
  if (files.empty()) return absl::InvalidArgumentError(history.name + ": expected some files");
  for (const auto& [blob, request] : files) {
    if (history.files.size() < kFilesMax) history.files.push_back(request);
  }
  return absl::OkStatus();
}

absl::Status ChooseOldFiles(RealHistory& history, int64_t bytes) {
  // A few huge files must not make up the working set.
  constexpr int64_t kFileBytesMax = 1 << 20;
  const std::string& directory = history.copy.directory;
  REPOTXN_ASSIGN_OR_RETURN(
      const std::string commits,
      RunGit({"-C", directory, "rev-list", "--no-merges", "-10000", kMainBranch}));
  REPOTXN_ASSIGN_OR_RETURN(
      const Fields changes,
      GitFields(directory, {"diff-tree", "--stdin", "--root", "-r", "-z"}, '\0', commits));
  FilesByBlob files;
  std::string commit, blobs;
  for (size_t n = 0; n < changes.size(); ++n) {
    // A commit's id is followed by ":OLD-MODE MODE OLD-ID ID STATUS" and a path for each change.
    const Fields words = absl::StrSplit(changes[n], ' ');
    if (words.size() == 1) {
      commit = words[0];
    } else if (const std::string& path = changes[++n]; words[1].starts_with("100")) {
      files[words[3]] = {commit, path};
    }
  }
  for (const auto& [blob, request] : files) absl::StrAppend(&blobs, blob, "\n");
  REPOTXN_ASSIGN_OR_RETURN(
      const Fields sizes,
      GitFields(directory, {"cat-file", "--buffer", "--batch-check=%(objectsize)"}, '\n', blobs));
  auto next_size = sizes.begin();
  for (const auto& [blob, request] : files) {
    const int64_t size = std::stoll(*next_size++);
    if (size > kFileBytesMax || history.old_file_bytes >= bytes) continue;
    history.old_files.push_back(request);
    history.old_file_bytes += size;
  }
  return absl::OkStatus();
}

absl::Status ChooseRealMerges(RealHistory& history) {
  const std::string& directory = history.copy.directory;
  REPOTXN_ASSIGN_OR_RETURN(const Fields lines,
                           GitFields(directory,
                                     {"rev-list", "-100", "--min-parents=2", "--max-parents=2",
                                      "--format=%P", "--no-commit-header", kMainBranch},
                                     '\n'));
  for (const std::string& line : lines) {
    const Fields parents = absl::StrSplit(line, ' ');
    history.real_merges.push_back({parents[0], parents[1]});
    // Git fails for histories that are unrelated.
    const auto bases = GitFields(directory, {"merge-base", "--all", parents[0], parents[1]}, '\n');
    if (!bases.ok() || bases->size() != 1) continue;
    history.single_base_merges.push_back(history.real_merges.back());
    history.pulls.push_back({bases->front(), parents[1]});
  }
  return absl::OkStatus();
}

// Every pack of a store has a reverse index, but `git fast-import` writes none.
absl::Status AddReverseIndexes(const std::string& repository) {
  namespace fs = std::filesystem;
  for (const auto& entry : fs::directory_iterator(repository + "/objects/pack")) {
    const fs::path& file = entry.path();
    if (file.extension() != ".pack" || fs::exists(fs::path(file).replace_extension(".rev")))
      continue;
    REPOTXN_RETURN_IF_ERROR(RunGit({"-C", repository, "index-pack", "--rev-index", file}).status());
  }
  return absl::OkStatus();
}

// The history's own merges would write no new trees, and libgit2 may resolve them differently.
// Instead, half of these commits change the first line of one file, and half change its last. A
// line of further commits, which also change the last, is for rebases.
absl::Status PrepareMerges(RealHistory& history) {
  constexpr size_t kEachSide = 128;
  std::string stream;
  for (size_t n = 0; n <= 2 * kEachSide + kRebasedCommits; ++n) {
    const size_t parent = n > 2 * kEachSide + 1 ? n : 1;
    const std::string text = absl::StrCat(n <= kEachSide ? n : 0, "\n", NewFileContent(0, 0),
                                          n > kEachSide ? n : 0, "\n");
    absl::StrAppend(&stream, "commit refs/heads/topic\nmark :", n + 1,
                    "\ncommitter A <a@example.org> ", kFirstCommitTime - (n == 0 ? 2 : 1),
                    " +0000\ndata 2\nm\nfrom ", n == 0 ? kMainBranch : absl::StrCat(":", parent),
                    "\n");
    absl::StrAppend(&stream, "M 644 inline ", kMergedFile, "\ndata ", text.size(), "\n", text,
                    "\n\nget-mark :", n + 1, "\n");
  }
  // Without deltas, no chain runs through all the new commits' trees.
  REPOTXN_ASSIGN_OR_RETURN(
      const Fields ids,
      GitFields(history.copy.directory, {"fast-import", "--quiet", "--depth=0"}, '\n', stream));
  REPOTXN_RETURN_IF_ERROR(AddReverseIndexes(history.copy.directory));
  for (size_t n = 0; n < kEachSide * kEachSide; ++n) {
    history.merges.push_back(
        {ids[1 + n % kEachSide], ids[1 + kEachSide + (n + n / kEachSide) % kEachSide]});
  }
  for (size_t n = 1; n < kEachSide; ++n) {
    history.conflicts.push_back({ids[n], ids[n + 1]});
    history.rebases.push_back({ids[n], ids.back()});
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<RealHistory> CopyRealHistory(const std::string& source, const std::string& directory,
                                            int64_t old_file_bytes) {
  const std::pair<std::string, std::string> named = absl::StrSplit(source, absl::MaxSplits('@', 1));
  const auto path = std::filesystem::weakly_canonical(std::filesystem::absolute(named.first));
  const std::string revision = named.second.empty() ? "HEAD" : named.second;
  REPOTXN_ASSIGN_OR_RETURN(const Fields line,
                           GitFields(path, {"rev-list", "--first-parent", revision}, '\n'));
  if (line.size() <= kChangesCommits || line[0].size() != 40) {
    return absl::InvalidArgumentError(absl::StrCat(source,
                                                   ": expected a SHA-1 history with more than ",
                                                   kChangesCommits, " first-parent commits"));
  }
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId tip, ObjectId::FromHex(line[0]));
  REPOTXN_RETURN_IF_ERROR(RunGit({"init", "-q", "--bare", directory}).status());
  // Git borrows the source's objects, because it would put its temporary files there otherwise.
  REPOTXN_ASSIGN_OR_RETURN(
      const Fields objects,
      GitFields(path, {"rev-parse", "--path-format=absolute", "--git-path", "objects"}, '\n'));
  const Fields pack = {"-C",
                       directory,
                       "-c",
                       "pack.writeReverseIndex",
                       "pack-objects",
                       "-q",
                       "--revs",
                       "--delta-base-offset",
                       "objects/pack/pack"};
  REPOTXN_RETURN_IF_ERROR(
      RunGit(pack, line[0] + "\n", {"GIT_ALTERNATE_OBJECT_DIRECTORIES=" + objects[0]}).status());
  REPOTXN_RETURN_IF_ERROR(RunGit({"-C", directory, "update-ref", kMainBranch, line[0]}).status());

  RealHistory history;
  history.name = (path.filename() == ".git" ? path.parent_path() : path).filename();
  history.copy = {directory, {tip}};
  history.near_commit = line[10];
  history.far_commit = line[line.size() / 2];
  REPOTXN_RETURN_IF_ERROR(ChooseFiles(history));
  REPOTXN_RETURN_IF_ERROR(ChooseOldFiles(history, old_file_bytes));
  REPOTXN_RETURN_IF_ERROR(ChooseRealMerges(history));
  REPOTXN_RETURN_IF_ERROR(PrepareMerges(history));
  return history;
}

absl::StatusOr<RealHistory> MakeHistoryWithLargeIndex(const std::string& directory) {
  std::string stream;
  for (int n = 100'000; n < 430'000; ++n) absl::StrAppend(&stream, "blob\ndata 6\n", n, "\n");
  absl::StrAppend(&stream, "commit ", kMainBranch, "\nmark :1\ncommitter A <a@example.org> ",
                  kFirstCommitTime, " +0000\ndata 0\n");
  for (int n = 0; n < 1000; ++n) {
    const std::string text = NewFileContent(0, n);
    absl::StrAppend(&stream, "M 644 inline src/", n / 50, "/", n, "\ndata ", text.size(), "\n",
                    text);
  }
  REPOTXN_RETURN_IF_ERROR(RunGit({"init", "-q", "--bare", directory}).status());
  // Without the setting, Git gives the memory of its compressor back after every object.
  REPOTXN_ASSIGN_OR_RETURN(const std::string line,
                           RunGit({"-C", directory, "fast-import", "--quiet", "--depth=0"},
                                  stream + "\nget-mark :1\n", {"MALLOC_TRIM_THRESHOLD_=67108864"}));
  REPOTXN_RETURN_IF_ERROR(AddReverseIndexes(directory));
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId tip, ObjectId::FromHex(line.substr(0, 40)));
  RealHistory history;
  history.copy = {directory, {tip}};
  REPOTXN_RETURN_IF_ERROR(ChooseFiles(history));
  return history;
}

}  // namespace repotxn::bench
