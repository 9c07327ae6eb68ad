#include "protocol/fetch/negotiation.h"

#include "absl/strings/str_cat.h"
#include "protocol/wire/pkt_line.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

void AppendAck(const ObjectId& oid, absl::string_view suffix, std::string* out) {
  AppendPkt(absl::StrCat("ACK ", oid.ToHex(), suffix, "\n"), out);
}

void AppendShallowUpdate(const ShallowUpdate& update, std::string* out) {
  for (const ObjectId& oid : update.shallow) AppendPkt("shallow " + oid.ToHex(), out);
  for (const ObjectId& oid : update.unshallow) AppendPkt("unshallow " + oid.ToHex(), out);
}

absl::StatusOr<Negotiation> NegotiateVersion2(const FetchRequest& request,
                                              FetchObjectReader& reader, FetchWalk& walk) {
  Negotiation result;
  std::string* const out = &result.head;
  if (!request.haves.empty()) REPOTXN_RETURN_IF_ERROR(walk.AddWants(request.wants));
  for (const ObjectId& have : request.haves) REPOTXN_RETURN_IF_ERROR(walk.AddHave(have));
  if (request.round == FetchRound::kHaves) {
    AppendPkt("acknowledgments\n", out);
    if (request.haves.empty()) AppendPkt("NAK\n", out);
    for (const ObjectId& have : request.haves) AppendAck(have, "", out);
    REPOTXN_ASSIGN_OR_RETURN(const bool is_ready, walk.IsReady());
    if (!is_ready) {
      AppendFlush(out);
      return result;
    }
    AppendPkt("ready\n", out);
    AppendDelimiter(out);
  }
  if (request.is_shallow()) {
    REPOTXN_ASSIGN_OR_RETURN(result.shallows, FindShallowUpdate(reader, request));
    AppendPkt("shallow-info\n", out);
    AppendShallowUpdate(result.shallows, out);
    AppendDelimiter(out);
  }
  AppendPkt("packfile\n", out);
  result.has_pack = true;
  return result;
}

// Answers the haves of version 0 one by one. Returns whether it told the client "ready".
absl::StatusOr<bool> AcknowledgeEachHave(const FetchRequest& request,
                                         const std::vector<ObjectId>& offered, FetchWalk& walk,
                                         std::string* out) {
  const bool is_detailed = request.acks == AckMode::kDetailed;
  bool is_ready = false;
  size_t common = 0, common_when_checked = 0, informative = 0;
  for (const ObjectId& have : offered) {
    if (common < request.haves.size() && have == request.haves[common]) {
      ++common;
      if (!walk.IsImplied(have)) ++informative;
      REPOTXN_RETURN_IF_ERROR(walk.AddHave(have));
      if (request.acks != AckMode::kSingle) {
        AppendAck(have, is_detailed ? " common" : " continue", out);
      } else if (informative == 1) {
        // Git repeats the single acknowledgment until a second have tells it something new.
        AppendAck(have, "", out);
      }
    } else if (request.acks != AckMode::kSingle) {
      if (!is_ready && common > common_when_checked) {
        common_when_checked = common;
        REPOTXN_ASSIGN_OR_RETURN(is_ready, walk.IsReady());
      }
      // Acknowledging an unknown commit keeps the client from offering its ancestors.
      if (is_ready) AppendAck(have, is_detailed ? " ready" : " continue", out);
    }
  }
  REPOTXN_DCHECK(common == request.haves.size());
  if (is_detailed && request.round == FetchRound::kHaves && common == offered.size()) {
    REPOTXN_ASSIGN_OR_RETURN(is_ready, walk.IsReady());
    if (is_ready) AppendAck(offered.back(), " ready", out);
  }
  return is_detailed && is_ready;
}

absl::StatusOr<Negotiation> NegotiateVersion0(const FetchRequest& request,
                                              const std::vector<ObjectId>& offered,
                                              FetchObjectReader& reader, FetchWalk& walk) {
  Negotiation result;
  std::string* const out = &result.head;
  if (request.depth > 0) {
    REPOTXN_ASSIGN_OR_RETURN(result.shallows, FindShallowUpdate(reader, request));
    AppendShallowUpdate(result.shallows, out);
    AppendFlush(out);
  }
  if (request.round == FetchRound::kShallowList) return result;

  const bool has_common = !request.haves.empty();
  if (has_common) {
    // The shallow commits are settled first here, so only the history within them counts.
    walk.CutAt(request.shallows);
    walk.CutAt(result.shallows.shallow);
    REPOTXN_RETURN_IF_ERROR(walk.AddWants(request.wants));
    REPOTXN_RETURN_IF_ERROR(walk.AddWants(result.shallows.gained_parents));
  }
  REPOTXN_ASSIGN_OR_RETURN(const bool is_ready, AcknowledgeEachHave(request, offered, walk, out));
  const bool is_done = request.round == FetchRound::kDone;
  const bool has_multi_ack = request.acks != AckMode::kSingle;
  result.has_pack = is_done || (is_ready && request.skips_done);
  // With multi_ack, NAK ends every round, and a last acknowledgment announces the pack.
  if (!has_common || (has_multi_ack && !is_done)) AppendPkt("NAK\n", out);
  if (has_common && has_multi_ack && result.has_pack) AppendAck(request.haves.back(), "", out);
  return result;
}

}  // namespace

absl::StatusOr<Negotiation> NegotiateFetch(const FetchRequest& request,
                                           const std::vector<ObjectId>& offered,
                                           FetchObjectReader& reader, FetchWalk& walk) {
  REPOTXN_DCHECK(request.is_plain);
  return request.version == Version::kV2 ? NegotiateVersion2(request, reader, walk)
                                         : NegotiateVersion0(request, offered, reader, walk);
}

}  // namespace repotxn::protocol
