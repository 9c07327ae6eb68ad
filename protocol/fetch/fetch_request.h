// Parses a request for a pack, as far as the pack cache and in-process fetches need it. Private to
// protocol/. Thread-safe.
#ifndef REPOTXN_PROTOCOL_FETCH_REQUEST_H_
#define REPOTXN_PROTOCOL_FETCH_REQUEST_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "protocol/request.h"
#include "storage/object_id.h"

namespace repotxn::protocol {

struct FetchRequest {
  // The request without the client's agent and session id, which do not affect the response.
  std::string canonical;
  std::vector<ObjectId> wants;

  // Whether it is a version 2 request that the fields of this struct describe completely.
  bool is_plain = false;
  std::vector<ObjectId> haves;
  bool is_done = false;
  bool accepts_thin_pack = false;
  bool accepts_offset_deltas = false;
  bool includes_tags = false;
  bool shows_progress = true;
  bool omits_blobs = false;  // The filter is blob:none.
  int depth = 0;             // 0 if the client asks for none.
  std::vector<ObjectId> shallows;

  bool is_shallow() const { return depth > 0 || !shallows.empty(); }
};

// Parses a version 2 `fetch` command, or the body of a stateless request of an earlier version.
// Returns no value for another command or an irregular request; Git then answers or refuses it.
// `accepts_session_id` is the repository's transfer.advertiseSID.
std::optional<FetchRequest> ParseFetchRequest(absl::string_view input, Version version,
                                              ObjectFormat format, bool accepts_session_id);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_REQUEST_H_
