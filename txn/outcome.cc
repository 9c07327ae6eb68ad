#include "txn/outcome.h"

#include "storage/base/client_message.h"

namespace repotxn::txn {

const char* CommitOutcomeName(CommitOutcome outcome) {
  switch (outcome) {
    case CommitOutcome::kCommitted: return "committed";
    case CommitOutcome::kNotCommitted: return "not committed";
    case CommitOutcome::kUnknown: return "unknown";
    case CommitOutcome::kPending: return "pending";
  }
  return "unknown";
}

std::string MessageForClient(const absl::Status& status) { return storage::ClientMessage(status); }

}  // namespace repotxn::txn
