// Writes what precedes the pack in the response to a plain request: the acknowledgments and the
// shallow commits. Each protocol version has its own form and order for them. Private to protocol/.
#ifndef REPOTXN_PROTOCOL_FETCH_NEGOTIATION_H_
#define REPOTXN_PROTOCOL_FETCH_NEGOTIATION_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "protocol/fetch/fetch_request.h"
#include "protocol/fetch/fetch_walk.h"
#include "protocol/fetch/object_selection.h"

namespace repotxn::protocol {

struct Negotiation {
  // The response up to the pack, or all of it if no pack follows.
  std::string head;
  bool has_pack = false;
  ShallowUpdate shallows;
};

// `request` has only the haves and shallow commits that the repository has, and `offered` has all
// the haves. If any of them is common, the wants and haves are added to `walk`, which must be new.
// Errors: those of FetchWalk.
absl::StatusOr<Negotiation> NegotiateFetch(const FetchRequest& request,
                                           const std::vector<ObjectId>& offered,
                                           FetchObjectReader& reader, FetchWalk& walk);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_NEGOTIATION_H_
