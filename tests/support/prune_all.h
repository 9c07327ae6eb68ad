// Options for a repack that removes every unreachable object, also those of the ref history.
#ifndef REPOTXN_TESTS_SUPPORT_PRUNE_ALL_H_
#define REPOTXN_TESTS_SUPPORT_PRUNE_ALL_H_

#include "absl/time/time.h"
#include "txn/transaction.h"

namespace repotxn::testing {

inline txn::RepackOptions PruneAll() {
  return {.expire_before = absl::InfiniteFuture(),
          .honors_prune_expire = false,
          .history_since = absl::InfiniteFuture()};
}

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_SUPPORT_PRUNE_ALL_H_
