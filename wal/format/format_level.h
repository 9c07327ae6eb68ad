// Format levels. A program reads every level up to its kNewestFormatLevel and refuses higher ones.
// Data is written at the lowest level that can express it, so that older programs keep working
// until a newer feature is used.
//
// To add a level: add its constant, report it from FormatLevelOf(), store a sample in
// tests/released/ and extend the tables in docs/internals/formats.md and docs/server/upgrading.md.
// The commit path, followers and store copies need no change.
//
// Thread-safe (pure functions).
#ifndef REPOTXN_WAL_FORMAT_FORMAT_LEVEL_H_
#define REPOTXN_WAL_FORMAT_FORMAT_LEVEL_H_

#include <cstdint>

#include "absl/strings/string_view.h"
#include "wal/operation.h"

namespace repotxn::wal {

using FormatLevel = uint32_t;

// Release 0.1.0.
inline constexpr FormatLevel kBaseFormatLevel = 1;
// A component of the path of a repository or group may start with a dot.
inline constexpr FormatLevel kDotPathFormatLevel = 2;
// A repository may store its refs as reftables, and an entry may change the ref format.
inline constexpr FormatLevel kReftableFormatLevel = 3;
// An entry may carry the inventory of a repository.
inline constexpr FormatLevel kInventoryFormatLevel = 4;
// Packs may be in a bucket instead of on the disk, and an entry may record that.
inline constexpr FormatLevel kBucketFormatLevel = 5;
// Several repositories may share one stored copy of a pack.
inline constexpr FormatLevel kSharingFormatLevel = 6;
// A node of a cluster may have a journal of payload. No entry needs it.
inline constexpr FormatLevel kJournalFormatLevel = 6;
// An entry may leave out the file operations of its ref changes, and outcomes may be stored in
// blocks. Nothing needs this level, and it tells nothing about the features above
// (txn/commit/feature_level.h).
inline constexpr FormatLevel kCompactFormatLevel = 7;
inline constexpr FormatLevel kNewestFormatLevel = kCompactFormatLevel;

// The logged keys that are records about a bucket (txn/format/bundle.h) begin like this.
inline constexpr absl::string_view kBucketKeyPrefix = "b";
// Those among them that need kSharingFormatLevel.
inline constexpr absl::string_view kSharerKeyPrefix = "bs";
bool IsBucketOperation(const Operation& operation);

// The lowest level that can record the path of a repository or group.
FormatLevel FormatLevelOfPath(absl::string_view path);
// The lowest level of a store with a repository in this format.
FormatLevel FormatLevelOf(RefFormat format);
// The lowest level that can record the manifest and its effects. Does not allocate.
FormatLevel FormatLevelOf(const Manifest& manifest);

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_FORMAT_FORMAT_LEVEL_H_
