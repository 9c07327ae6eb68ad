// ScopedSnapshot is defined beside the hold that it is a kind of.
#ifndef REPOTXN_SERVICES_SCAN_SCOPED_SNAPSHOT_H_
#define REPOTXN_SERVICES_SCAN_SCOPED_SNAPSHOT_H_

#include "txn/state/file_hold.h"

#endif  // REPOTXN_SERVICES_SCAN_SCOPED_SNAPSHOT_H_
