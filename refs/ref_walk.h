// Walks of refs in name order, which can be laid over one another and stop at any ref. A walk is a
// function that calls its argument with each name and value until that returns false.
//
// These functions have no state and keep nothing that they are given.
#ifndef REPOTXN_REFS_REF_WALK_H_
#define REPOTXN_REFS_REF_WALK_H_

#include <cstddef>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/match.h"
#include "absl/strings/string_view.h"
#include "refs/ref_name.h"
#include "refs/ref_value.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::refs {

struct RefView {
  absl::string_view name;
  const RefValue& value;
};
inline constexpr auto kViewOfPair = [](const auto& ref) { return RefView{ref.first, ref.second}; };

// Visits the refs of `walk_older` and of the sorted range from `newer` to `end`, each up to its
// first name without `prefix`. `view` makes a RefView of an element. The range takes precedence,
// and absent values are not visited. Returns false if `visit` did.
template <typename Iterator, typename View, typename Walk, typename Visit>
bool WalkOverlaid(absl::string_view prefix, Iterator newer, Iterator end, const View& view,
                  const Walk& walk_older, const Visit& visit) {
  bool goes_on = true;
  const auto offer = [&](const RefView& ref) {
    goes_on = ref.value.is_absent() || visit(ref.name, ref.value);
  };
  const auto has_newer = [&] {
    return goes_on && newer != end && absl::StartsWith(view(*newer).name, prefix);
  };
  walk_older([&](absl::string_view name, const RefValue& value) {
    if (!absl::StartsWith(name, prefix)) return false;
    bool is_hidden = false;
    for (; has_newer() && view(*newer).name <= name; ++newer) {
      is_hidden = view(*newer).name == name;
      offer(view(*newer));
    }
    if (goes_on && !is_hidden) offer({name, value});
    return goes_on;
  });
  for (; has_newer(); ++newer) offer(view(*newer));
  return goes_on;
}

// The first `limit` refs of `walk` other than HEAD. `limit` is positive. Errors: the status that
// `walk` returns.
template <typename Ref, typename Walk>
absl::StatusOr<std::vector<Ref>> CollectRefs(size_t limit, const Walk& walk) {
  std::vector<Ref> listed;
  bool is_valid = true;
  REPOTXN_RETURN_IF_ERROR(walk([&](absl::string_view name, const RefValue& value) {
    if (name == kHeadText) return true;
    absl::StatusOr<RefName> parsed = RefName::Parse(name);
    is_valid = parsed.ok();
    if (is_valid) listed.push_back(Ref{*std::move(parsed), value});
    return is_valid && listed.size() < limit;
  }));
  // A prune must not take a list without this ref for complete.
  if (REPOTXN_NEVER(!is_valid)) return absl::InternalError("a stored ref has an invalid name");
  return listed;
}

}  // namespace repotxn::refs

#endif  // REPOTXN_REFS_REF_WALK_H_
