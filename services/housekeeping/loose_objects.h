// Loose objects of adopted repositories.
#ifndef REPOTXN_TXN_MAINTENANCE_LOOSE_OBJECTS_H_
#define REPOTXN_TXN_MAINTENANCE_LOOSE_OBJECTS_H_

#include "txn/state/committed_state.h"

namespace repotxn::txn {

// Deletes the loose objects that a pack of the repository also has. Durable on return.
absl::Status DropPackedLooseObjects(CommittedState& committed, const RepositoryState& repository);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_MAINTENANCE_LOOSE_OBJECTS_H_
