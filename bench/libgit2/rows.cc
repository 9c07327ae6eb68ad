#include "bench/libgit2/rows.h"

#include <algorithm>
#include <iostream>
#include <utility>

#include "absl/strings/str_cat.h"
#include "bench/libgit2/real_history.h"
#include "bench/support/many_refs.h"
#include "storage/status_macros.h"

namespace repotxn::bench {

Workload MovingRefs(const History& history, int threads) {
  std::vector<HostRequest> tips;
  tips.reserve(history.commits.size());
  for (const ObjectId& commit : history.commits) tips.push_back({commit.ToHex(), ""});
  return {HostCall::kMoveRef, threads, 1, std::move(tips)};
}

Workload CommittingFiles(int threads, int repositories) {
  std::vector<HostRequest> files(20);
  for (size_t n = 0; n < files.size(); ++n) files[n].name = absl::StrCat("src/file", n);
  return {HostCall::kCommit, threads, repositories, std::move(files)};
}

std::vector<HostRow> SyntheticRows(const History& history, bool is_quick) {
  std::vector<HostRow> rows;
  const auto add = [&](const std::string& name, const std::string& text, Workload workload) {
    rows.push_back({name, text, history, std::move(workload)});
  };
  for (const int n : is_quick ? std::vector{1, 64} : std::vector{1, 4, 16, 64, 256}) {
    add(absl::StrCat("MoveRef/", n),
        absl::StrCat("move a ref, ", n, n == 1 ? " thread" : " threads"), MovingRefs(history, n));
  }
  add("Commit/1", "commit a file, 1 thread", CommittingFiles(1, 1));
  add("Commit/16", "commit a file, 16 threads", CommittingFiles(16, 1));
  add("Commit/16x256", "commit a file, 16 threads, 256 repositories", CommittingFiles(16, 256));
  add("Create", "create a repository", {HostCall::kCreate});
  add("ListRefs/all", absl::StrCat("list ", kRefsToList, " refs"), {HostCall::kListRefs});
  add("ListRefs/prefix", absl::StrCat("list ", kRefsADirectory, " of ", kRefsToList, " refs"),
      {.call = HostCall::kListRefs, .requests = {{"", DirectoryOfRef(kRefsToList / 2)}}});
  return rows;
}

absl::StatusOr<std::vector<HostRow>> RowsOfHistory(const std::string& source,
                                                   const std::string& key,
                                                   const std::string& directory) {
  REPOTXN_ASSIGN_OR_RETURN(const RealHistory history,
                           CopyRealHistory(source, directory, 3 * kUsualCacheBytes));
  std::vector<HostRow> rows;
  const auto add = [&](const std::string& name, const std::string& text, HostCall call,
                       std::vector<HostRequest> requests) {
    rows.push_back({name + "/" + key,
                    history.name + ": " + text,
                    history.copy,
                    {.call = call, .requests = std::move(requests)}});
  };
  add("ReadFile", "read a file", HostCall::kReadFile, history.files);
  add("ReadFilePackedRefs", "the same with packed refs", HostCall::kReadFile, history.files);
  rows.back().workload.has_packed_refs = true;
  add("ReadFileCold", "the same without object caches", HostCall::kReadFile, history.files);
  rows.back().workload.cache_bytes = 0;
  if (history.old_file_bytes > kUsualCacheBytes) {
    add("ReadOldFile", absl::StrCat("read an old file, of ", history.old_file_bytes >> 20, " MiB"),
        HostCall::kReadFile, history.old_files);
    add("ReadOldFileLargeCache", "the same with caches of 1 GiB", HostCall::kReadFile,
        history.old_files);
    rows.back().workload.cache_bytes = kLargeCacheBytes;
  } else {
    std::cerr << history.name << ": old files are skipped, because they fit in the cache\n";
  }
  add("Log", absl::StrCat("the last ", kLogCommits, " commits"), HostCall::kLog, {HostRequest()});
  std::vector<HostRequest> few_files = history.files;
  few_files.resize(std::min<size_t>(few_files.size(), 32));
  add("FileChanges", absl::StrCat("a file's changes in ", kChangesCommits, " commits"),
      HostCall::kFileChanges, few_files);
  add("FileHistory", absl::StrCat("a file's last ", kHistoryCommits, " changes"),
      HostCall::kFileHistory, few_files);
  // libgit2 reads every tree on the way, and would overflow the usual cache.
  rows.back().workload.cache_bytes = kLargeCacheBytes;
  add("NearAncestor", "a near ancestor", HostCall::kAncestry, {{"", history.near_commit}});
  add("FarAncestor", "a far ancestor", HostCall::kAncestry, {{"", history.far_commit}});
  add("Merge", "merge", HostCall::kMerge, history.merges);
  add("Conflict", "a merge with a conflict", HostCall::kConflict, history.conflicts);
  add("Rebase", absl::StrCat("rebase ", kRebasedCommits, " commits"), HostCall::kRebase,
      history.rebases);
  add("Pick", "cherry-pick", HostCall::kPick, history.merges);
  if (history.single_base_merges.empty()) return rows;
  add("AheadBehind", "ahead and behind", HostCall::kAheadBehind, history.single_base_merges);
  add("ChangedFiles", "a pull request's files", HostCall::kChangedFiles, history.pulls);
  add("RenamedFiles", "the same with renames", HostCall::kRenamedFiles, history.pulls);
  add("MergeBase", "a merge base", HostCall::kMergeBase, history.single_base_merges);
  add("RealMerge", "its own merges", HostCall::kMerge, history.real_merges);
  rows.back().workload.allows_conflicts = true;
  return rows;
}

}  // namespace repotxn::bench
