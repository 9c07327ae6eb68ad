#include "server/admin/base/permission.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "storage/status_macros.h"
#include "txn/repository_path.h"

namespace repotxn::admin {
namespace {

bool IsPathBelow(absl::string_view path, absl::string_view group) {
  return group.empty() || (absl::ConsumePrefix(&path, group) && absl::ConsumePrefix(&path, "/"));
}

}  // namespace

absl::StatusOr<PathPrefix> PathPrefix::Parse(absl::string_view path) {
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryPath parsed, txn::RepositoryPath::Parse(path));
  PathPrefix prefix;
  prefix.path_ = parsed.text();
  return prefix;
}

bool PathPrefix::Covers(absl::string_view path) const {
  return path == path_ || IsPathBelow(path, path_);
}

bool PathPrefix::IsBelow(absl::string_view group) const {
  return !is_whole_store() && IsPathBelow(path_, group);
}

absl::Status PathPrefix::Check(absl::string_view path) const {
  if (Covers(path)) return absl::OkStatus();
  return absl::PermissionDeniedError(
      absl::StrCat("the token does not allow this path: expected a path within ", path_, "/"));
}

absl::Status PathPrefix::CheckWholeStore() const {
  if (is_whole_store()) return absl::OkStatus();
  return absl::PermissionDeniedError(absl::StrCat(
      "the token is limited to ", path_, "/, and this operation concerns the whole store"));
}

}  // namespace repotxn::admin
