// The response to a long call as a stream of JSON objects, one per line
// (docs/reference/http-api.md):
//
//   {"progress": {"step": TEXT, "done": N, "total": N, "unit": "items" or "bytes"}}
//   {"keep_alive": true}
//   {"data": N}                    followed by N bytes of a download
//   {"status": N, "reply": {...}}  the last line
//
// Thread-compatible.
#ifndef REPOTXN_ADMIN_CALL_STREAM_H_
#define REPOTXN_ADMIN_CALL_STREAM_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "server/admin/base/call.h"
#include "storage/progress.h"

namespace repotxn::admin {

inline constexpr absl::string_view kCallStreamType = "application/x-ndjson";
// With data between its lines, a stream is no longer NDJSON.
inline constexpr absl::string_view kDownloadStreamType = "application/vnd.repotxn.download";

inline constexpr absl::string_view kKeepAliveLine = "{\"keep_alive\":true}\n";
std::string ProgressStreamLine(const storage::Progress& progress);
std::string DataStreamLine(size_t bytes);
std::string ReplyStreamLine(const Reply& reply);

class CallStreamReader {
 public:
  // Passes progress and data to `call`, which must outlive it.
  explicit CallStreamReader(const Call* call) : call_(*call) {}

  // Takes the next bytes, in pieces of any size. Lines of an unknown kind are skipped.
  // Errors: kDataLoss for a malformed stream, and those of Call::output.
  absl::Status Feed(absl::string_view bytes);
  // Set once the last line has been read. A stream that ends without it is broken.
  const std::optional<Reply>& reply() const { return reply_; }

 private:
  absl::Status TakeLine(const std::string& text);

  const Call& call_;
  std::string line_;
  uint64_t data_left_ = 0;
  std::optional<Reply> reply_;
};

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_CALL_STREAM_H_
