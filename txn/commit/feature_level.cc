#include "txn/commit/feature_level.h"

#include <optional>
#include <string>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

// A row that cannot be parsed counts as absent, which is the safe side.
absl::StatusOr<std::optional<wal::FormatLevel>> ReadFeatureRow(storage::MetadataStore& metadata) {
  const absl::StatusOr<std::string> row = metadata.Get(kFeatureLevelKey);
  if (absl::IsNotFound(row.status())) return std::nullopt;
  REPOTXN_RETURN_IF_ERROR(row.status());
  wal::FormatLevel level = 0;
  if (!absl::SimpleAtoi(*row, &level)) return std::nullopt;
  return level;
}

}  // namespace

absl::StatusOr<wal::FormatLevel> ReadFeatureLevel(storage::MetadataStore& metadata,
                                                  wal::FormatLevel stored) {
  if (stored < wal::kCompactFormatLevel) return stored;
  REPOTXN_ASSIGN_OR_RETURN(const auto row, ReadFeatureRow(metadata));
  return row.value_or(stored);
}

absl::Status WriteFeatureLevel(storage::MetadataStore& metadata, wal::FormatLevel level) {
  REPOTXN_DCHECK(level >= wal::kBaseFormatLevel);
  storage::MetadataBatch batch;
  batch.Put(kFeatureLevelKey, absl::StrCat(level));
  return metadata.Write(batch, storage::MetadataSync::kSynced);
}

absl::Status BeginFeatureLevel(storage::MetadataStore& metadata, wal::FormatLevel stored) {
  if (stored < wal::kCompactFormatLevel) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto row, ReadFeatureRow(metadata));
  return row ? absl::OkStatus() : WriteFeatureLevel(metadata, wal::kBaseFormatLevel);
}

absl::Status RaiseFeatureLevel(storage::MetadataStore& metadata, wal::FormatLevel level) {
  REPOTXN_ASSIGN_OR_RETURN(const auto row, ReadFeatureRow(metadata));
  return row && *row < level ? WriteFeatureLevel(metadata, level) : absl::OkStatus();
}

absl::Status ForgetFeatureLevel(storage::MetadataStore& metadata) {
  REPOTXN_ASSIGN_OR_RETURN(const auto row, ReadFeatureRow(metadata));
  if (!row || *row >= wal::kBucketFormatLevel) return absl::OkStatus();
  storage::MetadataBatch batch;
  batch.Delete(kFeatureLevelKey);
  return metadata.Write(batch, storage::MetadataSync::kUnsynced);
}

}  // namespace repotxn::txn
