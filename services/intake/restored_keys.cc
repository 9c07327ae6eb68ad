#include "services/intake/restored_keys.h"

#include <algorithm>
#include <cstddef>

#include "absl/functional/function_ref.h"
#include "services/scan/copy_stream.h"
#include "storage/status_macros.h"
#include "wal/format/byte_order.h"

namespace repotxn::txn {
namespace {

// One transaction holds them all in memory.
constexpr size_t kRestoredKeysBytesMax = 128 << 20;
constexpr size_t kRestoredKeysLengthBytes = 4;

absl::Status MalformedRestoredKeys() {
  return absl::InvalidArgumentError(
      "malformed stream: expected a restored repository that starts with its keys");
}

absl::Status PassRestoredKeyBytes(const ByteSource& stream, size_t size,
                                  absl::FunctionRef<bool(absl::string_view)> take) {
  std::string buffer(std::min<size_t>(size, 64 << 10), '\0');
  while (size > 0) {
    REPOTXN_ASSIGN_OR_RETURN(const size_t read, stream(absl::MakeSpan(buffer).subspan(0, size)));
    if (read == 0 || !take({buffer.data(), read})) return MalformedRestoredKeys();
    size -= read;
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::string> EncodeRestoredKeys(Transaction& transaction, const RepositoryId& id) {
  constexpr int kPageRows = 64;
  std::string encoded(kRestoredKeysLengthBytes, '\0');
  for (std::string first; true;) {
    REPOTXN_ASSIGN_OR_RETURN(
        RestoredKeys page, transaction.ScanKeys(KeySpace::OfRepository(id), first, "", kPageRows));
    // The last row of a full page starts the next one.
    const bool is_last = std::ssize(page) < kPageRows;
    if (!is_last) {
      first = std::move(page.back().first);
      page.pop_back();
    }
    for (const auto& [key, value] : page) AppendCopiedRow(key, value, &encoded);
    if (encoded.size() > kRestoredKeysBytesMax) {
      return absl::ResourceExhaustedError(
          "the repository has more than 128 MiB of keys; restore the whole store instead");
    }
    if (is_last) break;
  }
  wal::StoreLittle(encoded.size() - kRestoredKeysLengthBytes, kRestoredKeysLengthBytes,
                   encoded.data());
  return encoded;
}

absl::StatusOr<RestoredKeys> ReadRestoredKeys(const ByteSource& stream) {
  std::string length;
  REPOTXN_RETURN_IF_ERROR(
      PassRestoredKeyBytes(stream, kRestoredKeysLengthBytes, [&](absl::string_view bytes) {
        wal::AppendBytes(bytes, &length);
        return true;
      }));
  const size_t size = wal::Load32(length, 0);
  if (size > kRestoredKeysBytesMax) return MalformedRestoredKeys();
  RestoredKeys keys;
  auto reader = CopyStreamReader::OfRows([&](absl::string_view key, absl::string_view value) {
    if (!keys.empty() && key <= keys.back().first) return MalformedRestoredKeys();
    keys.emplace_back(key, value);
    return absl::OkStatus();
  });
  REPOTXN_RETURN_IF_ERROR(PassRestoredKeyBytes(
      stream, size, [&](absl::string_view bytes) { return reader.Feed(bytes).ok(); }));
  if (!reader.Finish().ok()) return MalformedRestoredKeys();
  return keys;
}

}  // namespace repotxn::txn
