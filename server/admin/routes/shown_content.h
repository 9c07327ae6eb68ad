// The content of one repository as a fetch would show it: without its hidden refs.
//
// Errors are those of txn/repository_objects.h. Not thread-safe.
#ifndef REPOTXN_ADMIN_ROUTES_SHOWN_CONTENT_H_
#define REPOTXN_ADMIN_ROUTES_SHOWN_CONTENT_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "objects/read/tree_diff.h"
#include "server/admin/routes/routes.h"
#include "txn/git_operations.h"
#include "txn/stored_objects.h"

namespace repotxn::admin {

inline constexpr int64_t kLargeFileBytes = 32 << 20;

struct LargeFile {
  std::string path;
  ObjectId oid;
  int64_t size;
};

// The sizes of the entries named .gitattributes. That of a submodule or directory is zero.
using AttributeFiles = std::map<ObjectId, int64_t>;

class ShownContent {
 public:
  // Opens matched.owner. Both arguments must outlive the result.
  static absl::StatusOr<ShownContent> Open(const Matched& matched, txn::Transaction& transaction);
  // The repository at `path` in the same transaction, or without a path this one. kPermissionDenied
  // unless the caller could fetch the other one.
  absl::StatusOr<ShownContent> OpenSource(const std::optional<std::string>& path) const;

  const RepositoryId& id() const { return id_; }
  txn::Transaction& transaction() const { return *transaction_; }
  txn::StoredObjects& git() const { return *git_; }
  // kPermissionDenied if http.uploadpack forbids fetches.
  const absl::Status& fetchable() const { return fetchable_; }

  // As RepositoryObjects::Resolve(). If the repository hides refs, those count as absent, and so
  // does every id but that of a shown ref or of a commit that one reaches.
  absl::StatusOr<ObjectId> Resolve(const std::string& revision) const;
  // The same, peeled to a commit.
  absl::StatusOr<ObjectId> ResolveCommit(const std::string& revision) const;

  // Runs a Git command that reads, limited to `path` unless that is empty. No other argument may
  // be a client's text by itself. It must write no object and run no diff driver, because it gets
  // the live object directory.
  absl::StatusOr<std::string> RunGit(std::vector<std::string> arguments, const std::string& path,
                                     txn::GitOptions options) const;

  // kOutOfRange if a stored commit has more at `path` than `limits` allow. The files above
  // kLargeFileBytes are added to `large` unless that is null, and the .gitattributes files to
  // `attributes`.
  absl::Status CheckFiles(const ObjectId& commit, const std::string& path,
                          const objects::ChangeLimits& limits, std::vector<LargeFile>* large,
                          AttributeFiles* attributes) const;

 private:
  static absl::StatusOr<ShownContent> Open(const Matched& matched, txn::Transaction& transaction,
                                           const RepositoryId& id);
  ShownContent(const Matched* matched, txn::Transaction* transaction)
      : matched_(matched), transaction_(transaction) {}
  absl::StatusOr<bool> IsReached(const ObjectId& oid) const;

  const Matched* matched_;
  txn::Transaction* transaction_;
  RepositoryId id_;
  txn::StoredObjects* git_ = nullptr;
  std::vector<std::string> hidden_;
  absl::Status fetchable_;
  bool names_programs_ = false;  // The configuration may make Git start some.
};

// The library reports an object that is too large as kOutOfRange, which the API uses for what has
// expired. Returns kResourceExhausted for that code, and any other status as it is.
absl::Status WithSizeCode(absl::Status status);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_ROUTES_SHOWN_CONTENT_H_
