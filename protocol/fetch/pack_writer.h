// Builds the entries of a fetch's pack in memory. Private to protocol/.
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

// The entries may stand anywhere in a pack.
// Errors: kOutOfRange beyond the reader's budget, and those of ObjectLookup.
absl::StatusOr<std::string> WriteFetchEntries(FetchObjectReader& reader, const PackPlan& plan,
                                              const FetchRequest& request);

// Appends the part of a response that precedes a pack of so many objects.
void BeginPackSection(size_t objects, const FetchRequest& request, std::string* response);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_PACK_WRITER_H_
