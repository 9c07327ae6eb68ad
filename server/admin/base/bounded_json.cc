#include "server/admin/base/bounded_json.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "objects/error_detail.h"
#include "storage/text/json_reader.h"

namespace repotxn::admin {

absl::StatusOr<Json> ParseBoundedJson(absl::string_view text, size_t depth_max) {
  auto value = storage::ReadJson(text, {.depth_max = depth_max});
  if (value.has_value()) return absl::StatusOr<Json>(absl::in_place, *std::move(value));
  const auto& [message, field] = value.error();
  const absl::Status status = absl::InvalidArgumentError(absl::StrCat("request body, ", message));
  return field.empty() ? status : objects::WithDetail(status, "field", field);
}

}  // namespace repotxn::admin
