#include "wal/format/journaled_file.h"

#include "storage/base/check.h"
#include "storage/base/checksum.h"
#include "wal/format/byte_order.h"

namespace repotxn::wal {
namespace {

constexpr size_t kJournalHeaderBytes = 32;
constexpr uint32_t kRevocationSize = UINT32_MAX;

}  // namespace

void AppendJournaledFile(const JournaledFile& record, std::string* out) {
  const absl::string_view content = record.content.value_or("");
  REPOTXN_DCHECK(content.size() < kRevocationSize);
  const size_t start = out->size();
  Append64(0, out);
  AppendBytes(record.id.bytes(), out);
  Append32(record.index, out);
  Append32(record.content ? static_cast<uint32_t>(content.size()) : kRevocationSize, out);
  AppendBytes(content, out);
  StoreLittle(storage::Xxh3(absl::string_view(*out).substr(start + 8)), 8, &(*out)[start]);
}

std::optional<JournaledFile> ConsumeJournaledFile(absl::string_view* bytes) {
  if (bytes->size() < kJournalHeaderBytes) return std::nullopt;
  const uint32_t size = Load32(*bytes, 28);
  const size_t end = kJournalHeaderBytes + (size == kRevocationSize ? 0 : size);
  if (end > bytes->size() || Load64(*bytes, 0) != storage::Xxh3(bytes->substr(8, end - 8)))
    return std::nullopt;
  JournaledFile record;
  record.id = *TransactionId::FromBytes(bytes->substr(8, TransactionId::kBytes));
  record.index = Load32(*bytes, 24);
  if (size != kRevocationSize) record.content = bytes->substr(kJournalHeaderBytes, size);
  bytes->remove_prefix(end);
  return record;
}

}  // namespace repotxn::wal
