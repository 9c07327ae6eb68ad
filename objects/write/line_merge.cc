#include "objects/write/line_merge.h"

#include <algorithm>
#include <array>
#include <span>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/write/line_diff.h"
#include "storage/base/check.h"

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
  size_t side = 0;
};

// Judges the first of `edits` together with all that touch it, directly or through others. Git
// reports a conflict if the sides have made different texts of those lines.
LineMergeFailure JudgeOverlap(const SplitText& old, std::span<const Replacement> edits) {
  REPOTXN_DCHECK(edits.size() >= 2 && edits[0].side != edits[1].side);
  size_t end = edits[0].old.begin;
  std::array<size_t, 2> done = {end, end};
  std::array<std::string, 2> texts;
  for (const auto& [lines, text, side] : edits) {
    if (lines.begin > end) break;
    absl::StrAppend(&texts[side], old.Slice({done[side], lines.begin}), text);
    done[side] = lines.end;
    end = std::max(end, lines.end);
  }
  for (const size_t side : {0U, 1U}) absl::StrAppend(&texts[side], old.Slice({done[side], end}));
  return texts[0] == texts[1] ? LineMergeFailure::kDoubt : LineMergeFailure::kConflict;
}

}  // namespace

std::expected<std::string, LineMergeFailure> MergeLines(absl::string_view base,
                                                        absl::string_view ours,
                                                        absl::string_view theirs) {
  for (const absl::string_view text : {base, ours, theirs}) {
    // Git may take it for a binary file.
    if (absl::StrContains(text, '\0')) return std::unexpected(LineMergeFailure::kDoubt);
  }
  LineNumbers numbers;
  const SplitText old(base, &numbers);
  std::vector<Replacement> all;
  for (const size_t side : {0U, 1U}) {
    const SplitText fresh(side == 0 ? ours : theirs, &numbers);
    const auto edits = DiffLines(old.lines(), fresh.lines(), numbers.size());
    if (!edits) return std::unexpected(LineMergeFailure::kDoubt);
    for (const LineEdit& edit : *edits) all.push_back({edit.old, fresh.Slice(edit.fresh), side});
  }
  std::ranges::sort(all, {}, [](const Replacement& each) { return each.old.begin; });
  // What both sides did alike counts once.
  const auto is_alike = [](const Replacement& a, const Replacement& b) {
    return a.old == b.old && a.text == b.text;
  };
  all.erase(std::unique(all.begin(), all.end(), is_alike), all.end());
  // Edits overlap even if they only touch.
  const auto overlap = std::ranges::adjacent_find(
      all, [](const Replacement& a, const Replacement& b) { return b.old.begin <= a.old.end; });
  if (overlap != all.end()) return std::unexpected(JudgeOverlap(old, {overlap, all.end()}));

  std::string merged;
  size_t done = 0;
  for (const Replacement& each : all) {
    absl::StrAppend(&merged, old.Slice({done, each.old.begin}), each.text);
    done = each.old.end;
  }
  absl::StrAppend(&merged, old.Slice({done, old.lines().size()}));
  return merged;
}

}  // namespace repotxn::objects
