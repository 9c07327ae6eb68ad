// Streams a response whose pack is mostly copied from the bitmapped packs. Private to protocol/.
//
// An entry is sent as it is stored, with a new reference to its base, and is compared with the
// CRC-32 of its index on the way. A delta whose base the client will lack is sent whole.
#ifndef REPOTXN_PROTOCOL_FETCH_STORED_PACK_OUTPUT_H_
#define REPOTXN_PROTOCOL_FETCH_STORED_PACK_OUTPUT_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "objects/read/bitmapped_packs.h"
#include "protocol/fetch/fetch_output.h"
#include "protocol/fetch/object_selection.h"

namespace repotxn::protocol {

// `head` is the response up to the section "packfile". `packs` are those of `selection`. All but
// the copying is done before it returns, and the output depends on no other argument.
// Errors: kOutOfRange if too much would have to be compressed anew, and those of `reader`.
absl::StatusOr<std::unique_ptr<FetchOutput>> StreamSelection(
    std::string head, const ObjectSelection& selection,
    std::shared_ptr<const objects::BitmappedPacks> packs, const FetchRequest& request,
    FetchObjectReader& reader);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_STORED_PACK_OUTPUT_H_
