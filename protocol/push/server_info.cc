#include "protocol/push/server_info.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "protocol/push/push_judge.h"
#include "storage/base/client_message.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {

absl::Status StageServerInfo(txn::Transaction& txn, const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const auto refs, txn.ListRefs(id, ""));
  REPOTXN_ASSIGN_OR_RETURN(txn::RepositoryObjects* const objects, txn.Objects(id));
  txn::FileValue file;
  for (const auto& [name, value] : refs) {
    refs::RefValue resolved = value;
    if (value.is_symbolic()) {
      REPOTXN_ASSIGN_OR_RETURN(resolved, ReadResolved(txn, id, name));
    }
    if (!resolved.is_object()) continue;
    absl::StrAppend(&file.content, resolved.oid().ToHex(), "\t", name.text(), "\n");
    if (name.IsBranch() && !value.is_symbolic()) continue;
    // A loose ref does not record what it peels to.
    ObjectId peeled = resolved.peeled();
    if (peeled.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(peeled, objects->Resolve(resolved.oid().ToHex() + "^{}"));
    }
    if (peeled != resolved.oid()) {
      absl::StrAppend(&file.content, peeled.ToHex(), "\t", name.text(), "^{}\n");
    }
  }
  const absl::StatusOr<txn::FileValue> before = txn.ReadFile(id, "info/refs");
  if (before.ok() && before->content == file.content) return absl::OkStatus();
  return txn.PutFile(id, "info/refs", std::move(file));
}

std::string UpdateServerInfo(txn::Store& store, const RepositoryId& id, const Request& client,
                             int retries_max) {
  txn::RunOptions run;
  run.retries_max = retries_max;
  const txn::CommitResult result = store.Run(run, [&](txn::Transaction& txn) {
    txn.SetActor(client.actor, client.origin);
    return StageServerInfo(txn, id);
  });
  if (result.committed()) return "";
  return absl::StrCat("warning: the push is committed, but info/refs was not updated: ",
                      CleanLine(storage::ClientMessage(result.status)), "\n");
}

}  // namespace repotxn::protocol
