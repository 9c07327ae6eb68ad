#include "txn/apply/live_ref_directory.h"

#include "absl/strings/match.h"
#include "storage/status_macros.h"

namespace repotxn::txn {

storage::StorePath LiveRefDirectory::PathOf(absl::string_view name) const {
  return name.empty() ? path() : path() / name;
}

absl::Status LiveRefDirectory::Put(absl::string_view name, absl::string_view content) {
  const storage::StorePath file = PathOf(name);
  if (may_overwrite_ && absl::StartsWith(name, "refs/") &&
      fs().TryOverwrite(file, content, kRefFilePermissions))
    return absl::OkStatus();
  return writer_->ReplaceFile(path(), file, content, kRefFilePermissions);
}

absl::Status LiveRefDirectory::PutSynced(absl::string_view name, absl::string_view content) {
  return writer_->ReplaceFileSynced(path(), PathOf(name), content, kRefFilePermissions);
}

absl::Status LiveRefDirectory::Remove(absl::string_view name, absl::string_view kept) {
  REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath file, path().Child(name));
  return writer_->RemoveFile(PathOf(kept), file);
}

absl::Status LiveRefDirectory::MakeDirectory(absl::string_view name) {
  return writer_->EnsureDirectory(path(), PathOf(name));
}

absl::Status LiveRefDirectory::SetAside(absl::string_view name) {
  REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath stray, path().Child(name));
  return writer_->ClearObstacle(stray);
}

absl::Status LiveRefDirectory::SyncDirectory(absl::string_view name) {
  return writer_->NoteSync(fs().SyncDirectory(PathOf(name)));
}

absl::Status LiveRefDirectory::SyncAll() { return writer_->NoteSync(fs().SyncAll()); }

LiveRefDirectory::Replayed LiveRefDirectory::replayed() const {
  return checksums_ == nullptr ? Replayed::kNothing : checksums_->ReplayedIn(repository_->id());
}

absl::StatusOr<bool> LiveRefDirectory::MatchesChecksum(absl::string_view name,
                                                       absl::string_view content) {
  return checksums_ == nullptr ? true : checksums_->Matches(repository_->id(), name, content);
}

void LiveRefDirectory::RecordChecksum(absl::string_view name, absl::string_view content) {
  if (checksums_ != nullptr) checksums_->NoteWritten(repository_->id(), name, content);
}

absl::Status LiveRefDirectory::ForgetChecksums(const std::vector<std::string>& names) {
  return checksums_ == nullptr ? absl::OkStatus()
                               : checksums_->NoteRemoved(repository_->id(), names);
}

absl::Status LiveRefDirectory::ForgetChecksumsBelow(absl::string_view directory) {
  return checksums_ == nullptr ? absl::OkStatus()
                               : checksums_->NoteTreeRemoved(repository_->id(), directory);
}

}  // namespace repotxn::txn
