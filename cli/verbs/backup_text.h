// Prints the replies of the backup routes for people.
//
// Thread-safe. Throws Json::exception if a field is missing or has an unexpected type.
#ifndef REPOTXN_CLI_BACKUP_TEXT_H_
#define REPOTXN_CLI_BACKUP_TEXT_H_

#include <ostream>

#include "admin/base/call.h"

namespace repotxn::cli {

void WriteBackupCreated(const admin::Json& body, std::ostream& out);
void WriteBackupListing(const admin::Json& body, std::ostream& out);
void WriteBackupFindings(const admin::Json& body, std::ostream& out);
void WriteBackupsPruned(const admin::Json& body, std::ostream& out);
void WriteBackupRestored(const admin::Json& body, std::ostream& out);

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_BACKUP_TEXT_H_
