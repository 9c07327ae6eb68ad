#include "server/admin/base/json_fields.h"

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "objects/error_detail.h"
#include "server/admin/base/bounded_json.h"
#include "storage/status_macros.h"

namespace repotxn::admin {
namespace {

absl::StatusOr<std::string> AsString(const Json& value, const std::string& name) {
  if (!value.is_string()) return FieldError("invalid field: expected a string", name);
  return value.get<std::string>();
}

}  // namespace

absl::Status FieldError(absl::string_view message, absl::string_view field) {
  const absl::Status status = absl::InvalidArgumentError(message);
  return field.empty() ? status : objects::WithDetail(status, "field", field);
}

absl::StatusOr<JsonFields> JsonFields::Parse(absl::string_view text) {
  if (text.size() > kBodyBytesMax) return absl::ResourceExhaustedError("the body is too large");
  REPOTXN_ASSIGN_OR_RETURN(Json value, ParseBoundedJson(text, kDepthMax));
  if (!value.is_object()) return absl::InvalidArgumentError("the body is not a JSON object");
  return JsonFields(std::move(value));
}

const Json* JsonFields::Find(const std::string& name) {
  for (auto field = object_.begin(); field != object_.end(); ++field) {
    if (!absl::EqualsIgnoreCase(field.key(), name)) continue;
    asked_.insert(field.key());
    return &*field;
  }
  return nullptr;
}

absl::StatusOr<std::optional<std::string>> JsonFields::OptionalString(const std::string& name) {
  const Json* found = Find(name);
  if (found == nullptr) return std::optional<std::string>();
  REPOTXN_ASSIGN_OR_RETURN(std::string text, AsString(*found, name));
  return std::optional<std::string>(std::move(text));
}

absl::StatusOr<std::string> JsonFields::String(const std::string& name) {
  REPOTXN_ASSIGN_OR_RETURN(std::optional<std::string> text, OptionalString(name));
  if (!text) return FieldError("missing required field", name);
  return *std::move(text);
}

absl::StatusOr<std::string> JsonFields::StringOr(const std::string& name,
                                                 const std::string& fallback) {
  REPOTXN_ASSIGN_OR_RETURN(std::optional<std::string> text, OptionalString(name));
  return std::move(text).value_or(fallback);
}

absl::StatusOr<bool> JsonFields::BoolOr(const std::string& name, bool fallback) {
  const Json* found = Find(name);
  if (found == nullptr) return fallback;
  if (!found->is_boolean()) return FieldError("invalid field: expected true or false", name);
  return found->get<bool>();
}

absl::StatusOr<bool> JsonFields::Bool(const std::string& name) {
  if (Find(name) == nullptr) return FieldError("missing required field", name);
  return BoolOr(name, false);
}

absl::StatusOr<std::optional<int64_t>> JsonFields::OptionalInteger(const std::string& name) {
  const Json* found = Find(name);
  if (found == nullptr) return std::optional<int64_t>();
  // One above the range of int64_t is kept as unsigned, and would come out negative.
  const bool fits = found->is_number_integer() && !(found->is_number_unsigned() && found->get<uint64_t>() > INT64_MAX);
  if (!fits) return FieldError("invalid field: expected an integer", name);
  return std::optional<int64_t>(found->get<int64_t>());
}

absl::StatusOr<std::string> JsonFields::Bytes(const std::string& name) {
  REPOTXN_ASSIGN_OR_RETURN(std::optional<std::string> text, OptionalString(name));
  const std::string hex_name = name + "_hex";
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<std::string> hex, OptionalString(hex_name));
  if (!text && !hex) return FieldError("missing required field", name);
  if (text && hex) {
    return FieldError("expected exactly one of the field and its _hex form", name);
  }
  if (text) return *std::move(text);
  if (hex->size() % 2 != 0 ||
      hex->find_first_not_of("0123456789abcdefABCDEF") != std::string::npos) {
    return FieldError("invalid field: expected pairs of hexadecimal digits", hex_name);
  }
  return absl::HexStringToBytes(*hex);
}

absl::StatusOr<std::optional<std::vector<std::string>>> JsonFields::OptionalStrings(
    const std::string& name) {
  const Json* found = Find(name);
  if (found == nullptr) return std::optional<std::vector<std::string>>();
  if (!found->is_array()) return FieldError("invalid field: expected an array", name);
  std::vector<std::string> list;
  for (const Json& item : *found) {
    REPOTXN_ASSIGN_OR_RETURN(std::string text, AsString(item, name));
    list.push_back(std::move(text));
  }
  return std::optional<std::vector<std::string>>(std::move(list));
}

absl::StatusOr<std::vector<JsonFields>> JsonFields::Objects(const std::string& name) {
  const Json* found = Find(name);
  if (found == nullptr) return FieldError("missing required field", name);
  if (!found->is_array()) return FieldError("invalid field: expected an array", name);
  std::vector<JsonFields> list;
  for (const Json& item : *found) {
    if (!item.is_object()) return FieldError("invalid field: expected an array of objects", name);
    list.push_back(JsonFields(item));
  }
  return list;
}

absl::StatusOr<JsonFields> JsonFields::Object(const std::string& name) {
  const Json* found = Find(name);
  if (found == nullptr) return FieldError("missing required field", name);
  if (!found->is_object()) return FieldError("invalid field: expected an object", name);
  return JsonFields(*found);
}

bool JsonFields::Has(const std::string& name) const {
  for (const auto& field : object_.items()) {
    if (absl::EqualsIgnoreCase(field.key(), name) || absl::EqualsIgnoreCase(field.key(), name + "_hex")) return true;
  }
  return false;
}

absl::Status JsonFields::Finish() const {
  for (const auto& [name, value] : object_.items()) {
    if (asked_.count(name) > 0) continue;
    const auto is_same = [&given = name](const std::string& asked) { return absl::EqualsIgnoreCase(asked, given); };
    return FieldError(absl::c_any_of(asked_, is_same) ? "duplicate field" : "unknown field", name);
  }
  return absl::OkStatus();
}

}  // namespace repotxn::admin
