// Turns the errors of lower layers into kinds of refusals. Pure and thread-safe.
#ifndef REPOTXN_SERVICES_INTAKE_REFUSAL_KIND_H_
#define REPOTXN_SERVICES_INTAKE_REFUSAL_KIND_H_

#include "absl/status/status.h"
#include "objects/error_detail.h"
#include "txn/adoption_plan.h"

namespace repotxn::txn {

inline RefusalKind KindOfConfigRefusal(const absl::Status& status) {
  return objects::ErrorDetail(status, "section").empty() ? RefusalKind::kOther
                                                         : RefusalKind::kIncludedConfig;
}

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_INTAKE_REFUSAL_KIND_H_
