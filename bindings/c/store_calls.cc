// Opens and closes stores for the C interface.
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "bindings/c/arguments.h"
#include "bindings/c/handles.h"
#include "bindings/c/results.h"
#include "storage/lock_order.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"

namespace repotxn::capi {
namespace {

constexpr absl::Duration kCatchUpTimeout = absl::Seconds(10);

class SingleStore final : public OpenStore {
 public:
  SingleStore(std::string root, std::unique_ptr<txn::Store> store)
      : OpenStore(std::move(root)), store_(std::move(store)) {}

  txn::Store& store() override { return *store_; }
  absl::Status CheckWritable() override { return store_->Readiness(); }
  absl::Status Write(repotxn_route_fn route, void* context) override {
    REPOTXN_RETURN_IF_ERROR(CheckOpen());
    bool unreachable = false;
    return TakeError(route(context, nullptr, &unreachable));
  }
  absl::Status WithRole(absl::FunctionRef<absl::Status(daemon::ClusterRole*)> call) override {
    REPOTXN_RETURN_IF_ERROR(CheckOpen());
    return call(nullptr);
  }

 private:
  absl::Status Stop() override { return store_->Close(); }

  const std::unique_ptr<txn::Store> store_;
};

// `node` is null for a single store.
absl::Status Open(repotxn_bytes root, const repotxn_store_options* store_options,
                  const repotxn_node_options* node, repotxn_store** result) {
  Input in;
  const std::string directory = in.Text("root", root);
  in.Expect(directory.starts_with('/') && directory.find('\0') == std::string::npos, "root",
            "an absolute path without a NUL");
  const auto given = in.Sized("options", store_options);
  const auto given_node = in.Sized("node", node);
  txn::StoreOptions options;
  options.create_if_missing = given.create_if_missing;
  options.lock_wait = in.Duration("lock wait", given.lock_wait_ms, options.lock_wait);
  options.housekeeping_interval = in.Duration(
      "housekeeping interval", given.housekeeping_interval_ms, options.housekeeping_interval);
  options.undelete_retention =
      in.Duration("undelete retention", given.undelete_retention_ms, options.undelete_retention);
  options.segment_bytes = in.Number("segment bytes", given.segment_bytes, options.segment_bytes);
  options.reserve_bytes = in.Number("reserve bytes", given.reserve_bytes, options.reserve_bytes);
  options.take_compact_format = given.keep_format_level == 0;
  REPOTXN_RETURN_IF_ERROR(in.status());

  std::shared_ptr<OpenStore> open;
  if (node != nullptr) {
    // This is for gRPC. A host in another language cannot do it in its main().
    storage::TrustLockOrder();
    REPOTXN_ASSIGN_OR_RETURN(open, OpenNode(directory, options, given_node));
  } else {
    REPOTXN_ASSIGN_OR_RETURN(auto store, txn::Store::Open(directory, options));
    open = std::make_shared<SingleStore>(directory, std::move(store));
  }
  *result = new repotxn_store{std::move(open)};
  return absl::OkStatus();
}

}  // namespace

extern "C" repotxn_error* repotxn_store_open(repotxn_bytes root,
                                             const repotxn_store_options* options,
                                             repotxn_store** store) {
  return Call({{"store", store}}, [&] { return Open(root, options, nullptr, store); });
}

extern "C" repotxn_error* repotxn_node_open(repotxn_bytes root,
                                            const repotxn_store_options* options,
                                            const repotxn_node_options* node,
                                            repotxn_store** store) {
  return Call({{"node", node}, {"store", store}}, [&] { return Open(root, options, node, store); });
}

extern "C" repotxn_error* repotxn_store_close(repotxn_store* store) {
  return Call({{"store", store}}, [&] { return store->open->Close(); });
}

extern "C" void repotxn_store_free(repotxn_store* store) {
  if (store == nullptr) return;
  // Other handles may keep the memory, but must not keep the directory locked.
  repotxn_free(Call({}, [&] {
    absl::Status closed = store->open->Close();
    if (!closed.ok()) storage::LogError(absl::StrCat("cannot close the store: ", closed.message()));
    return closed;
  }));
  delete store;
}

extern "C" repotxn_error* repotxn_store_check(repotxn_store* store) {
  return Call({{"store", store}}, [&] { return store->open->CheckWritable(); });
}

extern "C" repotxn_error* repotxn_node_write(repotxn_store* store, repotxn_route_fn route,
                                             void* context) {
  return Call({{"store", store}, {"route", route}},
              [&] { return store->open->Write(route, context); });
}

extern "C" repotxn_error* repotxn_node_catch_up(repotxn_store* store, int64_t timeout_ms) {
  return Call({{"store", store}}, [&]() -> absl::Status {
    Input in;
    const absl::Duration timeout = in.Timeout(timeout_ms, kCatchUpTimeout);
    REPOTXN_RETURN_IF_ERROR(in.status());
    REPOTXN_RETURN_IF_ERROR(store->open->CheckOpen());
    absl::Status current = txn::CatchUpForRead(store->open->store(), absl::Now() + timeout);
    if (!absl::IsDeadlineExceeded(current)) return current;
    return absl::UnavailableError("this node has not caught up with the cluster in time");
  });
}

}  // namespace repotxn::capi
