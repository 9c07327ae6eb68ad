#include "objects/write/line_diff.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "storage/base/check.h"

namespace repotxn::objects {
namespace {

// Git does not anchor a match at lines that are more frequent.
constexpr size_t kAnchorCountMax = 64;
// Matching can take quadratic time, and only Git can be interrupted.
constexpr size_t kLineStepsMax = 5'000'000;

// A text, and which of its lines have no partner in the other one.
struct DiffSide {
  explicit DiffSide(const NumberedLines& text) : lines(text), is_changed(text.size(), 1) {}

  void Match(LineSpan span) {
    for (size_t line = span.begin; line < span.end; ++line) is_changed[line] = 0;
  }

  const NumberedLines& lines;
  std::vector<uint8_t> is_changed;
};

// Matches the best run of equal lines, and then does the same above it and below it.
class HistogramMatcher {
 public:
  HistogramMatcher(DiffSide* old, DiffSide* fresh, size_t numbers)
      : old_(*old), fresh_(*fresh), counts_(numbers), firsts_(numbers), nexts_(old->lines.size()) {}

  bool Run() {
    std::vector<LineEdit> open = {{{0, old_.lines.size()}, {0, fresh_.lines.size()}}};
    while (!open.empty()) {
      const LineEdit region = open.back();
      open.pop_back();
      const std::optional<LineEdit> run = FindBestRun(region);
      if (!run) return false;
      if (run->old.size() == 0) continue;
      old_.Match(run->old);
      fresh_.Match(run->fresh);
      open.push_back({{region.old.begin, run->old.begin}, {region.fresh.begin, run->fresh.begin}});
      open.push_back({{run->old.end, region.old.end}, {run->fresh.end, region.fresh.end}});
    }
    return true;
  }

 private:
  // The run is empty if the two parts have no line in common.
  std::optional<LineEdit> FindBestRun(const LineEdit& region) {
    const NumberedLines& old = old_.lines;
    steps_ += region.old.size() + region.fresh.size();
    // Each line links to the next one with its number, and the last to the end of the region.
    for (size_t line = region.old.end; line-- > region.old.begin;) {
      nexts_[line] = counts_[old[line]]++ == 0 ? region.old.end : firsts_[old[line]];
      firsts_[old[line]] = line;
    }
    LineEdit best;
    size_t best_count = kAnchorCountMax + 1;
    bool has_common_line = false;
    // A line of the new text that lies in a run which was tried begins no other.
    for (size_t line = region.fresh.begin, tried = 0; line < region.fresh.end;
         line = std::max(line + 1, tried)) {
      const size_t number = fresh_.lines[line];
      has_common_line |= counts_[number] > 0;
      if (counts_[number] == 0 || counts_[number] > best_count) continue;
      for (size_t partner = firsts_[number]; partner < region.old.end;) {
        const LineEdit run = RunAround(region, partner, line);
        if ((steps_ += run.old.size()) > kLineStepsMax) return std::nullopt;
        size_t rarest = counts_[number];
        for (size_t each = run.old.begin; each < run.old.end; ++each)
          rarest = std::min(rarest, counts_[old[each]]);
        if (run.old.size() > std::max<size_t>(best.old.size(), 1) || rarest < best_count) {
          best = run;
          best_count = rarest;
        }
        tried = std::max(tried, run.fresh.end);
        while (partner < run.old.end) partner = nexts_[partner];
      }
    }
    for (size_t line = region.old.begin; line < region.old.end; ++line) counts_[old[line]] = 0;
    if (has_common_line && best_count > kAnchorCountMax) return std::nullopt;
    return best;
  }

  LineEdit RunAround(const LineEdit& region, size_t old_line, size_t fresh_line) const {
    LineEdit run = {{old_line, old_line}, {fresh_line, fresh_line}};
    while (run.old.begin > region.old.begin && run.fresh.begin > region.fresh.begin &&
           old_.lines[run.old.begin - 1] == fresh_.lines[run.fresh.begin - 1]) {
      --run.old.begin;
      --run.fresh.begin;
    }
    while (run.old.end < region.old.end && run.fresh.end < region.fresh.end &&
           old_.lines[run.old.end] == fresh_.lines[run.fresh.end]) {
      ++run.old.end;
      ++run.fresh.end;
    }
    return run;
  }

