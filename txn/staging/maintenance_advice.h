// What to call instead of Git's maintenance commands, which see only a private directory that
// borrows the repository's objects. Thread-safe.
#ifndef REPOTXN_TXN_STAGING_MAINTENANCE_ADVICE_H_
#define REPOTXN_TXN_STAGING_MAINTENANCE_ADVICE_H_

#include <string>
#include <vector>

namespace repotxn::txn {

// Names the library's call for `git <arguments>`. It is empty unless that is maintenance.
std::string MaintenanceAdvice(const std::vector<std::string>& arguments);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_MAINTENANCE_ADVICE_H_
