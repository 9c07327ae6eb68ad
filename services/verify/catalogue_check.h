// Catalogue rows against what stands below repositories/: one directory and one symlink for each
// row, nothing else.
//
// Read-only.
#ifndef REPOTXN_TXN_VERIFY_CATALOGUE_CHECK_H_
#define REPOTXN_TXN_VERIFY_CATALOGUE_CHECK_H_

#include <functional>
#include <vector>

#include "absl/status/status.h"
#include "services/verify/findings.h"
#include "storage/file_system.h"
#include "txn/transaction.h"

namespace repotxn::txn::verify {

// Whether the catalogue row with this key has changed since the rows were listed, so that a
// difference on disk means nothing. Called after the tree has been read.
using RowChanged = std::function<bool(absl::string_view key)>;

// Compares both ways: every row has its directory and its symlink; every directory below @id and
// every symlink belongs to a row; a directory outside @id is a group, so it holds only groups and
// symlinks. A repository in `deleted` has a directory but no symlink.
//
// Errors: those of reading the tree, for what is not simply absent.
absl::Status CheckCatalogue(storage::FileSystem& fs, const std::vector<txn::RepositoryInfo>& rows,
                            Findings& findings, const std::vector<txn::RepositoryInfo>& deleted = {},
                            const RowChanged& has_changed = nullptr);

}  // namespace repotxn::txn::verify

#endif  // REPOTXN_TXN_VERIFY_CATALOGUE_CHECK_H_
