#include "server/cli/base/session.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "server/admin/base/retention_record.h"
#include "services/scan/offline_options.h"
#include "storage/os/host_paths.h"

namespace repotxn::cli {

std::string AbsoluteStorePath(const std::string& typed) {
  return storage::AbsoluteHostPath(typed).value_or(typed);
}

txn::StoreOptions OpenOptions() {
  txn::StoreOptions options = txn::OfflineStoreOptions();
  options.lock_wait = absl::Seconds(3);
  return options;
}

absl::StatusOr<std::unique_ptr<txn::Store>> OpenOffline(const std::string& root, txn::StoreOptions options) {
  options.outcome_retention = std::max(options.outcome_retention, admin::ReadRecordedRetention(root).outcome_retention);
  return txn::Store::Open(root, options);
}

Outcome WithStore(const std::string& root, const txn::StoreOptions& options,
                  absl::FunctionRef<Outcome(txn::Store&)> body) {
  auto store = OpenOffline(root, options);
  if (!store.ok()) return Outcome::CannotOpen(store.status());
  return CloseStore(**store, body(**store));
}

Outcome CloseStore(txn::Store& store, Outcome outcome) {
  const absl::Status closed = store.Close();
  if (!closed.ok() && outcome.status.ok()) {
    return Outcome::Refused(
        absl::Status(closed.code(), absl::StrCat("cannot close the store: ", closed.message())));
  }
  return outcome;
}

}  // namespace repotxn::cli
