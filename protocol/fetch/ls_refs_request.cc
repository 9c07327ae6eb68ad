#include "protocol/fetch/ls_refs_request.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/strip.h"
#include "protocol/wire/pkt_line.h"

namespace repotxn::protocol {
namespace {

// Git ignores the prefixes of a request that has this many.
constexpr size_t kTooManyRefPrefixes = 65536;

bool TakeLsRefsCapability(absl::string_view line, LsRefsRequest* request) {
  if (absl::ConsumePrefix(&line, "object-format=")) {
    request->format = line == "sha256" ? ObjectFormat::kSha256 : ObjectFormat::kSha1;
    return line == ObjectFormatName(request->format);
  }
  const absl::string_view name = line.substr(0, line.find('='));
  return name == "agent" || name == "server-option";
}

bool TakeLsRefsArgument(absl::string_view line, LsRefsRequest* request) {
  if (line == "peel") {
    request->peel = true;
  } else if (line == "symrefs") {
    request->symrefs = true;
  } else if (line == "unborn") {
    request->unborn = true;
  } else if (!absl::ConsumePrefix(&line, "ref-prefix ")) {
    return false;
  } else if (request->prefixes.size() < kTooManyRefPrefixes) {
    request->prefixes.emplace_back(line);
  }
  return true;
}

}  // namespace

std::optional<LsRefsRequest> ParseLsRefs(absl::string_view command) {
  // Spares a large fetch request the copy below. Git would read a line only up to a null character.
  if (!absl::StrContains(command, "command=ls-refs") || absl::StrContains(command, '\0')) {
    return std::nullopt;
  }
  PktDecoder decoder;
  decoder.Feed(command);
  LsRefsRequest request;
  bool has_command = false;
  bool in_arguments = false;
  while (true) {
    const absl::StatusOr<std::optional<Pkt>> next = decoder.Next();
    if (!next.ok() || !next->has_value()) return std::nullopt;
    const Pkt& pkt = **next;
    if (pkt.kind == PktKind::kFlush) break;
    const absl::string_view line = absl::StripSuffix(pkt.payload, "\n");
    bool is_known = false;
    if (pkt.kind != PktKind::kData) {
      is_known = pkt.kind == PktKind::kDelimiter && !std::exchange(in_arguments, true);
    } else if (in_arguments) {
      is_known = TakeLsRefsArgument(line, &request);
    } else if (line == "command=ls-refs") {
      is_known = !std::exchange(has_command, true);
    } else {
      is_known = TakeLsRefsCapability(line, &request);
    }
    if (!is_known) return std::nullopt;
  }
  if (!has_command || !decoder.empty()) return std::nullopt;
  if (request.prefixes.empty() || request.prefixes.size() == kTooManyRefPrefixes) {
    request.prefixes = {""};
  }
  return request;
}

}  // namespace repotxn::protocol
