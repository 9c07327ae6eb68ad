// A model transaction's view of the rows: a base state, its own writes, and a record of its reads.
#ifndef REPOTXN_FUZZ_SCENARIO_MODEL_ROW_VIEW_H_
#define REPOTXN_FUZZ_SCENARIO_MODEL_ROW_VIEW_H_

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "fuzz/scenario/history.h"

namespace repotxn::scenario {

struct RowWrite {
  std::optional<std::string> value;  // none: erased
  bool is_ensure = false;            // creates a directory or group; these commute
};
using RowWrites = std::map<std::string, RowWrite>;

// The rows whose keys start with `prefix`, without the prefix.
Rows RowsUnder(const Rows& rows, const std::string& prefix);

class RowView {
 public:
  // `base` must outlive the view.
  explicit RowView(const Rows* base) : base_(base) {}

  // These record no read. An absent row is the empty string.
  std::string Peek(const std::string& key) const;
  std::string PeekBase(const std::string& key) const;
  Rows PeekUnder(const std::string& prefix) const;

  std::string Read(const std::string& key);
  // A read that does not overlap with an Ensure() of the same row.
  std::string ReadParent(const std::string& key);
  Rows ReadUnder(const std::string& prefix);
  // Only the rows with no further '/' after the prefix.
  Rows ReadChildren(const std::string& prefix);
  void NoteRangeRead(const std::string& first, const std::string& end);

  void Put(const std::string& key, const std::string& value) { writes_[key] = {value}; }
  void Erase(const std::string& key) { writes_[key] = {std::nullopt}; }
  void Ensure(const std::string& key, const std::string& value);

  const Rows& base() const { return *base_; }
  const RowWrites& writes() const { return writes_; }
  // Whether a write of this row touches something that was read here.
  bool HasRead(const std::string& key, bool is_ensure) const;
  // Whether another transaction's writes touch something that was read here.
  bool Overlaps(const RowWrites& writes) const;
  // The same after locks were escalated: they touch a repository, or a kind of row outside of
  // repositories, that was read or written here.
  bool OverlapsCoarsely(const RowWrites& writes) const;
  // Counts the reads of `other` as made here.
  void AddReadsOf(const RowView& other);
  // The base with the writes applied.
  Rows Result() const;

 private:
  struct Range {
    std::string first, end;
    bool has_only_children = false;
  };

  const Rows* base_;
  RowWrites writes_;
  std::set<std::string> reads_, parent_reads_;
  std::vector<Range> ranges_;
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_MODEL_ROW_VIEW_H_
