// Diff(). The trees are compared here, which also bounds what Git is given to compare.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/child/diff_output.h"
#include "objects/format/input_errors.h"
#include "objects/read/tree_diff.h"
#include "objects/read/tree_zip.h"
#include "storage/status_macros.h"
#include "txn/calls/object_calls.h"
#include "txn/git_operations.h"
#include "txn/stored_objects.h"

namespace repotxn::txn {
namespace {

using objects::ChangedFile;

constexpr int64_t kDiffBytesMax = int64_t{1} << 30;
// A path is in memory several times, so it counts for more than a byte that Git only reads.
constexpr int64_t kPathByteWeight = 8;
// What Git prints for a file in its two lists, apart from the path.
constexpr int64_t kListedFileBytesMax = 256;

struct ComparedTrees {
  ObjectId from, to;
  std::vector<ChangedFile> files = {};
  bool needs_git = false;
};

ChangedFile ChangeOf(const std::string& path, const objects::TreeDiff::Pair& pair) {
  const auto mode_of = [](const objects::RawTreeEntry& entry) {
    return objects::EntryMode{entry.name.empty() ? 0 : entry.standard_mode()};
  };
  using enum ChangedFile::Kind;
  return {.kind = pair[0].name.empty()   ? kAdded
                  : pair[1].name.empty() ? kDeleted
                                         : kModified,
          .path = path,
          .old_oid = IdOfEntry(pair[0]),
          .oid = IdOfEntry(pair[1]),
          .old_mode = mode_of(pair[0]),
          .mode = mode_of(pair[1])};
}

absl::StatusOr<ComparedTrees> CompareTrees(ObjectView& view, const ObjectId& from,
                                           const ObjectId& to, absl::string_view path,
                                           const DiffOptions& options) {
  if (options.entries_max < 0 || options.patch_bytes_max < 0)
    return absl::InvalidArgumentError("invalid limit of a diff: expected zero or more");
  if (absl::StrContains(path, '\0')) return objects::InvalidInput("path", path, "no NUL");
  if (!options.path.empty()) REPOTXN_RETURN_IF_ERROR(objects::SplitTreePath(path).status());
  ComparedTrees compared;
  const ObjectId start = from.empty() || from.IsZero() ? objects::EmptyTree(view.format()) : from;
  REPOTXN_ASSIGN_OR_RETURN(compared.from, view.RequirePeeled(start, objects::ObjectType::kTree));
  REPOTXN_ASSIGN_OR_RETURN(compared.to, view.RequirePeeled(to, objects::ObjectType::kTree));
  std::vector<ChangedFile>& files = compared.files;
  objects::TreeDiff diff(&view, {"diff", options.entries_max, kDiffBytesMax});
  const auto add = [&](const std::string& at, const objects::TreeDiff::Pair& pair) {
    if (pair[0].is_tree() || pair[1].is_tree()) return absl::OkStatus();
    files.push_back(ChangeOf(at, pair));
    return diff.CountBytes(kPathByteWeight * std::ssize(at));
  };
  REPOTXN_RETURN_IF_ERROR(diff.Run({compared.from, compared.to}, path, add));

  const auto has = [&](ChangedFile::Kind kind) {
    return std::ranges::contains(files, kind, &ChangedFile::kind);
  };
  using enum ChangedFile::Kind;
  compared.needs_git = (!files.empty() && (options.counts_lines || options.makes_patch)) ||
                       (options.finds_renames && has(kAdded) && has(kDeleted));
  if (!compared.needs_git) return compared;
  for (const ChangedFile& file : files) {
    for (const auto& [mode, oid] :
         {std::pair(file.old_mode, file.old_oid), {file.mode, file.oid}}) {
      if (!oid.empty() && mode != objects::EntryMode::kSubmodule)
        REPOTXN_RETURN_IF_ERROR(diff.CountBlob(oid).status());
    }
  }
  return compared;
}

absl::StatusOr<DiffResult> DiffWithGit(Transaction& transaction, const RepositoryId& id,
                                       const ComparedTrees& compared, absl::string_view path,
                                       const DiffOptions& options) {
  std::vector<std::string> command = {"diff-tree",
                                      "-r",
                                      "-z",
                                      "--raw",
                                      "--no-ext-diff",
                                      "--no-textconv",
                                      "--ignore-submodules=none",
                                      options.finds_renames ? "--find-renames" : "--no-renames"};
  if (options.counts_lines || options.makes_patch) command.emplace_back("--numstat");
  if (options.makes_patch) command.emplace_back("--patch");
  command.insert(command.end(), {compared.from.ToHex(), compared.to.ToHex(), "--"});
  if (!path.empty()) command.emplace_back(path);

  const auto check = [&](int64_t patch_bytes) {
    if (patch_bytes <= options.patch_bytes_max) return absl::OkStatus();
    return absl::OutOfRangeError(absl::StrCat("the patch is too large: expected at most ",
                                              options.patch_bytes_max,
                                              " bytes; ask for a path, or for no patch"));
  };
  int64_t list_bytes = 0;
  for (const ChangedFile& file : compared.files)
    list_bytes += kListedFileBytesMax + 2 * std::ssize(file.path);
  std::string output;
  const auto collect = [&](absl::string_view bytes) {
    absl::StrAppend(&output, bytes);
    return check(std::ssize(output) - list_bytes);
  };
  // Objects never change, so no push conflicts with this read. With core.useReplaceRefs, a
  // repository could turn replace refs on again in Git 2.39.
  GitOptions git = {
      .tracking = ReadTracking::kCommand,
      .output = collect,
      .environment = {{"GIT_LITERAL_PATHSPECS", "1"}, {"GIT_NO_REPLACE_OBJECTS", "1"}},
      .settings = {"core.bigFileThreshold=8m", "core.useReplaceRefs=false"}};
  if (ActiveTransaction::Of(transaction).is_read_only()) {
    REPOTXN_ASSIGN_OR_RETURN(const auto direct, EnvironmentOfLiveObjects(transaction, id));
    git.environment.append_range(direct);
  }
  REPOTXN_RETURN_IF_ERROR(RunGit(transaction, id, std::move(command), git).status());
  DiffResult result;
  absl::string_view rest = output;
  REPOTXN_ASSIGN_OR_RETURN(result.files, objects::TakeChangedFiles(&rest));
  REPOTXN_RETURN_IF_ERROR(check(std::ssize(rest)));
  result.patch = std::string(rest);
  return result;
}

}  // namespace

absl::StatusOr<DiffResult> Diff(Transaction& transaction, const RepositoryId& id,
                                const ObjectId& from, const ObjectId& to,
                                const DiffOptions& options) {
  const absl::string_view path = absl::StripSuffix(options.path, "/");
  const auto compare = [&](ObjectView& view) {
    return CompareTrees(view, from, to, path, options);
  };
  REPOTXN_ASSIGN_OR_RETURN(ComparedTrees compared,
                           WithView(ActiveTransaction::Of(transaction), id, compare));
  DiffResult result;
  if (compared.needs_git) {
    REPOTXN_ASSIGN_OR_RETURN(result, DiffWithGit(transaction, id, compared, path, options));
  } else {
    result.files = std::move(compared.files);
  }
  std::ranges::stable_sort(result.files, {}, &ChangedFile::path);
  return result;
}

}  // namespace repotxn::txn
