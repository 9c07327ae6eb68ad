#include "txn/grace_period.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "objects/config_rules.h"
#include "objects/object_packing.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/live_objects.h"
#include "txn/store_core.h"
#include "txn/transaction_internal.h"

namespace repotxn::txn {
namespace {

absl::Status RenewTipsOf(const StagedChanges& changes, StagedRepository* repository) {
  std::vector<ObjectId>& tips = repository->dropped_tips;
  std::sort(tips.begin(), tips.end());
  tips.erase(std::unique(tips.begin(), tips.end()), tips.end());
  REPOTXN_ASSIGN_OR_RETURN(const auto lookup, repository->live->Objects());
  std::vector<ObjectId> cruft;
  for (const ObjectId& tip : tips) {
    const absl::StatusOr<bool> is_cruft = lookup->IsCruft(tip);
    if (absl::IsNotFound(is_cruft.status())) continue;
    REPOTXN_RETURN_IF_ERROR(is_cruft.status());
    if (*is_cruft) cruft.push_back(tip);
  }
  if (cruft.empty()) return absl::OkStatus();
  StoreCore& core = *changes.core;
  // A full disk admits deletions, but not with a pack.
  if (core.Metrics().disk_is_full) return absl::ResourceExhaustedError("the disk is full");
  REPOTXN_ASSIGN_OR_RETURN(auto staged,
                           core.StageObjectsOf(changes.id, repository->live, repository->format()));
  REPOTXN_ASSIGN_OR_RETURN(
      const objects::PackedObjects packed,
      objects::PackObjects(*core.file_system(), staged->directory(), cruft,
                           PackingOptions(core, repository->format(), changes.limit)));
  // Packs are named by content, and one entry must not both add and remove a name.
  std::erase_if(repository->operations, [&packed](const wal::Operation& operation) {
    const auto* const removal = std::get_if<wal::RemovePack>(&operation);
    return removal != nullptr && removal->name == packed.pack_name;
  });
  return StagePacked(packed, std::move(staged), repository);
}

}  // namespace

void RenewDroppedTips(StagedChanges* changes) {
  if (changes->core->options().unreachable_grace == absl::ZeroDuration()) return;
  // An unlink gives up unreachable borrowed objects, which the new pack might name.
  for (const auto& [id, repository] : changes->repositories) {
    if (repository.has_operation<wal::UnlinkAlternate>()) return;
  }
  for (auto& [id, repository] : changes->repositories) {
    if (repository.dropped_tips.empty() || !repository.refs.has_changes()) continue;
    if (const absl::Status renewed = RenewTipsOf(*changes, &repository); !renewed.ok()) {
      storage::LogWarning(
          absl::StrCat("cannot restart the grace period of old ref values in repository ",
                       id.ToHex(), ": ", renewed.message()));
    }
  }
}

absl::StatusOr<absl::Duration> LongestConfiguredGrace(StagedChanges* changes,
                                                      const std::set<RepositoryId>& ids) {
  absl::Duration longest = absl::ZeroDuration();
  for (const RepositoryId& id : ids) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string config, ReadContentOrEmpty(changes, id, "config"));
    longest = std::max(longest, objects::ConfiguredGrace(config));
  }
  return longest;
}

}  // namespace repotxn::txn
