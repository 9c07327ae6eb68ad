// The token file format, shared by the server and the command line. See docs/server/access.md.
//
// Errors are kInvalidArgument. They name the file and the line but never quote the line, because
// any word of a malformed line may be a secret.
//
// Thread-safe.
#ifndef REPOTXN_ADMIN_TOKEN_FILE_H_
#define REPOTXN_ADMIN_TOKEN_FILE_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "server/admin/base/permission.h"

namespace repotxn::admin {

struct TokenEntry {
  std::string token;
  std::string name;
  Right right = Right::kNone;
  PathPrefix prefix;
  int line = 0;
};

// Parses a server's file: one or more lines of the form `token [name] right [prefix/]`. `file_name`
// is for messages.
absl::StatusOr<std::vector<TokenEntry>> ParseTokenFile(absl::string_view text,
                                                       absl::string_view file_name = "");

// Returns the token that a client sends: the first word outside a comment, without its quotes.
absl::StatusOr<std::string> FirstToken(absl::string_view text, absl::string_view file_name = "");

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_TOKEN_FILE_H_
