#include "services/scan/twin_packs.h"

#include "absl/algorithm/container.h"
#include "objects/format/git_path.h"
#include "services/scan/damage_scan.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"
#include "txn/format/layout.h"
#include "wal/log/payload_store.h"

namespace repotxn::txn {
namespace {

// After so many files, which take about 60 MiB of memory, only large ones are remembered.
constexpr size_t kSmallTwinFilesMax = 200'000;
constexpr int64_t kLargeTwinFileBytes = 1 << 20;

// Returns whether `file`, which `info` describes, is now a link to `twin`.
absl::StatusOr<bool> LinkIfEqual(storage::FileSystem& fs, const storage::StorePath& twin,
                                 const storage::StorePath& file, const storage::FileInfo& info,
                                 bool syncs) {
  const absl::StatusOr<storage::FileInfo> theirs = fs.Stat(twin);
  if (!theirs.ok() || theirs->kind != info.kind || theirs->size != info.size) return false;
  if (theirs->inode == info.inode) return true;
  // Either may be damaged, and that must not spread.
  REPOTXN_ASSIGN_OR_RETURN(const std::string digest, Sha256OfFile(fs, file));
  if (Sha256OfFile(fs, twin).value_or("") != digest) return false;
  if (syncs) REPOTXN_RETURN_IF_ERROR(fs.SyncFile(twin));
  const storage::StorePath link = layout::Staging() / "twin";
  REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(fs, link));
  if (!fs.Link(twin, link).ok()) return false;
  // The age of a pack decides when its objects may be pruned, so neither may become older.
  if (theirs->modified < info.modified)
    REPOTXN_RETURN_IF_ERROR(fs.SetModified(link, info.modified));
  REPOTXN_RETURN_IF_ERROR(fs.Rename(link, file));
  return true;
}

}  // namespace

wal::PartitionId PartitionInStoredRow(absl::string_view value) {
  const auto versioned = SplitVersion(value);
  if (!versioned.ok()) return 0;
  return DecodeRepositoryRow(versioned->second).value_or(RepositoryRow()).partition;
}

absl::Status TwinPacks::SharePayload(wal::PartitionId partition, const TransactionId& id,
                                     const wal::AddPack& pack) {
  for (const objects::PathKind kind : objects::kPackFiles) {
    const wal::PayloadFile& file = layout::PayloadFileOf(pack, kind);
    // Recovery writes an inline file anew.
    if (file.sha256.empty() || file.is_inline()) continue;
    REPOTXN_RETURN_IF_ERROR(Share(partition, wal::PayloadPath(layout::Payload(), id, file.index),
                                  layout::PackFile(pack.id, pack.name, kind)));
  }
  return absl::OkStatus();
}

absl::Status TwinPacks::Share(wal::PartitionId partition, const storage::StorePath& file,
                              const storage::StorePath& home) {
  if (!absl::c_linear_search(objects::kPackFiles,
                             objects::ClassifyPath(SplitRepositoryFile(home).name).kind))
    return absl::OkStatus();
  const absl::StatusOr<storage::FileInfo> info = fs_->Stat(file);
  if (!info.ok()) return absl::IsNotFound(info.status()) ? absl::OkStatus() : info.status();
  const std::pair key(partition, std::string(home.Name()));
  const storage::MutexLock lock(&mutex_);
  if (++files_ > kSmallTwinFilesMax && info->size < kLargeTwinFileBytes && !paths_.contains(key))
    return absl::OkStatus();
  std::vector<storage::StorePath>& paths = paths_[key];
  // The replay of a log removes packs from some repositories while others keep them.
  for (; !paths.empty(); paths.pop_back()) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_linked,
                             LinkIfEqual(*fs_, paths.back(), file, *info, keeps_durable_));
    if (is_linked) break;
  }
  paths.push_back(home);
  if (file != home) paths.push_back(file);
  return absl::OkStatus();
}

}  // namespace repotxn::txn
