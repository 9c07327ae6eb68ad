#include "wal/format/format_level.h"

#include <algorithm>
#include <variant>

#include "absl/strings/match.h"
#include "wal/format/note_fields.h"

namespace repotxn::wal {
namespace {

struct OperationLevel {
  FormatLevel operator()(const CreateRepository& op) const { return FormatLevelOfPath(op.path); }
  FormatLevel operator()(const RemoveRepository& op) const { return FormatLevelOfPath(op.path); }
  FormatLevel operator()(const EnsureGroup& op) const { return FormatLevelOfPath(op.path); }
  FormatLevel operator()(const RemoveGroup& op) const { return FormatLevelOfPath(op.path); }
  FormatLevel operator()(const SetPath& op) const {
    return std::max(FormatLevelOfPath(op.path), FormatLevelOfPath(op.old_path));
  }
  template <typename Other>
  FormatLevel operator()(const Other& /*op*/) const {
    return kBaseFormatLevel;
  }
};

bool AddsSharer(const Operation& operation) {
  const auto* const put = std::get_if<PutKey>(&operation);
  return put != nullptr && absl::StartsWith(put->key, kSharerKeyPrefix);
}

}  // namespace

FormatLevel FormatLevelOfPath(absl::string_view path) {
  const bool has_dot_name = absl::StartsWith(path, ".") || absl::StrContains(path, "/.");
  return has_dot_name ? kDotPathFormatLevel : kBaseFormatLevel;
}

bool IsBucketOperation(const Operation& operation) {
  const auto is_record = [](const auto* op) {
    return op != nullptr && op->partition == kNameSpacePartition &&
           absl::StartsWith(op->key, kBucketKeyPrefix);
  };
  return is_record(std::get_if<PutKey>(&operation)) ||
         is_record(std::get_if<DeleteKey>(&operation));
}

FormatLevel FormatLevelOf(RefFormat format) {
  return format == RefFormat::kReftable ? kReftableFormatLevel : kBaseFormatLevel;
}

FormatLevel FormatLevelOf(const Manifest& manifest) {
  static_assert(kNoteFields == 9, "Give the new field a format level; see format_level.h.");
  // Such an entry has no other operations.
  if (!manifest.operations.empty() && IsBucketOperation(manifest.operations.front()))
    return std::ranges::any_of(manifest.operations, AddsSharer) ? kSharingFormatLevel
                                                                : kBucketFormatLevel;
  if (!manifest.note.inventories.empty()) return kInventoryFormatLevel;
  FormatLevel level = manifest.note.ref_formats.empty() ? kBaseFormatLevel : kReftableFormatLevel;
  for (const Operation& operation : manifest.operations) {
    level = std::max(level, std::visit(OperationLevel{}, operation));
  }
  return level;
}

}  // namespace repotxn::wal
