#include "txn/state/usability.h"

#include <iterator>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "storage/base/client_message.h"
#include "storage/base/status_payload.h"
#include "storage/status_macros.h"
#include "txn/state/committed_state.h"
#include "txn/state/inventory_check.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kUnusableNames[] = {"purged",        "set aside",      "deferred",
                                                "reads blocked", "writes blocked", "read-only",
                                                "evicted",       "Git too old"};
static_assert(std::size(kUnusableNames) == static_cast<size_t>(Unusable::kGitTooOld) + 1);

// Only the faults of a pool that concern a pack or a link also concern its borrowers.
absl::Status CheckPoolsHaveTheirPacks(CommittedState& committed, RepositoryState& repository,
                                      wal::Lsn at) {
  REPOTXN_ASSIGN_OR_RETURN(const auto pools, committed.AlternatesOf(&repository, at));
  for (const RepositoryId& id : pools) {
    // The pool of a deleted repository may have left.
    const auto pool = committed.StateOf(id, at);
    if (!pool.ok()) continue;
    REPOTXN_RETURN_IF_ERROR((*pool)->CheckObjectsAreInPlace());
    if (absl::IsDataLoss((*pool)->CheckReadable())) {
      const std::vector<FileDamage> damage = committed.inventories()->blocked()[id];
      const auto pack =
          absl::c_find_if(damage, [](const FileDamage& one) { return IsPackItem(one.file); });
      REPOTXN_ASSIGN_OR_RETURN(const RepositoryInfo info, committed.Describe(id, at));
      if (pack != damage.end()) {
        const absl::Status blocked =
            BlockedError(id, *pack, committed.inventories()->options().is_replica);
        const auto naming = [&](absl::string_view lender) {
          return absl::StrCat("objects are borrowed from ", lender, ", and that ",
                              blocked.message());
        };
        return MarkUnusable(
            Unusable::kReadsBlocked,
            storage::WithHostMessage(absl::DataLossError(naming("another repository")),
                                     naming(info.path)));
      }
    }
    REPOTXN_RETURN_IF_ERROR(CheckPoolsHaveTheirPacks(committed, **pool, at));
  }
  return absl::OkStatus();
}

absl::Status CheckIsNotSetAside(const RepositoryState& repository) {
  const absl::Status fault = repository.fault();
  // The fault of a purged repository would never pass.
  REPOTXN_RETURN_IF_ERROR(repository.CheckNotPurged());
  if (fault.ok()) return absl::OkStatus();
  return MarkUnusable(
      Unusable::kSetAside,
      absl::UnavailableError(absl::StrCat(
          "repository is set aside because its directory cannot be written: ", fault.message())));
}

absl::Status CheckIsNotReadOnly(CommittedState& committed, RepositoryState& repository,
                                wal::Lsn at) {
  REPOTXN_ASSIGN_OR_RETURN(const bool is_read_only, repository.IsReadOnly(at));
  if (!is_read_only) return absl::OkStatus();
  const auto info = committed.Describe(repository.id(), at);
  const std::string name = info.ok() ? info->path : repository.id().ToHex();
  return MarkUnusable(Unusable::kReadOnly, absl::PermissionDeniedError(
                                               absl::StrCat("repository ", name, " is read-only")));
}

}  // namespace

absl::Status CheckUsable(CommittedState& committed, RepositoryState& repository, RepositoryUse use,
                         wal::Lsn at) {
  switch (use) {
    case RepositoryUse::kReadObjects:
      // An object in a lost pack would pass for one that was never there.
      REPOTXN_RETURN_IF_ERROR(repository.CheckReadable());
      [[fallthrough]];
    case RepositoryUse::kBorrowObjects:
      return CheckPoolsHaveTheirPacks(committed, repository, at);
    case RepositoryUse::kListPacks:
      return repository.CheckNotDeferred();
    case RepositoryUse::kWriteDirectory:
      return CheckIsNotSetAside(repository);
    case RepositoryUse::kChangeInventory:
      return repository.CheckWritable();
    case RepositoryUse::kChangeContent:
      return CheckIsNotReadOnly(committed, repository, at);
  }
  return absl::InternalError("unknown use of a repository");
}

std::optional<Unusable> WhyUnusable(const absl::Status& status) {
  const auto fields = storage::FieldsOf(status, kUnusablePayload);
  if (fields.empty()) return std::nullopt;
  const auto* const name = absl::c_find(kUnusableNames, fields.front().value);
  if (name == std::end(kUnusableNames)) return std::nullopt;
  return static_cast<Unusable>(name - std::begin(kUnusableNames));
}

absl::Status MarkUnusable(Unusable reason, absl::Status status) {
  // An eviction stays the reason, because callers wait for the packs or skip the repository.
  if (IsEvicted(status)) return status;
  return storage::WithFields(
      std::move(status), kUnusablePayload,
      {{"reason", std::string(kUnusableNames[static_cast<size_t>(reason)])}});
}

bool IsEvicted(const absl::Status& status) { return WhyUnusable(status) == Unusable::kEvicted; }

absl::Status MarkEvicted(absl::Status status) {
  return MarkUnusable(Unusable::kEvicted, std::move(status));
}

}  // namespace repotxn::txn
