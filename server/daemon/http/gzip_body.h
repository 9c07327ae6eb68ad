// Decompresses a request body as it is read.
#ifndef REPOTXN_DAEMON_GZIP_BODY_H_
#define REPOTXN_DAEMON_GZIP_BODY_H_

#include <cstdint>

#include "server/daemon/http/http_message.h"

namespace repotxn::daemon {

// Besides the errors of `compressed`, the reader returns kInvalidArgument for malformed or
// truncated data, and kResourceExhausted once the output exceeds `bytes_max`.
BodyReader GzipBody(BodyReader compressed, int64_t bytes_max);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_GZIP_BODY_H_
