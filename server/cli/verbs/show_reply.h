// Prints a reply of the administration for people or as JSON.
//
// Single-threaded. Throws Json::exception if a field has an unexpected type.
#ifndef REPOTXN_CLI_SHOW_REPLY_H_
#define REPOTXN_CLI_SHOW_REPLY_H_

#include <ostream>
#include <string>
#include <vector>

#include "server/admin/base/call.h"
#include "server/cli/base/exit_code.h"
#include "server/cli/verbs/admin_verbs.h"

namespace repotxn::cli {

// Writes the answer to `out` and a refusal to `err`. Returns the exit code for the reply.
ExitCode ShowReply(const AdminVerb& verb, bool json, const admin::Reply& reply, std::ostream& out,
                   std::ostream& err);

// A string without its quotes, or any other value as JSON, safe to print.
std::string PrintableValue(const admin::Json& value);

// The bytes that admin::SetBytes() stored as `name`; empty if there is no such field.
std::string BytesOfField(const admin::Json& object, const std::string& name);

using TextRows = std::vector<std::vector<std::string>>;
// Aligns the columns. No row may be empty.
void WriteRows(const TextRows& rows, std::ostream& out);

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_SHOW_REPLY_H_
