// What stands behind the opaque handles of the C interface.
#ifndef REPOTXN_CAPI_HANDLES_H_
#define REPOTXN_CAPI_HANDLES_H_

#include <atomic>
#include <memory>

#include "absl/status/statusor.h"
#include "capi/c.h"
#include "storage/wait_limit.h"
#include "txn/store.h"

namespace repotxn::capi {

// A single store or a cluster node. All its handles share it, so that a garbage collector may free
// them in any order. Thread-safe.
class OpenStore {
 public:
  virtual ~OpenStore() = default;

  virtual txn::Store& store() = 0;
  virtual absl::Status CheckWritable() = 0;
  virtual absl::Status Write(repotxn_route_fn route, void* context) = 0;
  virtual absl::Status CatchUp(absl::Duration timeout) = 0;

  absl::Status Close() {
    is_closed_.store(true);
    return Stop();
  }
  absl::Status CheckOpen() const {
    return is_closed_.load() ? absl::UnavailableError("the store is closed") : absl::OkStatus();
  }

 private:
  virtual absl::Status Stop() = 0;

  std::atomic<bool> is_closed_ = false;
};

// As repotxn_node_open().
absl::StatusOr<std::shared_ptr<OpenStore>> OpenNode(const std::string& root,
                                                    const txn::StoreOptions& store_options,
                                                    const repotxn_node_options& given);

}  // namespace repotxn::capi

struct repotxn_store {
  std::shared_ptr<repotxn::capi::OpenStore> open;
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
