#include "services/scan/disputes.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kDisputeFilePrefix = "repair-disputed-";

storage::StorePath DisputeFile(const RepositoryId& id) {
  return layout::LostFound() / absl::StrCat(kDisputeFilePrefix, id.ToHex());
}

}  // namespace

absl::StatusOr<bool> Disputes::Contains(const RepositoryId& id) const {
  return storage::Exists(*fs_, DisputeFile(id));
}

absl::StatusOr<std::set<RepositoryId>> Disputes::List() const {
  std::set<RepositoryId> ids;
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, storage::ListOrEmpty(*fs_, layout::LostFound()));
  for (const storage::DirectoryEntry& entry : entries) {
    absl::string_view name = entry.name;
    if (!absl::ConsumePrefix(&name, kDisputeFilePrefix)) continue;
    if (const auto id = RepositoryId::FromHex(name); id.ok()) ids.insert(*id);
  }
  return ids;
}

absl::Status Disputes::Add(const RepositoryId& id) {
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, layout::LostFound()));
  REPOTXN_RETURN_IF_ERROR(storage::WriteFileSynced(*fs_, DisputeFile(id), ""));
  REPOTXN_RETURN_IF_ERROR(fs_->SyncDirectory(layout::LostFound()));
  return fs_->SyncDirectory(storage::StorePath());
}

absl::Status Disputes::Remove(const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const bool exists, Contains(id));
  if (!exists) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, DisputeFile(id)));
  return fs_->SyncDirectory(layout::LostFound());
}

}  // namespace repotxn::txn
