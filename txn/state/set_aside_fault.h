// The error of a repository whose directory work is deferred. It tells the borrowers whether they
// can go on reading objects there.
#ifndef REPOTXN_TXN_STATE_SET_ASIDE_FAULT_H_
#define REPOTXN_TXN_STATE_SET_ASIDE_FAULT_H_

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "objects/error_detail.h"

namespace repotxn::txn {

// Always kUnavailable: the cause may have a code such as kNotFound, which a reader would take for
// an answer.
inline absl::Status SetAsideFault(const absl::Status& cause, bool may_lack_objects) {
  const absl::Status fault =
      absl::UnavailableError(absl::StrCat("repository is set aside: ", cause.message()));
  return may_lack_objects ? fault : objects::WithDetail(fault, "owed", "derived files");
}

inline bool MayLackObjects(const absl::Status& fault) {
  return objects::ErrorDetail(fault, "owed").empty();
}

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STATE_SET_ASIDE_FAULT_H_
