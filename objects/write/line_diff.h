// Finds the lines in which two texts differ. Private to the library. Thread-safe.
//
// The result of a merge depends on how lines are matched, so this makes the choices of the
// histogram algorithm, which `git merge` uses. It gives up wherever Git turns to another algorithm,
// or the supported versions of Git differ.
#ifndef REPOTXN_OBJECTS_WRITE_LINE_DIFF_H_
#define REPOTXN_OBJECTS_WRITE_LINE_DIFF_H_

#include <cstddef>
#include <optional>
#include <vector>

namespace repotxn::objects {

// A text as the numbers of its lines. Equal lines have equal numbers.
using NumberedLines = std::vector<size_t>;

struct LineSpan {
  size_t begin = 0, end = 0;
  size_t size() const { return end - begin; }
  bool operator==(const LineSpan&) const = default;
};

// The lines `old` are replaced by the lines `fresh`.
struct LineEdit {
  LineSpan old, fresh;
};

// All numbers are below `numbers`. The edits ascend, with at least one line between any two.
std::optional<std::vector<LineEdit>> DiffLines(const NumberedLines& old, const NumberedLines& fresh,
                                               size_t numbers);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_WRITE_LINE_DIFF_H_
