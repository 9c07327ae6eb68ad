// The public path of this header.
#include "txn/replication/log_restore.h"  // IWYU pragma: export
