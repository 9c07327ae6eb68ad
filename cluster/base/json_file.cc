#include "cluster/base/json_file.h"

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "nlohmann/json.hpp"
#include "storage/base/check.h"
#include "storage/text/json_reader.h"

namespace repotxn::cluster {
namespace {

absl::Status JsonLineError(int line, absl::string_view cause) {
  return absl::InvalidArgumentError(absl::StrCat("line ", line, ": ", cause));
}

absl::Status JsonFileError(const storage::JsonFault& fault) {
  using Kind = storage::JsonFault::Kind;
  if (fault.kind == Kind::kEncoding) return absl::InvalidArgumentError(fault.cause);
  if (fault.kind == Kind::kLimit) return JsonLineError(fault.line, fault.cause);
  if (fault.kind == Kind::kDuplicateField) {
    return JsonLineError(
        fault.line, absl::StrCat("duplicate field ", fault.field, ": it is already set on line ",
                                 fault.first_line));
  }
  // This is all that the parser says of a bare word, or of single or typographic quotes.
  const bool is_unquoted = absl::StartsWith(fault.cause, "invalid literal");
  return JsonLineError(
      fault.line, absl::StrCat("invalid JSON: ",
                               is_unquoted ? "unexpected character; text needs plain double quotes"
                                           : fault.cause));
}

// Takes the lines of `json` and of everything in it from `next_line`.
JsonFileValue WithLines(const nlohmann::ordered_json& json,
                        std::vector<int>::const_iterator& next_line) {
  using Kind = JsonFileValue::Kind;
  JsonFileValue value;
  value.line = *next_line++;
  if (json.is_string()) {
    value.kind = Kind::kString;
    value.text = json.get<std::string>();
  } else if (json.is_boolean() || json.is_number_unsigned()) {
    value.literal = json.dump();
  } else if (json.is_structured()) {
    value.kind = json.is_object() ? Kind::kObject : Kind::kArray;
    for (auto item = json.begin(); item != json.end(); ++item) {
      value.items.push_back(WithLines(*item, next_line));
      if (json.is_object()) value.items.back().name = item.key();
    }
  }
  return value;
}

}  // namespace

const JsonFileValue* JsonFileValue::Find(absl::string_view field) const {
  for (const JsonFileValue& item : items) {
    if (absl::EqualsIgnoreCase(item.name, field)) return &item;
  }
  return nullptr;
}

absl::Status JsonFileValue::Error(absl::string_view cause) const {
  return JsonLineError(line, cause);
}

absl::StatusOr<JsonFileValue> ParseJsonFile(absl::string_view bytes) {
  std::vector<int> lines;
  const storage::JsonReadOptions options = {.subject = "the file",
                                            .depth_max = kJsonFileDepthMax,
                                            .allow_trailing_commas = true,
                                            .ignore_name_case = true,
                                            .lines = &lines};
  nlohmann::ordered_json json;
  if (const auto fault = storage::ReadJson(bytes, options, &json)) return JsonFileError(*fault);
  auto next_line = lines.cbegin();
  JsonFileValue root = WithLines(json, next_line);
  REPOTXN_DCHECK(next_line == lines.cend());
  return root;
}

}  // namespace repotxn::cluster
