// Encodes and decodes manifests and dropped lists. wal/format/manifest.proto is the specification of the
// bytes.
//
// Encoding is deterministic: one manifest has exactly one encoding, the same on every node, and
// only that encoding is accepted: what decodes, encodes to the same bytes again. Version policy: a
// format level or an operation that this program does not know is kUnimplemented, never a guess and
// never damage.
//
// From kCompactFormatLevel on, a manifest with ref changes also has one *compact* encoding, without the
// file operations that follow from them. Both decode to the same Manifest, and the limits are those of the full one.
//
// What is not checked here: meaning. Names, paths, modes and object ids are bytes; txn/ validates a
// decoded manifest wholly before its first effect.
//
// Thread-safe (pure functions).
#ifndef REPOTXN_WAL_MANIFEST_CODEC_H_
#define REPOTXN_WAL_MANIFEST_CODEC_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "wal/format/format_level.h"
#include "wal/operation.h"

namespace repotxn::wal {

// The level of a dropped list. A manifest carries its own FormatLevelOf().
inline constexpr uint32_t kManifestFormatLevel = 1;
// Limits of what is decoded; writers stay below them.
inline constexpr int64_t kManifestBytesMax = 256 << 20;
inline constexpr int64_t kDroppedBytesMax = 16 << 20;
inline constexpr int64_t kManifestOperationsMax = 4 << 20;

// `created_at` is kept to the nanosecond, rounded down.
std::string EncodeManifest(const Manifest& manifest);
// The same, but it gives up once the encoding is longer than `bytes_max`.
std::optional<std::string> EncodeManifestWithin(const Manifest& manifest, int64_t bytes_max);
// The compact encodings. They equal the full ones if there is nothing to leave out. `bytes_max` bounds the full encoding.
std::string EncodeCompactManifest(const Manifest& manifest);
std::optional<std::string> EncodeCompactManifestWithin(const Manifest& manifest, int64_t bytes_max);
// The length of the full encoding. It needs memory only for the note or the largest operation.
int64_t EncodedManifestBytes(const Manifest& manifest);
// kResourceExhausted if neither recovery nor a follower could decode a manifest of that size.
absl::Status CheckManifestLimits(int64_t bytes, int64_t operations);
// Errors: kUnimplemented a newer level or an unknown operation; kDataLoss everything else that is
// not an encoding of a manifest, limits included.
absl::StatusOr<Manifest> DecodeManifest(absl::string_view bytes);
// The same. It also gives the level that a reader of these bytes needs.
absl::StatusOr<Manifest> DecodeManifestAndLevel(absl::string_view bytes, FormatLevel* needed);

// An empty list is the empty string.
std::string EncodeDropped(const std::vector<DroppedRef>& dropped);
// Errors: as DecodeManifest.
absl::StatusOr<std::vector<DroppedRef>> DecodeDropped(absl::string_view bytes);

// The payload files that the operations name, in their order.
std::vector<PayloadFile> PayloadFilesOf(const Manifest& manifest);

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_MANIFEST_CODEC_H_