  DiffSide &old_, &fresh_;
  std::vector<size_t> counts_, firsts_;  // By number, in the old part of the current region.
  std::vector<size_t> nexts_;            // By line of the old text.
  size_t steps_ = 0;
};

// The changed lines between two matched ones, which may be none. Both texts have equally many such
// gaps, so each faces one in the other text.
class LineGap : public LineSpan {
 public:
  explicit LineGap(DiffSide* side) : side_(side) { MoveTo(0); }

  bool is_last() const { return end == side_->lines.size(); }
  void Next() { MoveTo(end + 1); }

  // These trade places with the matched line above or below, if that describes the same change. The
  // gap takes in any other that it then touches.
  bool ShiftUp(LineGap* facing) {
    if (begin == 0 || !Trade(begin - 1, end - 1)) return false;
    facing->MoveTo(facing->begin - 1);
    return true;
  }
  bool ShiftDown(LineGap* facing) {
    if (is_last() || !Trade(end, begin)) return false;
    facing->Next();
    return true;
  }

  bool SharesLineWith(const LineGap& other) const {
    absl::flat_hash_set<size_t> own;
    for (size_t line = begin; line < end; ++line) own.insert(side_->lines[line]);
    for (size_t line = other.begin; line < other.end; ++line) {
      if (own.contains(other.side_->lines[line])) return true;
    }
    return false;
  }

  // The lines that it has passed so far.
  size_t steps() const { return steps_; }

 private:
  void MoveTo(size_t line) {
    REPOTXN_DCHECK(line <= side_->lines.size());
    for (begin = line; begin > 0 && side_->is_changed[begin - 1] != 0;) --begin;
    for (end = line; !is_last() && side_->is_changed[end] != 0;) ++end;
    steps_ += size() + 1;
  }
  bool Trade(size_t taken, size_t freed) {
    if (side_->lines[taken] != side_->lines[freed]) return false;
    std::swap(side_->is_changed[taken], side_->is_changed[freed]);
    MoveTo(taken);
    return true;
  }

  DiffSide* const side_;
  size_t steps_ = 0;
};

// Moves each gap of `side` to its lowest place that faces a change, or else to its lowest place.
bool SettleGaps(DiffSide* side, DiffSide* other) {
  LineGap gap(side), facing(other);
  const auto has_time = [&] { return gap.steps() + facing.steps() <= kLineStepsMax; };
  for (;; gap.Next(), facing.Next()) {
    bool can_face_change = false;
    // A gap that has taken in another may be able to move further.
    for (size_t size = 0; size != gap.size();) {
      size = gap.size();
      while (has_time() && gap.ShiftUp(&facing)) continue;
      can_face_change = facing.size() > 0;
      while (has_time() && gap.ShiftDown(&facing)) can_face_change |= facing.size() > 0;
    }
    if (!has_time()) return false;
    while (can_face_change && facing.size() == 0 && gap.ShiftUp(&facing)) continue;
    // Recent versions of Git match such lines again, and older ones do not.
    if (can_face_change && gap.SharesLineWith(facing)) return false;
    if (gap.is_last()) return true;
  }
}

}  // namespace

std::optional<std::vector<LineEdit>> DiffLines(const NumberedLines& old, const NumberedLines& fresh,
                                               size_t numbers) {
  DiffSide old_side(old), fresh_side(fresh);
  if (!HistogramMatcher(&old_side, &fresh_side, numbers).Run() ||
      !SettleGaps(&old_side, &fresh_side) || !SettleGaps(&fresh_side, &old_side))
    return std::nullopt;
  std::vector<LineEdit> edits;
  for (LineGap removed(&old_side), added(&fresh_side);; removed.Next(), added.Next()) {
    if (removed.size() + added.size() > 0)
      edits.push_back({{removed.begin, removed.end}, {added.begin, added.end}});
    REPOTXN_DCHECK(removed.is_last() == added.is_last());
    if (removed.is_last()) return edits;
  }
}

}  // namespace repotxn::objects
