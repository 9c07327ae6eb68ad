#include "refs/ref_image.h"

#include <algorithm>

#include "absl/strings/match.h"

namespace repotxn::refs {

absl::StatusOr<RefValue> RefImage::Read(const std::string& name) const {
  const auto fault = faults_.find(name);
  if (fault != faults_.end()) return fault->second;
  return Find(name);
}

RefValue RefImage::Find(const std::string& name) const {
  const auto single = singles_->find(name);
  return single != singles_->end() ? single->second : FindInBulk(name);
}

void RefImage::Walk(absl::string_view prefix, absl::string_view from, Visitor visit) const {
  const absl::string_view start = std::max(prefix, from);
  auto single = singles_->lower_bound(std::string(start));
  const auto has_single = [&] {
    return single != singles_->end() && absl::StartsWith(single->first, prefix);
  };
  bool goes_on = true;
  WalkBulk(start, [&](absl::string_view name, const RefValue& value) {
    if (!absl::StartsWith(name, prefix)) return false;
    bool is_hidden = false;
    for (; goes_on && has_single() && single->first <= name; ++single) {
      is_hidden = single->first == name;
      goes_on = visit(single->first, single->second);
    }
    if (goes_on && !is_hidden) goes_on = visit(name, value);
    return goes_on;
  });
  for (; goes_on && has_single(); ++single) goes_on = visit(single->first, single->second);
}

}  // namespace repotxn::refs
