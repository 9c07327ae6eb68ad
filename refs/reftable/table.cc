#include "refs/reftable/table.h"

#include <algorithm>

#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::refs::reftable {

absl::StatusOr<Table> Table::Parse(std::string bytes, ObjectFormat format) {
  REPOTXN_ASSIGN_OR_RETURN(TableLayout layout, ReadTableLayout(bytes, format));
  return Table(std::move(bytes), std::move(layout), format);
}

TableCursor::TableCursor(const Table& table, absl::string_view from) : table_(&table) {
  // A search of all restart points replaces the file's index, which only saves disk reads.
  const auto& runs = table.layout().runs;
  const auto after = std::partition_point(runs.begin(), runs.end(), [&](const auto& run) {
    Input input = InputOf(run);
    return ReadKeyField(&input).suffix <= from;
  });
  if (after != runs.begin()) next_run_ = static_cast<size_t>(after - runs.begin()) - 1;
  do {
    Next();
  } while (!done_ && name() < from);
}

Input TableCursor::InputOf(const TableLayout::Run& run) const {
  return Input(absl::string_view(table_->bytes().data() + run.begin, run.end - run.begin));
}

void TableCursor::Next() {
  if (input_.empty()) {
    done_ = next_run_ == table_->layout().runs.size();
    if (done_) return;
    input_ = InputOf(table_->layout().runs[next_run_++]);
  }
  const KeyField field = ReadKeyField(&input_);
  name_.resize(field.shared);
  name_.append(field.suffix.data(), field.suffix.size());
  update_index_ = table_->layout().min_update_index + input_.Varint();
  kind_ = static_cast<Record::Kind>(field.type);
  value_ = ReadRefValue(&input_, kind_, ObjectIdBytes(table_->format()));
  REPOTXN_DCHECK(input_.ok());
}

}  // namespace repotxn::refs::reftable
