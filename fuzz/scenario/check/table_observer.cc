#include "fuzz/scenario/check/table_observer.h"

#include <algorithm>
#include <cstdint>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "fuzz/scenario/sample_objects.h"
#include "fuzz/scenario/store/settings.h"
#include "storage/status_macros.h"

namespace repotxn::scenario {
namespace {

// Version 1 of the format is the one for SHA-1. The header of version 2 also names the hash.
bool HasVersionOne() { return CurrentSettings().format == ObjectFormat::kSha1; }
constexpr size_t kTableFooterFieldsBytes = 44;

// Reading past the end yields nothing and is remembered.
class TableCursor {
 public:
  explicit TableCursor(absl::string_view bytes) : rest_(bytes) {}

  absl::string_view Bytes(size_t count) {
    is_overrun_ |= count > rest_.size();
    const absl::string_view bytes = rest_.substr(0, count);
    rest_.remove_prefix(bytes.size());
    return bytes;
  }
  uint64_t Number(size_t bytes) {
    uint64_t number = 0;
    for (const char byte : Bytes(bytes)) number = number << 8 | static_cast<unsigned char>(byte);
    return number;
  }
  uint64_t Varint() {
    for (uint64_t number = 0;; number = (number + 1) << 7) {
      const uint64_t byte = Number(1);
      number |= byte & 0x7f;
      if (byte < 0x80) return number;
    }
  }
  std::string Object() {
    return SampleName(absl::BytesToHexString(Bytes(ObjectIdBytes(CurrentSettings().format))));
  }

  bool is_at_end() const { return rest_.empty(); }
  bool is_overrun() const { return is_overrun_; }

 private:
  absl::string_view rest_;
  bool is_overrun_ = false;
};

// `name` is that of the preceding record.
bool ApplyRefRecords(absl::string_view records, uint64_t index_range, std::string* name,
                     Rows* rows) {
  TableCursor in(records);
  while (!in.is_at_end()) {
    const uint64_t shared = in.Varint();
    const uint64_t suffix_and_type = in.Varint();
    const std::string next = absl::StrCat(name->substr(0, shared), in.Bytes(suffix_and_type >> 3));
    const uint64_t type = suffix_and_type & 7;
    if (shared > name->size() || next <= *name || type > 3 || in.Varint() > index_range)
      return false;
    *name = next;
    const std::string key = absl::StrCat("ref:", next);
    if (type == 0) {
      rows->erase(key);
    } else if (type == 3) {
      (*rows)[key] = std::string(in.Bytes(in.Varint()));
    } else {
      const std::string object = in.Object();
      const std::string peeled = type == 2 ? in.Object() : "";
      // Git trusts the table: it takes a ref without a peeled id for one that is not a tag.
      const bool is_right = peeled == (object == "tag" ? FindSample(object)->parent : "");
      (*rows)[key] = is_right ? object : absl::StrCat(object, "^", OrDash(peeled));
    }
  }
  return !in.is_overrun();
}

// `last_index` is the highest update index of the older tables.
bool ApplyTable(absl::string_view table, uint64_t* last_index, Rows* rows) {
  const size_t header_bytes = HasVersionOne() ? 24 : 28;
  const size_t footer_bytes = header_bytes + kTableFooterFieldsBytes;
  if (table.size() < header_bytes + footer_bytes) return false;
  const absl::string_view header = table.substr(0, header_bytes);
  const absl::string_view blocks = table.substr(0, table.size() - footer_bytes);
  if (!absl::StartsWith(header, HasVersionOne() ? "REFT\1" : "REFT\2") ||
      !absl::StartsWith(table.substr(blocks.size()), header))
    return false;
  TableCursor indexes(header.substr(8));
  const uint64_t first_index = indexes.Number(8);
  if (first_index <= *last_index) return false;
  *last_index = indexes.Number(8);
  if (*last_index < first_index) return false;

  std::string name;
  // The length of the first block includes the header of the file.
  size_t begin = 0;
  for (size_t at = header_bytes; at < blocks.size() && blocks[at] == 'r'; at = begin) {
    const size_t end = begin + TableCursor(blocks.substr(at + 1)).Number(3);
    if (end > blocks.size() || end < at + 6) return false;
    const size_t trailer = 2 + 3 * TableCursor(blocks.substr(end - 2)).Number(2);
    if (end < at + 4 + trailer || !ApplyRefRecords(blocks.substr(at + 4, end - trailer - at - 4),
                                                   *last_index - first_index, &name, rows))
      return false;
    begin = std::min(blocks.find_first_not_of('\0', end), blocks.size());
  }
  return true;
}

}  // namespace

absl::StatusOr<Rows> TakeTables(storage::FileSystem& fs, const storage::StorePath& directory,
                                std::map<std::string, storage::FileKind>* tree) {
  const auto fault = [&](absl::string_view path, absl::string_view what) {
    return absl::DataLossError(
        absl::StrCat(path, " in the reftable repository ", directory.text(), " ", what));
  };
  const auto take = [&](const std::string& path) -> absl::StatusOr<std::string> {
    const auto entry = tree->extract(path);
    if (entry.empty() || entry.mapped() != storage::FileKind::kRegular)
      return fault(path, "is not a file");
    return storage::ReadFile(fs, directory / path);
  };
  REPOTXN_ASSIGN_OR_RETURN(const std::string head, take("HEAD"));
  if (head != "ref: refs/heads/.invalid\n") return fault("HEAD", "is not a stub");
  REPOTXN_RETURN_IF_ERROR(take("refs/heads").status());
  REPOTXN_ASSIGN_OR_RETURN(const std::string list, take("reftable/tables.list"));

  Rows rows = {{"format", kReftable}};
  uint64_t last_index = 0;
  for (const absl::string_view name : absl::StrSplit(list, '\n', absl::SkipEmpty())) {
    const std::string path = absl::StrCat("reftable/", name);
    REPOTXN_ASSIGN_OR_RETURN(const std::string table, take(path));
    if (!ApplyTable(table, &last_index, &rows)) return fault(path, "is malformed");
  }
  tree->erase("reftable");
  for (const auto& [path, kind] : *tree) {
    const bool is_loose_ref = path.starts_with("refs/") && kind != storage::FileKind::kDirectory;
    if (is_loose_ref || path == "packed-refs" || IsTablePath(path))
      return fault(path, "is left over");
  }
  return rows;
}

}  // namespace repotxn::scenario
