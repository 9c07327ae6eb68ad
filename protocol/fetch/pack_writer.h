// Streams the pack of every fetch that the server answers itself. Private to protocol/.
//
// A base precedes its deltas, which name it by its offset if the client accepts that. Some clients
// look for a base that is named by id only in their own repository. A copied entry is compared with
// the CRC-32 of its index on the way.
#ifndef REPOTXN_PROTOCOL_FETCH_PACK_WRITER_H_
#define REPOTXN_PROTOCOL_FETCH_PACK_WRITER_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "objects/read/bitmapped_packs.h"
#include "protocol/fetch/fetch_output.h"
#include "protocol/fetch/pack_entries.h"

namespace repotxn::protocol {

// `head` is the response up to the pack. `packs` own the table of `entries`, if they
// have one. The output does not refer to the last two arguments. Errors: those of opening a pack.
absl::StatusOr<std::unique_ptr<FetchOutput>> StreamPack(
    std::string head, PackEntries entries, std::shared_ptr<const objects::BitmappedPacks> packs,
    const FetchRequest& request, const objects::ObjectLookup& lookup);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_PACK_WRITER_H_
