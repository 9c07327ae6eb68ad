// Merges the ref updates of one transaction in one repository into ref changes.
//
// Rules
//   * The first update of a ref is judged against the snapshot; a later one sees the value staged
//   before it. So the
//     first expectation meets the snapshot and the last value wins.
//   * An update to the value that the snapshot holds is no change and is dropped; so is the
//   deletion of an absent ref.
//   * HEAD can be set, not deleted.
// The caller follows symbolic refs, notes what it has read, and judges the D/F rule (refs/directory_file_rule.h).
//
// Externally synchronised by the transaction.
#ifndef REPOTXN_REFS_REF_STAGING_H_
#define REPOTXN_REFS_REF_STAGING_H_

#include <map>
#include <optional>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "refs/ref_name.h"
#include "refs/ref_reader.h"
#include "refs/ref_value.h"
#include "wal/operation.h"

namespace repotxn::refs {

class RefStaging {
 public:
  // Stages one update of `target`, whose value the transaction sees as `current`. After an error nothing of it is staged.
  //   kFailedPrecondition: the expectation does not hold (RefMismatchDetail);
  //   kInvalidArgument: HEAD deleted, or a ref that would name itself.
  absl::Status StageAt(const RefName& target, const RefValue& current, const std::optional<RefValue>& expected,
                       const RefValue& value);

  // The transaction's own view of a ref it has staged; no value for one it has not. Absent means
  // deleted.
  std::optional<RefValue> Staged(const RefName& name) const;
  // Names staged so far, also those whose value came back to the snapshot's; sorted.
  std::vector<RefName> StagedNames() const;
  // Those that begin with `prefix`. The cost does not grow with the others.
  std::vector<RefName> StagedNamesWith(absl::string_view prefix) const;
  // Visits in name order the refs that the transaction sees, if they begin with `prefix` and are not
  // less than `from`, until `visit` returns false. `walk_snapshot` does that for the snapshot, and its
  // status is returned. The views last as long as the visit, which must stage nothing.
  using Visitor = absl::FunctionRef<bool(absl::string_view name, const RefValue& value)>;
  absl::Status Walk(absl::string_view prefix, absl::string_view from,
                    absl::FunctionRef<absl::Status(Visitor)> walk_snapshot, Visitor visit) const;
  // The merged changes, sorted by name, without no-ops.
  std::vector<wal::RefChange> Changes(const RepositoryId& id) const;
  // Whether there are any.
  bool has_changes() const;
  // The objects that they set refs to, in the same order.
  std::vector<ObjectId> NewObjects() const;
  bool has_new_objects() const;
  bool empty() const { return staged_.empty(); }

 private:
  struct Values {
    RefValue before, after;
  };

  // Lets a prefix, which is no valid name, be looked up.
  struct NameOrder {
    using is_transparent = void;
    bool operator()(const RefName& a, const RefName& b) const { return a < b; }
    bool operator()(const RefName& a, absl::string_view b) const { return a.view() < b; }
    bool operator()(absl::string_view a, const RefName& b) const { return a < b.view(); }
  };

  std::map<RefName, Values, NameOrder> staged_;
};

}  // namespace repotxn::refs

#endif  // REPOTXN_REFS_REF_STAGING_H_
