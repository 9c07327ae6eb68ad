// A request to the administration of a store, and its answer, without any transport.
//
// Values. Thread-compatible.
#ifndef REPOTXN_ADMIN_CALL_H_
#define REPOTXN_ADMIN_CALL_H_

#include <any>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "nlohmann/json.hpp"
#include "server/admin/base/permission.h"
#include "storage/progress.h"
#include "storage/wait_limit.h"

namespace repotxn::admin {

// Keeps the order of its fields.
using Json = nlohmann::ordered_json;

struct Call {
  std::string method = "GET";                // GET, POST, PUT or DELETE
  std::string path;                          // decoded, what stands behind "/api/"
  std::map<std::string, std::string> query;  // decoded
  std::string body;                          // JSON text; empty when there is none
  std::string request_id;                    // of a write: at most 200 bytes; empty is none
  std::string actor;                         // who, for the log
  std::string origin;                        // from where, for the log
  absl::Time deadline = absl::InfiniteFuture();
  PathPrefix prefix = {};                    // the paths that the call may name, change or see
  Right right = Right::kAdmin;               // the caller's; a route may show an administrator more
  // For a long call. When it is cancelled it ends with kCancelled, in a state that its route documents.
  storage::ProgressCallback progress = {};
  storage::CancellationToken cancellation = {};
  // For a route that takes an upload instead of `body`: fills the buffer and returns the number of bytes, zero at the end.
  std::function<absl::StatusOr<size_t>(absl::Span<char>)> input = {};
  // For a route that gives a download: takes its next bytes. They are complete only if the reply is a success.
  std::function<absl::Status(absl::string_view)> output = {};
  // For a commit or merge, which is a push: as in protocol::Request.
  std::any context = {};
  std::vector<std::string> hidden_refs = {};
  // Makes `output` fail, also while it waits for the client. It is called from another thread, and may be unset.
  std::function<void()> cut_off = {};
  // The caller only sends the reply on, and so takes Reply::text as well as Reply::body.
  bool takes_text = false;

  bool is_by_operator() const { return right == Right::kAdmin && prefix.is_whole_store(); }
};

struct Reply {
  int status = 200;  // an HTTP status
  Json body = Json::object();
  // It stays outside the body, so that only ForOperator() can reveal it.
  std::string operator_message = {};
  // Unless it is empty, it is the whole body as JSON text, and `body` has no field. Only a success has it.
  std::string text = {};

  bool ok() const { return status >= 200 && status < 300; }
};

// Most bytes of a body.
inline constexpr size_t kBodyBytesMax = 4 << 20;

// Sets object[field] to `bytes`; when they are not UTF-8 to their printable form, and
// object[field + "_hex"] to all of them.
void SetBytes(Json& object, absl::string_view field, const std::string& bytes);
// The same for a list. If any item needs it, the twin has them all, in the same order.
void SetBytesList(Json& object, const std::string& field, const std::vector<std::string>& items);

// `document` as text on one line or (`indent` > 0) on several, newline at the end. Never fails: what
// is not UTF-8 is written as \xNN.
std::string JsonText(const Json& document, int indent = -1);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_CALL_H_
