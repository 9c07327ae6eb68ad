// One reftable file in memory. It is validated once, so reading it cannot fail and does no I/O.
// Immutable and thread-safe.
#ifndef REPOTXN_REFS_REFTABLE_TABLE_H_
#define REPOTXN_REFS_REFTABLE_TABLE_H_

#include <cstddef>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "refs/reftable/encoding.h"
#include "refs/reftable/table_layout.h"
#include "storage/object_id.h"

namespace repotxn::refs::reftable {

class Table {
 public:
  // Errors: those of ReadTableLayout().
  static absl::StatusOr<Table> Parse(std::string bytes, ObjectFormat format);

  const std::string& bytes() const { return bytes_; }
  const TableLayout& layout() const { return layout_; }
  ObjectFormat format() const { return format_; }

 private:
  Table(std::string bytes, TableLayout layout, ObjectFormat format)
      : bytes_(std::move(bytes)), layout_(std::move(layout)), format_(format) {}

  std::string bytes_;
  TableLayout layout_;
  ObjectFormat format_;
};

// Walks the ref records of a table in name order. The table must outlive it. Thread-compatible.
class TableCursor {
 public:
  // Starts at the first record whose name is not less than `from`.
  TableCursor(const Table& table, absl::string_view from);

  bool done() const { return done_; }
  // These require !done(). The name is valid until Next(), the value as long as the table.
  absl::string_view name() const { return name_; }
  Record record() const { return {name_, update_index_, kind_, value_}; }
  void Next();

 private:
  Input InputOf(const TableLayout::Run& run) const;

  const Table* table_;
  size_t next_run_ = 0;
  Input input_;
  bool done_ = false;
  std::string name_;
  uint64_t update_index_ = 0;
  Record::Kind kind_ = Record::Kind::kDeletion;
  absl::string_view value_;
};

}  // namespace repotxn::refs::reftable

#endif  // REPOTXN_REFS_REFTABLE_TABLE_H_
