// One expunge, on the node that leads it. services/expunge/expunge_service.h lists the steps.
#ifndef REPOTXN_SERVICES_EXPUNGE_EXPUNGE_RUN_H_
#define REPOTXN_SERVICES_EXPUNGE_EXPUNGE_RUN_H_

#include "absl/status/statusor.h"
#include "services/expunge.h"
#include "services/expunge/messages.h"
#include "services/expunge/node_sweeper.h"
#include "services/expunge/store_parts.h"

namespace repotxn::txn::expunge {

// `request` names the repository and the objects. Errors are those of Expunger::Expunge().
absl::StatusOr<ExpungeReport> RunExpunge(const StoreParts& parts, NodeSweeper& sweeper,
                                         NodeRequest request, const ExpungeOptions& options);

}  // namespace repotxn::txn::expunge

#endif  // REPOTXN_SERVICES_EXPUNGE_EXPUNGE_RUN_H_
