#include "protocol/fetch/fetch_request.h"

#include <algorithm>
#include <cstdint>
#include <limits>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "protocol/wire/pkt_line.h"

namespace repotxn::protocol {
namespace {

// Git splits capabilities at any white space and stops at a NUL, so a value that contains one could
// change the meaning of the request.
bool IdentifiesClient(absl::string_view capability, bool accepts_session_id) {
  return (absl::StartsWith(capability, "agent=") ||
          (accepts_session_id && absl::StartsWith(capability, "session-id="))) &&
         std::all_of(capability.begin(), capability.end(),
                     [](char c) { return absl::ascii_isgraph(static_cast<unsigned char>(c)); });
}

bool AppendRequestedId(absl::string_view hex, ObjectFormat format, std::vector<ObjectId>* ids) {
  const absl::StatusOr<ObjectId> oid = ObjectId::FromHex(hex, format);
  if (oid.ok()) ids->push_back(*oid);
  return oid.ok();
}

bool ParseFetchArgument(absl::string_view line, ObjectFormat format, FetchRequest* request) {
  if (absl::ConsumePrefix(&line, "want ")) return AppendRequestedId(line, format, &request->wants);
  if (absl::ConsumePrefix(&line, "have ")) return AppendRequestedId(line, format, &request->haves);
  if (absl::ConsumePrefix(&line, "shallow "))
    return AppendRequestedId(line, format, &request->shallows);
  if (absl::ConsumePrefix(&line, "deepen ")) {
    // Git also reads octal and hexadecimal numbers, and the largest one has a meaning of its own.
    request->is_plain &= absl::SimpleAtoi(line, &request->depth) && request->depth > 0 &&
                         request->depth < std::numeric_limits<int32_t>::max() &&
                         absl::StrCat(request->depth) == line;
  } else if (line == "filter blob:none" && !request->omits_blobs) {
    request->omits_blobs = true;
  } else if (line == "done") {
    request->is_done = true;
  } else if (line == "thin-pack") {
    request->accepts_thin_pack = true;
  } else if (line == "ofs-delta") {
    request->accepts_offset_deltas = true;
  } else if (line == "include-tag") {
    request->includes_tags = true;
  } else if (line == "no-progress") {
    request->shows_progress = false;
  } else {
    request->is_plain = false;
  }
  return true;
}

std::optional<Pkt> NextRequestPacket(PktDecoder& decoder) {
  return decoder.Next().value_or(std::nullopt);
}

bool ParseFetchCommand(PktDecoder& decoder, ObjectFormat format, bool accepts_session_id,
                       FetchRequest* request) {
  request->is_plain = true;
  int commands = 0;
  bool has_format = format == ObjectFormat::kSha1;
  std::optional<Pkt> pkt;
  while ((pkt = NextRequestPacket(decoder)) && pkt->kind == PktKind::kData) {
    const absl::string_view line = absl::StripSuffix(pkt->payload, "\n");
    if (IdentifiesClient(line, accepts_session_id)) continue;
    AppendPkt(pkt->payload, &request->canonical);
    if (line == "command=fetch") {
      ++commands;
    } else if (line == absl::StrCat("object-format=", ObjectFormatName(format))) {
      has_format = true;
    } else {
      request->is_plain = false;
    }
  }
  if (!pkt || pkt->kind != PktKind::kDelimiter || commands != 1 || !has_format) return false;
  AppendDelimiter(&request->canonical);
  while ((pkt = NextRequestPacket(decoder)) && pkt->kind == PktKind::kData) {
    AppendPkt(pkt->payload, &request->canonical);
    if (!ParseFetchArgument(absl::StripSuffix(pkt->payload, "\n"), format, request)) return false;
  }
  AppendFlush(&request->canonical);
  return pkt && pkt->kind == PktKind::kFlush && decoder.empty();
}

bool ParseWantList(PktDecoder& decoder, ObjectFormat format, FetchRequest* request) {
  std::optional<Pkt> pkt;
  while ((pkt = NextRequestPacket(decoder)) && pkt->kind == PktKind::kData) {
    absl::string_view line = absl::StripSuffix(pkt->payload, "\n");
    if (!absl::ConsumePrefix(&line, "want ")) {
      AppendPkt(pkt->payload, &request->canonical);
      continue;
    }
    if (!AppendRequestedId(SplitFirstWord(line).first, format, &request->wants)) return false;
    std::string kept = "want";
    for (const absl::string_view word : absl::StrSplit(line, ' ')) {
      // Before version 2, Git ignores a session id that it did not ask for.
      if (!IdentifiesClient(word, /*accepts_session_id=*/true)) absl::StrAppend(&kept, " ", word);
    }
    if (absl::EndsWith(pkt->payload, "\n")) kept += '\n';
    AppendPkt(kept, &request->canonical);
  }
  if (!pkt || pkt->kind != PktKind::kFlush) return false;
  AppendFlush(&request->canonical);
  request->canonical += decoder.TakeRest();
  return !request->wants.empty();
}

}  // namespace

std::optional<FetchRequest> ParseFetchRequest(absl::string_view input, Version version,
                                              ObjectFormat format, bool accepts_session_id) {
  PktDecoder decoder;
  decoder.Feed(input);
  FetchRequest request;
  const bool is_valid = version == Version::kV2
                            ? ParseFetchCommand(decoder, format, accepts_session_id, &request)
                            : ParseWantList(decoder, format, &request);
  if (!is_valid) return std::nullopt;
  return request;
}

}  // namespace repotxn::protocol
