// Performs the calls of a scenario on one real transaction.
#ifndef REPOTXN_FUZZ_SCENARIO_CLIENT_H_
#define REPOTXN_FUZZ_SCENARIO_CLIENT_H_

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "fuzz/scenario/history.h"
#include "fuzz/scenario/run/disk.h"
#include "fuzz/scenario/store/faults.h"
#include "fuzz/scenario/vocabulary.h"
#include "txn/store.h"

namespace repotxn::scenario {

class Client {
 public:
  // The arguments must outlive it.
  Client(txn::Store* store, const Disk* disk, RepositoryNames* names, const Faults* faults)
      : store_(*store), disk_(*disk), names_(*names), faults_(*faults) {}

  // Returns the result in the model's notation, and completes the arguments of `call`.
  absl::StatusOr<std::string> Perform(txn::Transaction& txn, bool is_read_only, Call* call);
  // Makes this the next attempt of the same Store::Run().
  void Continue(const Client& first) { has_run_once_ = first.has_run_once_; }
  // Indexes a pack for a later add-pack. The transaction need not have begun.
  absl::Status Stage(const TransactionId& id, const std::string& path, const std::string& object,
                     const std::string& kind);

 private:
  absl::StatusOr<std::string> Bind(const absl::StatusOr<RepositoryId>& id, std::string* letter);
  // Binds a repository that may be new, and gives it the `shallow` file that the scenario asks for.
  absl::StatusOr<std::string> BindNew(txn::Transaction& txn, const absl::StatusOr<RepositoryId>& id,
                                      std::string* letter);
  absl::StatusOr<std::string> Dispatch(txn::Transaction& txn, bool is_read_only, Call* call);
  absl::StatusOr<std::string> RunOnce(txn::Transaction& txn, const std::string& word);
  absl::StatusOr<std::string> PerformOnRepository(txn::Transaction& txn, const RepositoryId& id,
                                                  Call* call);
  absl::StatusOr<std::string> ShowSnapshot(txn::Transaction& txn, const RepositoryId& id,
                                           const storage::StorePath& directory);
  absl::StatusOr<std::string> Capture(txn::Transaction& txn, const RepositoryId& id,
                                      const Call& call);

  txn::Store& store_;
  const Disk& disk_;
  RepositoryNames& names_;
  const Faults& faults_;
  std::shared_ptr<txn::ObjectStaging> staging_;
  std::vector<std::string> staged_arguments_;
  std::map<RepositoryId, txn::WriteSnapshot*> snapshots_;
  std::shared_ptr<bool> has_run_once_ = std::make_shared<bool>(false);
  bool has_long_keys_ = false;
  bool has_stray_edit_ = false;
  // It has staged a pack or a link, which may lack its base until the commit refuses it.
  bool may_lack_objects_ = false;
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_CLIENT_H_
