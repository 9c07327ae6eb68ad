#include "fuzz/scenario/model/object_sight.h"

#include <set>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace repotxn::scenario {

void ObjectSight::Add(const Rows* rows, const RowWrites& writes) {
  if (states_.empty() || states_.back() != rows) states_.push_back(rows);
  for (const auto& [key, write] : writes) {
    if (absl::StrContains(key, ":object:") || key.ends_with(":pools") ||
        key.ends_with(":repository"))
      unsettled_.insert(key);
  }
}

bool ObjectSight::IsSettled(const Names& repositories, const std::string& object) const {
  return absl::c_none_of(repositories, [&](const std::string& each) {
    return unsettled_.contains(each + ":repository") || unsettled_.contains(each + ":pools") ||
           unsettled_.contains(absl::StrCat(each, ":object:", object));
  });
}

bool ObjectSight::MayFind(const RowView& view, const std::string& repository,
                          const std::string& object) const {
  Names chain = PeekChain(view, repository);
  if (PossibleObjects(view, chain).contains(object)) return true;
  if (IsSettled(chain, object)) return false;
  for (size_t known = 0; known != chain.size();) {
    known = chain.size();
    for (const std::string& each : Names(chain)) {
      chain.merge(PeekChain(view, each));
      for (const Rows* const state : states_) chain.merge(PeekChain(RowView(state), each));
    }
  }
  return PossibleObjects(view, chain).contains(object) ||
         absl::c_any_of(states_, [&](const Rows* state) {
           return PossibleObjects(RowView(state), chain).contains(object);
         });
}

bool ObjectSight::MayMiss(const RowView& view, const std::string& repository,
                          const std::string& object) const {
  const Names own_chain = PeekChain(view, repository);
  if (!RequiredObjects(view, own_chain).contains(object)) return true;
  if (IsSettled(own_chain, object)) return false;
  const std::string row = absl::StrCat(repository, ":object:", object);
  if (view.writes().contains(row) && view.Peek(row) != kOptionalObject) return false;
  // A repository with staged links does not follow objects that move to a new pool.
  if (absl::c_any_of(own_chain,
                     [&](const auto& each) { return view.writes().contains(each + ":pools"); }))
    return true;
  std::set<Names> chains = {own_chain};
  for (const Rows* const state : states_) chains.insert(PeekChain(RowView(state), repository));
  for (const Rows* const rows : states_) {
    const RowView state(rows);
    for (const Names& chain : chains) {
      if (!RequiredObjects(state, chain).contains(object)) return true;
    }
  }
  return false;
}

Names ObjectSight::RememberedBy(const Names& repositories) const {
  Names objects;
  for (const Rows* const state : states_)
    objects.merge(RememberedObjects(RowView(state), repositories));
  return objects;
}

}  // namespace repotxn::scenario
