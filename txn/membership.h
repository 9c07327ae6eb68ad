// The public path of this header.
#include "txn/replication/membership.h"  // IWYU pragma: export
