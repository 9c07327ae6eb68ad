// URLs and request targets. All functions are thread-safe.
#ifndef REPOTXN_HTTP_URL_H_
#define REPOTXN_HTTP_URL_H_

#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::http {

struct Url {
  bool is_https = false;
  std::string host = {};  // An IPv6 address has no brackets.
  int port = 80;
  std::string target = "/";  // The path and query, still encoded.

  // HOST:PORT as in a Host header, which omits the default port.
  std::string Authority() const;
};

// Parses http[s]://HOST[:PORT][/PATH][?QUERY]. Returns kInvalidArgument for anything else,
// including a user name, a fragment, spaces and control characters.
absl::StatusOr<Url> ParseUrl(absl::string_view text);

struct Target {
  std::string path;
  std::map<std::string, std::string> query;  // The first value of each name.
};

// Splits and decodes the target of a request. '+' is a space in the query only, and a '%' that
// starts no escape stands for itself.
Target DecodeTarget(absl::string_view target);

// Returns the path and query of a target in absolute form ("http://host/path"), which clients of a
// proxy send, and any other target unchanged.
std::string OriginForm(absl::string_view target);

// Encodes all bytes except letters, digits, "-._~" and those in `kept`.
std::string PercentEncode(absl::string_view bytes, absl::string_view kept = "");
// Returns "?name=value&...", encoded, or "" for an empty query.
std::string EncodeQuery(const std::map<std::string, std::string>& query);

}  // namespace repotxn::http

#endif  // REPOTXN_HTTP_URL_H_
