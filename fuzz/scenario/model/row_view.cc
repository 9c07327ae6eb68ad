#include "fuzz/scenario/model/row_view.h"

#include "absl/algorithm/container.h"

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

bool RowView::HasRead(const std::string& key, bool is_ensure) const {
  if (reads_.contains(key) || (!is_ensure && parent_reads_.contains(key))) return true;
  return absl::c_any_of(ranges_, [&key](const Range& range) {
    return key >= range.first && key < range.end &&
           (!range.has_only_children || key.find('/', range.first.size()) == std::string::npos);
  });
}

bool RowView::Overlaps(const RowWrites& writes) const {
  return absl::c_any_of(
      writes, [this](const auto& write) { return HasRead(write.first, write.second.is_ensure); });
}

bool RowView::OverlapsCoarsely(const RowWrites& writes) const {
  const auto add_scopes = [](const std::string& key, std::set<std::string>* scopes) {
    scopes->insert(key.substr(0, key.find(':')));
    // The keys of a partition escalate together, and a fork shares the partition of its source.
    const bool is_whole_repository = key.find(':') + 1 == key.size() && key != "path:";
    if (is_whole_repository || key.find(":key:") != std::string::npos) scopes->insert("key");
    // The pool of a network has a path too, though the model has no row for it.
    if (key.ends_with(":repository")) scopes->insert("path");
  };
  // Most calls read a path, which the model does not record.
  std::set<std::string> own = {"path"};
  for (const std::string& key : reads_) add_scopes(key, &own);
  for (const std::string& key : parent_reads_) add_scopes(key, &own);
  for (const Range& range : ranges_) add_scopes(range.first, &own);
  for (const auto& write : writes_) add_scopes(write.first, &own);
  std::set<std::string> other;
  for (const auto& write : writes) add_scopes(write.first, &other);
  return absl::c_any_of(other, [&own](const std::string& scope) { return own.contains(scope); });
}

void RowView::AddReadsOf(const RowView& other) {
  reads_.insert(other.reads_.begin(), other.reads_.end());
  parent_reads_.insert(other.parent_reads_.begin(), other.parent_reads_.end());
  ranges_.insert(ranges_.end(), other.ranges_.begin(), other.ranges_.end());
}

Rows RowView::Result() const { return PeekUnder(""); }

}  // namespace repotxn::scenario
