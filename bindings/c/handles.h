// What stands behind the opaque handles of the C interface.
#ifndef REPOTXN_CAPI_HANDLES_H_
#define REPOTXN_CAPI_HANDLES_H_

#include <memory>
#include <string>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "protocol/server.h"
#include "repotxn/c.h"
#include "storage/wait_limit.h"
#include "txn/store.h"

namespace repotxn::daemon {
class ClusterRole;
}  // namespace repotxn::daemon

namespace repotxn::capi {

// A single store or a cluster node. All its handles share it, so that a garbage collector may free
// them in any order. Thread-safe.
class OpenStore {
 public:
  explicit OpenStore(std::string root) : root_(std::move(root)) {}
  virtual ~OpenStore() = default;

  virtual txn::Store& store() = 0;
  virtual absl::Status CheckWritable() = 0;
  virtual absl::Status Write(repotxn_route_fn route, void* context) = 0;
  // Runs `call` unless the store is closed. The role is null outside a cluster.
  virtual absl::Status WithRole(absl::FunctionRef<absl::Status(daemon::ClusterRole*)> call) = 0;

  const std::string& root() const { return root_; }
  storage::CancellationToken closing() const { return closing_.get_token(); }

  absl::Status Close() {
    closing_.request_stop();
    return Stop();
  }
  absl::Status CheckOpen() const {
    return closing_.stop_requested() ? absl::UnavailableError("the store is closed")
                                     : absl::OkStatus();
  }

 private:
  virtual absl::Status Stop() = 0;

  const std::string root_;
  storage::CancellationSource closing_;
};

// As repotxn_node_open().
absl::StatusOr<std::shared_ptr<OpenStore>> OpenNode(const std::string& root,
                                                    const txn::StoreOptions& store_options,
                                                    const repotxn_node_options& given);

}  // namespace repotxn::capi

struct repotxn_store {
  std::shared_ptr<repotxn::capi::OpenStore> open;
};

struct repotxn_server {
  std::shared_ptr<repotxn::capi::OpenStore> open;
  repotxn::protocol::Server server;
  std::string backup_directory;
};

struct repotxn_tx {
  repotxn::txn::Transaction& transaction;
  // Both are null in a handle that is lent to a callback.
  std::shared_ptr<repotxn::capi::OpenStore> open = nullptr;
  std::unique_ptr<repotxn::txn::Transaction> owned = nullptr;
};

struct repotxn_cancel {
  static repotxn::storage::CancellationToken TokenOf(const repotxn_cancel* cancel) {
    return cancel != nullptr ? cancel->source.get_token() : repotxn::storage::CancellationToken();
  }

  repotxn::storage::CancellationSource source;
};

#endif  // REPOTXN_CAPI_HANDLES_H_
