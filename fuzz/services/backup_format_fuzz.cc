// The formats of a backup directory: what decodes encodes to the same bytes, and no file lies
// outside repositories/.
#include <cstdint>
#include <cstdlib>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/backup_directory/backup_format.h"
#include "services/backup_directory/directory_session.h"
#include "services/backup_directory/entry_stream.h"
#include "services/backup_directory/history_claims.h"
#include "txn/format/layout.h"

namespace {

namespace backup = repotxn::txn::backup;

template <typename T, typename Encode>
void CheckBackupRoundTrip(absl::string_view bytes, const absl::StatusOr<T>& value, Encode encode) {
  if (value.ok() && encode(*value) != bytes) std::abort();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const absl::string_view bytes(reinterpret_cast<const char*>(data), size);
  CheckBackupRoundTrip(bytes, backup::DecodeDescriptor(bytes), backup::EncodeDescriptor);
  CheckBackupRoundTrip(bytes, backup::DecodeSegment(bytes), backup::EncodeSegment);
  CheckBackupRoundTrip(bytes, backup::DecodeSplices(bytes), backup::EncodeSplices);
  CheckBackupRoundTrip(bytes, backup::DecodeChunkRef(bytes), backup::EncodeChunkRef);
  CheckBackupRoundTrip(bytes, backup::DecodeBackupStatus(bytes), backup::EncodeBackupStatus);
  CheckBackupRoundTrip(bytes, backup::DecodeBackupLedger(bytes), backup::EncodeBackupLedger);
  const auto item = backup::DecodeItem(bytes);
  CheckBackupRoundTrip(bytes, item, backup::EncodeItem);
  if (item.ok() && !item->file.path.IsWithin(repotxn::txn::layout::Repositories())) std::abort();
  const auto marks = backup::DecodeSegmentMarks(bytes);
  if (marks.ok() != (size % backup::kSegmentMarkBytes == 0)) std::abort();
  const auto frame = backup::DecodeFrame(0, 0, bytes);
  if (frame.ok() && frame->size() + backup::kFrameHeaderBytes != size) std::abort();
  const auto name = backup::ParseSegmentName(bytes);
  if (name && backup::SegmentPath({}, *name).Name() != bytes) std::abort();
  const auto id = backup::ParseDescriptorName(bytes);
  if (id && backup::DescriptorPath(*id).Name() != bytes) std::abort();
  const auto note = backup::ParseHistoryNoteName(bytes);
  if (note && backup::HistoryNotePath(*note).Name() != bytes) std::abort();
  const auto purpose = backup::ParseSessionName(bytes);
  if (purpose && backup::NewSessionName(*purpose).size() != size) std::abort();
  const auto claim = backup::ParseClaimName(bytes);
  if (claim && absl::StrCat(claim->first, "-", claim->second.ToHex()) != bytes) std::abort();

  backup::PieceReader in([left = bytes](std::string*) mutable {
    return absl::StatusOr<absl::string_view>(std::exchange(left, {}));
  });
  const auto entry = backup::ReadEntry(&in);
  if (entry.ok() && backup::AdoptsDirectory(entry->manifest)) std::abort();
  return 0;
}
