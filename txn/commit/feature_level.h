// The *feature level* is the format level that a store would have if it were not compact.
//
// Nearly every store reaches wal::kCompactFormatLevel, so that level says nothing about reftables
// or a bucket, and a store that has neither must not pay for them. A single node therefore keeps
// that level in a row, and raises the row before it uses a further feature. Without the row, as in
// a cluster, any feature may be in use.
//
// The caller makes one change at a time. Errors are those of the metadata store.
#ifndef REPOTXN_TXN_COMMIT_FEATURE_LEVEL_H_
#define REPOTXN_TXN_COMMIT_FEATURE_LEVEL_H_

#include "absl/status/statusor.h"
#include "storage/kv/metadata_store.h"
#include "wal/format/format_level.h"

namespace repotxn::txn {

// The level in decimal. It counts only once the store is compact.
inline constexpr absl::string_view kFeatureLevelKey = "m/feature-level";

// `stored` is the store's format level.
absl::StatusOr<wal::FormatLevel> ReadFeatureLevel(storage::MetadataStore& metadata,
                                                  wal::FormatLevel stored);
// Call it with the store's format level before that becomes compact. Durable on return.
absl::Status WriteFeatureLevel(storage::MetadataStore& metadata, wal::FormatLevel level);
// Gives a compact store with an empty log the row, if it lacks one. Durable on return.
absl::Status BeginFeatureLevel(storage::MetadataStore& metadata, wal::FormatLevel stored);
// Raises the row to at least `level`, if there is a row. Durable on return.
absl::Status RaiseFeatureLevel(storage::MetadataStore& metadata, wal::FormatLevel level);
// For a node of a cluster, which does not keep the row up to date. Not synced. A row that rules out
// no feature stays, because it may be the only sign of evicted packs.
absl::Status ForgetFeatureLevel(storage::MetadataStore& metadata);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_COMMIT_FEATURE_LEVEL_H_
