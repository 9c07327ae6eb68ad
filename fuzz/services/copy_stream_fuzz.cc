// The streams of a copied store: whatever pieces they come in, the same items come out, and those encode to the very bytes that
// were read.
#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <string>

#include "absl/status/status.h"
#include "services/scan/copy_stream.h"

namespace {

using repotxn::txn::CopiedItem;
using repotxn::txn::CopyStreamReader;

struct Outcome {
  std::string again;  // what was read, encoded
  bool is_whole = false;
  absl::StatusCode code = absl::StatusCode::kOk;

  friend bool operator==(const Outcome&, const Outcome&) = default;
};

Outcome Read(absl::string_view bytes, bool has_rows, size_t piece_bytes) {
  Outcome outcome;
  CopyStreamReader reader = has_rows ? CopyStreamReader::OfRows([&](absl::string_view key, absl::string_view value) {
    repotxn::txn::AppendCopiedRow(key, value, &outcome.again);
    return absl::OkStatus();
  })
                                     : CopyStreamReader::OfItems([&](const CopiedItem& item) {
                                         repotxn::txn::AppendCopiedItem(item, &outcome.again);
                                         return absl::OkStatus();
                                       });
  while (!bytes.empty()) {
    const absl::string_view piece = bytes.substr(0, piece_bytes);
    const absl::Status fed = reader.Feed(piece);
    outcome.code = fed.code();
    if (!fed.ok()) return outcome;
    bytes.remove_prefix(piece.size());
  }
  outcome.is_whole = reader.Finish().ok();
  return outcome;
}

}  // namespace

// First byte: which stream, and the size of the pieces.
extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  const absl::string_view bytes(reinterpret_cast<const char*>(data) + 1, size - 1);
  const bool has_rows = (data[0] & 1) != 0;
  const Outcome outcome = Read(bytes, has_rows, bytes.size());
  if (outcome.again != bytes.substr(0, outcome.again.size())) std::abort();
  if (outcome.is_whole && outcome.again.size() != bytes.size()) std::abort();
  if (Read(bytes, has_rows, size_t{1} + (data[0] >> 1)) != outcome) std::abort();
  return 0;
}
