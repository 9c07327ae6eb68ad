// Words a conflict for people. Error messages in every language, Activity::RecentConflicts() and
// `repotxn conflicts` all take their text from here. Pure.
#ifndef REPOTXN_TXN_COMMIT_CONFLICT_TEXT_H_
#define REPOTXN_TXN_COMMIT_CONFLICT_TEXT_H_

#include <string>

#include "absl/functional/function_ref.h"
#include "locks/lock_key.h"
#include "storage/id128.h"
#include "txn/activity.h"
#include "txn/commit/conflict_log.h"

namespace repotxn::txn {

using RepositoryNamer = absl::FunctionRef<std::string(const RepositoryId&)>;

ConflictKey DescribeKey(const locks::LockKey& key, RepositoryNamer name_of);

// Returns one line that says what was lost, where and to whom. It follows the reason of the abort.
// Names that users choose are quoted and escaped.
std::string DescribeLoss(const ConflictLog::Entry& conflict, RepositoryNamer name_of);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_COMMIT_CONFLICT_TEXT_H_
