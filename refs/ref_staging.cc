#include "refs/ref_staging.h"

#include <algorithm>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "refs/ref_error.h"
#include "refs/ref_walk.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::refs {
namespace {

absl::Status CheckExpectation(const RefName& name, const RefValue& expected,
                              const RefValue& found) {
  if (expected.SameAs(found)) return absl::OkStatus();
  return RefMismatchError({name.text(), expected.ToString(), found.ToString()});
}

absl::Status CheckNewValue(const RefName& name, const RefValue& value) {
  if (name.IsHead() && value.is_absent()) {
    return absl::InvalidArgumentError("HEAD cannot be deleted");
  }
  if (value.is_symbolic() && value.target() == name) {
    return absl::InvalidArgumentError("symbolic ref cannot point to itself");
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status RefStaging::StageAt(const RefName& target, const RefValue& current, const std::optional<RefValue>& expected,
                                 const RefValue& value) {
  REPOTXN_RETURN_IF_ERROR(CheckNewValue(target, value));
  const auto staged = staged_.find(target);
  if (expected) {
    REPOTXN_RETURN_IF_ERROR(CheckExpectation(target, *expected, current));
  }
  if (staged == staged_.end()) {
    staged_.emplace(target, Values{current, value});
  } else {
    REPOTXN_DCHECK(staged->second.after == current);
    staged->second.after = value;
  }
  return absl::OkStatus();
}

std::optional<RefValue> RefStaging::Staged(const RefName& name) const {
  const auto staged = staged_.find(name);
  if (staged == staged_.end()) return std::nullopt;
  return staged->second.after;
}

std::vector<RefName> RefStaging::StagedNames() const {
  std::vector<RefName> names;
  names.reserve(staged_.size());
  for (const auto& [name, values] : staged_) names.push_back(name);
  return names;
}

std::vector<RefName> RefStaging::StagedNamesWith(absl::string_view prefix) const {
  std::vector<RefName> names;
  for (auto it = staged_.lower_bound(prefix); it != staged_.end() && absl::StartsWith(it->first.view(), prefix); ++it) {
    names.push_back(it->first);
  }
  return names;
}

absl::Status RefStaging::Walk(absl::string_view prefix, absl::string_view from,
                              absl::FunctionRef<absl::Status(Visitor)> walk_snapshot, Visitor visit) const {
  absl::Status status;
  WalkOverlaid(
      prefix, staged_.lower_bound(std::max(prefix, from)), staged_.end(),
      [](const auto& staged) { return RefView{staged.first.view(), staged.second.after}; },
      [&](Visitor each) { status = walk_snapshot(each); }, visit);
  return status;
}

// Flattened, so that the moves of five strings fold into their construction.
[[gnu::flatten]] std::vector<wal::RefChange> RefStaging::Changes(const RepositoryId& id) const {
  std::vector<wal::RefChange> changes;
  changes.reserve(staged_.size());
  for (const auto& [name, values] : staged_) {
    if (values.before.SameAs(values.after)) continue;
    changes.push_back({id, name.text(), values.before.ToLogged(), values.after.ToLogged()});
  }
  return changes;
}

std::vector<ObjectId> RefStaging::NewObjects() const {
  std::vector<ObjectId> objects;
  for (const auto& [name, values] : staged_) {
    if (values.after.is_object() && !values.before.SameAs(values.after)) objects.push_back(values.after.oid());
  }
  return objects;
}

bool RefStaging::has_new_objects() const {
  return std::any_of(staged_.begin(), staged_.end(), [](const auto& staged) {
    return staged.second.after.is_object() && !staged.second.before.SameAs(staged.second.after);
  });
}

bool RefStaging::has_changes() const {
  return std::any_of(staged_.begin(), staged_.end(),
                     [](const auto& staged) { return !staged.second.before.SameAs(staged.second.after); });
}

}  // namespace repotxn::refs
