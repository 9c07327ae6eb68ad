#include "objects/format/trailing_checksum.h"

#include <algorithm>

#include "absl/strings/escaping.h"
#include "objects/error_detail.h"
#include "objects/format/checksum.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

constexpr int64_t kHashedAtOnce = 256 << 10;

}  // namespace

absl::StatusOr<std::string> VerifyTrailingChecksum(const storage::ReadableFile& file, absl::string_view name,
                                                   ObjectFormat format) {
  const int64_t hash_bytes = static_cast<int64_t>(ObjectIdBytes(format));
  REPOTXN_ASSIGN_OR_RETURN(const int64_t size, file.Size());
  if (size <= hash_bytes) return Damaged("file is too short for its checksum", name, size);
  Checksum hash(format);
  std::string piece;
  int64_t at = 0;
  while (at < size - hash_bytes) {
    piece.resize(static_cast<size_t>(std::min(kHashedAtOnce, size - hash_bytes - at)));
    REPOTXN_ASSIGN_OR_RETURN(const size_t got, file.ReadAt(at, absl::MakeSpan(&piece[0], piece.size())));
    if (got != piece.size()) return Damaged("file is truncated", name, at);
    hash.Add(piece);
    at += static_cast<int64_t>(got);
  }
  std::string recorded(static_cast<size_t>(hash_bytes), '\0');
  REPOTXN_ASSIGN_OR_RETURN(const size_t got, file.ReadAt(at, absl::MakeSpan(&recorded[0], recorded.size())));
  if (got != recorded.size()) return Damaged("file is truncated", name, at);
  REPOTXN_ASSIGN_OR_RETURN(const std::string digest, hash.Digest());
  if (recorded != digest) {
    return Damaged("file does not match its trailing checksum", name, at);
  }
  return absl::BytesToHexString(recorded);
}

}  // namespace repotxn::objects
