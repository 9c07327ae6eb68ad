#include "objects/repack/fresh_deltas.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/git_child.h"
#include "objects/read/pack_table.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

// Git reads a pack of any name, and this one cannot clash with that of a real pack.
constexpr absl::string_view kScratchPackPrefix = "scratch";
// Each object is inflated, compressed and searched again. Beyond this many, that would slow the
// repack by more than it gains for a clone.
constexpr size_t kFreshDeltasMax = 1024;

absl::Status WriteScratchPack(storage::FileSystem& fs, const storage::StorePath& snapshot,
                              const IdFile& ids, const ObjectPackingOptions& options) {
  GitCommand command;
  REPOTXN_ASSIGN_OR_RETURN(command.repository, fs.AbsolutePath(snapshot));
  command.arguments = {"pack-objects", "-q", "--delta-base-offset", "--no-reuse-delta",
                       absl::StrCat(command.repository, "/objects/pack/", kScratchPackPrefix)};
  // A small window is enough to keep similar files from being stored whole.
  command.settings = {"pack.threads=1", "pack.window=2", "pack.windowMemory=256m"};
  command.is_check = true;
  command.lock_fd = options.lock_fd;
  command.cancellation = options.cancellation;
  command.program = options.program;
  REPOTXN_ASSIGN_OR_RETURN(InputSource lines, ids.Lines());
  // If Git fails, the repack meets the same damage and reports it.
  return RunGit(command, std::move(lines), {.timeout = options.timeout}).status();
}

}  // namespace

absl::StatusOr<absl::flat_hash_set<ObjectId>> FindBackwardDeltas(
    storage::FileSystem& fs, const storage::StorePath& directory,
    const std::vector<std::string>& packs, absl::FunctionRef<bool(const ObjectId&)> is_newest,
    const ObjectPackingOptions& options) {
  absl::flat_hash_set<ObjectId> found;
  for (const std::string& pack : packs) {
    REPOTXN_ASSIGN_OR_RETURN(
        const auto table,
        PackTable::Open(fs, directory, {pack}, options.format, options.cancellation));
    for (const PackTable::Entry& entry : table->entries()) {
      const ObjectId& oid = table->IdOf(entry.object);
      if (!entry.is_delta || !is_newest(oid)) continue;
      if (!is_newest(table->IdOf(table->entries()[entry.base].object))) found.insert(oid);
    }
    if (found.size() > kFreshDeltasMax) return absl::flat_hash_set<ObjectId>();
  }
  return found;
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
