#include "server/admin/base/redaction.h"

#include <algorithm>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace repotxn::admin {

std::string WithoutRefsAndIds(absl::string_view text) {
  // The file name of a loose object lacks the first two digits of its id.
  constexpr size_t kIdDigitsMin = 38;
  std::string kept;
  while (!text.empty()) {
    const size_t digits = std::min(text.find_first_not_of("0123456789abcdef"), text.size());
    const bool starts_word =
        kept.empty() || !absl::ascii_isalnum(static_cast<unsigned char>(kept.back()));
    if (starts_word && absl::StartsWith(text, "refs/")) {
      kept += "refs/...";
      // A ref name may contain quotes and commas, but none of these.
      text.remove_prefix(std::min(text.find_first_of(" :\n"), text.size()));
    } else if (digits >= kIdDigitsMin && !kept.ends_with("pack-")) {
      kept += "<id>";
      text.remove_prefix(digits);
    } else {
      const absl::string_view plain = text.substr(0, std::max<size_t>(digits, 1));
      absl::StrAppend(&kept, plain);
      text.remove_prefix(plain.size());
    }
  }
  return kept;
}

void RemoveRefsAndIds(Json& document) {
  if (document.is_string()) {
    document = WithoutRefsAndIds(document.get_ref<const std::string&>());
  } else if (document.is_array()) {
    for (Json& item : document) RemoveRefsAndIds(item);
  } else if (document.is_object()) {
    std::vector<std::string> hex_twins;
    for (const auto& field : document.items()) {
      const std::string& key = field.key();
      if (key == "path" || key == "repository" || key == "repositories" || key == "name" ||
          key == "node" || key.ends_with("_hex")) {
        continue;
      }
      Json& value = field.value();
      const Json before = value.is_string() ? value : Json();
      RemoveRefsAndIds(value);
      if (value.is_string() && value != before) hex_twins.push_back(key + "_hex");
    }
    for (const std::string& twin : hex_twins) document.erase(twin);
  }
}

}  // namespace repotxn::admin
