#include "refs/ref_error.h"

#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "storage/base/status_payload.h"

namespace repotxn::refs {
namespace {

constexpr absl::string_view kNameFaultUrl = "repotxn/ref-name-fault";
constexpr absl::string_view kMismatchUrl = "repotxn/ref-mismatch";
constexpr absl::string_view kDirectoryFileUrl = "repotxn/directory-file-conflict";
constexpr absl::string_view kDamageUrl = "repotxn/ref-file-damage";

using storage::WithFields;

// The fields of the payload `url`; no value when there is none or it has another number of fields.
std::optional<std::vector<std::string>> FieldsOf(const absl::Status& status, absl::string_view url,
                                                 size_t count) {
  std::vector<std::string> fields;
  for (auto& field : storage::FieldsOf(status, url)) fields.push_back(std::move(field.value));
  if (fields.size() != count) return std::nullopt;
  return fields;
}

uint64_t DecodedNumber(const std::string& text) {
  uint64_t number = 0;
  return absl::SimpleAtoi(text, &number) ? number : 0;
}

}  // namespace

absl::Status RefNameError(absl::string_view name, size_t offset, absl::string_view rule) {
  return WithFields(absl::InvalidArgumentError("malformed ref name"), kNameFaultUrl,
                    {{"name", std::string(name)},
                     {"offset", absl::StrCat(offset)},
                     {"rule", std::string(rule)}});
}

absl::Status RefMismatchError(const RefMismatch& mismatch) {
  return WithFields(absl::FailedPreconditionError("ref does not have the expected old value"),
                    kMismatchUrl,
                    {{"ref", mismatch.name},
                     {"expected", mismatch.expected},
                     {"found", mismatch.found}});
}

absl::Status DirectoryFileError(const DirectoryFileConflict& conflict) {
  return WithFields(absl::FailedPreconditionError("one ref is a directory of the other"),
                    kDirectoryFileUrl,
                    {{"ref", conflict.wanted}, {"blocked_by", conflict.blocked_by}});
}

absl::Status RefFileDamageError(const RefFileDamage& damage) {
  return WithFields(absl::DataLossError("damaged ref file"), kDamageUrl,
                    {{"file", damage.file},
                     {"line", absl::StrCat(damage.line)},
                     {"rule", damage.rule}});
}

std::optional<RefNameFaultText> RefNameFaultDetail(const absl::Status& status) {
  const auto fields = FieldsOf(status, kNameFaultUrl, 3);
  if (!fields) return std::nullopt;
  return RefNameFaultText{(*fields)[0], DecodedNumber((*fields)[1]), (*fields)[2]};
}

std::optional<RefMismatch> RefMismatchDetail(const absl::Status& status) {
  const auto fields = FieldsOf(status, kMismatchUrl, 3);
  if (!fields) return std::nullopt;
  return RefMismatch{(*fields)[0], (*fields)[1], (*fields)[2]};
}

std::optional<DirectoryFileConflict> DirectoryFileDetail(const absl::Status& status) {
  const auto fields = FieldsOf(status, kDirectoryFileUrl, 2);
  if (!fields) return std::nullopt;
  return DirectoryFileConflict{(*fields)[0], (*fields)[1]};
}

std::optional<RefFileDamage> RefFileDamageDetail(const absl::Status& status) {
  const auto fields = FieldsOf(status, kDamageUrl, 3);
  if (!fields) return std::nullopt;
  return RefFileDamage{(*fields)[0], DecodedNumber((*fields)[1]), (*fields)[2]};
}

}  // namespace repotxn::refs
