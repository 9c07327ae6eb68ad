#include "objects/write/line_merge.h"

#include <algorithm>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/write/line_diff.h"

namespace repotxn::objects {
namespace {

using LineNumbers = absl::flat_hash_map<absl::string_view, size_t>;

// A line includes its newline, so a last line without one differs from the same with one.
class SplitText {
 public:
  SplitText(absl::string_view text, LineNumbers* numbers) : text_(text) {
    for (size_t at = 0; at < text.size(); at = starts_.back()) {
      starts_.push_back(std::min(text.find('\n', at), text.size() - 1) + 1);
      const absl::string_view line = text.substr(at, starts_.back() - at);
      lines_.push_back(numbers->try_emplace(line, numbers->size()).first->second);
    }
  }

  const NumberedLines& lines() const { return lines_; }
  absl::string_view Slice(LineSpan span) const {
    return text_.substr(starts_[span.begin], starts_[span.end] - starts_[span.begin]);
  }

 private:
  absl::string_view text_;
  NumberedLines lines_;
  std::vector<size_t> starts_ = {0};  // The last one is the end.
};

struct Replacement {
  LineSpan old;
  absl::string_view text;

  bool operator==(const Replacement&) const = default;
};

}  // namespace

std::optional<std::string> MergeLines(absl::string_view base, absl::string_view ours,
                                      absl::string_view theirs) {
  for (const absl::string_view text : {base, ours, theirs}) {
    // Git may take it for a binary file.
    if (absl::StrContains(text, '\0')) return std::nullopt;
  }
  LineNumbers numbers;
  const SplitText old(base, &numbers);
  std::vector<Replacement> all;
  for (const absl::string_view text : {ours, theirs}) {
    const SplitText side(text, &numbers);
    const auto edits = DiffLines(old.lines(), side.lines(), numbers.size());
    if (!edits) return std::nullopt;
    for (const LineEdit& edit : *edits) all.push_back({edit.old, side.Slice(edit.fresh)});
  }
  std::ranges::sort(all, {}, [](const Replacement& each) { return each.old.begin; });
  // What both sides did alike counts once.
  all.erase(std::unique(all.begin(), all.end()), all.end());

  std::string merged;
  size_t done = 0;
  for (const Replacement& each : all) {
    // Edits conflict even if they only touch.
    if (&each != all.data() && each.old.begin <= done) return std::nullopt;
    absl::StrAppend(&merged, old.Slice({done, each.old.begin}), each.text);
    done = each.old.end;
  }
  absl::StrAppend(&merged, old.Slice({done, old.lines().size()}));
  return merged;
}

}  // namespace repotxn::objects
