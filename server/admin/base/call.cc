#include "server/admin/base/call.h"

#include <algorithm>

#include "absl/strings/escaping.h"
#include "storage/base/clean_text.h"
#include "storage/text/text_file.h"

namespace repotxn::admin {
namespace {

Json WithEscapedBytes(const Json& value) {
  if (value.is_string()) return storage::EscapeInvalidUtf8(value.get_ref<const std::string&>());
  Json copy = value;
  if (copy.is_structured()) {
    for (Json& item : copy) item = WithEscapedBytes(item);
  }
  return copy;
}

}  // namespace

void SetBytes(Json& object, absl::string_view field, const std::string& bytes) {
  const std::string key(field.data(), field.size());
  object[key] = bytes;
  if (!storage::IsUtf8(bytes)) {
    object[key + "_hex"] = absl::BytesToHexString(absl::string_view(bytes.data(), bytes.size()));
  }
}

void SetBytesList(Json& object, const std::string& field, const std::vector<std::string>& items) {
  object[field] = items;
  if (std::ranges::all_of(items, [](const std::string& item) { return storage::IsUtf8(item); })) return;
  Json& twin = object[field + "_hex"] = Json::array();
  for (const std::string& item : items) twin.push_back(absl::BytesToHexString(item));
}

std::string JsonText(const Json& document, int indent) {
  try {
    return document.dump(indent) + "\n";
  } catch (const Json::type_error&) {
    // Bytes that are not UTF-8 are rare, so only they cost a copy.
    return WithEscapedBytes(document).dump(indent, ' ', false, Json::error_handler_t::replace) + "\n";
  }
}

}  // namespace repotxn::admin
