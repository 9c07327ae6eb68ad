// The rows of a replicated store, and what its nodes say of their logs: whatever decodes must encode to the very same bytes, since
// the sequencer compares them.
#include <cstdint>
#include <cstdlib>
#include <string>

#include "wal/replicated/log_history.h"
#include "wal/replicated/replica_memory.h"
#include "wal/replicated/replica_rows.h"
#include "wal/replicated/replica_view.h"

namespace {

template <typename Value, typename Decode, typename Encode>
void RoundTrip(const std::string& bytes, const Decode& decode, const Encode& encode) {
  const absl::StatusOr<Value> value = decode(bytes);
  if (value.ok() && encode(*value) != bytes) std::abort();
}

}  // namespace

// First byte: which row.
extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace repotxn::wal;  // NOLINT: all of it is about these
  if (size == 0) return 0;
  const std::string bytes(reinterpret_cast<const char*>(data) + 1, size - 1);
  switch (data[0] % 7) {
    case 0: RoundTrip<ReplicaRecord>(bytes, DecodeRecord, EncodeRecord); break;
    case 1: RoundTrip<LogHead>(bytes, DecodeHead, EncodeHead); break;
    case 2: RoundTrip<LogPosition>(bytes, DecodeReplicaPosition, EncodeReplicaPosition); break;
    case 3: RoundTrip<ReplicaView>(bytes, DecodeReplicaView, EncodeReplicaView); break;
    case 5: RoundTrip<LogHistory>(bytes, LogHistory::Decode, [](const LogHistory& history) { return history.Encode(); }); break;
    case 6: RoundTrip<ReplicaMemory>(bytes, DecodeReplicaMemory, EncodeReplicaMemory); break;
    default: {
      RoundTrip<LogRow>(bytes, DecodeLogRow, [](const LogRow& row) { return EncodeLogRow(row); });
      const absl::StatusOr<LogRow> row = DecodeLogRow(bytes);
      if (!row.ok()) break;
      const absl::StatusOr<SealedEntry> entry = EntryOfRow(*row, LogPosition());
      if (entry.ok() && EncodeLogRow(row->configuration, row->holders, *entry) != bytes) std::abort();
    }
  }
  return 0;
}
