#include "server/daemon/base/access.h"

#include <set>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "server/admin/base/token_file.h"
#include "storage/base/checksum.h"
#include "storage/os/host_file.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

// The secret that a client presented; empty when there is none.
std::string PresentedToken(absl::string_view authorization) {
  const size_t blank = authorization.find(' ');
  if (blank == absl::string_view::npos) return "";
  const absl::string_view scheme = authorization.substr(0, blank);
  const absl::string_view value = absl::StripAsciiWhitespace(authorization.substr(blank));
  if (absl::EqualsIgnoreCase(scheme, "bearer")) return std::string(value.data(), value.size());
  std::string pair;
  if (!absl::EqualsIgnoreCase(scheme, "basic") || !absl::Base64Unescape(value, &pair)) return "";
  const size_t colon = pair.find(':');
  return colon == std::string::npos ? "" : pair.substr(colon + 1);
}

}  // namespace

AccessList AccessList::Open() {
  AccessList list;
  list.is_open_ = true;
  return list;
}

absl::StatusOr<AccessList> AccessList::Parse(absl::string_view text, absl::string_view file) {
  AccessList list;
  REPOTXN_ASSIGN_OR_RETURN(list.tokens_, admin::ParseTokenFile(text, file));
  return list;
}

absl::StatusOr<AccessList> AccessList::Load(const std::string& file) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string text, storage::ReadHostFile(file));
  if (text.empty()) return absl::NotFoundError(absl::StrCat("the token file ", file, " is empty"));
  return Parse(text, file);
}

std::string AccessList::Digest() const {
  std::set<std::string> entries;
  for (const admin::TokenEntry& entry : tokens_) {
    entries.insert(absl::StrCat(entry.token, " ", entry.name, " ", static_cast<int>(entry.right),
                                " ", entry.prefix.path()));
  }
  return absl::BytesToHexString(storage::Sha256(absl::StrJoin(entries, "\n")));
}

Caller AccessList::Judge(absl::string_view authorization) const {
  if (is_open_) return Caller{Right::kAdmin, ""};
  const std::string presented = PresentedToken(authorization);
  // All tokens are compared, so that the time does not tell which one was near.
  Caller caller;
  for (const admin::TokenEntry& token : tokens_) {
    if (EqualInConstantTime(token.token, presented)) caller = Caller{token.right, token.name, token.prefix};
  }
  return caller;
}

bool EqualInConstantTime(absl::string_view a, absl::string_view b) {
  if (a.size() != b.size()) return false;
  volatile unsigned char difference = 0;
  for (size_t i = 0; i < a.size(); ++i) {
    difference = static_cast<unsigned char>(difference | (a[i] ^ b[i]));
  }
  return difference == 0;
}

}  // namespace repotxn::daemon
