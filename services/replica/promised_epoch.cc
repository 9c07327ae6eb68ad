#include "services/replica/promised_epoch.h"

#include <algorithm>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "storage/base/errno_status.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kPromisePrefix = "EPOCH-";

storage::StorePath PromiseFile(const storage::StorePath& directory, uint64_t epoch) {
  return directory / absl::StrCat(kPromisePrefix, epoch);
}

absl::StatusOr<uint64_t> PromiseIn(storage::FileSystem& fs, const storage::StorePath& directory) {
  uint64_t newest = 0;
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, storage::ListOrEmpty(fs, directory));
  for (const storage::DirectoryEntry& entry : entries) {
    absl::string_view name = entry.name;
    uint64_t epoch = 0;
    if (absl::ConsumePrefix(&name, kPromisePrefix) && absl::SimpleAtoi(name, &epoch)) {
      newest = std::max(newest, epoch);
    }
  }
  return newest;
}

absl::Status SavePromiseIn(storage::FileSystem& fs, const storage::StorePath& directory,
                           uint64_t epoch) {
  REPOTXN_ASSIGN_OR_RETURN(const uint64_t before, PromiseIn(fs, directory));
  absl::Status named = fs.Rename(PromiseFile(directory, before), PromiseFile(directory, epoch));
  if (absl::IsNotFound(named))
    named = storage::WriteFileSynced(fs, PromiseFile(directory, epoch), "");
  REPOTXN_RETURN_IF_ERROR(named);
  return fs.SyncDirectory(directory);
}

}  // namespace

absl::StatusOr<uint64_t> ReadPromisedEpoch(storage::FileSystem& fs) {
  return PromiseIn(fs, layout::Metadata());
}

absl::Status SavePromisedEpoch(storage::FileSystem& fs, uint64_t epoch) {
  return SavePromiseIn(fs, layout::Metadata(), epoch);
}

absl::Status KeepPromiseWhile(storage::FileSystem& fs, absl::FunctionRef<absl::Status()> replace) {
  const storage::StorePath root;
  const absl::StatusOr<uint64_t> promised = PromiseIn(fs, layout::Metadata());
  // A meta/ that is no directory is damaged, which the copy is there to repair.
  if (!storage::HasVanished(promised.status())) REPOTXN_RETURN_IF_ERROR(promised.status());
  if (const uint64_t epoch = promised.value_or(0); epoch != 0) {
    REPOTXN_RETURN_IF_ERROR(SavePromiseIn(fs, root, epoch));
  }
  REPOTXN_RETURN_IF_ERROR(replace());
  REPOTXN_ASSIGN_OR_RETURN(const uint64_t kept, PromiseIn(fs, root));
  if (kept == 0) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(SavePromisedEpoch(fs, kept));
  REPOTXN_RETURN_IF_ERROR(fs.SyncDirectory(root));
  return fs.Remove(PromiseFile(root, kept));
}

}  // namespace repotxn::txn
