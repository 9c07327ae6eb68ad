// The public path of this header.
#include "txn/replication/replica_comparison.h"  // IWYU pragma: export
