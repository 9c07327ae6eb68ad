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

// With the capability side-band, a packet has 1000 bytes including its length and its band.
constexpr size_t kSmallBandPayloadBytesMax = 995;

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

// These are arguments in version 2, and capabilities before it.
bool ParsePackOption(absl::string_view word, FetchRequest* request) {
  if (word == "thin-pack") {
    request->accepts_thin_pack = true;
  } else if (word == "ofs-delta") {
    request->accepts_offset_deltas = true;
  } else if (word == "include-tag") {
    request->includes_tags = true;
  } else if (word == "no-progress") {
    request->shows_progress = false;
  } else {
    return false;
  }
  return true;
}

// Parses a line that says which objects to send. Returns false for a malformed id.
bool ParseSelectionLine(absl::string_view line, ObjectFormat format, FetchRequest* request) {
  if (absl::ConsumePrefix(&line, "want ")) return AppendRequestedId(line, format, &request->wants);
  if (absl::ConsumePrefix(&line, "shallow "))
    return AppendRequestedId(line, format, &request->shallows);
  if (absl::ConsumePrefix(&line, "deepen ")) {
    // Git also reads octal and hexadecimal numbers, and the largest one has a meaning of its own.
    request->is_plain &= absl::SimpleAtoi(line, &request->depth) && request->depth > 0 &&
                         request->depth < std::numeric_limits<int32_t>::max() &&
                         absl::StrCat(request->depth) == line;
  } else if (line == "filter blob:none" && !request->omits_blobs) {
    request->omits_blobs = true;
  } else {
    request->is_plain = false;
  }
  return true;
}

// Returns whether the line is a valid have or "done".
bool ParseNegotiationLine(absl::string_view line, ObjectFormat format, FetchRequest* request) {
  if (absl::ConsumePrefix(&line, "have ")) return AppendRequestedId(line, format, &request->haves);
  if (line == "done") request->round = FetchRound::kDone;
  return line == "done";
}

std::optional<Pkt> NextRequestPacket(PktDecoder& decoder) {
  return decoder.Next().value_or(std::nullopt);
}

bool ParseFetchCommand(PktDecoder& decoder, ObjectFormat format, bool accepts_session_id,
                       FetchRequest* request) {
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
    const absl::string_view line = absl::StripSuffix(pkt->payload, "\n");
    if (ParsePackOption(line, request) || ParseNegotiationLine(line, format, request)) continue;
    if (!ParseSelectionLine(line, format, request)) return false;
  }
  if (request->haves.empty()) request->round = FetchRound::kDone;
  AppendFlush(&request->canonical);
  return pkt && pkt->kind == PktKind::kFlush && decoder.empty();
}

// Returns whether it is a known capability of version 0.
bool ParseWantCapability(absl::string_view word, ObjectFormat format, FetchRequest* request) {
  if (word == "multi_ack_detailed") {
    request->acks = AckMode::kDetailed;
  } else if (word == "multi_ack") {
    request->acks = std::max(request->acks, AckMode::kMultiple);
  } else if (word == "no-done") {
    request->skips_done = true;
  } else if (word == "side-band-64k") {
    request->band_bytes_max = kBandPayloadBytesMax;
  } else if (word == "side-band") {
    request->band_bytes_max = std::max(request->band_bytes_max, kSmallBandPayloadBytesMax);
  } else if (!ParsePackOption(word, request)) {
    // These change nothing by themselves.
    return word == "shallow" || word == "deepen-since" || word == "deepen-not" ||
           word == "filter" || word == absl::StrCat("object-format=", ObjectFormatName(format));
  }
  return true;
}

// Parses what follows the wants of version 0, and returns whether it is exactly one round.
bool ParseHaveList(absl::string_view input, ObjectFormat format, FetchRequest* request) {
  if (input.empty()) {
    request->round = FetchRound::kShallowList;
    return request->depth > 0;
  }
  PktDecoder decoder;
  decoder.Feed(input);
  while (request->round != FetchRound::kDone) {
    const std::optional<Pkt> pkt = NextRequestPacket(decoder);
    if (pkt && pkt->kind == PktKind::kFlush) break;
    if (!pkt || !ParseNegotiationLine(absl::StripSuffix(pkt->payload, "\n"), format, request))
      return false;
  }
  return decoder.empty();
}

bool ParseWantList(PktDecoder& decoder, ObjectFormat format, FetchRequest* request) {
  request->band_bytes_max = 0;
  bool may_filter = false;
  std::optional<Pkt> pkt;
  while ((pkt = NextRequestPacket(decoder)) && pkt->kind == PktKind::kData) {
    absl::string_view line = absl::StripSuffix(pkt->payload, "\n");
    if (!absl::ConsumePrefix(&line, "want ")) {
      AppendPkt(pkt->payload, &request->canonical);
      if (!ParseSelectionLine(line, format, request)) return false;
      request->is_plain &= may_filter || !request->omits_blobs;
      continue;
    }
    const auto [hex, capabilities] = SplitFirstWord(line);
    if (!AppendRequestedId(hex, format, &request->wants)) return false;
    std::string kept = absl::StrCat("want ", hex);
    for (const absl::string_view word : absl::StrSplit(capabilities, ' ', absl::SkipEmpty())) {
      // Before version 2, Git ignores a session id that it did not ask for.
      if (IdentifiesClient(word, /*accepts_session_id=*/true)) continue;
      // Git also splits at a newline, so the line could not be put together again.
      if (absl::StrContains(word, '\n')) return false;
      absl::StrAppend(&kept, " ", word);
      may_filter |= word == "filter";
      // In Git, the capabilities of a later want override some of the earlier ones.
      if (request->wants.size() > 1 || !ParseWantCapability(word, format, request))
        request->is_plain = false;
    }
    AppendPkt(kept, &request->canonical);
  }
  if (!pkt || pkt->kind != PktKind::kFlush) return false;
  AppendFlush(&request->canonical);
  const std::string rest = decoder.TakeRest();
  request->canonical += rest;
  if (!ParseHaveList(rest, format, request)) request->is_plain = false;
  return !request->wants.empty();
}

}  // namespace

std::optional<FetchRequest> ParseFetchRequest(absl::string_view input, Version version,
                                              ObjectFormat format, bool accepts_session_id) {
  PktDecoder decoder;
  decoder.Feed(input);
  FetchRequest request;
  request.version = version;
  request.is_plain = true;
  const bool is_valid = version == Version::kV2
                            ? ParseFetchCommand(decoder, format, accepts_session_id, &request)
                            : ParseWantList(decoder, format, &request);
  if (!is_valid) return std::nullopt;
  return request;
}

}  // namespace repotxn::protocol
