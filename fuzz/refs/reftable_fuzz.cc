// One reftable file. A table that is accepted has ascending names, a seek agrees with a scan, and
// the writer reproduces its records.
#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <string>
#include <utility>
#include <vector>

#include "refs/reftable/table.h"
#include "refs/reftable/table_writer.h"
#include "storage/base/big_endian.h"

namespace {

namespace reftable = repotxn::refs::reftable;
using repotxn::ObjectFormat;

struct ScannedRecord {
  std::string name;
  uint64_t update_index = 0;
  reftable::Record::Kind kind = reftable::Record::Kind::kDeletion;
  std::string value;

  bool operator==(const ScannedRecord&) const = default;
};

std::vector<ScannedRecord> ScanTable(const reftable::Table& table) {
  const reftable::TableLayout& layout = table.layout();
  std::vector<ScannedRecord> records;
  for (reftable::TableCursor cursor(table, ""); !cursor.done(); cursor.Next()) {
    const reftable::Record record = cursor.record();
    if ((!records.empty() && records.back().name >= record.name) ||
        record.update_index < layout.min_update_index ||
        record.update_index > layout.max_update_index ||
        std::max(record.name.size(), record.value.size()) > layout.longest_name) {
      std::abort();
    }
    records.push_back(
        {std::string(record.name), record.update_index, record.kind, std::string(record.value)});
  }
  if (records.size() != layout.ref_records) std::abort();
  return records;
}

void CheckTableSeeks(const reftable::Table& table, const std::vector<ScannedRecord>& records) {
  // A sample, because a seek may scan a whole block.
  for (size_t i = 0; i < records.size(); i += 1 + records.size() / 8) {
    const std::string& name = records[i].name;
    for (const std::string& from : {name, name + '\0', name.substr(0, name.size() - 1)}) {
      const auto expected = std::partition_point(
          records.begin(), records.end(), [&](const auto& record) { return record.name < from; });
      const reftable::TableCursor cursor(table, from);
      if (cursor.done() != (expected == records.end())) std::abort();
      if (!cursor.done() && cursor.name() != expected->name) std::abort();
    }
  }
}

void CheckTableBytes(const std::string& bytes, ObjectFormat format) {
  const auto table = reftable::Table::Parse(bytes, format);
  if (absl::IsDataLoss(table.status())) return;
  if (!table.ok()) std::abort();
  const std::vector<ScannedRecord> records = ScanTable(*table);
  CheckTableSeeks(*table, records);

  // The smallest blocks that the writer allows give the deepest index.
  const reftable::TableLayout& layout = table->layout();
  reftable::TableWriter writer(
      {format, layout.min_update_index, layout.max_update_index, 2 * layout.longest_name + 128});
  for (const ScannedRecord& record : records) {
    writer.Add({record.name, record.update_index, record.kind, record.value});
  }
  const auto written = reftable::Table::Parse(std::move(writer).Finish(), format);
  if (!written.ok() || ScanTable(*written) != records) std::abort();
}

// Makes the footer repeat the header and gives it its checksum, which mutations would never do.
std::string WithRepairedFooter(std::string bytes) {
  const size_t header =
      reftable::kVersion1HeaderBytes + (bytes.size() > 4 && bytes[4] == 2 ? 4 : 0);
  if (bytes.size() < 2 * header + reftable::kFooterTailBytes) return bytes;
  const size_t footer = bytes.size() - header - reftable::kFooterTailBytes;
  std::copy_n(bytes.data(), header, &bytes[footer]);
  bytes.resize(bytes.size() - 4);
  repotxn::AppendBigEndian(reftable::FooterChecksum(absl::string_view(bytes).substr(footer)), 4,
                           &bytes);
  return bytes;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string bytes(reinterpret_cast<const char*>(data), size);
  const std::string repaired = WithRepairedFooter(bytes);
  for (const ObjectFormat format : {ObjectFormat::kSha1, ObjectFormat::kSha256}) {
    CheckTableBytes(repaired, format);
    if (repaired != bytes) CheckTableBytes(bytes, format);
  }
  return 0;
}
