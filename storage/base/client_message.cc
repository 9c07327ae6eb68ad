#include "storage/base/client_message.h"

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/base/status_payload.h"

namespace repotxn::storage {

absl::Status WithHostText(const absl::Status& status, absl::string_view text) {
  return WithHostMessage(status, absl::StrCat(status.message(), text));
}

absl::Status WithHostMessage(const absl::Status& status, absl::string_view message) {
  REPOTXN_DCHECK(!status.ok());
  absl::Status told = WithPayloadsOf({status.code(), message}, status);
  SetPayloadText(told, kClientMessagePayload, ClientMessage(status));
  return told;
}

absl::Status Rewrapped(absl::StatusCode code, absl::string_view prefix, const absl::Status& cause) {
  absl::Status told(code, absl::StrCat(prefix, ClientMessage(cause)));
  if (!HasHostText(cause)) return told;
  return WithHostMessage(told, absl::StrCat(prefix, cause.message()));
}

bool HasHostText(const absl::Status& status) {
  return status.GetPayload(kClientMessagePayload).has_value();
}

std::string ClientMessage(const absl::Status& status) {
  const auto kept = status.GetPayload(kClientMessagePayload);
  return kept ? std::string(*kept) : std::string(status.message());
}

}  // namespace repotxn::storage
