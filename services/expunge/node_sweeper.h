// Does one node's part of an expunge: frees its copies of removed objects, and reports those that
// are left. It keeps no state between steps, so a node may restart at any time. Thread-safe.
#ifndef REPOTXN_SERVICES_EXPUNGE_NODE_SWEEPER_H_
#define REPOTXN_SERVICES_EXPUNGE_NODE_SWEEPER_H_

#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "services/expunge.h"
#include "services/expunge/file_search.h"
#include "services/expunge/messages.h"
#include "services/expunge/store_parts.h"
#include "storage/base/sync.h"

namespace repotxn::txn::expunge {

class NodeSweeper {
 public:
  explicit NodeSweeper(const StoreParts& parts) : parts_(parts) {}

  // After an error the node may hold anything. kUnavailable: it lacks NodeRequest::lsn.
  absl::StatusOr<NodeAnswer> Run(const NodeRequest& request, const FileSearch::Pace& pace);
  // See Expunger::Listen().
  std::shared_ptr<void> Listen(Expunger::Listener listener);
  // Deletes what nobody holds. Returns why the log cannot be archived, if it cannot.
  absl::StatusOr<std::string> FreeFiles();

 private:
  struct Listeners {
    storage::Mutex mutex{storage::MutexRank::kLifecycle};
    std::list<Expunger::Listener> all ABSL_GUARDED_BY(mutex);
  };

  absl::Status CallListeners(const RepositoryId& id);
  absl::Status SearchRepositories(const NodeRequest& request, FileSearch& search,
                                  NodeAnswer* answer);
  absl::Status SearchRepository(const storage::StorePath& directory, ObjectFormat format,
                                FileSearch& search, NodeAnswer* answer);
  absl::Status SearchOtherFiles(FileSearch& search, NodeAnswer* answer);
  // Both return the newest entry that has to be freed, or nothing if there is none.
  absl::StatusOr<std::optional<wal::Lsn>> SearchPayload(FileSearch& search, NodeAnswer* answer);
  absl::StatusOr<std::optional<wal::Lsn>> SearchLog(bool may_renew, FileSearch& search,
                                                    NodeAnswer* answer);
  void NameLogHolders(wal::Lsn last, const std::string& archive_error, NodeAnswer* answer);

  const StoreParts parts_;
  const std::shared_ptr<Listeners> listeners_ = std::make_shared<Listeners>();
};

// Adds what the backup directories at and below `path` have to `*answer`. If it cannot be read,
// that is a warning.
void SearchBackupDirectory(const std::string& path, const std::vector<ObjectId>& objects,
                           const FileSearch::Pace& pace, NodeAnswer* answer);

}  // namespace repotxn::txn::expunge

#endif  // REPOTXN_SERVICES_EXPUNGE_NODE_SWEEPER_H_
