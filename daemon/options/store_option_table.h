// The options of `repotxnd serve` that schedule housekeeping and say how long the store keeps
// things.
//
// Thread-safe.
#ifndef REPOTXN_DAEMON_STORE_OPTION_TABLE_H_
#define REPOTXN_DAEMON_STORE_OPTION_TABLE_H_

#include <vector>

#include "daemon/options/option_table.h"
#include "daemon/options/server_options.h"
#include "txn/store.h"

namespace repotxn::daemon {

void AddHousekeepingOptions(std::vector<ServeOption>* table);

// Copies those options into the store's.
void ApplyHousekeepingOptions(const HousekeepingSettings& settings, txn::StoreOptions* store);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_STORE_OPTION_TABLE_H_
