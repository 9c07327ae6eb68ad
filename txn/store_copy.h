// The public path of this header.
#include "txn/replication/store_copy.h"  // IWYU pragma: export
