#include "fuzz/scenario/row_view.h"

namespace repotxn::scenario {

Rows RowsUnder(const Rows& rows, const std::string& prefix) {
  Rows found;
  for (auto it = rows.lower_bound(prefix); it != rows.end() && it->first.starts_with(prefix);
       ++it) {
    found.emplace_hint(found.end(), it->first.substr(prefix.size()), it->second);
  }
  return found;
}

std::string RowView::Peek(const std::string& key) const {
  const auto written = writes_.find(key);
  return written == writes_.end() ? PeekBase(key) : written->second.value.value_or("");
}

std::string RowView::PeekBase(const std::string& key) const {
  const auto row = base_->find(key);
  return row == base_->end() ? "" : row->second;
}

Rows RowView::PeekUnder(const std::string& prefix) const {
  Rows found = RowsUnder(*base_, prefix);
  for (auto it = writes_.lower_bound(prefix); it != writes_.end() && it->first.starts_with(prefix);
       ++it) {
    const std::string key = it->first.substr(prefix.size());
    if (it->second.value) {
      found[key] = *it->second.value;
    } else {
      found.erase(key);
    }
  }
  return found;
}

std::string RowView::Read(const std::string& key) {
  reads_.insert(key);
  return Peek(key);
}

std::string RowView::ReadParent(const std::string& key) {
  parent_reads_.insert(key);
  return Peek(key);
}

Rows RowView::ReadUnder(const std::string& prefix) {
  NoteRangeRead(prefix, prefix + "~");
  return PeekUnder(prefix);
}

Rows RowView::ReadChildren(const std::string& prefix) {
  ranges_.push_back({prefix, prefix + "~", true});
  Rows found = PeekUnder(prefix);
  std::erase_if(found, [](const auto& row) { return row.first.find('/') != std::string::npos; });
  return found;
}

void RowView::NoteRangeRead(const std::string& first, const std::string& end) {
  ranges_.push_back({first, end});
}

void RowView::Ensure(const std::string& key, const std::string& value) {
  writes_.try_emplace(key, RowWrite{value, true}).first->second.value = value;
}

bool RowView::Overlaps(const RowWrites& writes) const {
  for (const auto& [key, write] : writes) {
    if (reads_.contains(key) || (!write.is_ensure && parent_reads_.contains(key))) return true;
    for (const Range& range : ranges_) {
      if (key < range.first || key >= range.end) continue;
      if (!range.has_only_children || key.find('/', range.first.size()) == std::string::npos)
        return true;
    }
  }
  return false;
}

Rows RowView::Result() const { return PeekUnder(""); }

}  // namespace repotxn::scenario
