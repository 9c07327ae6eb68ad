// The token file format, shared by the server and the command line. See docs/operating.md.
//
// Errors are kInvalidArgument. They name the line but never quote it, because any word of a
// malformed line may be a secret.
//
// Thread-safe.
#ifndef REPOTXN_ADMIN_TOKEN_FILE_H_
#define REPOTXN_ADMIN_TOKEN_FILE_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::admin {

struct TokenEntry {
  std::string token;
  std::string name;
  bool may_write = false;
};

// Parses a server's file: one or more lines of the form `token [name] [ro|rw]`. The right defaults
// to rw, so a line that omits it but appears to ask for read-only access is an error.
absl::StatusOr<std::vector<TokenEntry>> ParseTokenFile(absl::string_view text);

// Returns the token that a client sends: the first word outside a comment.
absl::StatusOr<std::string> FirstToken(absl::string_view text);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_TOKEN_FILE_H_
