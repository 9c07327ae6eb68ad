// How an answer is written: text for people, or one JSON document.
//
// Bytes that are not UTF-8 (ref names may hold them) are replaced in JSON text; where a name was
// changed by that, a field `<name>_hex` beside it has all its bytes.
#ifndef REPOTXN_CLI_ANSWER_H_
#define REPOTXN_CLI_ANSWER_H_

#include <ostream>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "server/admin/base/call.h"
#include "txn/verify.h"

namespace repotxn::cli {

using admin::Json;
using admin::SetBytes;

// One document, indented, newline at the end.
void WriteJson(std::ostream& out, const Json& document);

// {"code": "not_found", "message": ...}
Json ErrorToJson(const absl::Status& status);

void WriteFindings(std::ostream& out, const txn::VerifyReport& report);

// `text` with \xNN for each byte that is not UTF-8 or belongs to a control character, a line
// separator or a change of writing direction, so that a name cannot forge a line or drive a terminal.
std::string Printable(const std::string& text);
// The same, but newlines and tabs stay.
std::string PrintableLines(const std::string& text);

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_ANSWER_H_
