#include "txn/state/known_summary.h"

#include "txn/state/inventory_table.h"

namespace repotxn::txn {
namespace {

// Parsing fewer refs costs less than reading the row of their summary.
constexpr uint64_t kSummarizedRefsMin = 100;

}  // namespace

std::optional<refs::BulkSummary> KnownSummary::Recall(uint64_t ref_count) {
  if (!summary_ && ref_count >= kSummarizedRefsMin && table_ != nullptr &&
      table_->options().summary_of)
    summary_ = table_->options().summary_of(id_);
  return summary_;
}

void KnownSummary::Keep(const refs::RefImage& image) {
  const std::optional<refs::BulkSummary> summary = image.summary();
  if (!summary || summary == summary_ || summary->digest.count < kSummarizedRefsMin) return;
  summary_ = summary;
  if (table_ != nullptr && table_->options().note_summary)
    table_->options().note_summary(id_, *summary);
}

}  // namespace repotxn::txn
