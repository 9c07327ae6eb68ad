#include "txn/read_only.h"

#include <memory>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "locks/derivation.h"
#include "storage/status_macros.h"
#include "txn/calls/read_only_check.h"
#include "txn/calls/transaction_manager.h"
#include "txn/fork_network.h"
#include "txn/state/usability.h"
#include "wal/format/note_fields.h"

namespace repotxn::txn {
namespace {

bool StagesReadOnlySwitch(const StagedRepository& repository) {
  return !repository.files.empty() && repository.files.contains(std::string(kReadOnlyMarker));
}

// Clearing the sharing mark only withholds objects from others, which must always be possible.
bool ChangesContent(const std::pair<const std::string, FileState>& file) {
  return file.first != kSharingMarker || file.second.kind != FileState::Kind::kAbsent;
}

// Housekeeping and unlinking stage only `packs` and other operations, which keep the content.
bool StagesNewContent(const StagedRepository& repository) {
  static_assert(wal::kNoteFields == 9, "Decide whether a read-only repository admits the field.");
  return repository.refs.has_changes() || absl::c_any_of(repository.files, ChangesContent) ||
         repository.has_new_objects() || repository.has_new_link();
}

}  // namespace

absl::Status CheckNoneIsReadOnly(CommittedState& committed, const StagedChanges& changes) {
  for (const auto& [id, repository] : changes.repositories) {
    if (repository.live == nullptr || repository.live->IsKnownWritable(changes.snapshot_lsn) ||
        !StagesNewContent(repository) || StagesReadOnlySwitch(repository)) {
      continue;
    }
    const absl::Status usable = CheckUsable(committed, *repository.live,
                                            RepositoryUse::kChangeContent, changes.snapshot_lsn);
    // Callers may compare this refusal as a whole, so it leaves without a payload.
    if (WhyUnusable(usable) == Unusable::kReadOnly) return {usable.code(), usable.message()};
    REPOTXN_RETURN_IF_ERROR(usable);
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> IsReadOnly(Transaction& transaction, const RepositoryId& id) {
  REPOTXN_RETURN_IF_ERROR(TransactionManager::CheckOpen(transaction));
  const StagedChanges& changes = *TransactionManager::ChangesOf(transaction);
  // Opening the repository has declared a read of its root, which a later switch writes. A step of
  // RunOnce() needs a read of its own.
  const StagedRepository* const opened = changes.Find(id);
  if (opened != nullptr && opened->live != nullptr && !opened->is_removed &&
      !changes.is_in_step() && !StagesReadOnlySwitch(*opened) &&
      opened->live->IsKnownWritable(changes.snapshot_lsn)) {
    return false;
  }
  absl::Status read = transaction.ReadFile(id, kReadOnlyMarker).status();
  if (read.ok()) return true;
  const StagedRepository* const found = changes.Find(id);
  if (absl::IsNotFound(read) && found != nullptr && !found->is_removed) return false;
  return read;
}

absl::Status SetReadOnly(Transaction& transaction, const RepositoryId& id, bool read_only) {
  // Describe() fails once the transaction has ended.
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryInfo info, transaction.Describe(id));
  if (!read_only && locks::IsNetworkPool(id, info.path))
    return absl::FailedPreconditionError("the pool of a fork network is always read-only");
  REPOTXN_RETURN_IF_ERROR(TransactionManager::CheckWritable(transaction));
  StagedChanges& changes = *TransactionManager::ChangesOf(transaction);
  REPOTXN_ASSIGN_OR_RETURN(const bool was_read_only, IsReadOnly(transaction, id));
  changes.repositories.at(id).is_made_read_only = read_only;
  if (was_read_only == read_only) return absl::OkStatus();
  FileState& marker = changes.repositories.at(id).files[std::string(kReadOnlyMarker)];
  marker = FileState{};
  if (read_only) {
    marker.kind = FileState::Kind::kFile;
    std::string content = "Set and cleared by `repotxn repo read-only`.\n";
    // No user can write this file, so a rebuild of the catalogue can tell a pool by it.
    if (locks::IsNetworkPool(id, info.path)) content += info.path + "\n";
    marker.content = std::make_shared<const std::string>(std::move(content));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
