// The `ls-refs` command of protocol version 2. Pure and thread-safe.
#ifndef REPOTXN_PROTOCOL_LS_REFS_REQUEST_H_
#define REPOTXN_PROTOCOL_LS_REFS_REQUEST_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "storage/object_id.h"

namespace repotxn::protocol {

struct LsRefsRequest {
  ObjectFormat format = ObjectFormat::kSha1;
  bool peel = false;
  bool symrefs = false;
  bool unborn = false;
  // Never empty: a request for all refs has the empty prefix.
  std::vector<std::string> prefixes;

  friend bool operator==(const LsRefsRequest&, const LsRefsRequest&) = default;
};

// `command` is one whole request, including its flush packet. Returns no value for another
// command, and for anything malformed or unknown, which is left to Git to serve or refuse.
std::optional<LsRefsRequest> ParseLsRefs(absl::string_view command);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_LS_REFS_REQUEST_H_
