// The tokens of a file, and what each permits. docs/server/access.md describes the format.
//
// A client sends its token as `Authorization: Bearer <token>` or as the password of HTTP Basic,
// whose user name is ignored.
//
// Without a token file everybody may do everything; the server then binds to loopback only.
//
// Tokens are compared in constant time, and are never logged.
// Thread-compatible; constant once made.
#ifndef REPOTXN_DAEMON_ACCESS_H_
#define REPOTXN_DAEMON_ACCESS_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "server/admin/base/permission.h"
#include "server/admin/base/token_file.h"

namespace repotxn::daemon {

using admin::Right;

struct Caller {
  Right right = Right::kNone;
  std::string name;  // of the token; empty without one
  admin::PathPrefix prefix = {};
};

class AccessList {
 public:
  // Everybody has the right admin.
  static AccessList Open();
  // Errors: those of admin::ParseTokenFile().
  static absl::StatusOr<AccessList> Parse(absl::string_view text, absl::string_view file = "");
  // Reads the file; kNotFound when it cannot be read.
  static absl::StatusOr<AccessList> Load(const std::string& file);

  // What the value of an Authorization header (empty: none) allows.
  Caller Judge(absl::string_view authorization) const;
  bool is_open() const { return is_open_; }
  // In hex. It is equal for lists that permit the same, whatever their order and comments.
  std::string Digest() const;

 private:
  bool is_open_ = false;
  std::vector<admin::TokenEntry> tokens_;
};

// Whether both are equal, in a time that depends on the lengths only.
bool EqualInConstantTime(absl::string_view a, absl::string_view b);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_ACCESS_H_
