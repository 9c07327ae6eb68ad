#include "objects/repack/fresh_deltas.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/child/git_errors.h"
#include "objects/git_child.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

// Git reads a pack of any name, and this one cannot clash with that of a real pack.
constexpr absl::string_view kScratchPackPrefix = "scratch";

}  // namespace

absl::Status WriteScratchPack(storage::FileSystem& fs, const storage::StorePath& snapshot,
                              const IdFile& ids, const ObjectPackingOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string directory, fs.AbsolutePath(snapshot));
  ObjectPackingOptions search = options;
  search.reuses_entries = false;
  const GitCommand command =
      PackCommand(directory, absl::StrCat(directory, "/objects/pack/", kScratchPackPrefix),
                  ids.count(), search);
  REPOTXN_ASSIGN_OR_RETURN(InputSource lines, ids.Lines());
  REPOTXN_ASSIGN_OR_RETURN(const GitResult result,
                           RunGit(command, std::move(lines), {.timeout = options.timeout}));
  if (result.exit_code == 0) return absl::OkStatus();
  // The repack meets the same damage and reports it.
  return LocalGitFailureOr(result, "pack objects", absl::OkStatus());
}

absl::StatusOr<PackedObjects> WithFreshDeltas(
    storage::FileSystem& fs, const storage::StorePath& snapshot, const IdFile& ids,
    const ObjectPackingOptions& options,
    absl::FunctionRef<absl::StatusOr<PackedObjects>()> repack) {
  if (ids.count() == 0) return repack();
  REPOTXN_RETURN_IF_ERROR(WriteScratchPack(fs, snapshot, ids, options));
  REPOTXN_ASSIGN_OR_RETURN(PackedObjects packed, repack());
  const storage::StorePath directory = snapshot / "objects/pack";
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs.List(directory));
  for (const storage::DirectoryEntry& entry : entries) {
    if (absl::StartsWith(entry.name, kScratchPackPrefix))
      REPOTXN_RETURN_IF_ERROR(fs.Remove(directory / entry.name));
  }
  return packed;
}

}  // namespace repotxn::objects
