// The Expunger of an open store. It leads an expunge, and answers the node that leads one.
//
//   1  Survey the fork network. Stop if a ref or a deleted fork holds the objects.
//   2  Each node begins a new log file. Coming first, this spares a consumer that has caught up
//      from reading the entries of step 3.
//   3  Repack the members that have the objects, borrowers first, and survey again.
//   4  Each node frees its files and searches them, until none reports a holder or the time is up.
//   5  Each node searches its backups.
//
// Only step 3 changes what the store holds, with ordinary transactions, so a crash anywhere leaves
// nothing to repair. Thread-safe.
#ifndef REPOTXN_SERVICES_EXPUNGE_EXPUNGE_SERVICE_H_
#define REPOTXN_SERVICES_EXPUNGE_EXPUNGE_SERVICE_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "services/expunge.h"
#include "services/expunge/node_sweeper.h"
#include "services/expunge/store_parts.h"
#include "storage/base/sync.h"

namespace repotxn::txn {

class ExpungeService final : public Expunger {
 public:
  explicit ExpungeService(const expunge::StoreParts& parts);
  ~ExpungeService() override { Stop(); }

  // Cancels the calls that are running, waits for them, and takes no more. May be called again.
  void Stop() ABSL_LOCKS_EXCLUDED(mutex_);

  absl::StatusOr<ExpungeReport> Expunge(const RepositoryPath& path,
                                        const std::vector<ObjectId>& objects,
                                        const ExpungeOptions& options) override;
  std::shared_ptr<void> Listen(Listener listener) override;

 private:
  absl::StatusOr<std::string> Answer(const wal::PeerRequest& request, const wal::ByteSink& reply);

  const expunge::StoreParts parts_;
  expunge::NodeSweeper sweeper_;
  storage::CancellationSource closing_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar ended_;
  int running_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_EXPUNGE_EXPUNGE_SERVICE_H_
