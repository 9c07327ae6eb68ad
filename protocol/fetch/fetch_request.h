// Parses a request for a pack, as far as the pack cache and in-process fetches need it. Private to
// protocol/. Thread-safe.
#ifndef REPOTXN_PROTOCOL_FETCH_REQUEST_H_
#define REPOTXN_PROTOCOL_FETCH_REQUEST_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "protocol/request.h"
#include "protocol/wire/pkt_line.h"
#include "storage/object_id.h"

namespace repotxn::protocol {

// What a request asks for.
enum class FetchRound : uint8_t {
  kShallowList,  // Only where its history will end. Version 2 has no such round.
  kHaves,        // Acknowledgments, and perhaps the pack if the haves suffice.
  kDone,         // The pack.
};

// The default of version 0, and its capabilities multi_ack and multi_ack_detailed.
enum class AckMode : uint8_t { kSingle, kMultiple, kDetailed };

struct FetchRequest {
  Version version = Version::kV2;
  // The request without the client's agent and session id, which do not affect the response.
  std::string canonical;
  std::vector<ObjectId> wants;

  // Whether the fields of this struct describe the request completely.
  bool is_plain = false;
  std::vector<ObjectId> haves;
  FetchRound round = FetchRound::kHaves;
  bool accepts_thin_pack = false;
  bool accepts_offset_deltas = false;
  bool includes_tags = false;
  bool shows_progress = true;
  bool omits_blobs = false;  // The filter is blob:none.
  int depth = 0;             // 0 if the client asks for none.
  std::vector<ObjectId> shallows;

  // Only a client of version 0 or 1 chooses these.
  AckMode acks = AckMode::kSingle;
  bool skips_done = false;                       // The capability no-done.
  size_t band_bytes_max = kBandPayloadBytesMax;  // Of one packet; 0 without side bands.

  bool operator==(const FetchRequest&) const = default;
  bool is_shallow() const { return depth > 0 || !shallows.empty(); }
};

// Parses a version 2 `fetch` command, or the body of a stateless request of an earlier version.
// Returns no value for another command or an irregular request; Git then answers or refuses it.
// `accepts_session_id` is the repository's transfer.advertiseSID.
std::optional<FetchRequest> ParseFetchRequest(absl::string_view input, Version version,
                                              ObjectFormat format, bool accepts_session_id);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_REQUEST_H_
