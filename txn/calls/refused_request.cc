#include "txn/refused_request.h"

#include <optional>
#include <set>

#include "objects/error_detail.h"
#include "storage/status_macros.h"
#include "txn/commit/conflict_reporter.h"
#include "txn/commit/lost_objects.h"
#include "txn/current_answers.h"
#include "txn/ref_history.h"
#include "txn/staging/active_transaction.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

// A client chooses the length of its request, and must not choose the length of the search.
constexpr size_t kRefusedObjectsMax = 4;
constexpr int kSearchedRefChangesMax = 1000;

std::optional<LostRace> FindMovedRef(Store& store, const RefusedRequest& request) {
  const auto lost_on = [&request](absl::string_view name) {
    return LostRace{locks::ConflictRule::kRefWritten,
                    locks::LockKey::Ref(request.repository, name)};
  };
  const std::set<std::string> names(request.refs.begin(), request.refs.end());
  const auto page = store.ref_history()->Log(
      request.repository, {.limit = kSearchedRefChangesMax, .allows_stale_reads = true});
  if (page.ok()) {
    for (const RefLogEntry& entry : page->entries) {
      if (entry.lsn <= request.began_at) return std::nullopt;
      if (!names.contains(entry.change.name.text())) continue;
      LostRace race = lost_on(entry.change.name.view());
      race.winner = entry.lsn;
      return race;
    }
    if (page->start && page->start->lsn <= request.began_at) return std::nullopt;
  }
  // The ref history is off or too long, so the conflict history has to find the winner if it can.
  return lost_on(request.refs.front());
}

}  // namespace

absl::Status ReportIfLostRace(Store& store, const RefusedRequest& request) {
  if (request.refs.empty() && request.objects.empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto reader, store.Begin(LocalReading()));
  ActiveTransaction& txn = ActiveTransaction::Of(*reader);
  const auto report = [&](const StagedRepository* repository) -> absl::Status {
    absl::Status refusal = absl::FailedPreconditionError("the request was refused");
    std::optional<LostRace> race;
    if (!request.refs.empty() && repository->live->changed_lsn() > request.began_at)
      race = FindMovedRef(store, request);
    const auto lenders = LendersOf(txn, repository->id);
    for (const ObjectId& oid :
         absl::MakeConstSpan(request.objects).subspan(0, kRefusedObjectsMax)) {
      if (race) break;
      race = LostObjects(&txn.committed(), &txn.pipeline(), reader->snapshot_lsn())
                 .Find({repository->id, lenders, lenders}, oid, request.began_at);
      if (race) refusal = objects::WithDetail(refusal, "oid", oid.ToHex());
    }
    if (!race) return absl::OkStatus();
    refusal = WithLostRace(refusal, *race);
    ConflictReporter(&txn.committed(), &txn.pipeline())
        .Record({request.id, ShortName(request.actor), request.began_at}, &refusal);
    return absl::OkStatus();
  };
  return txn.ReadRepository(request.repository, report);
}

}  // namespace repotxn::txn
