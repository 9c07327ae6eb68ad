// Git attributes of the files of a commit. Private to the library.
#ifndef REPOTXN_TXN_CALLS_TREE_ATTRIBUTES_H_
#define REPOTXN_TXN_CALLS_TREE_ATTRIBUTES_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "txn/transaction.h"

namespace repotxn::txn {

// Values by name, as `git check-attr` prints them: "set", "unset" or a text.
using PathAttributes = std::map<std::string, std::string>;

// The specified attributes of `paths`, from the .gitattributes files of `commit` and from
// info/attributes. A directory ends in a slash. Git reads the whole tree, so the caller bounds its
// size. Errors are those of RunGit().
absl::StatusOr<std::map<std::string, PathAttributes>> ReadTreeAttributes(
    Transaction& transaction, const RepositoryId& id, const ObjectId& commit,
    const std::vector<std::string>& paths);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CALLS_TREE_ATTRIBUTES_H_
