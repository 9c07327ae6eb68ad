#include "txn/staging/grace_period.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "objects/config/config_rules.h"
#include "objects/repack/object_packing.h"
#include "storage/base/status_payload.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/staging/live_objects.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

absl::Status SkipDamagedTip(const StagedRepository& repository, const absl::Status& status) {
  if (!absl::IsDataLoss(status)) return status;
  storage::LogWarning(absl::StrCat("a damaged old ref value gets no grace period in repository ",
                                   repository.id.ToHex(), ": ", status.message()));
  return absl::OkStatus();
}

absl::Status StageRenewal(const ActiveTransaction& txn, StagedRepository* repository,
                          const std::vector<ObjectId>& tips) {
  REPOTXN_ASSIGN_OR_RETURN(auto staged, txn.StageObjects(repository->live, repository->format()));
  const auto packed =
      objects::PackObjects(txn.fs(), staged->directory(), tips,
                           PackingOptions(txn.committed(), repository->format(), txn.limit()));
  if (absl::IsDataLoss(packed.status()) && tips.size() > 1) {
    // One damaged tip must not cost the others their grace period.
    const auto middle = tips.begin() + std::ssize(tips) / 2;
    REPOTXN_RETURN_IF_ERROR(StageRenewal(txn, repository, {tips.begin(), middle}));
    return StageRenewal(txn, repository, {middle, tips.end()});
  }
  if (!packed.ok()) return SkipDamagedTip(*repository, packed.status());
  return StagePacked(*packed, std::move(staged), PackOrigin::kSmall, repository);
}

// False if neither the repository nor one that it borrows from has a cruft pack.
bool MaySeeCruft(CommittedState& committed, RepositoryState* live, wal::Lsn at) {
  const auto has_cruft = [&committed](const RepositoryId& id) {
    const auto set = committed.packs().Newest(id);
    return !set.ok() || std::ranges::any_of((*set)->packs, &objects::ListedPack::is_cruft);
  };
  const auto alternates = committed.AlternatesOf(live, at);
  if (alternates.ok() && alternates->empty()) return has_cruft(live->id());
  const auto chain = committed.ChainOf(live->id(), at);
  return !chain.ok() || std::ranges::any_of(*chain, has_cruft);
}

absl::Status RenewTipsOf(const ActiveTransaction& txn, StagedRepository* repository) {
  if (!MaySeeCruft(txn.committed(), repository->live.get(), txn.snapshot_lsn()))
    return absl::OkStatus();
  auto& tips = repository->dropped_tips;
  std::sort(tips.begin(), tips.end());
  tips.erase(std::unique(tips.begin(), tips.end()), tips.end());
  REPOTXN_RETURN_IF_ERROR(HoldPacksOf(txn, {repository->id}, PackReader::kThisProcess));
  const auto lookup = repository->live->Objects();
  if (!lookup.ok()) return SkipDamagedTip(*repository, lookup.status());
  std::vector<ObjectId> cruft;
  for (const ObjectId& tip : tips) {
    const absl::StatusOr<bool> is_cruft = (*lookup)->IsCruft(tip);
    if (absl::IsNotFound(is_cruft.status())) continue;
    REPOTXN_RETURN_IF_ERROR(SkipDamagedTip(*repository, is_cruft.status()));
    if (is_cruft.value_or(false)) cruft.push_back(tip);
  }
  if (cruft.empty()) return absl::OkStatus();
  if (DiskSpace* const space = txn.stager().space(); space->is_full()) space->PrepareToFree();
  return StageRenewal(txn, repository, cruft);
}

}  // namespace

absl::Status RenewDroppedTips(ActiveTransaction& txn) {
  if (txn.committed().root().options().unreachable_grace == absl::ZeroDuration())
    return absl::OkStatus();
  // A staged unlink has copied all that the refs of the snapshot reach, so the new pack names
  // nothing that the unlink gives up.
  for (auto& [id, repository] : txn.changes().repositories) {
    if (repository.dropped_tips.empty() || !repository.refs.has_changes()) continue;
    const absl::Status cause = RenewTipsOf(txn, &repository);
    if (cause.ok()) continue;
    // The cause may be a stale snapshot, which is a conflict.
    REPOTXN_RETURN_IF_ERROR(txn.Validate());
    absl::Status refusal(cause.code(),
                         absl::StrCat("cannot restart the grace period of an old ref value in "
                                      "repository ",
                                      id.ToHex(), ": ", cause.message()));
    return storage::WithPayloadsOf(std::move(refusal), cause);
  }
  return absl::OkStatus();
}

absl::StatusOr<absl::Duration> LongestConfiguredGrace(ActiveTransaction& txn,
                                                      const std::set<RepositoryId>& ids) {
  absl::Duration longest = absl::ZeroDuration();
  for (const RepositoryId& id : ids) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string config, ReadContentOrEmpty(txn, id, "config"));
    longest = std::max(longest, objects::ConfiguredGrace(config));
  }
  return longest;
}

absl::StatusOr<absl::Duration> ConfiguredGraceAt(RepositoryState& repository, wal::Lsn at) {
  REPOTXN_ASSIGN_OR_RETURN(const FileState config, repository.ReadFile("config", at));
  return objects::ConfiguredGrace(config.content != nullptr ? *config.content : std::string());
}

}  // namespace repotxn::txn
