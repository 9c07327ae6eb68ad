// A repository on its way into the store, and what is known about it so far. Thread-compatible.
#ifndef REPOTXN_TXN_MAINTENANCE_ADOPTEE_H_
#define REPOTXN_TXN_MAINTENANCE_ADOPTEE_H_

#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "services/intake/adoption_repairs.h"
#include "services/intake/adoption_survey.h"
#include "txn/adoption.h"
#include "txn/repository_path.h"
#include "txn/state/store_root.h"
#include "wal/operation.h"

namespace repotxn::txn {

struct Adoptee {
  explicit Adoptee(storage::StorePath directory) : source(std::move(directory)) {}

  bool is_refused() const { return !refusals.empty(); }
  void Refuse(std::string file, std::string reason, RefusalKind kind = RefusalKind::kOther);
  void RefuseUnlessOk(const absl::Status& status);
  void PlanRepairs(RepairPlanner* planner);
  AdoptionReport TakeReport();

  storage::StorePath source;
  RepositoryPath path;  // Empty if the directory's name gives no valid one.
  std::vector<AdoptionFinding> refusals;
  std::vector<AdoptionFinding> notes;
  absl::Status error;  // The cause of the first refusal, if that was an error.

  AdoptionRepairs repairs;
  // False if Git could hang or be misled in it, as by a FIFO or an unresolved alternate.
  bool can_be_surveyed = true;
  // Directories of other adoptees or of the store's repositories, in the order of its alternates.
  std::vector<storage::StorePath> lenders;
  bool has_stale_alternates = false;

  Survey survey;         // Of `source`, or of its stand-in.
  wal::Lsn surveyed_at;  // Before the survey.
  // Packs that are new or get new files. The transaction fills in their ids.
  std::vector<wal::AddPack> packs;
  RepositoryId id;  // Drawn by the last transaction that staged it.
};

// Surveys repositories that borrow from one another, through stand-ins below `staging` where they
// need repairs. Every failure becomes a refusal.
void SurveyGroup(StoreRoot& root, const std::vector<Adoptee*>& group,
                 const storage::StorePath& staging, const AdoptOptions& options);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_MAINTENANCE_ADOPTEE_H_
