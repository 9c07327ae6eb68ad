// The errors for a repository or file that is absent.
//
// They repeat the name that was asked for. An id is never turned into a path, because the message
// may reach a client that has no right to that path.
#ifndef REPOTXN_TXN_FORMAT_NOT_FOUND_H_
#define REPOTXN_TXN_FORMAT_NOT_FOUND_H_

#include "absl/status/status.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "storage/id128.h"
#include "txn/repository_path.h"

namespace repotxn::txn {

inline absl::Status RepositoryNotFound(const RepositoryPath& path) {
  return absl::NotFoundError(absl::StrCat("repository does not exist: ", path.text()));
}

inline absl::Status RepositoryNotFound(const RepositoryId& id) {
  return absl::NotFoundError(absl::StrCat("repository does not exist: id ", id.ToHex()));
}

inline absl::Status FileNotFound(const RepositoryId& id, absl::string_view path) {
  return absl::NotFoundError(
      absl::StrCat("file does not exist: ", absl::CHexEscape(path), " in repository ", id.ToHex()));
}

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_FORMAT_NOT_FOUND_H_
