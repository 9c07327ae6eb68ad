#include "refs/reftable/stack.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "refs/ref_error.h"
#include "refs/ref_name.h"
#include "refs/reftable/table_writer.h"
#include "storage/base/check.h"
#include "storage/base/checksum.h"
#include "storage/base/errno_status.h"
#include "storage/base/status_payload.h"
#include "storage/status_macros.h"

namespace repotxn::refs::reftable {
namespace {

constexpr size_t kGeometricFactor = 2;
constexpr int kLoadAttemptsMax = 16;
constexpr int64_t kListBytesMax = 16 << 20;
// Leaves room for more batches than a repository can ever have.
constexpr uint64_t kUpdateIndexMax = uint64_t{1} << 62;

absl::StatusOr<NamedTable> NameNewTable(std::string bytes, ObjectFormat format) {
  REPOTXN_ASSIGN_OR_RETURN(Table table, Table::Parse(std::move(bytes), format));
  std::string name = absl::StrFormat("0x%012x-0x%012x-%016x.ref", table.layout().min_update_index,
                                     table.layout().max_update_index, storage::Xxh3(table.bytes()));
  return NamedTable{std::move(name), std::make_shared<const Table>(std::move(table))};
}

// Merges the tables of `stack` from `first` on.
std::string MergeTables(absl::Span<const NamedTable> stack, size_t first) {
  const absl::Span<const NamedTable> tables = stack.subspan(first);
  // Deletions are needed only while older tables remain below the result.
  const bool keeps_deletions = first > 0;
  TableWriter::Options options;
  options.format = tables.front().table->format();
  // The result closes any gap that another program has left, because LoadTable() allows it none.
  if (first > 0) options.min_update_index = stack[first - 1].table->layout().max_update_index + 1;
  options.max_update_index = tables.back().table->layout().max_update_index;
  for (const NamedTable& each : tables) {
    // Only another program can have written such a name.
    if (each.table->layout().longest_name > kRefNameBytesMax) {
      options.block_bytes = 4 * kKeyBytesMax;
    }
  }
  TableWriter writer(options);
  for (MergedCursor cursor(tables, ""); !cursor.done(); cursor.Next()) {
    Record record = cursor.record();
    record.update_index = std::max(record.update_index, options.min_update_index);
    if (keeps_deletions || record.kind != Record::Kind::kDeletion) writer.Add(record);
  }
  return std::move(writer).Finish();
}

// Whether `a` comes after `b`. Cursors of newer tables have higher addresses.
bool ComesAfter(const TableCursor* a, const TableCursor* b) {
  const int order = a->name().compare(b->name());
  return order != 0 ? order > 0 : std::less<>()(a, b);
}

}  // namespace

absl::Status StackDamage(absl::string_view file, absl::string_view rule) {
  return storage::WithPayloadsOf(absl::DataLossError(absl::StrCat(file, " is damaged: ", rule)),
                                 RefFileDamageError({std::string(file), 0, std::string(rule)}));
}

std::string PathOfTable(absl::string_view name) { return absl::StrCat(kDirectory, "/", name); }

std::optional<uint64_t> ChecksumInName(absl::string_view name) {
  if (!absl::StartsWith(name, "0x") || !absl::ConsumeSuffix(&name, ".ref")) return std::nullopt;
  const absl::string_view digits = name.substr(name.rfind('-') + 1);
  uint64_t checksum = 0;
  if (digits.size() != 16 || !std::all_of(digits.begin(), digits.end(), absl::ascii_isxdigit) ||
      !absl::SimpleHexAtoi(digits, &checksum)) {
    return std::nullopt;
  }
  return checksum;
}

absl::StatusOr<std::vector<std::string>> ParseTableList(absl::string_view content) {
  if (!content.empty() && content.back() != '\n') {
    return StackDamage(kListPath, "the last line is incomplete");
  }
  std::vector<std::string> names = absl::StrSplit(content, '\n', absl::SkipEmpty());
  const auto is_plain = [](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) || c == '-' || c == '_' || c == '.';
  };
  for (const std::string& name : names) {
    if (name.size() > kRefComponentBytesMax || name.front() == '.' ||
        !std::all_of(name.begin(), name.end(), is_plain)) {
      return StackDamage(kListPath, "expected the file name of a table on each line");
    }
  }
  return names;
}

MergedCursor::MergedCursor(absl::Span<const NamedTable> tables, absl::string_view from) {
  cursors_.reserve(tables.size());
  for (const NamedTable& each : tables) {
    TableCursor& cursor = cursors_.emplace_back(*each.table, from);
    if (!cursor.done()) order_.push_back(&cursor);
  }
  std::sort(order_.begin(), order_.end(), ComesAfter);
}

void MergedCursor::Next() {
  while (order_.size() > 1 && order_[order_.size() - 2]->name() == order_.back()->name()) {
    Advance(order_.size() - 2);
  }
  Advance(order_.size() - 1);
}

// Most names come from the oldest table, so the cursor usually stays in its place.
void MergedCursor::Advance(size_t place) {
  order_[place]->Next();
  if (order_[place]->done()) {
    order_.erase(order_.begin() + static_cast<std::ptrdiff_t>(place));
    return;
  }
  for (; place > 0 && ComesAfter(order_[place], order_[place - 1]); --place) {
    std::swap(order_[place], order_[place - 1]);
  }
}

