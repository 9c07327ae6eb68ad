#include "admin/base/bounded_json.h"

#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "objects/error_detail.h"
#include "storage/text/json_reader.h"

namespace repotxn::admin {

absl::StatusOr<Json> ParseBoundedJson(absl::string_view text, size_t depth_max) {
  using Kind = storage::JsonFault::Kind;
  Json value;
  const std::optional<storage::JsonFault> fault =
      storage::ReadJson(text, {.subject = "the body", .depth_max = depth_max}, &value);
  if (!fault) return absl::StatusOr<Json>(absl::in_place, std::move(value));
  if (fault->kind == Kind::kLimit) return absl::InvalidArgumentError(fault->cause);
  if (fault->kind == Kind::kDuplicateField) {
    return objects::WithDetail(absl::InvalidArgumentError(fault->cause), "field", fault->field);
  }
  const std::string place =
      fault->kind == Kind::kSyntax
          ? absl::StrCat("line ", fault->line, ", column ", fault->column, ": ")
          : "";
  return absl::InvalidArgumentError(
      absl::StrCat("the body is not a JSON object: ", place, fault->cause));
}

}  // namespace repotxn::admin
