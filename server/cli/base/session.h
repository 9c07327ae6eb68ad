// A store opened for the length of one command, and the clean close behind it.
#ifndef REPOTXN_CLI_SESSION_H_
#define REPOTXN_CLI_SESSION_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/cli/base/exit_code.h"
#include "services/verify/closed_store.h"
#include "storage/file_system.h"
#include "txn/store.h"

namespace repotxn::cli {

using txn::verify::OpenRoot;
using txn::verify::TakeLock;

// What a command came to: an exit code, and the reason when it is no answer.
struct Outcome {
  ExitCode code = ExitCode::kOk;
  absl::Status status;

  static Outcome CannotOpen(absl::Status status) {
    return {ExitCode::kCannotOpen, std::move(status)};
  }
  static Outcome Refused(absl::Status status) { return {ExitCode::kRefused, std::move(status)}; }
};

// Absolute form of what was typed behind --store.
std::string AbsoluteStorePath(const std::string& typed);

// Of a command that is not to wait long: a daemon that holds the store will not let go of it. The
// background removes nothing that a server might keep.
txn::StoreOptions OpenOptions();

// Opens the store, and keeps outcomes for at least as long as its server does.
absl::StatusOr<std::unique_ptr<txn::Store>> OpenOffline(const std::string& root, txn::StoreOptions options);

// Closes the store. Returns `outcome`, or the failure to close if `outcome` has no error of its own.
Outcome CloseStore(txn::Store& store, Outcome outcome);

// Opens the store, runs `body`, closes. An error of closing wins over a success of `body`: the work
// is in the log, but the store is not at rest.
Outcome WithStore(const std::string& root, const txn::StoreOptions& options,
                  absl::FunctionRef<Outcome(txn::Store&)> body);

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_SESSION_H_
