#include "refs/ref_list.h"

#include <algorithm>
#include <boost/algorithm/hex.hpp>
#include <iterator>

#include "absl/strings/match.h"
#include "storage/base/check.h"

namespace repotxn::refs {
namespace {

bool IsNamedBefore(const RefList::Override& a, const RefList::Override& b) {
  return a.name < b.name;
}

bool VisitOverride(const RefList::Override& ref,
                   absl::FunctionRef<bool(const RefList::Ref&)> visit) {
  if (ref.value.is_absent()) return true;
  // A string for each id would cost more than the rest of the visit.
  char hex[64], peeled[64];
  const auto write = [](const ObjectId& oid, char* out) {
    boost::algorithm::hex_lower(oid.bytes().begin(), oid.bytes().end(), out);
    return absl::string_view(out, 2 * oid.bytes().size());
  };
  return visit(
      {ref.name, write(ref.value.oid(), hex), write(ref.value.peeled(), peeled), ref.target});
}

}  // namespace

std::vector<std::string> DisjointPrefixes(std::vector<std::string> prefixes) {
  std::sort(prefixes.begin(), prefixes.end());
  std::vector<std::string> disjoint;
  for (std::string& prefix : prefixes) {
    if (disjoint.empty() || !absl::StartsWith(prefix, disjoint.back())) {
      disjoint.push_back(std::move(prefix));
    }
  }
  return disjoint;
}

void RefList::Apply(std::vector<Override> newer) {
  REPOTXN_DCHECK(std::is_sorted(newer.begin(), newer.end(), IsNamedBefore));
  if (overrides_.empty()) overrides_.swap(newer);
  if (newer.empty()) return;
  std::vector<Override> merged;
  merged.reserve(newer.size() + overrides_.size());
  // Of two equal elements, set_union takes the one from the first range.
  std::set_union(std::make_move_iterator(newer.begin()), std::make_move_iterator(newer.end()),
                 std::make_move_iterator(overrides_.begin()),
                 std::make_move_iterator(overrides_.end()), std::back_inserter(merged),
                 IsNamedBefore);
  overrides_ = std::move(merged);
}

bool RefList::ForEach(absl::FunctionRef<bool(const Ref&)> visit) const {
  auto next = overrides_.begin();
  for (const std::string& prefix : prefixes_) {
    const bool is_complete = image_->WalkBulkAsText(prefix, [&](const RefImage::Text& text) {
      int order = 1;
      while (order != 0 && next != overrides_.end()) {
        order = absl::string_view(next->name).compare(text.name);
        if (order > 0) break;
        if (!VisitOverride(*next++, visit)) return false;
      }
      return order == 0 || visit({text.name, text.hex, text.peeled_hex, {}});
    });
    if (!is_complete) return false;
  }
  return std::all_of(next, overrides_.end(),
                     [visit](const Override& ref) { return VisitOverride(ref, visit); });
}

}  // namespace repotxn::refs
