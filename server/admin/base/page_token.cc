#include "server/admin/base/page_token.h"

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "storage/text/text_file.h"

namespace repotxn::admin {
namespace {

// No ref name has a tilde. A key may begin like this, and is then encoded too.
constexpr absl::string_view kEncodedTokenPrefix = "~next_hex~";

}  // namespace

void SetPageToken(Json& body, const std::string& name) {
  SetBytes(body, "next", name);
  if (!storage::IsUtf8(name) || NameOfPageToken(name) != name)
    body["next"] = absl::StrCat(kEncodedTokenPrefix, absl::BytesToHexString(name));
}

std::string NameOfPageToken(const std::string& token) {
  absl::string_view hex = token;
  const bool is_encoded = absl::ConsumePrefix(&hex, kEncodedTokenPrefix) && !hex.empty() &&
                          hex.size() % 2 == 0 &&
                          hex.find_first_not_of("0123456789abcdef") == absl::string_view::npos;
  return is_encoded ? absl::HexStringToBytes(hex) : token;
}

std::optional<CommitPageToken> CommitPageToken::Parse(absl::string_view text) {
  const absl::string_view hex = text.substr(0, text.find('.'));
  CommitPageToken token{ObjectId::FromHex(hex).value_or(ObjectId())};
  if (token.commit.empty() ||
      !absl::SimpleAtoi(absl::ClippedSubstr(text, hex.size() + 1), &token.skipped) ||
      token.skipped < 0 || token.ToString() != text)
    return std::nullopt;
  return token;
}

std::string CommitPageToken::ToString() const { return absl::StrCat(commit.ToHex(), ".", skipped); }

}  // namespace repotxn::admin
