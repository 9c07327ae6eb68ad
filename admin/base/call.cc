#include "admin/base/call.h"

#include "absl/strings/escaping.h"
#include "storage/text/text_file.h"

namespace repotxn::admin {

void SetBytes(Json& object, absl::string_view field, const std::string& bytes) {
  const std::string key(field.data(), field.size());
  object[key] = bytes;
  if (!storage::IsUtf8(bytes)) {
    object[key + "_hex"] = absl::BytesToHexString(absl::string_view(bytes.data(), bytes.size()));
  }
}

std::string JsonText(const Json& document, int indent) {
  return document.dump(indent, ' ', false, Json::error_handler_t::replace) + "\n";
}

}  // namespace repotxn::admin
