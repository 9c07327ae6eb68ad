// Error messages that tell the host more than its clients may know, such as the paths of other
// repositories. Private to the library. Thread-safe.
#ifndef REPOTXN_STORAGE_BASE_CLIENT_MESSAGE_H_
#define REPOTXN_STORAGE_BASE_CLIENT_MESSAGE_H_

#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"

namespace repotxn::storage {

inline constexpr absl::string_view kClientMessagePayload = "repotxn/for_client";

// Appends `text` to the message of an error, but not to its ClientMessage().
absl::Status WithHostText(const absl::Status& status, absl::string_view text);
// Replaces the message of an error, but not its ClientMessage().
absl::Status WithHostMessage(const absl::Status& status, absl::string_view message);
bool HasHostText(const absl::Status& status);

// Returns an error without the payloads of `cause`, whose messages are those of `cause` behind
// `prefix`. Quoting cause.message() instead would hand the host's text to clients.
absl::Status Rewrapped(absl::StatusCode code, absl::string_view prefix, const absl::Status& cause);

// The message to send to a Git or HTTP client.
std::string ClientMessage(const absl::Status& status);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_BASE_CLIENT_MESSAGE_H_
