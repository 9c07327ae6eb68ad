#include "txn/read_only.h"

#include <memory>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "locks/derivation.h"
#include "storage/status_macros.h"
#include "txn/calls/read_only_check.h"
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

absl::Status CheckNoneIsReadOnly(const ActiveTransaction& txn) {
  for (const auto& [id, repository] : txn.changes().repositories) {
    if (repository.live == nullptr || repository.live->IsKnownWritable(txn.snapshot_lsn()) ||
        !StagesNewContent(repository) || StagesReadOnlySwitch(repository)) {
      continue;
    }
    const absl::Status usable = CheckUsable(txn.committed(), *repository.live,
                                            RepositoryUse::kChangeContent, txn.snapshot_lsn());
    // Callers may compare this refusal as a whole, so it leaves without a payload.
    if (WhyUnusable(usable) == Unusable::kReadOnly) return {usable.code(), usable.message()};
    REPOTXN_RETURN_IF_ERROR(usable);
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> IsReadOnly(Transaction& transaction, const RepositoryId& id) {
  ActiveTransaction& txn = ActiveTransaction::Of(transaction);
  REPOTXN_RETURN_IF_ERROR(txn.CheckOpen());
  // Opening the repository has declared a read of its root, which a later switch writes. A step of
  // RunOnce() needs a read of its own.
  const StagedRepository* const opened = txn.Find(id);
  if (opened != nullptr && opened->live != nullptr && !opened->is_removed && !txn.is_in_step() &&
      !StagesReadOnlySwitch(*opened) && opened->live->IsKnownWritable(txn.snapshot_lsn())) {
    return false;
  }
  absl::Status read = transaction.ReadFile(id, kReadOnlyMarker).status();
  if (read.ok()) return true;
  const StagedRepository* const found = txn.Find(id);
  if (absl::IsNotFound(read) && found != nullptr && !found->is_removed) return false;
  return read;
}

absl::Status SetReadOnly(Transaction& transaction, const RepositoryId& id, bool read_only) {
  // Describe() fails once the transaction has ended.
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryInfo info, transaction.Describe(id));
  if (!read_only && locks::IsNetworkPool(id, info.path))
    return absl::FailedPreconditionError("the pool of a fork network is always read-only");
  ActiveTransaction& txn = ActiveTransaction::Of(transaction);
  REPOTXN_RETURN_IF_ERROR(txn.CheckWritable());
  REPOTXN_ASSIGN_OR_RETURN(const bool was_read_only, IsReadOnly(transaction, id));
  txn.changes().repositories.at(id).is_made_read_only = read_only;
  if (was_read_only == read_only) return absl::OkStatus();
  FileState& marker = txn.changes().repositories.at(id).files[std::string(kReadOnlyMarker)];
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
