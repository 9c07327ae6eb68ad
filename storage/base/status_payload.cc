#include "storage/base/status_payload.h"

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"

namespace repotxn::storage {

void SetPayloadText(absl::Status& status, absl::string_view url, absl::string_view text) {
  status.SetPayload(url, absl::Cord(text));
}

absl::Status WithFields(absl::Status status, absl::string_view url,
                        const std::vector<StatusField>& fields) {
  std::string text;
  for (const StatusField& field : fields) {
    absl::StrAppend(&text, text.empty() ? "" : "; ", field.name, "=",
                    absl::StrReplaceAll(field.value, {{";", ";;"}}));
  }
  SetPayloadText(status, url, text);
  return status;
}

std::vector<StatusField> FieldsOf(const absl::Status& status, absl::string_view url) {
  const std::string text(status.GetPayload(url).value_or(absl::Cord()));
  std::vector<StatusField> fields;
  for (absl::string_view rest = text; !rest.empty();) {
    const size_t equals = rest.find('=');
    if (equals == absl::string_view::npos) return {};
    StatusField& field = fields.emplace_back();
    field.name = std::string(rest.substr(0, equals));
    rest.remove_prefix(equals + 1);
    while (!rest.empty() && !absl::ConsumePrefix(&rest, "; ")) {
      field.value += rest.front();
      rest.remove_prefix(1);
      if (field.value.back() == ';' && !absl::ConsumePrefix(&rest, ";")) return {};
    }
  }
  return fields;
}

absl::Status WithPayloadsOf(absl::Status status, const absl::Status& cause) {
  cause.ForEachPayload([&status](absl::string_view url, const absl::Cord& payload) {
    status.SetPayload(url, payload);
  });
  return status;
}

}  // namespace repotxn::storage
