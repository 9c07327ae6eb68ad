// Builds the pack of a small fetch in memory. Private to protocol/.
//
// A stored delta is copied if its base is in the pack or, for a thin pack, known to the client.
// Any other object becomes a new delta against the previous version at its path if that is smaller;
// otherwise it is sent whole, with its stored compression if it has one.
#ifndef REPOTXN_PROTOCOL_PACK_WRITER_H_
#define REPOTXN_PROTOCOL_PACK_WRITER_H_

#include <string>

#include "absl/status/statusor.h"
#include "protocol/fetch/fetch_request.h"
#include "protocol/fetch/fetch_walk.h"

namespace repotxn::protocol {

// Errors: kOutOfRange if the pack or the reader's budget gets too large, and those of ObjectLookup.
absl::StatusOr<std::string> WriteFetchPack(FetchObjectReader& reader, const PackPlan& plan,
                                           const FetchRequest& request);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_PACK_WRITER_H_
