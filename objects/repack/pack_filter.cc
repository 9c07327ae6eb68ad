#include "objects/repack/pack_filter.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "objects/format/git_path.h"
#include "objects/format/pack_index.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::objects {

absl::StatusOr<std::string> FilterPack(storage::FileSystem& fs, const storage::StorePath& snapshot,
                                       const std::string& name,
                                       const absl::flat_hash_set<ObjectId>& dropped,
                                       const ObjectPackingOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(
      const auto index,
      PackIndex::Open(fs, snapshot / PackFilePath(name, PathKind::kPackIndex), options.format));
  REPOTXN_ASSIGN_OR_RETURN(std::vector<ObjectId> ids, index->Ids(0, index->count()));
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  std::erase_if(ids, [&dropped](const ObjectId& oid) { return dropped.contains(oid); });
  if (std::ssize(ids) == index->count()) return name;
  REPOTXN_ASSIGN_OR_RETURN(const PackedObjects packed, PackObjects(fs, snapshot, ids, options));
  REPOTXN_DCHECK(packed.pack_name != name);
  for (const PathKind kind : kPackFiles)
    REPOTXN_RETURN_IF_ERROR(fs.Remove(snapshot / PackFilePath(name, kind)));
  return packed.pack_name;
}

absl::StatusOr<std::string> IndexWithoutDuplicates(storage::FileSystem& fs,
                                                   const storage::StorePath& snapshot,
                                                   ObjectFormat format, InputSource source,
                                                   PackIndexer::Options options) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string directory, fs.AbsolutePath(snapshot));
  const auto first = PackIndexer(options).Index(directory, format, std::move(source));
  if (first.ok()) return first->pack_name;
  if (options.fsck || !IsDuplicateObjectError(first.status())) return first.status();

  // Git notices duplicates last, when it writes the index. By then it has checked the links and
  // completed the pack, which it leaves under a temporary name beside the unfinished index.
  const storage::StorePath packs = snapshot / kPackDirectory;
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs.List(packs));
  InputSource received;
  for (const storage::DirectoryEntry& entry : entries) {
    if (ClassifyInPacks(entry.name).kind != PathKind::kTemporary) continue;
    if (entry.name.starts_with("tmp_pack_")) {
      REPOTXN_ASSIGN_OR_RETURN(received, FileSource(fs, packs / entry.name));
    }
    REPOTXN_RETURN_IF_ERROR(fs.Remove(packs / entry.name));
  }
  if (!received) return first.status();
  options.checks_links = false;
  options.input_bytes_max = 0;
  REPOTXN_ASSIGN_OR_RETURN(const PackIndexer::Result second,
                           PackIndexer(options).Index(directory, format, std::move(received)));
  return FilterPack(fs, snapshot, second.pack_name, {},
                    {.format = format,
                     .timeout = options.timeout,
                     .lock_fd = options.lock_fd,
                     .cancellation = options.cancellation,
                     .program = options.program});
}

}  // namespace repotxn::objects
