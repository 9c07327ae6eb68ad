#include "protocol/wire/served_format.h"

#include "absl/strings/str_cat.h"
#include "objects/child/git_program.h"
#include "refs/ref_backend.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {

absl::Status CheckRefFormatIsServed(txn::Transaction& txn, const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const RefFormat format, txn.ReadRefFormat(id));
  const absl::Status status =
      objects::RequireGit(refs::RefBackend::Of(format).traits().oldest_git, RefFormatName(format));
  if (status.ok()) return absl::OkStatus();
  // Otherwise clients would take the advice to be about their own Git.
  return absl::Status(status.code(), absl::StrCat("the server's Git cannot serve this repository: ",
                                                  status.message()));
}

}  // namespace repotxn::protocol
