// Receives a request's body before its handler starts, so that a slow upload does not count as a
// write in progress, or to find out whether it is a write.
#ifndef REPOTXN_DAEMON_READ_AHEAD_H_
#define REPOTXN_DAEMON_READ_AHEAD_H_

#include <string>

#include "absl/functional/function_ref.h"
#include "server/daemon/http/http_message.h"

namespace repotxn::daemon {

// Reads `body` until it ends or `is_wanted` returns false. Beyond a little memory it uses a
// temporary file in `directory`; if that is not possible, it only waits for `is_wanted` to return
// false. The result yields the whole body, including an error that ended it. `body` must outlive
// it.
BodyReader ReadAhead(const BodyReader& body, const std::string& directory,
                     absl::FunctionRef<bool()> is_wanted);

// Reads up to `bytes_max` bytes of `body` into `*start`. The result is as above.
BodyReader PeekAtBody(const BodyReader& body, size_t bytes_max, std::string* start);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_READ_AHEAD_H_
