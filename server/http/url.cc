#include "server/http/url.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"

namespace repotxn::http {
namespace {

int DefaultPort(bool is_https) { return is_https ? 443 : 80; }

bool IsAlphanumericOr(char c, absl::string_view others) {
  return absl::ascii_isalnum(static_cast<unsigned char>(c)) || absl::StrContains(others, c);
}

bool IsHexDigit(char c) { return absl::ascii_isxdigit(static_cast<unsigned char>(c)); }

std::string PercentDecode(absl::string_view text, bool plus_is_space) {
  std::string bytes;
  bytes.reserve(text.size());
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '%' && i + 2 < text.size() && IsHexDigit(text[i + 1]) &&
        IsHexDigit(text[i + 2])) {
      bytes += absl::HexStringToBytes(text.substr(i + 1, 2));
      i += 2;
    } else {
      bytes.push_back(plus_is_space && text[i] == '+' ? ' ' : text[i]);
    }
  }
  return bytes;
}

// Removes "http://" or "https://" and the authority from `text`, and returns the authority.
bool ConsumeOrigin(absl::string_view* text, bool* is_https, absl::string_view* authority) {
  *is_https = absl::StartsWithIgnoreCase(*text, "https://");
  if (!*is_https && !absl::StartsWithIgnoreCase(*text, "http://")) return false;
  text->remove_prefix(text->find('/') + 2);
  *authority = text->substr(0, text->find_first_of("/?"));
  text->remove_prefix(authority->size());
  return true;
}

std::string WithLeadingSlash(absl::string_view target) {
  return absl::StrCat(absl::StartsWith(target, "/") ? "" : "/", target);
}

}  // namespace

std::string Url::Authority() const {
  std::string text = absl::StrContains(host, ':') ? absl::StrCat("[", host, "]") : host;
  if (port != DefaultPort(is_https)) absl::StrAppend(&text, ":", port);
  return text;
}

absl::StatusOr<Url> ParseUrl(absl::string_view text) {
  absl::Status invalid =
      absl::InvalidArgumentError("invalid URL: expected http[s]://HOST[:PORT][/PATH]");
  const auto is_forbidden = [](char c) {
    return !absl::ascii_isgraph(static_cast<unsigned char>(c)) || c == '@' || c == '#';
  };
  Url url;
  absl::string_view authority;
  if (std::any_of(text.begin(), text.end(), is_forbidden) ||
      !ConsumeOrigin(&text, &url.is_https, &authority)) {
    return invalid;
  }
  url.target = WithLeadingSlash(text);

  const bool is_ipv6 = absl::ConsumePrefix(&authority, "[");
  const absl::string_view host = authority.substr(0, authority.find(is_ipv6 ? ']' : ':'));
  authority.remove_prefix(host.size());
  const auto is_host_byte = [&](char c) { return IsAlphanumericOr(c, is_ipv6 ? ":.%" : "-._"); };
  if (host.empty() || !std::all_of(host.begin(), host.end(), is_host_byte) ||
      (is_ipv6 && !(absl::ConsumePrefix(&authority, "]") && absl::StrContains(host, ':')))) {
    return invalid;
  }
  url.host = std::string(host);

  url.port = DefaultPort(url.is_https);
  if (authority.empty()) return url;
  if (!absl::ConsumePrefix(&authority, ":") ||
      authority.find_first_not_of("0123456789") != absl::string_view::npos ||
      !absl::SimpleAtoi(authority, &url.port) || url.port < 1 || url.port > 65535) {
    return invalid;
  }
  return url;
}

Target DecodeTarget(absl::string_view target) {
  using Halves = std::pair<absl::string_view, absl::string_view>;
  const Halves parts = absl::StrSplit(target, absl::MaxSplits('?', 1));
  Target decoded;
  decoded.path = PercentDecode(parts.first, /*plus_is_space=*/false);
  for (const absl::string_view item : absl::StrSplit(parts.second, '&', absl::SkipEmpty())) {
    const Halves pair = absl::StrSplit(item, absl::MaxSplits('=', 1));
    decoded.query.emplace(PercentDecode(pair.first, /*plus_is_space=*/true),
                          PercentDecode(pair.second, /*plus_is_space=*/true));
  }
  return decoded;
}

std::string OriginForm(absl::string_view target) {
  bool is_https = false;
  absl::string_view authority;
  return ConsumeOrigin(&target, &is_https, &authority) ? WithLeadingSlash(target)
                                                       : std::string(target);
}

std::string PercentEncode(absl::string_view bytes, absl::string_view kept) {
  std::string text;
  for (const char c : bytes) {
    if (IsAlphanumericOr(c, "-._~") || absl::StrContains(kept, c)) {
      text.push_back(c);
    } else {
      absl::StrAppendFormat(&text, "%%%02x", static_cast<unsigned char>(c));
    }
  }
  return text;
}

std::string EncodeQuery(const std::map<std::string, std::string>& query) {
  std::string text;
  for (const auto& [name, value] : query) {
    absl::StrAppend(&text, text.empty() ? "?" : "&", PercentEncode(name), "=",
                    PercentEncode(value));
  }
  return text;
}

}  // namespace repotxn::http
