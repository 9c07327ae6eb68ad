#include "server/cli/verbs/verb_context.h"

#include <cstdlib>

#include "server/admin/base/error_json.h"
#include "server/admin/base/retention_record.h"
#include "server/cli/base/server_reply.h"
#include "server/cli/verbs/show_reply.h"
#include "storage/status_macros.h"

namespace repotxn::cli {

absl::StatusOr<txn::Store*> VerbContext::OpenStore() {
  if (command_.store.empty()) return absl::InvalidArgumentError("--store is missing");
  if (store_ == nullptr) {
    txn::StoreOptions options = OpenOptions();
    options.bucket.url = arguments().Option("bucket");
    // Only these verbs are meant to prune, or to tell whether it is due.
    if (command_.admin->words.front() == "housekeeping") {
      const admin::RecordedRetention recorded = admin::ReadRecordedRetention(root_);
      options.unreachable_grace = recorded.unreachable_grace;
      options.ref_history_objects_kept = recorded.ref_history_objects_kept;
    }
    REPOTXN_ASSIGN_OR_RETURN(store_, OpenOffline(root_, options));
  }
  return store_.get();
}

absl::StatusOr<admin::Reply> VerbContext::Send(admin::Call call) {
  if (backend_ == nullptr && command_.server.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(txn::Store* const store, OpenStore());
    backend_ = std::make_unique<StoreBackend>(store);
  } else if (backend_ == nullptr) {
    auto connected = ConnectToServer(command_.server, command_.token_file, command_.tls_ca);
    if (!connected.ok()) return absl::InvalidArgumentError(connected.status().message());
    backend_ = *std::move(connected);
  }
  if (!call.progress) call.progress = command_.progress;
  if (!call.cancellation.stop_possible()) call.cancellation = command_.cancellation;
  if (call.cancellation.stop_requested()) return absl::CancelledError("the call was not started");
  absl::StatusOr<admin::Reply> reply = backend_->Send(call);
  if (!IsOutcomeUnknown(reply.status())) return reply;
  admin::Reply unknown = admin::ErrorReply(reply.status());
  unknown.body["outcome"] = "unknown";
  return unknown;
}

Outcome VerbContext::Show(const absl::StatusOr<admin::Reply>& reply) const {
  if (reply.ok()) return {ShowReply(*command_.admin, command_.json, *reply, out_, err_), {}};
  if (absl::IsInvalidArgument(reply.status())) return {ExitCode::kUsage, reply.status()};
  return Outcome::CannotOpen(reply.status());
}

Outcome VerbContext::Close(Outcome outcome) {
  backend_.reset();
  if (store_ == nullptr) return outcome;
  return CloseStore(*std::exchange(store_, nullptr), std::move(outcome));
}

std::string TemporaryDirectory() {
  const char* const temporary = std::getenv("TMPDIR");
  return temporary != nullptr && *temporary != '\0' ? temporary : "/var/tmp";
}

}  // namespace repotxn::cli
