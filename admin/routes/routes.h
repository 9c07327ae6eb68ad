// The routes of the administration, for admin_api.cc; each takes a call that matched it.
//
// Thread-safe.
#ifndef REPOTXN_ADMIN_ROUTES_H_
#define REPOTXN_ADMIN_ROUTES_H_

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "admin/base/call.h"
#include "refs/ref_value.h"
#include "storage/ref_format.h"
#include "txn/repository_path.h"
#include "txn/store.h"

namespace repotxn::admin {

struct BackupHost;
class JsonFields;

// A call with the parts of its path.
struct Matched {
  txn::Store& store;
  const Call& call;
  std::string owner;  // repository path or partition in front of "/-/"
  std::string item;   // what is named behind the resource; may be empty
  // What each path named when OpenSame() first opened it.
  mutable std::map<std::string, RepositoryId> opened = {};
  const BackupHost* backup_host = nullptr;
};

using Route = absl::StatusOr<Reply> (*)(const Matched& matched);

// repository_calls.cc
absl::StatusOr<Reply> ListRepositories(const Matched& matched);
absl::StatusOr<Reply> CreateRepository(const Matched& matched);
absl::StatusOr<Reply> ShowRepository(const Matched& matched);
absl::StatusOr<Reply> DeleteRepository(const Matched& matched);
absl::StatusOr<Reply> UndeleteRepository(const Matched& matched);
absl::StatusOr<Reply> ListDeletedRepositories(const Matched& matched);
absl::StatusOr<Reply> PurgeRepository(const Matched& matched);
absl::StatusOr<Reply> MoveRepository(const Matched& matched);
absl::StatusOr<Reply> GetReadOnly(const Matched& matched);
absl::StatusOr<Reply> PutReadOnly(const Matched& matched);
// ref_format_calls.cc
absl::StatusOr<Reply> MigrateRepository(const Matched& matched);
// link_calls.cc
absl::StatusOr<Reply> ForkRepository(const Matched& matched);
absl::StatusOr<Reply> CreatePool(const Matched& matched);
absl::StatusOr<Reply> LinkAlternate(const Matched& matched);
absl::StatusOr<Reply> UnlinkAlternate(const Matched& matched);
// group_calls.cc
absl::StatusOr<Reply> ListGroup(const Matched& matched);
absl::StatusOr<Reply> RemoveGroup(const Matched& matched);
// ref_calls.cc
absl::StatusOr<Reply> GetHead(const Matched& matched);
absl::StatusOr<Reply> SetHead(const Matched& matched);
absl::StatusOr<Reply> ListRefs(const Matched& matched);
absl::StatusOr<Reply> GetRef(const Matched& matched);
absl::StatusOr<Reply> PutRef(const Matched& matched);
absl::StatusOr<Reply> DeleteRef(const Matched& matched);
absl::StatusOr<Reply> UpdateRefs(const Matched& matched);
// ref_history_calls.cc
absl::StatusOr<Reply> ListRefLog(const Matched& matched);
absl::StatusOr<Reply> RestoreRefs(const Matched& matched);
// file_calls.cc
absl::StatusOr<Reply> GetFile(const Matched& matched);
absl::StatusOr<Reply> PutFile(const Matched& matched);
absl::StatusOr<Reply> DeleteFile(const Matched& matched);
absl::StatusOr<Reply> ListFiles(const Matched& matched);
// key_calls.cc
absl::StatusOr<Reply> StoreKeys(const Matched& matched);
absl::StatusOr<Reply> PartitionKeys(const Matched& matched);
absl::StatusOr<Reply> RepositoryKeys(const Matched& matched);
// housekeeping_calls.cc
absl::StatusOr<Reply> ShowHousekeeping(const Matched& matched);
absl::StatusOr<Reply> RunHousekeeping(const Matched& matched);
absl::StatusOr<Reply> ShowAllHousekeeping(const Matched& matched);
absl::StatusOr<Reply> ControlHousekeeping(const Matched& matched);
// scrub_calls.cc
absl::StatusOr<Reply> ShowScrub(const Matched& matched);
absl::StatusOr<Reply> RunScrub(const Matched& matched);
// outcome_calls.cc
absl::StatusOr<Reply> OutcomeOfTransaction(const Matched& matched);
absl::StatusOr<Reply> OutcomeOfRequest(const Matched& matched);

// For all of them.

// A query parameter; `fallback` when absent.
std::string QueryOr(const Call& call, const std::string& name, const std::string& fallback);
// `limit`, from 1 to 1000; 100 when absent.
absl::StatusOr<int> LimitOf(const Call& call);
// Path of a repository that is to be made: "api" and what is below it belong to this interface.
absl::StatusOr<txn::RepositoryPath> NewPath(const std::string& text);
// The same; kPermissionDenied outside the caller's prefix.
absl::StatusOr<txn::RepositoryPath> NewPath(const Matched& matched, const std::string& text);
// Store::ListRepositories() without the repositories outside the caller's prefix.
absl::StatusOr<std::vector<txn::RepositoryInfo>> ListCovered(const Matched& matched, const std::string& begins_with,
                                                             const std::string& after, int limit);
// Opens `path`. kPermissionDenied outside the caller's prefix. kFailedPrecondition if an earlier attempt of the call
// found another repository there.
absl::StatusOr<RepositoryId> OpenSame(const Matched& matched, txn::Transaction& transaction,
                                      const txn::RepositoryPath& path);
// The same for matched.owner.
absl::StatusOr<RepositoryId> OpenOwner(const Matched& matched, txn::Transaction& transaction);
// Adds the row of a repository, as the interface shows it everywhere, to `body`.
void AddRow(const txn::RepositoryInfo& row, Json& body);
// Adds the row of the repository at `path` to a committed reply; leaves it out when it is gone by now.
void AddRowAt(const Matched& matched, const txn::RepositoryPath& path, Reply& reply);
// The same for a new repository. One that does not have the skeleton's ref format is converted first.
void AddNewRowAt(const Matched& matched, const txn::RepositoryPath& path, Reply& reply);
// The field `ref_format`; nothing if it is absent.
absl::StatusOr<std::optional<RefFormat>> ReadRefFormatField(JsonFields& fields);
// Adds `ref_format` to `body` and returns it. It is null if the directory cannot be read, which must not hide the row.
std::optional<RefFormat> AddRefFormat(txn::Transaction& transaction, const RepositoryId& id, Json& body);
// For a committed reply: brings this node's directory of the repository to `format` now. A failure only adds `warning`,
// because the commit stands and the background tries again.
void ConvertDirectory(const Matched& matched, const txn::RepositoryPath& path, RefFormat format, Reply& reply);
// "absent", "ref: <name>" or an object id in hex: as RefValue::ToString() writes it.
absl::StatusOr<refs::RefValue> ParseRefValue(const std::string& text);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_ROUTES_H_
