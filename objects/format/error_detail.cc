#include "objects/error_detail.h"

#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "storage/base/status_payload.h"

namespace repotxn::objects {
namespace {

constexpr absl::string_view kPayload = "repotxn/objects.detail";

}  // namespace

absl::Status WithDetail(absl::Status status, absl::string_view key, absl::string_view value) {
  if (status.ok()) return status;
  auto fields = storage::FieldsOf(status, kPayload);
  fields.push_back({std::string(key), std::string(value)});
  return storage::WithFields(std::move(status), kPayload, fields);
}

std::string ErrorDetail(const absl::Status& status, absl::string_view key) {
  std::string value;
  // The last one wins: the layer nearest to the caller knows best.
  for (const storage::StatusField& field : storage::FieldsOf(status, kPayload)) {
    if (field.name == key) value = absl::CEscape(field.value);
  }
  return value;
}

absl::Status Damaged(absl::string_view what, absl::string_view file, int64_t offset) {
  return WithDetail(WithDetail(absl::DataLossError(what), "file", file), "offset",
                    absl::StrCat(offset));
}

}  // namespace repotxn::objects