absl::StatusOr<Stack> Stack::Load(storage::FileSystem& fs, const storage::StorePath& repository,
                                  ObjectFormat format) {
  std::string failed_list;
  absl::Status missing;
  for (int attempt = 0; attempt < kLoadAttemptsMax; ++attempt) {
    absl::StatusOr<std::string> list = storage::ReadFile(fs, repository / kListPath, kListBytesMax);
    if (storage::IsUnusableFile(list.status())) return StackDamage(kListPath, kFileIsMissing);
    REPOTXN_RETURN_IF_ERROR(list.status());
    // A compaction replaces the list before it removes a table.
    if (!missing.ok() && *list == failed_list) return missing;
    missing = absl::OkStatus();
    Stack stack(format);
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> names, ParseTableList(*list));
    for (const std::string& name : names) {
      auto bytes = storage::ReadFile(fs, repository / PathOfTable(name), kTableBytesMax);
      if (storage::IsUnusableFile(bytes.status())) {
        missing = StackDamage(PathOfTable(name), kFileIsMissing);
        break;
      }
      REPOTXN_RETURN_IF_ERROR(bytes.status());
      REPOTXN_RETURN_IF_ERROR(stack.LoadTable(name, *std::move(bytes)));
    }
    if (missing.ok()) {
      stack.list_ = *std::move(list);
      return stack;
    }
    failed_list = *std::move(list);
  }
  return absl::UnavailableError("reftables are replaced faster than they can be read");
}

absl::Status Stack::LoadTable(const std::string& name, std::string bytes) {
  const std::optional<uint64_t> checksum = ChecksumInName(name);
  if (checksum && *checksum != storage::Xxh3(bytes)) {
    return StackDamage(PathOfTable(name), "checksum mismatch");
  }
  absl::StatusOr<Table> table = Table::Parse(std::move(bytes), format_);
  if (!table.ok()) return StackDamage(PathOfTable(name), table.status().message());
  const TableLayout& layout = table->layout();
  if (layout.max_update_index > kUpdateIndexMax) {
    return StackDamage(PathOfTable(name), "update index is out of range");
  }
  if (!tables_.empty() && layout.min_update_index < next_update_index()) {
    return StackDamage(kListPath, absl::StrCat("update indexes do not ascend at ", name));
  }
  // Other programs may leave gaps.
  if (checksum && layout.min_update_index != next_update_index()) {
    return StackDamage(kListPath, absl::StrCat("a table is missing before ", name));
  }
  tables_.push_back({name, std::make_shared<const Table>(*std::move(table))});
  return absl::OkStatus();
}

absl::StatusOr<Stack> Stack::With(std::string bytes) const {
  if (next_update_index() > kUpdateIndexMax) {
    return StackDamage(PathOfTable(tables_.back().name), "update index is out of range");
  }
  Stack next(format_);
  next.tables_ = tables_;
  REPOTXN_ASSIGN_OR_RETURN(next.tables_.emplace_back(), NameNewTable(std::move(bytes), format_));
  REPOTXN_DCHECK(next.tables_.back().table->layout().min_update_index == next_update_index());
  // The merged table can be larger than its parts together, because of padding and the index.
  for (size_t first = next.FirstToMerge(); first + 1 < next.tables_.size();
       first = next.FirstToMerge()) {
    std::string table = MergeTables(next.tables_, first);
    next.tables_.resize(first);
    REPOTXN_ASSIGN_OR_RETURN(next.tables_.emplace_back(), NameNewTable(std::move(table), format_));
  }
  for (const NamedTable& each : next.tables_) absl::StrAppend(&next.list_, each.name, "\n");
  return next;
}

size_t Stack::FirstToMerge() const {
  // Without the fixed part, two tables of one ref each would never differ by the factor.
  const auto payload = [](const Table& table) {
    return table.bytes().size() - 2 * kVersion1HeaderBytes - kFooterTailBytes;
  };
  size_t first = tables_.size() - 1;
  size_t bytes = 0;
  size_t records = 0;
  for (; first > 0; --first) {
    bytes += payload(*tables_[first].table);
    // Tables without refs must not pile up either.
    records += std::max<size_t>(tables_[first].table->layout().ref_records, 1);
    const Table& older = *tables_[first - 1].table;
    // Deletions take few bytes, so only their number brings about the merge that removes them.
    if (payload(older) >= kGeometricFactor * bytes &&
        older.layout().ref_records >= kGeometricFactor * records) {
      break;
    }
  }
  return first;
}

Record Stack::Find(absl::string_view name) const {
  Record record;
  for (auto each = tables_.rbegin(); each != tables_.rend(); ++each) {
    const TableCursor cursor(*each->table, name);
    if (cursor.done() || cursor.name() != name) continue;
    record = cursor.record();
    break;
  }
  record.name = name;
  return record;
}

uint64_t Stack::next_update_index() const {
  return tables_.empty() ? 1 : tables_.back().table->layout().max_update_index + 1;
}

}  // namespace repotxn::refs::reftable
