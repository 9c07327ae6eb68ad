#include "protocol/fetch/table_ledger.h"

#include <algorithm>
#include <cmath>
#include <numeric>

#include "storage/base/check.h"

namespace repotxn::protocol {
namespace {

constexpr absl::Duration kEarningsHalfLife = absl::Minutes(10);
// Clients choose the depth, so the kinds of request need a bound.
constexpr size_t kRequestKindsMax = 16;
// Without a margin, tables that earn about the same would keep displacing each other.
constexpr int kDisplacementFactor = 2;

}  // namespace

double TableLedger::Fading(absl::Duration now) const {
  return std::exp2(std::min(absl::FDivDuration(settled_at_ - now, kEarningsHalfLife), 0.0));
}

void TableLedger::NoteMiss(Kind kind, absl::Duration cost, absl::Duration now) {
  REPOTXN_DCHECK(cost >= absl::ZeroDuration());
  const double fading = Fading(now);
  for (auto& [each, account] : accounts_) account.earned *= fading;
  settled_at_ = now;
  if (accounts_.size() == kRequestKindsMax && !accounts_.contains(kind)) {
    accounts_.erase(
        std::ranges::min_element(accounts_, {}, [](auto& each) { return each.second.earned; }));
  }
  Account& account = accounts_[kind];
  account.earned += cost;
  account.last_cost = cost;
}

void TableLedger::NoteHit(Kind kind, absl::Duration now) {
  const auto account = accounts_.find(kind);
  NoteMiss(kind, account == accounts_.end() ? kGitCostMin : account->second.last_cost, now);
}

TableLedger::Load TableLedger::Decide(Kind kind, absl::Duration load_cost,
                                      absl::Duration now) const {
  if (load_cost <= kGitCostMin) return Load::kAtOnce;
  const auto account = accounts_.find(kind);
  if (account == accounts_.end() || account->second.earned * Fading(now) < load_cost)
    return Load::kNotYet;
  return account->second.last_cost >= load_cost ? Load::kAtOnce : Load::kInBackground;
}

absl::Duration TableLedger::Earnings(absl::Duration now) const {
  absl::Duration sum;
  for (const auto& [kind, account] : accounts_) sum += account.earned;
  return sum * Fading(now);
}

std::optional<std::vector<size_t>> ChooseTablesToDrop(absl::Span<const TableStanding> loaded,
                                                      const TableStanding& candidate,
                                                      int64_t bytes_max) {
  int64_t excess = candidate.bytes - bytes_max;
  for (const TableStanding& table : loaded) excess += table.bytes;
  if (excess <= 0) return std::vector<size_t>();
  std::vector<size_t> order(loaded.size());
  std::iota(order.begin(), order.end(), size_t{0});
  std::ranges::stable_sort(order, {}, [&](size_t i) {
    return absl::ToDoubleSeconds(loaded[i].earnings) / static_cast<double>(loaded[i].bytes);
  });
  absl::Duration lost;
  size_t count = 0;
  for (; excess > 0 && count < order.size(); ++count) {
    excess -= loaded[order[count]].bytes;
    lost += loaded[order[count]].earnings;
  }
  if (excess > 0 || kDisplacementFactor * lost >= candidate.earnings) return std::nullopt;
  order.resize(count);
  return order;
}

}  // namespace repotxn::protocol
